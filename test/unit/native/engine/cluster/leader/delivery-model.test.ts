import { expect } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { Deliveries, type DeliveryPorts } from '../../../../../../src/native/engine/cluster/leader/deliveries.ts'
import type { LeaderTime } from '../../../../../../src/native/engine/cluster/leader/leader-time.ts'
import { type ReplyTarget, Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { COMMAND, STATUS } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { encodeMessageId, encodeMove, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { readDelivery, readRevocation } from '../../../../../../src/native/format/wire/delivery.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { testSeeds } from '../../../../../seeds.ts'
import { bytes, command } from '../../machine/operations.ts'
import {
  acknowledging,
  configuring,
  QUEUE,
  releasing,
  removing,
  retrying,
  sending,
  TestShard,
} from '../../machine/queue/operations.ts'

interface Held {
  readonly token: number
  readonly id: number
}

/** A consumer that remembers which messages it holds. */
class Client extends Source {
  held: readonly Held[] = []

  constructor() {
    super(false, () => true, [])
  }

  override reply(_: number, status: number, event: Uint8Array): void {
    // Events of up to three bytes are signals.
    if (status !== REPLY.event || event.length <= 3) return
    const reader = new ByteReader(event.slice())
    while (reader.remaining > 0) {
      const revoked = readRevocation(reader)
      if (revoked !== undefined) this.held = this.held.filter(({ token }) => token !== revoked)
      else this.held = [...this.held, readDelivery(reader)]
    }
  }
}

interface Proposal {
  readonly target: ReplyTarget
  readonly id: number
  readonly command: Uint8Array
}

const RULES = [
  {},
  { maxAttempts: 2 },
  { concurrency: 2 },
  { order: 'none' },
  { limit: 4, overflow: 'drop-oldest' },
] as const
const STREAM = 1

/** The leader of a shard, whose commands are executed some time after they were proposed. */
class Model {
  readonly #random: SeededRandom
  readonly #machine = new TestShard(LEVEL)
  readonly #time = new EventQueue()
  readonly #log: Proposal[] = []
  readonly #clients = [new Client(), new Client()]
  readonly #sent: number[] = []
  readonly #deliveries = new Deliveries({
    barOf: () => undefined,
    inherited: () => undefined,
    clock: this.#time,
    scheduler: this.#time,
    time: { now: () => this.#machine.ms * 1000, when: (due: number) => due / 1000 } as unknown as LeaderTime,
    isActive: () => true,
    queues: () => this.#machine.shard.view.queues,
    term: () => 1,
    touch: () => undefined,
    propose: (target, id, proposed) => void this.#log.push({ target, id, command: proposed.slice() }),
  } satisfies DeliveryPorts)

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.#machine.ok(configuring(RULES[this.#random.below(RULES.length)] ?? {}))
    for (const [at, client] of this.#clients.entries()) {
      const request = { queue: QUEUE, consumer: `${at}`, consumption: at, credit: 1 + at, claims: [] }
      this.#deliveries.open(client, STREAM, request)
    }
  }

  step(): void {
    const random = this.#random
    const id = this.#sent.at(-1 - random.below(6)) ?? 0
    const soon = (this.#machine.ms + random.below(2) * 30) * 1000
    const act = random.below(12)
    if (act < 3) this.#propose(sending('m', { key: random.below(2) === 0 ? 'k' : '' }))
    else if (act === 3) this.#propose(sending('d', { deduplication: 'd', mode: 'replace' }))
    else if (act === 4) this.#propose(removing(id))
    else if (act === 5)
      this.#propose(command(QUEUE_COMMAND.move, (writer) => encodeMove(writer, { queue: QUEUE, id }, '', soon)))
    else if (act < 9) this.#settle()
    else if (act === 9) this.#pass(random.below(50))
    else this.#execute(1 + random.below(4))
  }

  /** Lets everything that is under way end. Returns how many messages are held, and by which account. */
  rest(): { readonly consumers: number; readonly machine: number; readonly leases: number } {
    for (let turn = 0; turn < 4; turn++) {
      while (this.#log.length > 0) this.#execute(3)
      this.#pass(100)
    }
    let leases = -1
    const reader = Object.assign(new Client(), {
      reply: (_: number, __: number, facts: Uint8Array) => {
        leases = JSON.parse(new TextDecoder().decode(facts)).length
      },
    })
    this.#deliveries.tellConsumers(reader, 1, { queue: QUEUE, held: { after: 0, limit: 1000 } })
    const consumers = this.#clients.reduce((sum, { held }) => sum + held.length, 0)
    return { consumers, machine: this.#machine.shard.view.queues.count(QUEUE)?.leased ?? 0, leases }
  }

  #propose(proposed: Uint8Array): void {
    const reply = (_: number, __: number, answer: Uint8Array): void =>
      void this.#sent.push(new ByteReader(answer, 1).u53())
    this.#log.push({ target: { reply }, id: 0, command: proposed })
  }

  /** Ends the work on a message in one of the ways that a consumer has. */
  #settle(): void {
    const client = this.#clients[this.#random.below(this.#clients.length)]
    const held = client?.held[this.#random.below(client.held.length || 1)]
    if (client === undefined || held === undefined) return
    const { token, id } = held
    client.held = client.held.filter((other) => other !== held)
    const encode = (writer: ByteWriter): void => encodeMessageId(writer, QUEUE, id)
    const ways = [
      acknowledging(id),
      retrying(id, this.#random.below(2) * 40),
      releasing(id),
      command(COMMAND.transaction, (writer) =>
        encodeTransaction(writer, [{ kind: QUEUE_COMMAND.acknowledge, encode }]),
      ),
    ]
    const request = bytes((writer) => {
      writer.u16(1)
      writer.u53(token)
      writer.raw(ways[this.#random.below(ways.length)] ?? acknowledging(id))
    })
    this.#deliveries.settle(client, 1, request)
  }

  #execute(count: number): void {
    const batch = this.#log.splice(0, count)
    const replies = this.#machine.do(...batch.map((each) => each.command))
    for (const [at, { target, id }] of batch.entries()) {
      const answer = new ByteWriter()
      answer.u8(STATUS[replies[at]?.status ?? 'malformed'])
      answer.u53(replies[at]?.revision ?? 0)
      target.reply(id, REPLY.answered, answer.take())
    }
    this.#deliveries.advance()
  }

  #pass(duration: number): void {
    const until = this.#time.now() + duration
    while (this.#time.step(until)) {}
    this.#machine.pass(duration)
    this.#deliveries.advance()
  }
}

testSeeds(
  'whatever happens to messages while consumers settle them, leader and consumers agree on who holds which message',
  50,
  (seeds) => {
    for (const seed of seeds) {
      const model = new Model(seed)
      for (let step = 0; step < 120; step++) model.step()
      const { consumers, machine, leases } = model.rest()
      expect({ consumers, machine }, `seed ${seed}`).toEqual({ consumers: leases, machine: leases })
    }
  },
)
