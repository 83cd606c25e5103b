/** Conformance cases of queues: payloads that are too large for one command and are sent in pieces. */

import { equalBytes } from '../../base/binary/bytes.ts'
import type { Delivery, OutgoingMessage } from '../../contract/contract.ts'
import { type Case, check, checkEqual } from './case.ts'
import { gather, MESSAGE, only, QueueScene, queueCases } from './message-case.ts'

const LARGE_BYTES = 1_500_000

/** Makes a payload of pseudo-random bytes, so that no two of its pieces are equal. */
function payloadOf(seed: number): Uint8Array {
  const payload = new Uint8Array(LARGE_BYTES)
  for (let at = 0, value = seed; at < payload.length; at++) {
    value = (value * 1_103_515_245 + 12_345) & 0x7fffffff
    payload[at] = value >>> 16
  }
  return payload
}

function largeMessage(seed: number, more: Partial<OutgoingMessage> = {}): OutgoingMessage {
  return { ...MESSAGE, payload: payloadOf(seed), ...more }
}

async function contentOf({ large, payload }: Delivery): Promise<Uint8Array> {
  return large === undefined ? payload : large.fetch()
}

export const LARGE_CASES: readonly Case[] = queueCases({
  async 'a payload larger than 1 MiB is delivered unchanged, in its place among the messages of its key'(scene) {
    await scene.send('before', { key: 'k' })
    await scene.driver.queues.send(scene.queue, largeMessage(1, { key: 'k', headers: { of: 'mine' } }), {})
    await scene.send('after', { key: 'k' })
    const consumer = scene.consume()
    const contents: Uint8Array[] = []
    for (let number = 0; number < 3; number++) {
      const message = only(await scene.take(consumer, 1))
      contents.push(await contentOf(message))
      if (number === 1) checkEqual(message.headers.of, 'mine', 'header')
      await message.acknowledge({})
    }
    checkEqual(
      contents.map(({ length }) => length),
      [6, LARGE_BYTES, 5],
      'lengths',
    )
    check(equalBytes(contents[1] ?? new Uint8Array(0), payloadOf(1)), 'the payload must be what was sent')
    await consumer.return?.()
  },
  async 'a large payload stays with its message through retries, death and redrive'(context) {
    const scene = new QueueScene(context, { maxAttempts: 2 })
    const { id } = await scene.driver.queues.send(scene.queue, largeMessage(2), {})
    const consumer = scene.consume()
    for (let attempt = 1; attempt <= 2; attempt++) {
      const message = only(await scene.take(consumer, 1))
      check(equalBytes(await contentOf(message), payloadOf(2)), `attempt ${attempt} must have the payload`)
      await message.retry(0, new Uint8Array(0), {})
    }
    const dead = await gather(scene.driver.messages.peek(context.name, 'dead', { limit: 10 }))
    checkEqual(
      dead.map((message) => message.id),
      [id],
      'dead letters',
    )
    checkEqual(await scene.driver.messages.redrive(context.name, { ids: [id] }, {}), 1, 'redriven')
    const message = only(await scene.take(consumer, 1))
    check(equalBytes(await contentOf(message), payloadOf(2)), 'the redriven message must have the payload')
    await message.acknowledge({})
    await consumer.return?.()
  },
  async 'a large message is deduplicated like a small one'(scene) {
    const deduplication = { id: 'd', mode: 'drop' as const, window: 60_000 }
    const first = await scene.driver.queues.send(scene.queue, largeMessage(3, { deduplication }), {})
    const second = await scene.driver.queues.send(scene.queue, largeMessage(4, { deduplication }), {})
    checkEqual([second.id, second.isDuplicate], [first.id, true], 'second')
    const replacing = { ...deduplication, mode: 'replace' as const }
    await scene.driver.queues.send(scene.queue, largeMessage(5, { deduplication: replacing }), {})
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    check(equalBytes(await contentOf(message), payloadOf(5)), 'the payload must be the newest')
    await message.acknowledge({})
    await consumer.return?.()
  },
})
