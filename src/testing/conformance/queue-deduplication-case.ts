import type { DeduplicationMode, OutgoingMessage } from '../../contract/contract.ts'
import { bytes, type Case, checkEqual, relaxed } from './case.ts'
import { MESSAGE, only, queueCases } from './message-case.ts'

const WINDOW_MS = 60_000

function deduplicated(mode: DeduplicationMode, window = WINDOW_MS): Partial<OutgoingMessage> {
  return { deduplication: { id: 'd', mode, window } }
}

export const DEDUPLICATION_CASES: readonly Case[] = queueCases({
  async '`drop` discards a message with a used deduplication id and returns the id of the first, even if that is done'(
    scene,
  ) {
    const first = await scene.send('1', deduplicated('drop'))
    const again = await scene.driver.queues.send(scene.queue, { ...MESSAGE, ...deduplicated('drop') }, {})
    checkEqual([again.id, again.isDuplicate], [first, true], 'answer')
    await scene.checkDrained(['1'], 'messages')
    await scene.send('3', deduplicated('drop'))
    await scene.checkDrained([], 'messages in the window')
  },
  async 'a deduplication id is free again when its message is gone and its window is over'(scene) {
    await scene.send('1', deduplicated('drop', 300))
    await scene.checkDrained(['1'], 'messages')
    await scene.sleep(500)
    await scene.send('2', deduplicated('drop', 300))
    await scene.checkDrained(['2'], 'messages after the window')
  },
  async '`replace` puts the new payload into the message that still waits'(scene) {
    await scene.send('old', deduplicated('replace'))
    await scene.send('new', deduplicated('replace'))
    await scene.checkDrained(['new'], 'messages')
  },
  async 'a replaced message keeps its id: both sends return it, and the delivery has it'(scene) {
    const id = await scene.send('old', deduplicated('replace'))
    checkEqual(await scene.send('new', deduplicated('replace')), id, 'answer')
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    checkEqual(message.id, id, 'delivered id')
    await message.acknowledge({})
    await consumer.return?.()
  },
  async '`debounce` delivers only the last payload, and counts the delay from the last send'(scene) {
    for (const text of ['1', '2', '3']) {
      await scene.send(text, { ...deduplicated('debounce'), delay: relaxed(scene, 600) })
      await scene.sleep(relaxed(scene, 600) / 2)
    }
    await scene.checkDrained([], 'before the delay of the last', 100)
    await scene.checkDrained(['3'], 'messages', 1500)
  },
  async '`requeue` sends the message once more after the earlier one is acknowledged'(scene) {
    await scene.send('1', deduplicated('requeue'))
    const consumer = scene.consume()
    const first = only(await scene.take(consumer, 1))
    await scene.send('2', deduplicated('requeue'))
    await scene.send('3', deduplicated('requeue'))
    await first.acknowledge({})
    await only(await scene.take(consumer, 1)).acknowledge({})
    await consumer.return?.()
    await scene.checkDrained([], 'messages after the second')
  },
  async '`requeue` also sends the message once more after the earlier one has become a dead letter'(scene) {
    await scene.send('1', deduplicated('requeue'))
    const consumer = scene.consume()
    const first = only(await scene.take(consumer, 1))
    await scene.send('2', deduplicated('requeue'))
    await first.reject('rejected', bytes('no'), {})
    await consumer.return?.()
    await scene.checkDrained(['2'], 'messages after the death')
  },
  async 'an engine that finds messages by their deduplication ids finds a live one, then its dead letter'(scene) {
    const { messages } = scene.driver
    if (messages.find === undefined) return
    const find = (id = 'd'): Promise<unknown> => messages.find?.(scene.name, id, {}) ?? Promise.resolve()
    checkEqual(await find(), undefined, 'before any message')
    const id = await scene.send('1', deduplicated('drop', 300))
    checkEqual([await find(), await find('other')], [id, undefined], 'a waiting message')
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    checkEqual(await find(), id, 'a message that a consumer has')
    await message.reject('rejected', bytes('no'), {})
    await scene.sleep(500)
    checkEqual(await find(), id, 'a dead letter')
    const next = await scene.send('2', { ...deduplicated('drop', 300), delay: 60_000 })
    checkEqual(await find(), next, 'the next message with the id')
    await messages.remove(scene.name, next, {})
    checkEqual(await find(), id, 'the dead letter, once the next message was removed')
    await messages.remove(scene.name, id, {})
    checkEqual(await find(), undefined, 'after the removal')
    await consumer.return?.()
  },
  async 'removing a message frees its deduplication id at once'(scene) {
    const id = await scene.send('1', { ...deduplicated('drop'), delay: 60_000 })
    checkEqual(await scene.driver.messages.remove(scene.name, id, {}), true, 'removed')
    await scene.send('2', deduplicated('drop'))
    await scene.checkDrained(['2'], 'messages')
  },
})
