import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { ConsumerGroup } from '../../../../../../src/native/engine/machine/topic/group.ts'
import { TopicTable } from '../../../../../../src/native/engine/machine/topic/topic.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeGroupState,
  encodeCommit,
  encodeGroup,
  encodeGroupDelete,
  encodeJoin,
  encodeLeave,
  encodePage,
  encodeYield,
  GROUP_MAP,
  type GroupState,
  MEMBERS,
  TOPIC_COMMAND,
  TOPIC_QUERY,
} from '../../../../../../src/native/format/command/topic.ts'
import { ask, give, giveAt, type RecordedServices, recordedServices, restored, sectionsOf } from './operations.ts'

/** A group with one topic, and the commands of its members. */
class Members {
  readonly services: RecordedServices = recordedServices()
  table: TopicTable = new TopicTable(this.services)
  /** The level of entries with commits. */
  level: number = LEVEL

  join(lease: number, partitions = 4, group = 'g') {
    this.services.leases.add(lease)
    return give(this.table, 1, TOPIC_COMMAND.join, (writer) =>
      encodeJoin(writer, { topic: 't', group, lease }, partitions),
    )
  }

  leave(lease: number) {
    return give(this.table, 1, TOPIC_COMMAND.leave, (writer) => encodeLeave(writer, { topic: 't', group: 'g', lease }))
  }

  end(lease: number): void {
    this.services.leases.delete(lease)
    this.table.leaseEnded(lease, { time: 1, level: LEVEL })
  }

  delete(members: number) {
    const group = { topic: 't', group: 'g' }
    return give(this.table, 1, TOPIC_COMMAND.groupDelete, (writer) => encodeGroupDelete(writer, group, members))
  }

  yield(lease: number, generation: number) {
    return give(this.table, 1, TOPIC_COMMAND.yield, (writer) =>
      encodeYield(writer, { topic: 't', group: 'g', lease }, generation),
    )
  }

  commit(lease: number, partition: number, offset: number, generation: number) {
    const commit = { topic: 't', group: 'g', partition, offset, lease, generation }
    const encode = (writer: ByteWriter): void => encodeCommit(writer, commit)
    return giveAt(this.level, this.table, 1, { kind: TOPIC_COMMAND.commit, encode })
  }

  get committed(): readonly (number | undefined)[] {
    return this.state?.partitions.map(({ committed }) => committed) ?? []
  }

  get state(): GroupState | undefined {
    const reply = ask(this.table, TOPIC_QUERY.group, (writer) => encodeGroup(writer, 't', 'g'))
    reply?.u53()
    return reply === undefined ? undefined : decodeGroupState(reply)
  }

  get owners(): readonly number[] {
    return this.state?.partitions.map(({ owner }) => owner) ?? []
  }

  get yielding(): readonly number[] {
    return this.state?.partitions.map(({ yielding }) => yielding) ?? []
  }

  get generation(): number {
    return this.state?.generation ?? 0
  }

  /** All members yield what was revoked from them, until nothing is left to yield. */
  settle(): void {
    for (let lease = this.yielding.find((yielder) => yielder > 0); lease !== undefined;) {
      this.yield(lease, this.generation)
      lease = this.yielding.find((yielder) => yielder > 0)
    }
  }
}

