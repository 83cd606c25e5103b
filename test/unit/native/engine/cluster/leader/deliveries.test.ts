import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { Deliveries, type DeliveryPorts } from '../../../../../../src/native/engine/cluster/leader/deliveries.ts'
import type { LeaderTime } from '../../../../../../src/native/engine/cluster/leader/leader-time.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import {
  readConsumeRequest,
  readDelivery,
  readRevocation,
  writeConsumeRequest,
} from '../../../../../../src/native/format/wire/delivery.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { bytes } from '../../machine/operations.ts'
import { acknowledging, configuring, QUEUE, removing, TestShard } from '../../machine/queue/operations.ts'

const CREDIT = 8

/** An application with streams from several shards. */
class Application extends Source {
  readonly shards = new Map<number, Scene>()

  constructor() {
    super(false, () => true, [])
  }

  override reply(id: number, status: number, event: Uint8Array): void {
    if (status === REPLY.event) this.shards.get(id)?.hear(event.slice())
  }
}

/** A leader whose commands are executed at once, and a consumer that records its events. */
class Scene {
  readonly machine = new TestShard()
  /** Payloads, 'revoked', 'more' for "more messages wait", and 'nothing' for "no message waits any more". */
  readonly heard: string[] = []
  /** The length of `heard` whenever the leader signals that it has sent everything that the credit allows. */
  readonly servedAfter: number[] = []
  readonly time = new EventQueue()
  readonly #open: { readonly token: number; readonly id: number }[] = []
  readonly #source: Application
  readonly #stream: number
  readonly #deliveries = new Deliveries({
    barOf: () => undefined,
    inherited: () => undefined,
    clock: this.time,
    scheduler: this.time,
    time: { now: () => this.machine.ms * 1000, when: (due: number) => due / 1000 } as unknown as LeaderTime,
    isActive: () => true,
    queues: () => this.machine.shard.view.queues,
    term: () => 2,
    touch: () => undefined,
    propose: (target, id, command) => {
      const [reply] = this.machine.do(command)
      const encoded = new ByteWriter()
      encoded.u8(reply?.status === 'ok' ? 1 : 9)
      encoded.u53(reply?.revision ?? 0)
      target.reply(id, REPLY.answered, encoded.take())
    },
  } satisfies DeliveryPorts)

  constructor(source = new Application()) {
    this.#source = source
    this.#stream = source.shards.size + CREDIT
    source.shards.set(this.#stream, this)
  }

  open(credit = CREDIT): void {
    this.#deliveries.open(this.#source, this.#stream, { queue: QUEUE, consumer: 'c', consumption: 1, credit })
  }

  /** Opens the stream of the same worker over another connection, and returns the statuses of the replies there. */
  openElsewhere(serial: number): number[] {
    const statuses: number[] = []
    const source = new Source(true, () => true, [])
    source.reply = (_, status) => void statuses.push(status)
    const written = bytes((writer) =>
      writeConsumeRequest(writer, { queue: QUEUE, consumer: 'c', consumption: 1, credit: CREDIT, serial }),
    )
    this.#deliveries.open(source, 1, readConsumeRequest(new ByteReader(written)))
    return statuses
  }

  /** Opens the stream as a consumer that says when its handlers begin, and begins with the oldest message. */
  begin(): void {
    const request = { queue: QUEUE, consumer: 'c', consumption: 1, credit: CREDIT, claims: [] }
    this.#deliveries.open(this.#source, this.#stream, request)
    const tokens = this.#open.slice(0, 1).map(({ token }) => token)
    this.#deliveries.extend(this.#source, 1, { tokens, leaseMs: 0, isBeginning: true })
  }

  /** The shard's leader steps down. */
  stepDown(): void {
    this.#deliveries.stepDown()
    this.#open.length = 0
  }

  /** Lets time pass, but not leader time, on which rates depend. */
  pass(duration: number): void {
    const until = this.time.now() + duration
    while (this.time.step(until)) {}
  }

  get delivered(): number {
    return this.heard.filter((what) => what === 'm').length
  }

  credit(messages: number): void {
    this.#source.stream(this.#stream)?.credit(messages)
  }

  send(count: number): void {
    for (let at = 0; at < count; at++) this.machine.send('m')
    this.#deliveries.advance()
  }

  /** Acknowledges the oldest `count` messages of the consumer. */
  settle(count: number): void {
    for (const { token, id } of this.#open.splice(0, count)) {
      const request = bytes((writer) => {
        writer.u16(1)
        writer.u53(token)
        writer.raw(acknowledging(id))
      })
      this.#deliveries.settle(this.#source, 1, request)
    }
    this.#deliveries.advance()
  }

  /** An operator removes the oldest of the messages that the consumer has. */
  cancel(): void {
    this.machine.ok(removing(this.#open[0]?.id ?? 0))
    this.#deliveries.advance()
  }

  hear(event: Uint8Array): void {
    // Ignore the event that says that the leader checks the claims.
    if (event.length === 3) return
    if (event.length === 2) {
      this.servedAfter.push(this.heard.length)
      return
    }
    if (event.length < 2) {
      this.heard.push(event.length === 0 ? 'more' : 'nothing')
      return
    }
    const reader = new ByteReader(event)
    while (reader.remaining > 0) {
      const revoked = readRevocation(reader)
      if (revoked !== undefined) {
        this.heard.push('revoked')
        this.#open.splice(0, Infinity, ...this.#open.filter(({ token }) => token !== revoked))
        continue
      }
      const { token, id, payload } = readDelivery(reader)
      this.#open.push({ token, id })
      this.heard.push(new TextDecoder().decode(payload))
    }
  }
}

test('the leader tells a queue consumer once that more messages wait than its credit allows, and once when none waits any more', () => {
  const scene = new Scene()
  scene.send(40)
  scene.open()
  for (let round = 0; round < 4; round++) scene.settle(CREDIT)
  expect(scene.delivered).toBe(40)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more'])
  scene.settle(1)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more', 'nothing'])
  scene.settle(CREDIT)
  scene.send(CREDIT)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more', 'nothing'])
  scene.send(1)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more', 'nothing', 'more'])
})

test('a consumer that gets more credit is told again that messages wait, and one that gets less credit is not', () => {
  const scene = new Scene()
  scene.send(40)
  scene.open()
  scene.credit(-2)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more'])
  scene.settle(CREDIT)
  expect(scene.delivered).toBe(CREDIT + CREDIT - 2)
  scene.credit(1)
  expect(scene.heard.filter((what) => what !== 'm')).toEqual(['more', 'more'])
})

test('a leader tells a queue consumer when it has sent as many messages as the credit of the consumer allows', () => {
  const scene = new Scene()
  scene.send(40)
  scene.open()
  scene.credit(2)
  scene.credit(-2)
  expect(scene.servedAfter).toEqual([1 + CREDIT, 1 + CREDIT + 1 + 2])
})

describe('the shards of a node', () => {
  test('the shards of one node share the credit of a consumer, so a single shard with messages can use all of it', () => {
    const application = new Application()
    const shards = [new Scene(application), new Scene(application), new Scene(application)] as const
    for (const shard of shards) shard.open(2)
    shards[1].send(10)
    expect(shards[1].delivered).toBe(6)
    shards[2].send(1)
    expect(shards.map(({ heard }) => heard.includes('more'))).toEqual([false, true, false])
    shards[1].settle(2)
    expect([shards[1].delivered, shards[2].delivered]).toEqual([8, 0])
    shards[1].settle(1)
    expect([shards[1].delivered, shards[2].delivered]).toEqual([8, 1])
  })

  test('if a consumer has little credit, the shards take turns to send it messages', () => {
    const application = new Application()
    const shards = [new Scene(application), new Scene(application)] as const
    for (const shard of shards) shard.open(1)
    shards[0].send(40)
    shards[1].send(40)
    for (let round = 0; round < 20; round++) for (const shard of shards) shard.settle(1)
    expect(shards[0].delivered + shards[1].delivered).toBeGreaterThan(40)
    expect(Math.abs(shards[0].delivered - shards[1].delivered)).toBeLessThanOrEqual(3)
  })

  test("when one shard of a node gets another leader, the node loses only that shard's part of a consumer's credit", () => {
    const application = new Application()
    const shards = [new Scene(application), new Scene(application)] as const
    shards[0].open(3)
    shards[1].open(2)
    shards[0].send(9)
    expect(shards[0].delivered).toBe(5)
    shards[1].send(4)
    shards[0].stepDown()
    expect(shards[1].heard).toEqual(['more', 'm', 'm'])
  })
})

test('removing a message revokes its delivery, and its consumer gets the next message', () => {
  const scene = new Scene()
  scene.send(CREDIT + 2)
  scene.open()
  scene.cancel()
  expect(scene.heard.slice(CREDIT + 1)).toEqual(['revoked', 'm'])
  scene.settle(CREDIT)
  expect(scene.delivered).toBe(CREDIT + 2)
  scene.settle(CREDIT)
  expect(scene.machine.shard.view.queues.takeRevoked()).toEqual([])
})

test('when the lease of a message expires, the leader tells the consumer that works on the message', () => {
  const scene = new Scene()
  scene.send(1)
  scene.begin()
  scene.heard.length = 0
  scene.pass(29_000)
  expect(scene.heard).toEqual([])
  scene.pass(2000)
  expect(scene.heard).toContain('revoked')
})

test('after a change of leader, a queue with a rate limit of a short period delivers nothing until that period is over', () => {
  const scene = new Scene()
  scene.machine.ok(configuring({ rate: 4, ratePeriodMs: 1000 }))
  scene.send(20)
  scene.machine.ms += 1000
  scene.open()
  expect(scene.delivered).toBe(4)
  for (const [passed, delivered] of [
    [0, 4],
    [0, 4],
    [250, 4],
  ] as const) {
    scene.stepDown()
    scene.machine.ms += passed
    scene.open()
    scene.pass(2000)
    expect(scene.delivered).toBe(delivered)
  }
  scene.machine.ms += 1000
  scene.send(1)
  expect(scene.delivered).toBe(8)
})

test('a consumer gets messages although the request for its stream has arrived twice', () => {
  const scene = new Scene()
  scene.open()
  scene.open()
  scene.send(1)
  expect(scene.delivered).toBe(1)
})

test('a newer request of a worker ends its stream, and a late one does not', () => {
  const scene = new Scene()
  scene.send(1)
  const present = scene.openElsewhere(2)
  expect(scene.openElsewhere(1)).toEqual([REPLY.ended])
  expect(present).not.toContain(REPLY.ended)
  expect(scene.openElsewhere(3)).not.toContain(REPLY.ended)
  expect(present).toContain(REPLY.ended)
})
