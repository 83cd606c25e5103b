import { describe, expect, test, vi } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { Partition } from '../../../../../../src/native/engine/machine/topic/partition.ts'
import { BatchWriter } from '../../../../../../src/native/format/command/batch.ts'
import {
  ANSWER_HEAD_BYTES,
  decodeCommandReply,
  encodeHead,
} from '../../../../../../src/native/format/command/command.ts'
import { encodeGrant, encodeLease, LEASE_COMMAND } from '../../../../../../src/native/format/command/lease.ts'
import { LEVEL_0_2, LEVEL_0_5, LEVEL_0_6 } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeGroupState,
  encodeCommit,
  encodeGroup,
  encodeGroupKeep,
  encodeJoin,
  encodePublish,
  encodeTopicConfigure,
  GROUP_KEEP_MS,
  TOPIC_COMMAND,
  TOPIC_QUERY,
} from '../../../../../../src/native/format/command/topic.ts'
import { anyone, bytes } from '../operations.ts'

const HOUR = 3_600_000_000
const DAY = 24 * HOUR
const NO_LIMIT = Number.POSITIVE_INFINITY
const RULES = { partitions: 1, keepMs: 1000, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }

/** A shard with a batch every hour, which executes what is due. */
class World {
  shard = new Shard()
  level = LEVEL_0_2
  #time = 1

  run(kind: number, encode: (writer: ByteWriter) => void, level = this.level): string | number {
    const command = bytes((writer) => {
      encodeHead(writer, kind, anyone)
      encode(writer)
    })
    const batch = new BatchWriter()
    batch.add(command)
    let answer: string | number = ''
    this.shard.apply(batch.finish(this.#time, level), (_, reply) => {
      const { status, revision } = decodeCommandReply(reply)
      answer = status === 'ok' || status === 'unruled' ? revision : status
    })
    return answer
  }

  publish(topic: string, level?: number): string | number {
    const record = { topic, partition: 0, key: '', headers: {}, payload: Uint8Array.of(1) }
    return this.run(TOPIC_COMMAND.publish, (writer) => encodePublish(writer, record), level)
  }

  configure(topic: string, level?: number): void {
    this.run(TOPIC_COMMAND.topicConfigure, (writer) => encodeTopicConfigure(writer, topic, RULES), level)
  }

  commit(topic: string, group: string, level?: number): void {
    const command = { topic, group, partition: 0, offset: 1, lease: 0, generation: 0 }
    this.run(TOPIC_COMMAND.commit, (writer) => encodeCommit(writer, command), level)
  }

  /** Lets a member join a consumer group, and leave it again. Returns whether the group was new. */
  visit(group: string, lease: number, keepMs?: number): boolean {
    const member = { topic: 'orders', group, lease }
    this.run(LEASE_COMMAND.grant, (writer) => encodeGrant(writer, lease, 10_000))
    this.run(TOPIC_COMMAND.join, (writer) => encodeJoin(writer, member, 1))
    if (keepMs !== undefined) this.run(TOPIC_COMMAND.groupKeep, (writer) => encodeGroupKeep(writer, member, keepMs))
    const isNew = this.committed(group) === undefined
    const generation = Number.MAX_SAFE_INTEGER
    const commit = { ...member, partition: 0, offset: 1, generation }
    this.run(TOPIC_COMMAND.commit, (writer) => encodeCommit(writer, commit))
    this.run(LEASE_COMMAND.revoke, (writer) => encodeLease(writer, lease))
    return isNew
  }

  committed(group: string): number | undefined {
    const query = bytes((writer) => {
      writer.u8(TOPIC_QUERY.group)
      encodeGroup(writer, 'orders', group)
    })
    const answer = this.shard.query(query)
    if (decodeCommandReply(answer).status !== 'ok') return undefined
    return decodeGroupState(new ByteReader(answer, ANSWER_HEAD_BYTES)).partitions[0]?.committed
  }