describe('a group', () => {
  test('the first member of a consumer group gets all partitions', () => {
    const group = new Members()
    const { status, revision } = group.join(11)
    expect([status, revision]).toEqual(['ok', group.generation])
    expect(group.owners).toEqual([11, 11, 11, 11])
  })

  test('when a consumer group takes partitions from a member, another member gets them only after the first one has given them up', () => {
    const group = new Members()
    group.join(11)
    group.join(12)
    expect(group.owners).toEqual([11, 11, 0, 0])
    expect(group.yielding).toEqual([0, 0, 11, 11])
    group.yield(11, group.generation)
    expect(group.owners).toEqual([11, 11, 12, 12])
  })

  test('the committed offsets of a consumer group are restored from a snapshot, whatever their size', () => {
    const group = new Members()
    for (const [partition, offset] of [0, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER].entries()) {
      expect(group.commit(0, partition, offset, 0).status).toBe('ok')
    }
    const before = group.committed
    group.table = restored(sectionsOf(group.table), new TopicTable(group.services))
    expect(group.committed).toEqual(before)
  })

  test('if a member of a consumer group confirms that it has given up partitions, this does not apply to partitions that are taken from it later', () => {
    const group = new Members()
    group.join(11)
    group.join(12)
    const before = group.generation
    group.join(13)
    const taken = group.yielding
    expect(group.yield(11, before).status).toBe('ok')
    expect(group.yielding.filter((lease) => lease === 11)).toHaveLength(
      taken.filter((lease) => lease === 11).length - 2,
    )
  })

  test('if a new member of a consumer group leaves again, the other one gets back the partitions that it has not given up yet', () => {
    const group = new Members()
    group.join(11)
    group.join(12)
    group.end(12)
    expect(group.owners).toEqual([11, 11, 11, 11])
  })

  test('a new member of a consumer group moves no more partitions than necessary', () => {
    const group = new Members()
    for (const lease of [1, 2, 3]) {
      group.join(lease, 12)
      group.settle()
    }
    const before = group.owners
    group.join(4, 12)
    group.settle()
    const moved = group.owners.filter((owner, partition) => owner !== before[partition])
    expect(moved).toEqual([4, 4, 4])
  })

  test('members of a consumer group that get no partition wait, and take over when another member leaves', () => {
    const group = new Members()
    for (const lease of [1, 2, 3]) {
      group.join(lease, 2)
      group.settle()
    }
    expect(new Set(group.owners)).toEqual(new Set([1, 2]))
    group.end(1)
    expect(new Set(group.owners)).toEqual(new Set([2, 3]))
  })

  test("each new distribution of partitions in a consumer group is announced with the group's state", () => {
    const group = new Members()
    group.join(11)
    group.join(11)
    group.join(12)
    const { announced } = group.services
    expect(announced.map(({ map, key }) => `${map} ${key}`)).toEqual(
      Array.from({ length: 2 }, () => `${GROUP_MAP} t/g`),
    )
    const last = announced.at(-1)
    expect(decodeGroupState(new ByteReader(last?.value ?? new Uint8Array(0)))).toEqual(group.state)
  })

  test('a consumer group without commits is deleted with its last member', () => {
    const group = new Members()
    group.join(11)
    group.leave(11)
    expect(group.state).toBeUndefined()
    expect(group.services.announced.at(-1)?.value).toHaveLength(0)
    expect(sectionsOf(group.table)).toEqual([])
  })

  test('joining a consumer group is refused without a lease, above the limit of members, and with an invalid name', {
    tags: 'long',
  }, () => {
    const group = new Members()
    const join = (lease: number, name = 'g') =>
      give(group.table, 1, TOPIC_COMMAND.join, (writer) => encodeJoin(writer, { topic: 't', group: name, lease }, 1))
    expect(join(99).status).toBe('fenced')
    for (let lease = 1; lease <= 1000; lease++) group.join(lease, 1)
    expect(group.join(1001, 1).status).toBe('full')
    expect(group.join(1000, 1).status).toBe('ok')
    expect(() => join(1, 'a/b')).toThrow('malformed')
    expect(() => join(1, '')).toThrow('malformed')
  })

  test('until all nodes support command level 3, a shard has at most 10,000 consumer groups, which are listed page by page', {
    tags: 'long',
  }, () => {
    const group = new Members()
    for (let n = 0; n < 10_000; n++) group.join(1, 1, `g${n}`)
    expect(group.join(1, 1, 'more').status).toBe('full')
    const reply = ask(group.table, TOPIC_QUERY.groups, (writer) => encodePage(writer, 't/g9998', 10))
    reply?.u53()
    expect([reply?.u8(), reply?.u32(), reply?.text()]).toEqual([0, 1, 't/g9999'])
  })
})

