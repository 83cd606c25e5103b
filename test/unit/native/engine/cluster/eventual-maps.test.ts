import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { readDots } from '../../../../../src/base/causality/dot.ts'
import { stampAt } from '../../../../../src/base/causality/hybrid-clock.ts'
import type { NodeId } from '../../../../../src/base/identity.ts'
import type { EventualStep } from '../../../../../src/contract/model/eventual/step.ts'
import { EventualMaps } from '../../../../../src/native/engine/cluster/eventual/eventual-maps.ts'
import { LogJournal } from '../../../../../src/native/engine/cluster/eventual/log-journal.ts'
import { NODE_OUT_OF_MEMORY } from '../../../../../src/native/engine/cluster/stream/refusal.ts'
import { EventualReplica } from '../../../../../src/native/engine/protocol/eventual/replica.ts'
import { type EventualCall, readItems, writeEventualRequest } from '../../../../../src/native/format/wire/eventual.ts'
import { REPLY } from '../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { MemoryLocalLog } from './memory-local-log.ts'

const SELF = 'n1' as NodeId

/** The maps of a single node, with settings that a test can change. */
class Node {
  readonly time = new EventQueue()
  readonly #log = new MemoryLocalLog()
  members: readonly NodeId[] = [SELF]
  isFull = false
  /** Whether the node's turn of the event loop goes on after a request. */
  isBusy = false
  readonly #maps: EventualMaps

  constructor() {
    const { time } = this
    this.#maps = new EventualMaps({
      self: SELF,
      life: 1,
      log: this.#log,
      hashSecret: { low: 1, high: 2 },
      clock: time,
      scheduler: time,
      send: () => true,
      members: () => this.members,
      hasLost: false,
      isFounder: () => true,
      isAlive: () => true,
      memoryRefusal: () => (this.isFull ? NODE_OUT_OF_MEMORY : undefined),
      schedule: () => {
        if (!this.isBusy) this.#maps.flush()
      },
      guard: (task) => task(),
    })
  }

  /** Executes a write, and returns the status of the reply. */
  write(step: EventualStep, until = 0, key = 'key'): number | undefined {
    const writer = new ByteWriter()
    const write = { map: 'map', key, context: [], steps: [step], shown: 0 }
    writeEventualRequest(writer, { type: 'write', write, until }, { after: [], waitMs: 0 })
    let found: number | undefined
    const reply = (_: number, status: number): void => {
      found = status
    }
    this.#maps.request({ reply }, { id: 1, operation: 0, shard: 0, bytes: writer.take() })
    this.#maps.flush()
    return found
  }

  /** Passes a request to the node without ending its turn. */
  ask(request: EventualCall, reply: (bytes: Uint8Array) => void): void {
    const writer = new ByteWriter()
    writeEventualRequest(writer, request, { after: [], waitMs: 0 })
    this.isBusy = true
    this.#maps.request(
      { reply: (_id, _status, bytes) => reply(bytes) },
      { id: 1, operation: 0, shard: 0, bytes: writer.take() },
    )
    this.isBusy = false
  }

  endTurn(): void {
    this.#maps.flush()
  }

  pass(ms: number): void {
    const end = this.time.now() + ms
    while (this.time.step(end));
  }

  /** How many items the node would have after a restart. */
  get items(): number {
    const journal = new LogJournal(this.#log)
    const replica = new EventualReplica(2, journal)
    journal.load(replica, 0)
    return replica.entries.get('map', 'key')?.items.length ?? 0
  }
}

test('a node takes a write of a key that is too long for malformed, and stores nothing of it', () => {
  const node = new Node()
  const step = { type: 'newest', value: Uint8Array.of(1) } as const
  expect(() => node.write(step, 0, 'k'.repeat(40_000))).toThrow('a text must have at most 4096 bytes')
  expect(node.write(step, 0, 'k'.repeat(4096))).toBe(REPLY.answered)
})

test.each([3, 32, 100])('a read sees the last of %i writes that came in the same turn of the event loop', (count) => {
  const node = new Node()
  let answers = 0
  for (let number = 1; number <= count; number++) {
    const steps = [{ type: 'newest', value: Uint8Array.of(number) }] as const
    node.ask(
      { type: 'write', write: { map: 'map', key: 'key', context: [], steps, shown: 0 }, until: 0 },
      () => answers++,
    )
  }
  let found: number[][] = []
  node.ask({ type: 'read', map: 'map', key: 'key', isNewest: false }, (bytes) => {
    const reader = new ByteReader(bytes)
    reader.f64()
    readDots(reader)
    found = readItems(reader).map(({ value }) => [...value])
  })
  expect(found).toEqual([[count]])
  expect(answers).toBe(0)
  node.endTurn()
  expect(answers).toBe(count)
  expect(node.items).toBe(1)
})

test('a node near its memory limit refuses new values of eventually consistent maps, and accepts deletions', () => {
  const node = new Node()
  const value = Uint8Array.of(1)
  expect(node.write({ type: 'newest', value })).toBe(REPLY.answered)
  node.isFull = true
  expect(node.write({ type: 'newest', value })).toBe(REPLY.refused)
  expect(node.write({ type: 'newest', value: undefined })).toBe(REPLY.answered)
})

test('a node that does not know the members of its cluster yet forgets no deletions of eventually consistent maps', () => {
  const node = new Node()
  node.members = []
  node.write({ type: 'count', path: '', by: 3 })
  node.write({ type: 'remove', path: '' })
  node.pass(5000)
  expect(node.items).toBe(1)
  node.members = [SELF]
  node.pass(5000)
  expect(node.items).toBe(0)
})

test('a node does not execute a write to an eventually consistent map that arrives too late, because its caller may have written a newer value', () => {
  const node = new Node()
  node.pass(1000)
  const now = stampAt(node.time.wallTime())
  node.write({ type: 'count', path: '', by: 1 }, now - 1)
  expect(node.items).toBe(0)
  node.write({ type: 'count', path: '', by: 1 }, now + 1)
  expect(node.items).toBe(1)
})
