/**
 * Compares the copy of one group with the cuts of other shards. Each effect of one shard on another passes an outbox. So
 * a transaction is in part exactly if a cut lacks a command that the group has sent, or one that it has got from the cut.
 */

import { ByteReader, unlessMalformed } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND } from '../../../format/command/command.ts'
import { INTENT_COMMAND, INTENT_MS, readTicket } from '../../../format/command/intent.ts'
import type { Machine } from '../../machine/machine.ts'
import { FIRST_SHARED } from '../../machine/shard/outbox.ts'
import { laneNameOf } from '../../machine/table/lane.ts'
import type { Lane } from '../../machine/table/leader-view.ts'
import { type ChangedKeys, keysChangedSince } from './changed-keys.ts'
import { type Cut, lastReceived } from './cut.ts'
import { type Command, type GroupCopy, type LoggedCommand, replay, type Steps, scan } from './replay.ts'
import { idOf, keysOf, partsOf, type WrittenKey } from './written-keys.ts'

/** A command that an outbox has delivered and dropped, and that the cut of its target lacks. */
export interface Missed {
  readonly source: number
  readonly target: number
  readonly sequence: number
  /** The bytes of `[kind u8, body]`. */
  readonly command: readonly number[]
}

/** A transaction whose part in the shard `lost` may be missing. Only one with intents has an id. */
export interface Doubt {
  readonly id?: number | undefined
  readonly lost: number
  readonly keys: readonly WrittenKey[]
}

/** A shard whose log is too short, or has too many doubts. Any key that it has changed since the cuts may be affected. */
export interface Unchecked extends ChangedKeys {
  readonly shard: number
  readonly lostShards: readonly number[]
}

export interface Findings {
  readonly missed: readonly Missed[]
  readonly doubts: readonly Doubt[]
  readonly unchecked: readonly Unchecked[]
}

/** The most doubts that one group reports. */
const DOUBTS_LIMIT = 10_000
/** How long before its cut a shard may have begun a transaction. */
const MARGIN: LeaderMicros = INTENT_MS * 1000

interface Sent {
  readonly source: number
  readonly cut: Cut
  readonly lane: Lane
  readonly sequence: number
  readonly bytes: Uint8Array
  /** The command that has emitted this one, if that is known. */
  readonly cause: Command | undefined
}

/** @param room how many bytes of missed messages to return. Further ones become doubts. */
export function* findingsOf(copy: GroupCopy, cuts: readonly Cut[], room: number): Steps<Findings> {
  const comparison = new Comparison(copy, cuts, room)
  yield* scan(copy, (command) => comparison.read(command))
  const set = yield* replay(copy, (shard, machine, command) => comparison.noteSent(shard, machine, command))
  const unchecked: Unchecked[] = []
  try {
    for (const [shard, machine] of set.shards) {
      const open = comparison.conclude(shard, machine)
      if (open.length === 0) continue
      const changed = yield* keysChangedSince(machine, Math.min(...open.map((cut) => beginOfLoss(cut, machine))))
      unchecked.push({ shard, lostShards: open.map((cut) => cut.shard), ...changed })
    }
  } finally {
    set.discard()
  }
  return { ...comparison.findings, unchecked }
}

class Comparison {
  readonly #copy: GroupCopy
  readonly #cuts: ReadonlyMap<number, Cut>
  #room: number
  /** The time of each shard's first entry in the log. */
  readonly #begins = new Map<number, LeaderMicros>()
  /** The last sequence that each shard had emitted in the snapshot. */
  readonly #saved = new Map<number, number>()
  /** The last command of each lane that the replay has seen. One that gathers records is seen after later ones of others. */
  readonly #seen = new WeakMap<Lane, number>()
  /** The commands of the replay that their cuts lack. */
  readonly #sent: Sent[] = []
  readonly #missed: Missed[] = []
  readonly #doubts = new Map<string, Doubt>()
  /** Whether there are more doubts than the limit. */
  #hasMore = false

  constructor(copy: GroupCopy, cuts: readonly Cut[], room: number) {
    this.#copy = copy
    this.#cuts = new Map(cuts.map((cut) => [cut.shard, cut]))
    this.#room = room
  }

  get findings(): Omit<Findings, 'unchecked'> {
    return { missed: this.#missed, doubts: [...this.#doubts.values()] }
  }

  read(command: LoggedCommand): void {
    const { shard, time, kind, isCovered } = command
    if (time > 0 && !this.#begins.has(shard)) this.#begins.set(shard, time)
    if (kind === COMMAND.carry) this.#readCarried(command)
    if (kind !== COMMAND.transaction || !isCovered) return
    for (const part of partsOf(command)) {
      if (part.kind === INTENT_COMMAND.decide) this.#readDecision(shard, part.body)
      else if (part.kind === COMMAND.emit) this.#readEmitted(command, part.body)
    }
  }

  /** Looks for a command whose sender has lost the entry that emitted it. */
  #readCarried({ shard, body }: LoggedCommand): void {
    const [source, , sequence, , kind] = [body.u32(), body.u53(), body.u53(), body.u53(), body.u8()]
    const cut = this.#cuts.get(source)
    if (cut === undefined || sequence <= cut.emitted || kind === INTENT_COMMAND.sweep) return
    this.#doubt(shard, { lost: source, ...subjectOf({ kind, body }) }, sequence)
  }

  #readDecision(shard: number, body: ByteReader): void {
    const id = body.u53()
    while (body.remaining > 0) {
      const ticket = readTicket(body)
      const cut = this.#cuts.get(ticket.shard)
      if (cut !== undefined && (ticket.number > cut.lastTicket || holds(cut, id)))
        this.#doubt(shard, { id, lost: cut.shard, keys: [] })
    }
  }

