/**
 * Confirms the leaders of all groups that have reads in a turn of the event loop with one round of messages (decision
 * 94). A question lists groups with their terms, and the peer says whether it still follows this node in all of them.
 * That proves what Raft's own round would prove. Reads that get no quick confirmation take that round instead.
 */

import { ByteReader, ByteWriter } from '../../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import { randomId } from '../../../../../base/random.ts'
import type { Millis, Timer } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { LogIndex, Term } from '../../../protocol/core.ts'
import type { Configuration } from '../../../protocol/raft/message.ts'
import { majorityOf } from '../../../protocol/raft/quorum.ts'
import { SPARE_MS } from '../../../protocol/raft/ranking.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import type { NodeContext, NodePart, PartPorts } from '../shared/context.ts'
import type { Transport } from './transport.ts'

/** How many unanswered questions are kept for each peer. The reads of older ones rely on Raft's round. */
const MOST_QUESTIONS = 1024

/** The reads of one group in one turn. */
interface Ticket {
  readonly group: Group
  readonly id: number
  readonly index: LogIndex
  readonly term: Term
  readonly configuration: Configuration
  readonly at: Millis
  /** How many more voters must confirm the term. */
  missing: number
  /** Whether the reads are confirmed, or Raft has them. */
  isPassed: boolean
}

interface Peer {
  readonly node: NodeId
  /** The tickets of the next question. */
  tickets: Ticket[]
  readonly asked: { readonly number: number; readonly tickets: readonly Ticket[] }[]
}

export class ReadRounds implements NodePart {
  readonly frames: readonly number[] = [FRAME.round, FRAME.roundReply]
  readonly #ports: PartPorts
  readonly #groups: Groups
  readonly #transport: Transport
  readonly #writer = new ByteWriter(256)
  /** A random number of this start, so that no answer to an earlier start counts. */
  readonly #start: number
  #number = 0
  /** The peer that was last among the first to answer comes first. */
  #peers: Peer[] = []
  /** When all voters were last asked, which lets a faster one overtake. */
  #racedAt: Millis = -Infinity
  #reading: Group[] = []
  /** The tickets since the oldest one that may still wait. */
  #open: Ticket[] = []
  #timer: Timer | undefined
  /** Names the end of this turn, for the reads that ask for their moment. */
  #moment: number | undefined
  readonly #momentOfTurn = (): number => (this.#moment ??= randomId(this.#ports.random))

  constructor({ ports, settings }: NodeContext, parts: { readonly groups: Groups; readonly transport: Transport }) {
    this.#ports = ports
    this.#groups = parts.groups
    this.#transport = parts.transport
    this.#start = settings.starts?.at(-1) ?? settings.generation
  }

  /** Notes that a group has got its first read of this turn. */
  add(group: Group): void {
    this.#reading.push(group)
    this.#ports.schedule()
  }

