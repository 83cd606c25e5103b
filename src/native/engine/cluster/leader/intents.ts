/** The leader's work for intents: it keeps the callers that wait for held keys, and ends transactions that have stalled. */

import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { appendTo } from '../../../../base/collection/lists.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { decodeCommandReply } from '../../../format/command/command.ts'
import { abortCommand, giveUpCommand } from '../../../format/command/intent.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Machine } from '../../machine/machine.ts'
import { leaderHint, refusal } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'
import type { LeaderPorts } from './leader-time.ts'
import { type Connection, Orphans } from './orphans.ts'
import type { ShardSender } from './outbox-relay.ts'

/** The pause between two searches for stalled transactions and lapsed reservations. */
const SEARCH_INTERVAL_MS: Millis = 250
/** How many reads of a shard may wait for intents. */
const MOST_READS = 65_536
/** How many callers wait for one command. A client that sends it once more has left its oldest connection. */
const MOST_COPIES = 4
const TOO_MANY_READS = refusal(
  'OVERLOADED',
  `${MOST_READS} reads of this shard wait for keys that transactions hold: slow down and try again`,
)
const NOBODY: ReplyTarget = { reply(): void {} }

interface Caller {
  readonly target: ReplyTarget
  readonly id: number
}

interface WaitingRead extends Caller {
  /** The tickets of the intents that must end first. */
  readonly tickets: number[]
  answer(): void
}

export interface IntentPorts extends LeaderPorts {
  readonly machine: Machine
  readonly shards: ShardSender
}

export class IntentKeeper {
  readonly #ports: IntentPorts
  /** The callers of the commands that wait in the machine, by the tickets of these commands. */
  readonly #writes = new Map<number, Caller[]>()
  /** The waiting reads, by the ticket for which each waits next. */
  readonly #reads = new Map<number, WaitingRead[]>()
  #readCount = 0
  #orphans: Orphans | undefined
  #timer: Timer | undefined

  constructor(ports: IntentPorts) {
    this.#ports = ports
    ports.machine.resumed = (ticket, reply) => {
      for (const { target, id } of this.#writes.get(ticket) ?? []) target.reply(id, REPLY.answered, reply)
      this.#writes.delete(ticket)
    }
  }

  /** Keeps the caller of a command whose reply has the status `held`, until the machine runs the command. */
  keep(target: ReplyTarget, id: number, reply: Uint8Array): void {
    const { revision: ticket } = decodeCommandReply(reply)
    const callers = this.#writes.get(ticket) ?? []
    this.#writes.set(ticket, callers)
    const oldest = callers.push({ target, id }) > MOST_COPIES ? callers.shift() : undefined
    oldest?.target.reply(oldest.id, REPLY.leaderLost, NO_BYTES)
  }

  /**
   * Lets a linearizable read wait for the intents that will write its keys, because their homes may have committed them.
   * Later intents are decided after the read has begun, so it may ignore them. Returns false if the read need not wait.
   */
  delays(caller: Caller, query: Uint8Array, answer: () => void): boolean {
    return this.#await(caller, this.#ports.machine.view.intents.awaitedBy(query), answer)
  }

  /**
   * Lets a linearizable read wait for the intents that have found one of its keys, if that has expired since. Their
   * transactions come before the expiry, so nobody may see it without them. Returns false if the read need not wait.
   */
  delaysExpiry(caller: Caller, query: Uint8Array, again: () => void): boolean {
    const { view, time } = this.#ports.machine
    return this.#await(caller, view.intents.outlivedIn(query, time), again)
  }

  #await({ target, id }: Caller, tickets: readonly number[], answer: () => void): boolean {
    if (tickets.length === 0) return false
    if (!this.#ports.isActive()) target.reply(id, REPLY.notLeader, leaderHint(undefined))
    else if (this.#readCount >= MOST_READS) target.reply(id, REPLY.refused, TOO_MANY_READS)
    else {
      this.#readCount++
      this.#proceed({ target, id, tickets: [...tickets], answer })
    }
    return true
  }

  /** Notes the connection from which a `prepare` has come. */
  preparing(connection: Connection, id: number): void {
    if (this.#timer === undefined) this.#watch()
    this.#orphans?.note(connection, id)
  }

  advance(): void {
    const { intents } = this.#ports.machine.view
    if (this.#readCount > 0) this.#answerReads()
    if (intents.size > 0 && this.#timer === undefined && this.#ports.isActive()) this.#watch()
  }

  stepDown(): void {
    this.#orphans = undefined
    this.#timer?.cancel()
    this.#timer = undefined
    for (const { target, id } of [...this.#writes.values()].flat()) target.reply(id, REPLY.leaderLost, NO_BYTES)
    for (const { target, id } of [...this.#reads.values()].flat())
      target.reply(id, REPLY.notLeader, leaderHint(undefined))
    this.#writes.clear()
    this.#reads.clear()
    this.#readCount = 0
  }

  #answerReads(): void {
    for (const [ticket, reads] of this.#reads) {
      if (this.#ports.machine.view.intents.has(ticket)) continue
      this.#reads.delete(ticket)
      for (const read of reads) this.#proceed(read)
    }
  }

  /** Lets a read wait for its next intent, or answers it. */
  #proceed(read: WaitingRead): void {
    const { intents } = this.#ports.machine.view
    for (let ticket = read.tickets.pop(); ticket !== undefined; ticket = read.tickets.pop()) {
      if (!intents.has(ticket)) continue
      appendTo(this.#reads, ticket, read)
      return
    }
    this.#readCount--
    read.answer()
  }

  #watch(): void {
    const { clock, scheduler, time } = this.#ports
    this.#orphans ??= new Orphans(time.now())
    this.#timer = scheduler.at(clock.now() + SEARCH_INTERVAL_MS, () => {
      this.#timer = undefined
      if (!this.#ports.isActive()) return
      this.#endStalled()
      this.advance()
    })
  }

  #endStalled(): void {
    const { time, machine, shards } = this.#ports
    const { intents, intervals } = machine.view
    const overdue = new Map(intents.overdue(time.now()))
    const lapsed = new Set(intents.lapsed(time.now()))
    for (const { ticket, preparation } of this.#orphans?.find(intents, time.now()) ?? []) {
      const { id, home, reservation } = preparation
      if (reservation === undefined) overdue.set(home, Math.max(ticket, overdue.get(home) ?? 0))
      else lapsed.add(id)
    }
    for (const [home, number] of overdue)
      shards.send(home, giveUpCommand({ shard: shards.shard, isRanged: intervals.version > 0, number }), NOBODY, 0)
    for (const id of lapsed) this.#ports.propose(NOBODY, 0, abortCommand(id))
  }
}
