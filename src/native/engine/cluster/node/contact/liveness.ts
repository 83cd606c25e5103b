/**
 * Tracks when each peer was last heard. Each pair of nodes exchanges one heartbeat, instead of one for each group.
 *
 * The network may carry data in one direction only. So a node tells each peer that it does not hear, and both then ask
 * other nodes instead of each other.
 *
 * A link is *jammed* if frames still arrive, but its round trip exceeds the election timeout, or if its node is slow and fails to
 * hand over. The followers take a leader behind such a link for silent. They do so only if they reach most nodes in time, because they
 * could not elect another leader otherwise.
 */

import type { NodeId } from '../../../../../base/identity.ts'
import { type Clock, type Millis, type Scheduler, type Timer, untilBeat } from '../../../../../base/time.ts'
import type { Liveness } from '../../../protocol/core.ts'
import { NO_SCORE, type Score, type ToldScore } from '../../../wire/score.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import { CalmTime } from './calm-time.ts'
import { ClockRates } from './clock-rates.ts'
import { Delay } from './delay.ts'
import { Outages } from './outages.ts'
import { Starvation } from './starvation.ts'
import { PROBE_BYTES, Transmission } from './transmission.ts'

/** How often a node sends each peer a heartbeat, unless it has sent something else. */
const NODE_HEARTBEAT_MS: Millis = 100
/** The same while there is work. Linux throttles a container in periods of 100 ms, and these heartbeats meet each phase. */
const WORKING_HEARTBEAT_MS: Millis = 93
/** How long a peer may be silent. One that is silent for longer hangs, is cut off, or is very busy. */
const SILENCE_MS: Millis = 3 * NODE_HEARTBEAT_MS
/** The time within which a live peer sends something, however busy its machine is. */
const ANSWER_MS: Millis = 2000
/** After how long without a sign of a peer this node no longer waits for the peer's answers. */
const PEER_TIMEOUT_MS: Millis = 1000
/** How long the frames of a peer are late before its link is jammed, and in time before the jam ends. */
const JAM_MS: Millis = 2000
/** A node that uses leases asks its peers for their time once in this many heartbeats. */
const BEATS_PER_READING = 2
/** A node without leases asks less often, because it measures only the round trip. */
const BEATS_PER_ROUND_TRIP = 5

interface Peer {
  lastHeard: Millis
  readonly delay: Delay
  readonly transmission: Transmission
  /** Undefined until the peer has told it. */
  score: ToldScore | undefined
  /** Since when the frames of the peer come late, and since when that counts as a jam. Otherwise Infinity. */
  lateSince: Millis
  jammedSince: Millis
  /** When the link last gave a reason for a jam. */
  lateAt: Millis
  /** The time after a jam, in which no other one counts. Under too much load, each leader would jam its links. */
  readonly calm: CalmTime
  hasSpoken: boolean
  /** When the peer last said that it does not hear this node. */
  unheardAt: Millis
  /** The state at the last tick. A peer is `unsteady` while it is silent or jammed, and `lost` after a long silence. */
  contact: 'steady' | 'unsteady' | 'lost'
}

/** The connections to the peers. */
interface Contacts {
  /** Sends a peer a heartbeat. Called if nothing else was sent for a while. */
  beat(peer: NodeId): void
  /** Tells a peer that this node does not hear it. */
  complain(peer: NodeId): void
  /** Asks a peer for its time. Returns false if the peer would not answer. */
  askTime(peer: NodeId, now: Millis, paddingBytes?: number): boolean
}

export class NodeLiveness implements Liveness {
  /** The score of this node, for peers that ask for its time. */
  score: Score = NO_SCORE
  /** The peers with a very slow link that still lead groups which they should hand over. */
  overdue: readonly NodeId[] = []
  readonly starvation: Starvation
  readonly outages: Outages = new Outages()
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #contacts: Contacts
  readonly #parts: readonly NodePart[]
  readonly #peers = new Map<NodeId, Peer>()
  /** Undefined unless this node uses leases for reads. */
  readonly #rates: ClockRates | undefined
  /** This node asks its peers for their time once in this many heartbeats. */
  readonly #beatsPerQuestion: number
  readonly #electionTimeoutMs: Millis
  #ticks = 0
  #timer: Timer | undefined
  #tickAt: Millis = Infinity
  /** Whether the last tick was late. */
  #wasLate = false