  /** The sequence of a command is a little above the time of its entry. */
  #readEmitted(command: LoggedCommand, body: ByteReader): void {
    const { shard, time } = command
    const cut = this.#cuts.get(body.u32())
    if (cut === undefined || time + 1000 < lastReceived(cut, { shard, name: laneNameOf(body.u8(), body) })) return
    this.#doubt(shard, withCause({ lost: cut.shard, keys: [] }, command), this.#doubts.size)
  }

  noteSent(source: number, { view: { outbox } }: Machine, cause?: Command): void {
    this.#saved.getOrInsert(source, outbox.newest)
    for (const lane of outbox.takeFilled()) {
      const cut = this.#cuts.get(lane.shard)
      if (cut === undefined) continue
      const after = Math.max(
        this.#seen.get(lane) ?? FIRST_SHARED,
        lastReceived(cut, { shard: source, name: lane.name }),
      )
      for (const { sequence, body } of outbox.pending(lane, Number.POSITIVE_INFINITY, after)) {
        this.#seen.set(lane, sequence)
        this.#sent.push({ source, cut, lane, sequence, bytes: body.subarray(16), cause })
      }
    }
  }

  /** Returns the cuts with which the shard may have further transactions in doubt. */
  conclude(shard: number, machine: Machine): readonly Cut[] {
    const others = [...this.#cuts.values()].filter((cut) => cut.shard !== shard)
    const unreached = others.filter((cut) => !this.#reaches(shard, machine, cut))
    for (const cut of unreached) {
      for (const { id, home } of cut.intents) if (home === shard) this.#doubt(shard, { id, lost: cut.shard, keys: [] })
    }
    for (const sent of this.#sent) {
      if (sent.source !== shard) continue
      const [oldest] = machine.view.outbox.pending(sent.lane, 1)
      this.#judge(sent, oldest !== undefined && oldest.sequence <= sent.sequence)
    }
    return this.#hasMore ? others : unreached
  }

  /** Whether a shard's log has everything that the shard may have exchanged with another one after its cut. */
  #reaches(shard: number, machine: Machine, cut: Cut): boolean {
    const { time, view } = machine
    const since = beginOfLoss(cut, machine)
    if (this.#copy.start === 0 || (this.#begins.get(shard) ?? time) < since) return true
    const hasSent = (this.#saved.get(shard) ?? 0) > Math.max(since, FIRST_SHARED)
    const hasGot = [...view.outbox.received()].some(([, sender, last]) => sender === cut.shard && last > cut.emitted)
    return !hasSent && !hasGot && view.intents.lastTicket <= Math.max(since, 0)
  }

  /** @param isPending whether the outbox still has the command, and so delivers it by itself */
  #judge({ source, cut, sequence, bytes, cause }: Sent, isPending: boolean): void {
    const body = new ByteReader(bytes)
    const kind = body.u8()
    if (kind === INTENT_COMMAND.sweep) return
    const doubt = { lost: cut.shard, ...subjectOf({ kind, body }) }
    // A shard that begins empty gets no old messages: nearly all of them were handled long ago.
    const fits = isPending || (cut.time > 0 && bytes.length <= this.#room)
    if (!(doubt.id === undefined ? fits : holds(cut, doubt.id))) {
      this.#doubt(source, doubt.id === undefined ? withCause(doubt, cause) : doubt, sequence)
      return
    }
    // The snapshot had the outcome of a decision that it covers.
    if (cause === undefined) this.#doubts.delete(nameOf(source, doubt, sequence))
    if (isPending) return
    this.#room -= bytes.length
    this.#missed.push({ source, target: cut.shard, sequence, command: [...bytes] })
  }

  /** @param number tells doubts without an id apart */
  #doubt(shard: number, doubt: Doubt, number = 0): void {
    if (this.#doubts.size < DOUBTS_LIMIT) this.#doubts.set(nameOf(shard, doubt, number), doubt)
    else this.#hasMore = true
  }
}

/** Returns the time of a machine before which none of its transactions can be affected by a cut. */
function beginOfLoss(cut: Cut, { calendar }: Machine): LeaderMicros {
  return cut.time - cut.lead + calendar.lead - MARGIN
}

/** Adds the transaction that has emitted a lost message. */
function withCause(doubt: Doubt, cause: Command | undefined): Doubt {
  if (cause?.kind !== COMMAND.transaction) return doubt
  let id: number | undefined
  unlessMalformed(() => {
    id = idOf(cause)
  })
  return { id, lost: doubt.lost, keys: [...doubt.keys, ...keysOf(cause)] }
}

function nameOf(shard: number, { id, lost }: Doubt, number: number): string {
  return `${shard} ${lost} ${id ?? number}`
}

function holds({ intents }: Cut, id: number): boolean {
  return intents.some((intent) => intent.id === id)
}

/** Returns the transaction that a command of an outbox finishes, or else the keys that the command changes. */
function subjectOf(command: Command): Omit<Doubt, 'lost'> {
  if (command.kind !== INTENT_COMMAND.finish) return { keys: keysOf(command) }
  command.body.u8()
  return { id: command.body.u53(), keys: [] }
}
