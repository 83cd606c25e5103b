/**
 * Says when a node must refuse writes, so that its disk keeps the room to delete data. See
 * docs/decisions/0057-a-node-holds-a-reserve-on-its-disk.md.
 */

import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { needsMemory } from '../../../../format/command/admission.ts'
import type { Holding, LogRoom } from '../../../host/log-device.ts'
import type { Reserve } from '../../../host/reserve.ts'
import type { RaftMessage } from '../../../protocol/raft/message.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import { type DiskUse, footprintOf, Reclaimer } from '../../snapshot/reclaimer.ts'
import type { Snapshotter } from '../../snapshot/snapshotter.ts'
import { diskRefusal, memoryRefusal } from '../../stream/refusal.ts'
import type { Readiness } from '../contact/readiness.ts'
import type { Transport } from '../contact/transport.ts'
import type { NodeContext } from '../shared/context.ts'

interface DiskParts {
  readonly transport: Transport
  readonly groups: Groups
  readonly readiness: Readiness
  readonly snapshotter: Snapshotter
  /** The stores of the node that belong to no group. */
  readonly stores: readonly Holding[]
}

/** The room for writes that are under way when the disk becomes full, as a part of the reserve's base. */
const MARGIN = 1 / 2
/** The room that must become free before writes are accepted again, likewise. This prevents rapid switching. */
const HYSTERESIS = 1 / 4
/** A written byte takes room in the log and in a snapshot. The node measures again when half of the room may be gone. */
const COST_OF_BYTE = 4
/** The reserve holds at most this many times its base for snapshots: 256 MiB. Further room is only counted. */
const MOST_HELD = 32
/** A node with little data takes the whole base only after this time, so that a short-lived one need not write it. */
const YOUTH_MS: Millis = 2000
/** How long the reserve keeps room that is no longer needed. The backlog of a queue may soon grow again. */
const KEPT_MS: Millis = 10_000
/** An append with more bytes than this is no single deletion. */
const SMALL_BYTES = 4096
/** A Paxos promise with no more bytes than this takes about as much room as the deletion that follows it. */
const SMALL_PROMISE_BYTES = 256
/** So many times the reserve's base may wait in memory for the disk. */
const MOST_STAGED = { roomy: 8, full: 1 } as const

/** A node without a reserve has no disk that could fill. It still refuses writes for its peers. */
export class DiskBudget {
  readonly #context: NodeContext
  readonly #parts: DiskParts
  readonly #own: { readonly reserve: Reserve; readonly log: LogRoom; readonly reclaimer: Reclaimer } | undefined
  readonly #bornAt: Millis
  #spareBytes = Number.POSITIVE_INFINITY
  #roomBytes = Number.POSITIVE_INFINITY
  /** How many more bytes of commands this node accepts before it measures again. */
  #allowance = Number.POSITIVE_INFINITY
  /** The same for the bytes in the log, which also come from other nodes. */
  #measuredUntil = Number.POSITIVE_INFINITY
  /** The size of the reserve at the last measurement. A write that meets a full disk shortens it. */
  #reserveBytes = 0
  #peak = { bytes: 0, at: 0 }