  constructor({ ports, settings: { leaseReads = false, timing }, parts }: NodeContext, contacts: Contacts) {
    this.starvation = new Starvation(ports.ranMs)
    this.#rates = leaseReads ? new ClockRates(ports) : undefined
    this.#beatsPerQuestion = leaseReads ? BEATS_PER_READING : BEATS_PER_ROUND_TRIP
    this.#electionTimeoutMs = timing.electionTimeoutMs
    this.#clock = ports.clock
    this.#scheduler = ports.scheduler
    this.#contacts = contacts
    this.#parts = parts
  }

  lastHeard(node: NodeId): Millis {
    return this.#peers.get(node)?.lastHeard ?? Number.NEGATIVE_INFINITY
  }

  lastSent(node: NodeId): Millis {
    const peer = this.#peers.get(node)
    return peer === undefined ? Number.NEGATIVE_INFINITY : peer.delay.sentAt(peer.lastHeard)
  }

  jammedSince(node: NodeId): Millis {
    return this.#peers.get(node)?.jammedSince ?? Infinity
  }

  connected(node: NodeId): void {
    this.#peers.set(node, {
      lastHeard: this.#clock.now(),
      delay: new Delay(),
      transmission: new Transmission(),
      score: undefined,
      lateSince: Infinity,
      jammedSince: Infinity,
      lateAt: -Infinity,
      calm: new CalmTime(),
      hasSpoken: false,
      unheardAt: -Infinity,
      contact: 'steady',
    })
    if (this.#timer === undefined) this.#tick()
  }

  disconnected(node: NodeId): void {
    this.#peers.delete(node)
    this.#rates?.forget(node)
  }

  heard(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer !== undefined) peer.lastHeard = this.#clock.now()
  }

  /** Notes that a peer has said that it does not hear this node. */
  unheard(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    const isNews = !this.#isDeaf(peer)
    peer.unheardAt = this.#clock.now()
    if (isNews) for (const part of this.#parts) part.contactLost?.(node)
  }

  /** Notes that something was sent to this peer, which serves as a heartbeat. */
  spoke(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer !== undefined) peer.hasSpoken = true
  }

  isSteady(node: NodeId): boolean {
    return this.#peers.get(node)?.contact === 'steady'
  }

  /** This node's time, for a peer that asks. */
  get time(): Millis {
    return this.#clock.now()
  }

  /** Notes a peer's answer to the question for its time that this node sent at `asked`. */
  toldTime(node: NodeId, asked: Millis, time: Millis): void {
    const [peer, now] = [this.#peers.get(node), this.#clock.now()]
    if (peer?.transmission.answered(asked, time, now) === true) return
    peer?.delay.answered(asked, now)
    this.#rates?.read(node, asked, time)
  }

  toldScore(node: NodeId, score: ToldScore): void {
    const peer = this.#peers.get(node)
    if (peer !== undefined) peer.score = score
  }

  scoreOf(node: NodeId): ToldScore | undefined {
    return this.#peers.get(node)?.score
  }

  /** Returns the typical round trip of a write to a peer; infinite if the link is broken in any direction. */
  roundTrip(node: NodeId): Millis {
    const peer = this.#peers.get(node)
    const isBroken = peer === undefined || !this.hasAnswered(node) || this.#isDeaf(peer)
    return isBroken ? Infinity : peer.delay.roundTrip(this.#clock.now()) + peer.transmission.ms
  }

  clockAgrees(node: NodeId): boolean {
    return this.#rates?.agrees(node) === true
  }

  isConnected(node: NodeId): boolean {
    return this.#peers.has(node)
  }

  /** Whether something came from the peer within the last 300 ms, and the peer hears this node, as far as it has said. */
  isInContact(node: NodeId): boolean {
    const peer = this.#peers.get(node)
    return peer !== undefined && this.#clock.now() - peer.lastHeard <= SILENCE_MS && !this.#isDeaf(peer)
  }

  /** Whether the peer is in contact, and its frames are no older than the election timeout. */
  isPrompt(node: NodeId): boolean {
    return this.isInContact(node) && this.#clock.now() - this.lastSent(node) <= this.#electionTimeoutMs
  }

  /** Whether something came from the peer within the last 2 s. If not, another process may have replaced the peer. */
  hasAnswered(node: NodeId): boolean {
    return this.#clock.now() - this.lastHeard(node) <= ANSWER_MS
  }

  stop(): void {
    this.#timer?.cancel()
    this.#peers.clear()
  }

  #isDeaf({ unheardAt }: Peer): boolean {
    return this.#clock.now() - unheardAt <= SILENCE_MS
  }

  #tick(): void {
    this.#timer = undefined
    if (this.#peers.size === 0) {
      this.#tickAt = Infinity
      return
    }
    const now = this.#clock.now()
    // After this node was busy, frames of its peers may still wait to be read. They are by the next tick.
    const isLate = now - this.#tickAt > NODE_HEARTBEAT_MS && !this.#wasLate
    this.starvation.woke(now - this.#tickAt, now)
    if (this.#ticks++ % this.#beatsPerQuestion === 0) this.#askForTimes(now)
    for (const [node, peer] of Array.from(this.#peers)) this.#review(node, peer, isLate ? 0 : now - peer.lastHeard)
    if (now - this.#tickAt <= NODE_HEARTBEAT_MS) this.#reviewOutage(now)
    this.#wasLate = isLate
    this.#tickAt = now + this.#untilNextBeat()
    this.#timer = this.#scheduler.at(this.#tickAt, () => this.#tick())
  }

  /** Whether any node has stored entries in the last seconds. */
  get #hasWork(): boolean {
    return [this, ...this.#peers.values()].some(({ score }) => (score?.syncMs ?? Infinity) < Infinity)
  }

  /** A question takes the place of a heartbeat. */
  #askForTimes(now: Millis): void {
    const hasWork = this.#hasWork
    for (const [node, peer] of Array.from(this.#peers)) {
      if (!this.#contacts.askTime(node, now)) continue
      if (peer.transmission.begin(now, hasWork)) this.#contacts.askTime(node, now, PROBE_BYTES)
      peer.delay.asked(now)
      peer.hasSpoken = true
    }
  }

  /**
   * All nodes send their heartbeats at the same calendar times. So an idle node wakes once to send and to receive them,
   * and not once for each peer.
   */
  #untilNextBeat(): Millis {
    const beatMs = this.#hasWork ? WORKING_HEARTBEAT_MS : NODE_HEARTBEAT_MS
    return untilBeat(this.#clock.wallTime(), beatMs, beatMs / 2)
  }

  #isInTime({ delay }: Peer, now: Millis): boolean {
    return now - delay.sentAt(now) <= this.#electionTimeoutMs
  }

  /** Whether this node and the peers that answer in time are more than half of the connected nodes. */
  #reachesMost(now: Millis): boolean {
    const inTime = [...this.#peers.values()].filter((peer) => this.#isInTime(peer, now))
    return 2 * (inTime.length + 1) > this.#peers.size + 1
  }

  /** With a single peer, nobody knows which end of the link has failed. */
  #reviewOutage(now: Millis): void {
    let heardAt = -Infinity
    for (const { lastHeard } of this.#peers.values()) heardAt = Math.max(heardAt, lastHeard)
    if (this.#peers.size > 1 && now - heardAt > SILENCE_MS) this.outages.note(heardAt, now)
  }

  #reviewJam(node: NodeId, peer: Peer, isLost: boolean): void {
    const now = this.#clock.now()
    const isOverdue = this.overdue.includes(node)
    const isLate = (isOverdue || !this.#isInTime(peer, now)) && this.#reachesMost(now)
    const begins = isLate && (isOverdue || !(isLost || this.#isDeaf(peer)))
    peer.lateSince = begins ? Math.min(peer.lateSince, now) : Infinity
    if (isLate) peer.lateAt = now
    if (now - peer.lateAt > JAM_MS) peer.jammedSince = Infinity
    else if (peer.jammedSince === Infinity && now - peer.lateSince >= JAM_MS && !peer.calm.lasts(now)) {
      peer.jammedSince = now
      peer.calm.begin(now)
    }
  }

  #review(node: NodeId, peer: Peer, silentMs: Millis): void {
    const { contact: before, hasSpoken } = peer
    peer.hasSpoken = false
    const isLost = silentMs > PEER_TIMEOUT_MS
    this.#reviewJam(node, peer, isLost)
    peer.contact = isLost ? 'lost' : silentMs <= SILENCE_MS && peer.jammedSince === Infinity ? 'steady' : 'unsteady'
    if (isLost) this.#contacts.complain(node)
    else if (!hasSpoken) this.#contacts.beat(node)
    if (before === 'steady' && peer.contact !== 'steady') for (const part of this.#parts) part.silent?.(node)
    if (isLost && before !== 'lost') for (const part of this.#parts) part.contactLost?.(node)
  }
}
