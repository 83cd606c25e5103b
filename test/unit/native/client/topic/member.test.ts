import { expect, test } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { RecordBatch } from '../../../../../src/contract/contract.ts'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { ANONYMOUS, encodeHead } from '../../../../../src/native/format/command/command.ts'
import { encodeGrant, LEASE_COMMAND } from '../../../../../src/native/format/command/lease.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import {
  encodeGroupDelete,
  encodeJoin,
  encodeLeave,
  encodePublish,
  encodeYield,
  MEMBERS,
  TOPIC_COMMAND,
} from '../../../../../src/native/format/command/topic.ts'
import { FRAME, OPERATION, REPLY, writeReply } from '../../../../../src/native/format/wire/request.ts'
import { readSubscribeRequest, writeSubscriptionEvent } from '../../../../../src/native/format/wire/subscription.ts'
import { bytes } from '../../engine/machine/operations.ts'
import { World } from '../world.ts'

const NO_LIMIT = Number.POSITIVE_INFINITY
const RULES = { partitions: 19, keepMs: NO_LIMIT, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }

/** One shard with a consumer group. One member is a driver; the test sends the commands of the others. */
class Scene {
  readonly world = new World({ shards: 1 })
  readonly batches: AsyncIterator<RecordBatch>
  readonly draining = new AbortController()
  /** The newest stream of each partition. */
  readonly #streams = new Map<number, { readonly id: number; readonly offset: number }>()

  constructor() {
    this.world.conduct = (_, request) => {
      if (request.operation !== OPERATION.subscribe) return 'answer'
      const { partition, offset } = readSubscribeRequest(new ByteReader(request.bytes))
      this.#streams.set(partition, { id: request.id, offset })
      return 'ignore'
    }
    const { topics } = this.world.driver()
    const options = { group: 'g', batch: 1, draining: this.draining.signal }
    this.batches = topics.subscribe({ name: 't', rules: RULES }, options)[Symbol.asyncIterator]()
  }

  async join(lease: number): Promise<void> {
    await this.#run(LEASE_COMMAND.grant, (writer) => encodeGrant(writer, lease, 1_000_000))
    await this.#run(TOPIC_COMMAND.join, (writer) => encodeJoin(writer, memberOf(lease), RULES.partitions))
  }

  yield(lease: number): Promise<void> {
    return this.#run(TOPIC_COMMAND.yield, (writer) => encodeYield(writer, memberOf(lease), Number.MAX_SAFE_INTEGER))
  }

  leave(lease: number): Promise<void> {
    return this.#run(TOPIC_COMMAND.leave, (writer) => encodeLeave(writer, memberOf(lease)))
  }

  /** Publishes a record, and sends it to the newest stream of its partition. */
  async deliver(partition: number): Promise<void> {
    const record = { topic: 't', partition, key: '', headers: {}, payload: Uint8Array.of(1) }
    await this.#run(TOPIC_COMMAND.publish, (writer) => encodePublish(writer, record))
    const { id = 0, offset = 0 } = this.#streams.get(partition) ?? {}
    const { records, next } = this.world.machine(0).view.topics.read('t', partition, offset, 1000)
    const event = bytes((writer) => writeSubscriptionEvent(writer, { next, end: next, records }))
    const frame = bytes((writer) => {
      writer.u8(FRAME.replies)
      writeReply(writer, id, REPLY.event, event)
    })
    this.world.engines[0]?.channels[0]?.send(frame)
  }

  async #run(kind: number, encode: (writer: ByteWriter) => void): Promise<void> {
    const command = bytes((writer) => {
      encodeHead(writer, kind, ANONYMOUS)
      encode(writer)
    })
    this.world.execute(0, command)
    await this.world.time.advance(10)
  }
}

function memberOf(lease: number): { readonly topic: string; readonly group: string; readonly lease: number } {
  return { topic: 't', group: 'g', lease }
}

test('a member can commit a partition that its own yield has assigned to it again', async () => {
  const scene = new Scene()
  const { time } = scene.world
  await scene.join(1)
  const first = scene.batches.next()
  await time.advance(100)
  await scene.yield(1)
  await scene.deliver(17)
  const { value: open } = await time.until(first)
  // While the batch is open, the member has yet to yield partitions 16 to 18, and its share grows from 6 to 7.
  await scene.join(3)
  await scene.join(4)
  await scene.yield(1)
  await scene.leave(4)
  await time.until(open.commit({}))
  await time.advance(100)
  await scene.deliver(17)
  const { value: later } = await time.until(scene.batches.next())
  expect(later.records).toMatchObject([{ partition: 17, offset: 1n }])
  await time.until(later.commit({}))
  expect(later.lost.aborted).toBe(false)
  await time.until(Promise.resolve(scene.batches.return?.()))
})

test('if the shard refuses a commit, the error names the lost partition', async () => {
  const scene = new Scene()
  const { world } = scene
  const first = scene.batches.next()
  await world.time.advance(100)
  await scene.deliver(3)
  const { value: batch } = await world.time.until(first)
  const deletion = new BatchWriter()
  deletion.add(
    bytes((writer) => {
      encodeHead(writer, TOPIC_COMMAND.groupDelete, ANONYMOUS)
      encodeGroupDelete(writer, { topic: 't', group: 'g' }, MEMBERS.renew)
    }),
  )
  // The member does not hear of this change before it commits.
  world.machine(0).apply(deletion.finish(0, LEVEL), () => {})
  await expect(world.time.until(batch.commit({}))).rejects.toThrow("has lost partition 3 of 't'")
  await world.time.until(Promise.resolve(scene.batches.return?.()))
})

test('the last member of a group can commit its batch while it drains', async () => {
  const scene = new Scene()
  const { time } = scene.world
  const first = scene.batches.next()
  await time.advance(100)
  await scene.deliver(3)
  const { value: batch } = await time.until(first)
  scene.draining.abort()
  await time.advance(100)
  await time.until(batch.commit({}))
  expect(batch.lost.aborted).toBe(false)
  await time.until(Promise.resolve(scene.batches.return?.()))
})