describe('a commit', () => {
  test('the next owner of a partition finds the committed offset of the consumer group', () => {
    const group = new Members()
    group.join(11)
    expect(group.commit(11, 2, 40, group.generation).status).toBe('ok')
    group.end(11)
    group.join(12)
    expect(group.committed).toEqual([undefined, undefined, 40, undefined])
  })

  test('a member of a consumer group may commit until it has given up the partition, and not after that', () => {
    const group = new Members()
    group.join(11)
    const { generation } = group
    group.join(12)
    expect(group.commit(11, 3, 5, generation).status).toBe('ok')
    group.settle()
    expect(group.commit(11, 3, 6, group.generation)).toEqual({ status: 'fenced', revision: group.generation })
    expect(group.commit(12, 3, 7, group.generation).status).toBe('ok')
  })

  test('a commit is refused if another member has had the partition since the records were received', () => {
    const group = new Members()
    group.join(11, 1)
    const early = group.generation
    group.leave(11)
    group.join(12, 1)
    group.commit(12, 0, 90, group.generation)
    group.leave(12)
    group.join(11, 1)
    expect(group.commit(11, 0, 3, early).status).toBe('fenced')
    expect(group.commit(11, 0, 91, group.generation).status).toBe('ok')
  })

  test('a late commit does not move the offset of a consumer group back, even if the partition was taken away and given back in between', () => {
    const group = new Members()
    group.join(11)
    const { generation } = group
    group.join(12)
    group.end(12)
    expect(group.commit(11, 3, 9, group.generation).status).toBe('ok')
    expect(group.commit(11, 3, 5, generation).status).toBe('ok')
    expect(group.committed[3]).toBe(9)
    // Below level 2 a late commit moves the offset back.
    group.level = 1
    expect(group.commit(11, 3, 5, generation).status).toBe('ok')
    expect(group.committed[3]).toBe(5)
    group.leave(11)
    expect(group.commit(0, 3, 2, 0).status).toBe('ok')
    expect(group.committed[3]).toBe(2)
  })

  test('an operator can commit without a lease while the consumer group has no members', () => {
    const group = new Members()
    expect(group.commit(0, 1, 7, 0).status).toBe('ok')
    group.join(11)
    expect(group.state?.partitions[1]?.committed).toBe(7)
    expect(group.commit(0, 1, 8, 0)).toEqual({ status: 'conflict', revision: group.generation })
  })
})

describe('a consumer group whose members come, go and hang at random', () => {
  const lease = fc.integer({ min: 1, max: 6 })
  const step = fc.oneof(
    fc.record({ does: fc.constant('join' as const), lease }),
    fc.record({
      does: fc.constantFrom('leave' as const, 'end' as const, 'yield' as const, 'stale yield' as const),
      lease,
    }),
    fc.record({ does: fc.constant('restore' as const), lease }),
  )

  /** The member that may still read each partition: an owner reads until it has yielded, left or lost its lease. */
  class Readers {
    readonly #readers: number[] = []

    stop(lease: number, except: readonly number[] = []): void {
      this.#readers.forEach((reader, partition) => {
        if (reader === lease && except[partition] !== lease) this.#readers[partition] = 0
      })
    }

    /** Partitions that two members would read. */
    conflicts(owners: readonly number[]): number[] {
      return owners.flatMap((owner, partition) => {
        const reader = this.#readers[partition] ?? 0
        if (owner !== 0) this.#readers[partition] = owner
        return owner !== 0 && reader !== 0 && reader !== owner ? [partition] : []
      })
    }
  }

  test('a partition never has two readers at once, and in the end each partition has one', {
    tags: 'long',
  }, async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), fc.integer({ min: 1, max: 9 }), (steps, partitions) => {
        const group = new Members()
        const readers = new Readers()
        let generation = 0
        const history: (readonly [number, readonly number[]])[] = []
        let members = new Set<number>()
        for (const { does, lease: who } of steps) {
          if (does === 'join') group.join(who, partitions)
          else if (does === 'restore') group.table = restored(sectionsOf(group.table), new TopicTable(group.services))
          else if (does === 'yield' || does === 'stale yield') {
            const [upTo, owners] = history.at(does === 'yield' ? -1 : -2) ?? [0, []]
            readers.stop(who, owners)
            group.yield(who, upTo)
          } else {
            readers.stop(who)
            if (does === 'leave') group.leave(who)
            else group.end(who)
          }
          members = new Set(group.state?.members)
          expect(readers.conflicts(group.owners)).toEqual([])
          if (history.at(-1)?.[0] !== group.generation) history.push([group.generation, group.owners])
          expect(group.generation === 0 || group.generation >= generation).toBe(true)
          generation = Math.max(generation, group.generation)
          const allowed = (group.state?.partitions ?? []).map(({ owner, yielding }) => owner || yielding)
          for (const [partition, holder] of allowed.entries()) {
            const stranger = [1, 2, 3, 4, 5, 6].find((other) => other !== holder) ?? 0
            expect(group.commit(stranger, partition, 1, generation).status).toBe('fenced')
          }
        }
        group.settle()
        const counts = [...members].map((member) => group.owners.filter((owner) => owner === member).length)
        expect(group.owners.filter((owner) => owner === 0 && members.size > 0)).toEqual([])
        expect(Math.max(0, ...counts) - Math.min(...counts, Math.max(0, ...counts))).toBeLessThanOrEqual(1)
      }),
    )
  })
})