  constructor(context: NodeContext, parts: DiskParts) {
    const { clock, reserve, log, snapshots } = context.ports
    this.#context = context
    this.#parts = parts
    this.#bornAt = clock.now()
    if (reserve === undefined || log.room === undefined) return
    this.#own = {
      reserve,
      log: log.room,
      reclaimer: new Reclaimer(clock, log.room, reserve.baseBytes, snapshots.blocks),
    }
  }

  isFullAt(node: NodeId): boolean {
    return node === this.#context.ports.self ? this.#context.isDiskFull : this.#fullPeers().includes(node)
  }

  /** Returns the refusal of a command that a voter of this group has no room for, or this node no memory. */
  refusalOf(command: Uint8Array, { core }: Group): Uint8Array | undefined {
    const { self, memory } = this.#context.ports
    if (memory?.refuses(command) === true) return memoryRefusal(command)
    if (!this.#admits(command.length) && (this.#own?.log.isBlocked === true || needsMemory(command)))
      return diskRefusal(self, command)
    const peers = this.#fullPeers()
    if (peers.length === 0 || !needsMemory(command)) return
    const { incoming, outgoing } = core.configuration
    const full = peers.find((peer) => incoming.includes(peer) || outgoing.includes(peer))
    return full && diskRefusal(full, command)
  }

  /** Returns the refusal of a write that adds so many bytes on all members. */
  refusalForAll(bytes: number): Uint8Array | undefined {
    const full = this.#admits(bytes) ? this.#fullPeers()[0] : this.#context.ports.self
    return full && diskRefusal(full)
  }

  /**
   * Whether a replica should ignore this message, because its entries would take the rest of the reserve. The group has
   * committed them without this node, and the leader sends them or a snapshot again.
   */
  declines(message: RaftMessage): boolean {
    if (!this.#context.isDiskFull || message.type !== 'append') return false
    const missed = message.entries.filter(({ index }) => index <= message.commit)
    return this.declinesMissed(missed.reduce((sum, { payload }) => sum + payload.length, 0))
  }

  /** Whether so many bytes that other nodes have stored already would take the rest of the reserve. */
  declinesMissed(bytes: number): boolean {
    if (!this.#context.isDiskFull) return false
    if (bytes > SMALL_BYTES && this.#roomBytes - bytes < this.#baseBytes / 2) return true
    this.#roomBytes -= bytes
    return false
  }

  /**
   * Whether an acceptor should ignore a `prepare`, because the promise would take the last room. The log would then wait
   * for room, and so would the deletions that could free it.
   */
  declinesPromise(bytes: number): boolean {
    if (!this.#context.isDiskFull) return false
    if (bytes > SMALL_PROMISE_BYTES && this.#roomBytes - bytes < this.#baseBytes / 4) return true
    this.#roomBytes -= bytes
    return false
  }

  /** Whether the disk is full or stalls, and too many writes wait for it. */
  get isCongested(): boolean {
    const most = this.#context.isDiskFull ? MOST_STAGED.full : MOST_STAGED.roomy
    return (this.#own?.log.stagedBytes ?? 0) > most * this.#baseBytes
  }

  /** Whether the disk has room for a snapshot of this size from another node. */
  fits(bytes: number): boolean {
    return bytes <= (this.#measure()?.roomBytes ?? Number.POSITIVE_INFINITY)
  }

  /** Call this in each turn of the event loop in which the log may have grown. */
  glance(): void {
    if (this.#own === undefined) return
    const { log, reserve } = this.#own
    if (log.loggedBytes > this.#measuredUntil || reserve.bytes < this.#reserveBytes) this.#measureEarly()
  }

  /** Adapts the reserve, and frees the space of deleted data. Call this about once a second. */
  review(): void {
    const holdings = this.#own === undefined ? [] : this.#holdings()
    const use = this.#measure(holdings)
    if (use === undefined) return
    this.#hold(use.neededBytes)
    this.#own?.reclaimer.review(holdings, use, !this.#parts.readiness.hasCaughtUp())
  }

  #holdings(): readonly Holding[] {
    const { groups, snapshotter, stores } = this.#parts
    return [...Array.from(groups.all.values(), (group) => snapshotter.holdingOf(group)), ...stores]
  }

  /** The other members that answer, and have reported a full disk. */
  #fullPeers(): readonly NodeId[] {
    const { full } = this.#parts.readiness
    return full.length === 0 ? full : this.#answering(full)
  }

  #answering(nodes: readonly NodeId[]): readonly NodeId[] {
    const { transport, groups } = this.#parts
    return nodes.filter((node) => transport.isUp(node) && groups.members.includes(node))
  }

  get #baseBytes(): number {
    return this.#own?.reserve.baseBytes ?? 0
  }

  #admits(bytes: number): boolean {
    if (this.#context.isDiskFull) return false
    this.#allowance -= bytes
    if (this.#allowance >= 0) return true
    this.#measureEarly()
    this.#allowance -= bytes
    return !this.#context.isDiskFull && 2 * bytes <= this.#spareBytes + MARGIN * this.#baseBytes
  }

  #measureEarly(): void {
    const use = this.#measure()
    if (use !== undefined && this.#own?.reclaimer.isUrgent(use) === true) this.#context.reviewAfter(0)
  }

  #measure(holdings?: readonly Holding[]): DiskUse | undefined {
    if (this.#own === undefined) return
    const { reserve, log } = this.#own
    const { snapshots, meters } = this.#context.ports
    const footprint = footprintOf(holdings ?? this.#holdings())
    const neededBytes = Math.max(0, footprint.neededBytes - (snapshots.unfinishedBytes ?? 0))
    const room = reserve.freeBytes + reserve.bytes - log.stagedBytes
    const spareBytes = room - neededBytes - (1 + MARGIN) * reserve.baseBytes
    this.#spareBytes = spareBytes
    this.#roomBytes = room - reserve.lastBytes
    this.#allowance = Math.max(spareBytes / COST_OF_BYTE, reserve.baseBytes / 32)
    this.#measuredUntil = log.loggedBytes + this.#allowance
    this.#reserveBytes = reserve.bytes
    reserve.leave(spareBytes)
    this.#judge(spareBytes - (this.#context.isDiskFull ? HYSTERESIS * reserve.baseBytes : 0), log.isBlocked)
    meters?.diskMeasured(Math.max(0, spareBytes), this.#context.isDiskFull)
    return { ...footprint, neededBytes, roomBytes: this.#roomBytes, spareBytes }
  }

  #judge(spareBytes: number, isBlocked: boolean): void {
    const isFull = spareBytes < 0 || isBlocked
    if (isFull === this.#context.isDiskFull) return
    const { clock, observe } = this.#context.ports
    // A node that has just started may not have loaded its data yet.
    if (!isFull && clock.now() - this.#bornAt < YOUTH_MS) return
    this.#context.isDiskFull = isFull
    const lackingBytes = HYSTERESIS * this.#baseBytes + Math.max(0, -spareBytes)
    observe(isFull ? { type: 'disk-full', lackingBytes } : { type: 'disk-back' })
    // The review tells the peers.
    this.#context.reviewAfter(0)
  }

  #hold(neededBytes: number): void {
    const at = this.#context.ports.clock.now()
    const base = this.#baseBytes
    if (at - this.#bornAt < YOUTH_MS && neededBytes < base / 32) return
    const bytes = base + Math.min(neededBytes, MOST_HELD * base)
    // A node that starts does not know its data yet.
    if (this.#peak.bytes === 0) this.#peak = { bytes: this.#own?.reserve.bytes ?? 0, at }
    if (bytes >= this.#peak.bytes || at - this.#peak.at > KEPT_MS) this.#peak = { bytes, at }
    this.#own?.reserve.hold(this.#peak.bytes)
  }
}
