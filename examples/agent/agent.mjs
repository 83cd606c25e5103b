/** An agent: it asks the model, runs the tool that the model wants, and asks again. A person approves each refund. */

import { defineUpdate, defineWorkflow } from 'troupe'
import { complete } from './model.mjs'

const MOST_TURNS = 10

/** @type {Record<import('./model.mjs').Tool, (context: import('troupe').StepContext) => string>} */
const tools = {
  findOrder: () => 'the teapot of order 7',
  refund: ({ idempotencyKey }) => {
    console.log(`refunds order 7 as ${idempotencyKey}`)
    return 'refunded'
  },
}

/** @type {import('troupe').RunRequest<'update', { turn: number, isApproved: boolean }, void>} */
export const decide = defineUpdate('decide')

export const agent = defineWorkflow('agent', async (run, /** @type {string} */ question) => {
  /** @type {import('./model.mjs').Message[]} */
  const messages = [{ from: 'user', text: question }]
  const approve = approvals(run)
  for (let turn = 1; turn <= MOST_TURNS; turn++) {
    const reply = await run.step('model', ({ write, signal }) =>
      complete(messages, { signal, onToken: (text) => write({ text }) }),
    )
    const { tool } = reply
    if (tool === undefined) return reply.text
    const isAllowed = tool !== 'refund' || (await approve(tool, turn))
    messages.push(reply, { from: tool, text: isAllowed ? await run.step(tool, tools[tool]) : 'declined' })
  }
  throw new Error(`the model has found no answer in ${MOST_TURNS} turns`)
})

/**
 * Returns a function that asks a person, and waits for a day. A late or second decision is refused.
 *
 * @param {Pick<import('troupe').WorkflowRun, 'handle' | 'step' | 'until'>} run
 * @returns {(tool: string, turn: number) => Promise<boolean>}
 */
function approvals(run) {
  /** @type {Set<number>} */
  const open = new Set()
  /** @type {Set<number>} */
  const approved = new Set()
  run.handle(
    decide,
    ({ turn, isApproved }) => {
      open.delete(turn)
      if (isApproved) approved.add(turn)
    },
    { validate: ({ turn }) => open.has(turn) },
  )
  return async (tool, turn) => {
    open.add(turn)
    await run.step('ask', ({ write }) => write({ text: `May the agent use the tool ${tool}?`, turn }))
    await run.until(() => !open.has(turn), { timeout: '1d' })
    open.delete(turn)
    return approved.has(turn)
  }
}