describe('deleting a group', () => {
  test('a consumer group with members is deleted only by force, and one without members at once', () => {
    const group = new Members()
    expect(group.delete(MEMBERS.keep)).toEqual({ status: 'absent', revision: 0 })
    group.join(1)
    group.commit(1, 0, 7, group.generation)
    expect(group.delete(MEMBERS.keep)).toEqual({ status: 'conflict', revision: 1 })
    group.leave(1)
    expect(group.delete(MEMBERS.keep)).toEqual({ status: 'ok', revision: 0 })
    group.join(2)
    expect(group.committed[0]).toBeUndefined()
    expect(group.delete(MEMBERS.end)).toEqual({ status: 'ok', revision: 1 })
    expect(group.state).toBeUndefined()
  })

  test('when a consumer group is deleted, its members first learn that they have no partitions, and then that the group has ended', () => {
    const group = new Members()
    group.join(1)
    group.services.announced.length = 0
    group.delete(MEMBERS.end)
    const [state, end] = group.services.announced.map(({ value }) => value)
    expect(decodeGroupState(new ByteReader(state ?? new Uint8Array(0)))).toMatchObject({ members: [], partitions: [] })
    expect(end).toHaveLength(0)
    group.end(1)
    expect(group.state).toBeUndefined()
  })

  test('when a topic is created again, the members of its old consumer groups learn only that their group has ended, and then join again', () => {
    const group = new Members()
    group.join(1)
    group.services.announced.length = 0
    expect(group.delete(MEMBERS.renew)).toEqual({ status: 'ok', revision: 1 })
    expect(group.services.announced.map(({ value }) => value.length)).toEqual([0])
    expect(group.state).toBeUndefined()
  })
})

test('a client can read the state of a group whose last member has withdrawn and keeps a partition', () => {
  const group = new ConsumerGroup('billing')
  group.join(7, 1, 1)
  group.leave(7, 2, 0)
  expect(decodeGroupState(new ByteReader(group.announcement))).toMatchObject({
    members: [],
    partitions: [{ owner: 0 }],
  })
})

test('the partition that a withdrawn lease keeps is not announced as that of another member', () => {
  const group = new ConsumerGroup('billing')
  group.join(7, 1, 1)
  group.join(8, 1, 2)
  group.leave(7, 3, 0)
  const state = decodeGroupState(new ByteReader(group.announcement))
  expect(state).toMatchObject({ members: [8], partitions: [{ owner: 0, yielding: 0 }] })
  expect(state).toEqual(group.state)
  expect(group.mayCommit(7, 0, 1)).toBe(true)
})