  /** Asks the peers about the reads of this turn. */
  flush(): void {
    const reading = this.#reading
    if (reading.length === 0) return
    this.#reading = []
    this.#moment = undefined
    const now = this.#ports.clock.now()
    const isRace = now - this.#racedAt >= SPARE_MS
    if (isRace) this.#racedAt = now
    for (const group of reading) this.#begin(group, now, isRace)
    const meetsWrites = reading.some(({ core }) => core.last.index > core.commit)
    if (meetsWrites) this.#ports.syncs?.expectReads()
    for (const peer of this.#peers) if (peer.tickets.length > 0) this.#ask(peer, meetsWrites)
    this.#watch()
  }

  received(from: NodeId, frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    const start = reader.f64()
    const number = reader.u53()
    if (frame[0] === FRAME.roundReply) {
      if (start === this.#start) this.#answered(from, number, reader.u8() === 1)
      return
    }
    if (reader.u8() === 1) this.#ports.syncs?.expectReads()
    let follows = true
    while (follows && reader.remaining > 0) {
      const group = this.#groups.get(reader.u32() as GroupId)
      follows = group !== undefined && !group.isStopped && group.core.follows(from, reader.u53())
    }
    this.#writeHead(FRAME.roundReply, start, number)
    this.#writer.u8(follows ? 1 : 0)
    this.#transport.sendFrame(from, this.#writer.lend())
  }

  trusted(node: NodeId): void {
    this.lost(node)
    this.#peers.push({ node, tickets: [], asked: [] })
  }

  lost(node: NodeId): void {
    this.#peers = this.#peers.filter((peer) => peer.node !== node)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #begin(group: Group, at: Millis, isRace: boolean): void {
    const id = group.takeReads(this.#momentOfTurn)
    const { readIndex: index, term, configuration } = group.core
    const missing = majorityOf(configuration.incoming.length) - 1
    if (index === undefined) group.submit({ type: 'read', id })
    else if (missing === 0) group.readable(id, index)
    else {
      const ticket = { group, id, index, term, configuration, at, missing, isPassed: false }
      this.#open.push(ticket)
      let asked = 0
      for (const peer of this.#peers) {
        if (!configuration.incoming.includes(peer.node)) continue
        peer.tickets.push(ticket)
        if (++asked === missing && !isRace) break
      }
    }
  }

  #ask(peer: Peer, meetsWrites: boolean): void {
    const { node, tickets, asked } = peer
    peer.tickets = []
    if (asked.push({ number: ++this.#number, tickets }) > MOST_QUESTIONS) asked.shift()
    this.#writeHead(FRAME.round, this.#start, this.#number)
    this.#writer.u8(meetsWrites ? 1 : 0)
    for (const { group, term } of tickets) {
      this.#writer.u32(group.id)
      this.#writer.u53(term)
    }
    this.#transport.sendFrame(node, this.#writer.lend())
  }

  #writeHead(type: number, start: number, number: number): void {
    this.#writer.u8(type)
    this.#writer.f64(start)
    this.#writer.u53(number)
  }

  #answered(from: NodeId, number: number, follows: boolean): void {
    const peer = this.#peers.find(({ node }) => node === from)
    if (peer === undefined) return
    while ((peer.asked[0]?.number ?? number) < number) peer.asked.shift()
    const question = peer.asked[0]?.number === number ? peer.asked.shift() : undefined
    let wasNeeded = false
    for (const ticket of question?.tickets ?? []) {
      wasNeeded ||= ticket.missing > 0
      if (!follows) passToRaft(ticket)
      else if (--ticket.missing === 0) confirm(ticket)
    }
    if (!wasNeeded) return
    const isQuick = follows && !this.#groups.ranking.slow.includes(from)
    if (isQuick && peer !== this.#peers[0]) this.#peers = [peer, ...this.#peers.filter((other) => other !== peer)]
    this.#ports.schedule()
  }

  /** Passes the reads that have waited for too long to Raft, which asks all voters, and repeats its question. */
  #watch(): void {
    const oldest = this.#open[0]
    if (this.#timer !== undefined || oldest === undefined) return
    const { scheduler, clock, guard } = this.#ports
    const expire = (): void => {
      const limit = Math.max(oldest.at, clock.now() - SPARE_MS)
      for (const ticket of this.#open) if (ticket.at <= limit) passToRaft(ticket)
      this.#open = this.#open.filter(({ isPassed }) => !isPassed)
      this.#timer = undefined
      this.#watch()
    }
    this.#timer = scheduler.at(oldest.at + SPARE_MS, () => guard(expire))
  }
}

function confirm(ticket: Ticket): void {
  const { group, id, index, term, configuration } = ticket
  if (group.isLeader && group.core.term === term && group.core.configuration === configuration) {
    ticket.isPassed = true
    group.readable(id, index)
  } else passToRaft(ticket)
}

function passToRaft(ticket: Ticket): void {
  if (!ticket.isPassed) ticket.group.submit({ type: 'read', id: ticket.id })
  ticket.isPassed = true
}
