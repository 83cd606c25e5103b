/** Stands for a language model. With `HANG_AT`, it hangs before that word, so that you have time to kill the program. */

import { setTimeout as sleep } from 'node:timers/promises'

/**
 * @typedef {'findOrder' | 'refund'} Tool
 * @typedef {{ from: 'user' | 'model' | Tool, text: string, tool?: Tool }} Message
 */

/**
 * Reports the words of the next message one by one, and resolves with the whole message.
 *
 * @param {Message[]} messages
 * @param {{ signal: AbortSignal, onToken: (token: string) => void }} options
 * @returns {Promise<Message>}
 */
export async function complete(messages, { signal, onToken }) {
  const reply = replyTo(messages.at(-1))
  for (const token of reply.text.split(/(?<= )/)) {
    await sleep(token.trim() === process.env.HANG_AT ? 86_400_000 : 120, undefined, { signal })
    onToken(token)
  }
  return { from: 'model', ...reply }
}

/**
 * @param {Message | undefined} last
 * @returns {Omit<Message, 'from'>}
 */
function replyTo(last) {
  if (last?.from === 'user') return { text: 'Let me find your order.', tool: 'findOrder' }
  if (last?.from === 'findOrder') return { text: `I can refund ${last.text}.`, tool: 'refund' }
  if (last?.text === 'declined') return { text: 'I am sorry, the refund was not approved.' }
  return { text: 'Your money is on its way, and will arrive within three days.' }
}