  pass(micros: number): void {
    for (const end = this.#time + micros; this.#time < end;) {
      this.#time = Math.min(end, this.#time + HOUR)
      this.shard.apply(new BatchWriter().finish(this.#time, this.level), () => {})
    }
  }

  /** Restores the shard from its snapshot. Returns whether the state is the same. */
  restart(): boolean {
    const chunks = [...this.shard.freeze().chunks()].map((chunk) => chunk.slice())
    const digest = this.shard.digest()
    this.shard = new Shard()
    this.shard.restore(chunks)
    return this.shard.digest() === digest
  }

  get size(): number {
    return [...this.shard.freeze().chunks()].reduce((total, { length }) => total + length, 0)
  }
}

describe('a shard', () => {
  test('a shard removes a topic that was empty and unused for a day, and gives its next record a higher offset than all before', () => {
    const world = new World()
    const empty = world.size
    for (const topic of ['room', 'other']) {
      world.configure(topic)
      for (let at = 0; at < 3; at++) world.publish(topic)
    }
    world.pass(12 * HOUR)
    expect(world.restart()).toBe(true)
    expect(world.publish('other')).toBe(3)
    world.pass(13 * HOUR)
    expect([world.publish('room'), world.publish('other')]).toEqual([3, 4])
    world.configure('room')
    world.pass(30 * DAY)
    expect(world.size).toBeLessThan(empty + 100)
    expect(world.shard.dueAt).toBe(NO_LIMIT)
  })

  test.each([
    [LEVEL_0_5, 30, 1],
    [LEVEL_0_6, 7, 1],
    [LEVEL_0_6, 30, 60],
  ])('at level %i, an empty topic keeps a retention of %i days for %i days', (level, days, kept) => {
    const world = new World()
    world.level = level
    const rules = { ...RULES, keepMs: (days * DAY) / 1000 }
    world.run(TOPIC_COMMAND.topicConfigure, (writer) => encodeTopicConfigure(writer, 'ledger', rules))
    const size = world.size
    world.pass(kept * DAY - HOUR)
    expect(world.size).toBe(size)
    world.pass(3 * HOUR)
    expect(world.size).toBeLessThan(size)
  })

  test('deleting the old records of one topic costs no work for other topics', () => {
    const world = new World()
    for (let at = 0; at < 10; at++) world.publish(`archive-${at}`)
    world.configure('room')
    world.publish('room')
    const advance = vi.spyOn(Partition.prototype, 'advance')
    world.pass(HOUR)
    expect(world.publish('room')).toBe(1)
    expect(advance).toHaveBeenCalledTimes(1)
    advance.mockRestore()
  })

  test('a consumer group without members keeps its offsets for thirty days after its last commit', () => {
    const world = new World()
    world.commit('orders', 'billing')
    world.pass(20 * DAY)
    world.commit('orders', 'billing')
    world.pass(GROUP_KEEP_MS * 1000 - 2 * HOUR)
    const kept = world.size
    expect(world.restart()).toBe(true)
    world.pass(4 * HOUR)
    expect(world.size).toBeLessThan(kept)
  })

  test('the offsets of a consumer group that has members for some minutes each day never expire', () => {
    const world = new World()
    world.visit('billing', 1)
    for (let day = 1; day <= 40; day++) {
      world.pass(DAY)
      expect(world.visit('billing', day + 1)).toBe(false)
      expect(day % 10 !== 0 || world.restart()).toBe(true)
    }
  })

  test('the offsets of a consumer group that is not used are deleted exactly after the time that its last member has set', () => {
    const world = new World()
    world.visit('billing', 1, 60_000)
    world.pass(59_999_999)
    expect(world.visit('billing', 2)).toBe(false)
    world.pass(60_000_000)
    expect(world.visit('billing', 3)).toBe(true)
    world.pass(60_000_000)
    expect(world.visit('billing', 4)).toBe(false)
  })

  test.each([
    [LEVEL_0_5 - 1, [1, 1, 1, 1]],
    [LEVEL_0_5, [undefined, 1, undefined, 1]],
  ])('only from level 6 on, a consumer group is gone when its time is over (level %i)', (level, offsets) => {
    const world = Object.assign(new World(), { level })
    world.visit('brief', 1, 60_000)
    world.visit('longer', 2, 120_000)
    world.visit('lasting', 3)
    expect(world.restart()).toBe(true)
    world.pass(60_000_000)
    const first = [world.committed('brief'), world.committed('longer')]
    world.pass(60_000_000)
    expect([...first, world.committed('longer'), world.committed('lasting')]).toEqual(offsets)
  })

  test('a shard refuses more than 10,000 topics only until all nodes support command level 3', { tags: 'long' }, () => {
    const world = new World()
    for (let at = 0; at < 10_000; at++) world.configure(`room-${at}`, 2)
    expect([world.publish('another', 2), world.publish('another')]).toEqual(['full', 0])
  })

  test('until all nodes support command level 3, a record gets the next offset, even if its topic was unused for very long', () => {
    const world = new World()
    world.configure('room', 2)
    world.publish('room', 2)
    world.commit('room', 'readers', 2)
    expect(world.shard.dueAt).toBeLessThan(HOUR)
    world.pass(60 * DAY)
    expect(world.publish('room', 2)).toBe(1)
  })
})
