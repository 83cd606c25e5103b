/** Conformance cases of queues: dead letters that are deleted, or moved to another queue. */

import type { InspectedMessage } from '../../contract/contract.ts'
import { bytes, type Case, checkEqual } from './case.ts'
import { eventually, gather, type QueueScene, queueCases, texts } from './message-case.ts'

/** Sends messages, turns them into dead letters, and returns these. */
async function letters(scene: QueueScene, ...contents: readonly string[]): Promise<readonly InspectedMessage[]> {
  for (const text of contents) await scene.send(text, { key: text })
  const consumer = scene.consume(contents.length)
  for (const message of await scene.take(consumer, contents.length))
    await message.reject('rejected', bytes('{"name":"Error","message":"no"}'), {})
  await consumer.return?.()
  return deadOf(scene)
}

function deadOf({ driver, name }: QueueScene): Promise<readonly InspectedMessage[]> {
  return gather(driver.messages.peek(name, 'dead', { limit: 100 }))
}

export const DEAD_LETTER_CASES: readonly Case[] = queueCases({
  async '`forget` deletes the given dead letters, but none that was redriven meanwhile'(scene) {
    const { messages } = scene.driver
    if (messages.forget === undefined) return
    const dead = await letters(scene, 'a', 'b', 'c')
    const [first, second] = dead
    checkEqual(await messages.redrive(scene.name, { ids: [first?.id ?? ''] }, {}), 1, 'redriven')
    checkEqual(await messages.forget(scene.name, dead.slice(0, 2), {}), 1, 'deleted')
    checkEqual(await messages.inspect(scene.name, second?.id ?? '', {}), undefined, 'the deleted one')
    checkEqual(texts(await deadOf(scene)), ['c'], 'dead letters')
    // The message dies again. This is another death than the one that was seen, so the dead letter must stay.
    const again = scene.consume()
    for (const message of await scene.take(again, 1)) await message.reject('rejected', bytes('{}'), {})
    checkEqual(await messages.forget(scene.name, dead.slice(0, 1), {}), 0, 'a message that has died again')
    checkEqual(texts(await deadOf(scene)), ['a', 'c'], 'dead letters')
    await again.return?.()
  },
  async '`forget` moves dead letters to another queue, each once and in their order'(scene) {
    const { messages } = scene.driver
    if (messages.forget === undefined) return
    const dead = await letters(scene, 'a', 'b', 'c')
    const to = { ...scene.queue, name: `${scene.name}-parked` }
    checkEqual(await messages.forget(scene.name, dead, { to }), 3, 'moved')
    checkEqual(await messages.forget(scene.name, dead, { to }), 0, 'moved again')
    checkEqual(await deadOf(scene), [], 'dead letters')
    const parked = (): Promise<readonly InspectedMessage[]> => gather(messages.peek(to.name, 'waiting', { limit: 9 }))
    await eventually(scene, 'all have arrived', async () => (await parked()).length === 3)
    const found = (await parked()).map(({ key, attempts }) => [key, attempts])
    checkEqual(
      found,
      [
        ['a', 0],
        ['b', 0],
        ['c', 0],
      ],
      'the other queue',
    )
  },
})
