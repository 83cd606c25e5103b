/**
 * Exchanges changes with the other replicas: each sends its own changes immediately, and regular comparisons find what
 * a replica has missed. Hints shorten the search after an absence.
 */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { VersionVector } from '../../../../base/causality/version-vector.ts'
import type { Millis } from '../../../../base/time.ts'
import { isDead, isDeadline } from '../../../../contract/model/eventual/item.ts'
import { changeFor, compare, compareHinted } from './comparison.ts'
import { PARTS } from './digests.ts'
import { type Change, readChange, writeChange } from './entries.ts'
import { type Hint, type HintEvent, Hints } from './hints.ts'
import {
  beginNews,
  type ListedEntry,
  listed,
  type ReplicaMessage,
  readMessage,
  type Wanted,
  writeMessage,
} from './message.ts'
import type { EventualReplica } from './replica.ts'

/** The pause between two comparisons with the same replica. */
const COMPARE_EVERY_MS: Millis = 3000
/** How much longer the replica with the higher name waits, so that only one of two begins. */
const SECOND_DELAY_MS: Millis = 1000
/** How long a comparison waits for the next message. Then the message counts as lost, and the comparison ends. */
const TIMEOUT_MS: Millis = 10_000
/** The length at which a list of items, or a message with changes, is sent and another one begun. */
const MESSAGE_BYTES = 256 * 1024
/** The most bytes of values in a single change, unless it has only one value. */
const PIECE_BYTES: number = 2 ** 20
/** The most hints in one message. */
const LISTED_HINTS = 1000

interface Comparison {
  readonly round: number
  readonly since: Millis
  /** The changes that the other replica had seen when it answered. */
  seen: VersionVector
  /** A time that both wall clocks had passed when their replicas began the comparison. */
  time: Stamp
  /** The ranges of keys that are not compared yet. */
  ranges: readonly number[]
  heardAt: Millis
}

type Finished = Readonly<Pick<Comparison, 'round' | 'since' | 'seen' | 'time'>>

/** The delivery of hints to a replica that has returned. */
interface Handoff {
  readonly round: number
  /** The hints that the other replica has not answered yet. The last `listed` ones are under way. */
  readonly hints: Hint[]
  listed: number
  heardAt: Millis
}

interface Peer {
  /** No comparison begins before the handoff has ended. */
  handoff: Handoff | undefined
  own: Comparison | undefined
  /** The comparison that the other replica has begun and not ended yet. */
  theirs: Finished | undefined
  /** When the next comparison is due. */
  dueAt: Millis
  /** The other replica has every change that this one had at this time. */
  confirmedAt: Millis
  /** Each of the two replicas has every change that the other one had at this time of its wall clock. */
  passed: Stamp
  /** The changes that the other replica had seen at the beginning of its last comparison, and when it told them. */
  told?: { readonly seen: VersionVector; readonly at: Millis }
}

/** The changes for which a disk has room. */
export type Room = 'all' | 'deletions' | 'nothing'

export interface ExchangePorts {
  readonly self: string
  /** The first byte of each frame, which tells its receiver what it is. */
  readonly type: number
  /** Sends a copy of a frame, which arrives in order or not at all. False if there is no room for it. */
  send(to: string, frame: Uint8Array): boolean
  /** Says what the disk can store of so many bytes of changes. Default: all. */
  readonly roomFor?: ((bytes: number) => Room) | undefined
  /** Called when this replica has left changes out. */
  readonly declined?: (() => void) | undefined
  /** Called when a comparison has brought changes of so many keys. */
  repaired(keys: number): void
  /** Counts hints. A key counts once for each replica that has missed it. */
  hinted(event: HintEvent, hints: number): void
}

export class Exchange {
  readonly #replica: EventualReplica
  readonly #ports: ExchangePorts
  readonly #hints: Hints
  readonly #peers = new Map<string, Peer>()
  /** The next frame of news: room for its head, and the changes of this replica that were not sent yet. */
  readonly #news = new ByteWriter()
  #told: number
  #round = 0

  constructor(replica: EventualReplica, ports: ExchangePorts) {
    this.#replica = replica
    this.#ports = ports
    this.#hints = new Hints((event, hints) => ports.hinted(event, hints))
    replica.entries.observer = this.#hints
    this.#told = replica.number
    this.#beginNews({ life: 0, from: 0, to: 0 })
  }

  /** Whether this replica has changes that it has not sent yet. */
  get hasNews(): boolean {
    return this.#told !== this.#replica.number
  }

  connected(peer: string, now: Millis): void {
    // Send the collected changes to the replicas that were connected before. A new one gets everything by comparisons.
    this.flush(now)
    const dueAt = this.#ports.self < peer ? now : now + SECOND_DELAY_MS
    const hints = this.#hints.returned(peer)
    const handoff = hints.length === 0 ? undefined : { round: ++this.#round, hints, listed: 0, heardAt: now }
    const confirmedAt = Number.NEGATIVE_INFINITY
    this.#peers.set(peer, { handoff, own: undefined, theirs: undefined, dueAt, confirmedAt, passed: 0 })
  }

  disconnected(name: string, now: Millis): void {
    const peer = this.#peers.get(name)
    if (peer === undefined) return
    this.#endHandoff(peer)
    this.#peers.delete(name)
    this.#hints.left(name, now)
  }

  /** The time up to which these replicas have everything that this one had; -Infinity while one is not connected. */
  confirmedAt(peers: Iterable<string>): Millis {
    let earliest = Number.POSITIVE_INFINITY
    for (const peer of peers)
      earliest = Math.min(earliest, this.#peers.get(peer)?.confirmedAt ?? Number.NEGATIVE_INFINITY)
    return earliest
  }

  /**
   * The changes that a replica has seen, if it has told them since this time. A replica without room ends no comparison,
   * so only they show whether others have its changes.
   */
  seenBy(peer: string, since: Millis): VersionVector | undefined {
    const told = this.#peers.get(peer)?.told
    return told !== undefined && told.at >= since ? told.seen : undefined
  }

  /**
   * A time that the wall clocks of these replicas have passed. This replica has all changes that they have made before, so
   * nobody can still extend an earlier deadline. They have the deadlines that this replica had by then, so nobody still adds
   * to an expired part of a counter. It is 0 while one is not connected.
   */
  passedOnAll(peers: Iterable<string>): Stamp {
    let earliest = Number.POSITIVE_INFINITY
    for (const peer of peers) earliest = Math.min(earliest, this.#peers.get(peer)?.passed ?? 0)
    return earliest
  }

  /** Lets the replica continue an earlier life; see `EventualReplica.resume`. */
  resume(life: number, now: Millis): void {
    this.flush(now)
    this.#told = this.#replica.resume(life)
  }

  /** Adds a change of this replica to the next message for the others. */
  tell(change: Uint8Array, now: Millis): void {
    if (this.#peers.size === 0) return
    this.#news.raw(change)
    if (this.#news.length > MESSAGE_BYTES) this.flush(now)
  }

  /** Sends the new changes to all replicas. A replica that has no room for them gets them with the next comparison. */
  flush(now: Millis): void {
    if (!this.hasNews) return
    const { life, number } = this.#replica
    const frame = this.#news.lend()
    this.#beginNews({ life, from: this.#told + 1, to: number })
    this.#told = number
    for (const [name, peer] of this.#peers) if (!this.#ports.send(name, frame)) this.#missed(peer, now)
  }

  /** Overwrites the head of the news. The next changes follow it. */
  #beginNews(head: Parameters<typeof beginNews>[1]): void {
    this.#news.u8(this.#ports.type)
    beginNews(this.#news, head)
  }

  /**
   * Begins the handoffs and comparisons that are due.
   *
   * @param isAwaited whether a call waits for changes, so that even a replica without any data asks the others
   */
  review(now: Millis, isAwaited = false): void {
    this.#hints.review(now)
    for (const [name, peer] of this.#peers) {
      if (peer.handoff !== undefined && now - peer.handoff.heardAt > TIMEOUT_MS) this.#endHandoff(peer)
      if (peer.handoff?.listed === 0) this.#listHints(name, peer.handoff, now)
      if (peer.own !== undefined && now - peer.own.heardAt > TIMEOUT_MS) peer.own = undefined
      const isDue = peer.handoff === undefined && peer.own === undefined && now >= peer.dueAt
      if (isDue && (this.#replica.seen.size > 0 || isAwaited)) this.#begin(name, peer, now)
    }
  }

  /** Begins a comparison with each replica whose last one began before `since`, unless one is under way. */
  compareSince(since: Millis, now: Millis): void {
    for (const [name, peer] of this.#peers)
      if (peer.confirmedAt < since && peer.handoff === undefined && peer.own === undefined) this.#begin(name, peer, now)
  }

  received(from: string, frame: Uint8Array, now: Millis): void {
    const peer = this.#peers.get(from)
    if (peer === undefined) return
    const message = readMessage(new ByteReader(frame, 1))
    if (message.type === 'compare' || message.type === 'differing') peer.told = { seen: message.seen, at: now }
    if ('changes' in message && this.#declines(message.changes, now)) this.#missed(peer, now)
    else this.#handle(from, peer, message, now)
  }

  /** Whether the disk lacks room for these changes, which a later comparison brings again. Applies those that free room. */
  #declines(changes: Uint8Array, now: Millis): boolean {
    const room = this.#ports.roomFor?.(changes.length) ?? 'all'
    if (room === 'all') return false
    if (room === 'deletions') {
      const all = changesIn(changes)
      const deletions = all.filter(({ added }) => added.every(isDead))
      if (deletions.length === all.length) return false
      const writer = new ByteWriter()
      for (const change of deletions) writeChange(writer, change)
      this.#replica.apply(writer.take(), now)
    }
    this.#ports.declined?.()
    return true
  }

  #handle(from: string, peer: Peer, message: ReplicaMessage, now: Millis): void {
    switch (message.type) {
      case 'news':
        this.#replica.apply(message.changes, now)
        this.#replica.caughtUp(message.life, message.from, message.to)
        break
      case 'changes':
        this.#ports.repaired(this.#replica.apply(message.changes, now))
        break
      case 'hinted':
        this.#replica.apply(message.changes, now)
        break
      case 'hints':
        this.#answerHints(from, message, now)
        break
      case 'compare':
        // This replica begins a comparison itself at the end of its handoff.
        if (peer.handoff === undefined) this.#answer(from, peer, message, now)
        break
      case 'listing':
        this.#compare(from, peer, message, now)
        break
      case 'done':
        if (message.round !== peer.theirs?.round) break
        // The other replica relies on having everything from the time before this one learned its deletions.
        this.flush(now)
        if (peer.theirs === undefined) break
        this.#finish(peer, peer.theirs)
        peer.theirs = undefined
        this.#send(from, { type: 'confirmed', round: message.round }, now)
        break
      default:
        if (message.type === 'wanted' && message.round === peer.handoff?.round)
          this.#handOver(from, peer, message.entries, now)
        else this.#continue(from, peer, message, now)
    }
  }

  /** Lists the items of the next hinted keys. */
  #listHints(to: string, handoff: Handoff, now: Millis): void {
    const entries: ListedEntry[] = []
    let bytes = 0
    for (const { map, key } of handoff.hints.slice(-LISTED_HINTS).reverse()) {
      const entry = this.#replica.entries.get(map, key)
      entries.push({ map, key, items: entry?.items.map(listed) ?? [] })
      bytes += map.length + key.length + (entry?.bytes ?? 0)
      if (bytes >= MESSAGE_BYTES) break
    }
    handoff.listed = entries.length
    handoff.heardAt = now
    this.flush(now)
    this.#send(to, { type: 'hints', round: handoff.round, seen: this.#replica.seen, entries }, now)
  }

  #answerHints(from: string, { round, entries, seen }: ReplicaMessage & { readonly type: 'hints' }, now: Millis): void {
    const { changes, wanted, rest } = compareHinted(this.#replica, entries, seen)
    if (this.#sendChanges(from, changes, now, 'hinted'))
      this.#send(from, { type: 'wanted', round, entries: wanted, rest }, now)
  }

  /** Sends the items that the other replica has requested. Then lists the next hints, or begins a comparison. */
  #handOver(to: string, peer: Peer, wanted: readonly Wanted[], now: Millis): void {
    const changes = wanted.map((one) => changeFor(this.#replica, one))
    this.#sendChanges(to, changes, now, 'hinted')
    const { handoff } = peer
    if (handoff === undefined) return
    handoff.hints.length -= handoff.listed
    this.#ports.hinted('delivered', handoff.listed)
    if (handoff.hints.length > 0) this.#listHints(to, handoff, now)
    else {
      peer.handoff = undefined
      this.#begin(to, peer, now)
    }
  }

  #endHandoff(peer: Peer): void {
    if (peer.handoff !== undefined) this.#ports.hinted('dropped', peer.handoff.hints.length)
    peer.handoff = undefined
  }

  /** Begins a comparison. */
  #begin(to: string, peer: Peer, now: Millis): void {
    // Changes that are not sent yet would look like differences.
    this.flush(now)
    const round = ++this.#round
    const { entries, seen, expiries } = this.#replica
    peer.own = { round, since: now, seen: new VersionVector(), time: expiries.now - 1, ranges: [], heardAt: now }
    this.#send(to, { type: 'compare', round, seen, time: expiries.now, digests: entries.digests.ofParts() }, now)
  }

  /** Answers the digests of another replica with those of the parts that differ. */
  #answer(from: string, peer: Peer, message: ReplicaMessage & { readonly type: 'compare' }, now: Millis): void {
    const { entries, seen, expiries } = this.#replica
    const { round, digests } = message
    this.flush(now)
    peer.theirs = { round, seen: message.seen, time: Math.min(message.time, expiries.now - 1), since: now }
    peer.dueAt = now + COMPARE_EVERY_MS + SECOND_DELAY_MS
    const own = entries.digests.ofParts()
    const parts = differing(own, digests).map((part) => ({ part, digests: entries.digests.ofRanges(part) }))
    this.#send(from, { type: 'differing', round, seen, time: expiries.now, parts }, now)
  }

  /** Continues a comparison that this replica has begun. */
  #continue(
    from: string,
    peer: Peer,
    message: ReplicaMessage & { readonly type: 'differing' | 'wanted' | 'confirmed' },
    now: Millis,
  ): void {
    const { own } = peer
    if (own?.round !== message.round) return
    own.heardAt = now
    if (message.type === 'confirmed') {
      peer.own = undefined
      peer.dueAt = now + COMPARE_EVERY_MS
      this.#finish(peer, own)
      return
    }
    if (message.type === 'differing') {
      own.seen = message.seen
      own.time = Math.min(own.time, message.time)
      own.ranges = message.parts.flatMap(({ part, digests }) =>
        differing(this.#replica.entries.digests.ofRanges(part), digests).map((range) => part * PARTS + range),
      )
    } else {
      const changes = message.entries.map((wanted) => changeFor(this.#replica, wanted))
      own.ranges = [...message.rest, ...own.ranges]
      this.#sendChanges(from, changes, now)
    }
    // If there was no room for all changes, the comparison has ended.
    if (peer.own === own) this.#list(from, own, now)
  }

  /** Lists the items of the next ranges that differ, or ends the comparison if there are none left. */
  #list(to: string, own: Comparison, now: Millis): void {
    const { round } = own
    if (own.ranges.length === 0) {
      this.flush(now)
      if (this.#peers.get(to)?.own === own) this.#send(to, { type: 'done', round }, now)
      return
    }
    const entries: ListedEntry[] = []
    let bytes = 0
    let count = 0
    for (; count < own.ranges.length && bytes < MESSAGE_BYTES; count++) {
      for (const { map, key, items, bytes: size } of this.#replica.entries.inRange(
        required(own.ranges[count], 'a range'),
      )) {
        entries.push({ map, key, items: items.map(listed) })
        bytes += size
      }
    }
    const ranges = own.ranges.slice(0, count)
    own.ranges = own.ranges.slice(count)
    this.#send(to, { type: 'listing', round, ranges, entries }, now)
  }

  /** Sends what a listing lacks, and asks for what this replica lacks. */
  #compare(from: string, peer: Peer, message: ReplicaMessage & { readonly type: 'listing' }, now: Millis): void {
    const { round, ranges, entries } = message
    if (peer.theirs?.round !== round) return
    const { changes, wanted, rest } = compare(this.#replica, ranges, entries, peer.theirs.seen)
    if (this.#sendChanges(from, changes, now)) this.#send(from, { type: 'wanted', round, entries: wanted, rest }, now)
  }

  #finish(peer: Peer, { seen, since, time }: Finished): void {
    peer.passed = time
    this.#replica.absorb(seen)
    peer.confirmedAt = Math.max(peer.confirmedAt, since)
  }

  /** Sends changes, in several messages if they are long. Returns false if there was no room for all of them. */
  #sendChanges(to: string, changes: readonly Change[], now: Millis, type: 'changes' | 'hinted' = 'changes'): boolean {
    const part = new ByteWriter()
    const send = (): boolean => this.#send(to, { type, changes: part.lend() }, now)
    for (const change of changes.flatMap(inPieces)) {
      writeChange(part, change)
      if (part.length >= MESSAGE_BYTES && !send()) return false
    }
    return part.length === 0 || send()
  }

  /**
   * Sends a message. If there is no room for it, the comparison stops here, a later one finds what is still missing, and
   * the result is false.
   */
  #send(to: string, message: ReplicaMessage, now: Millis): boolean {
    const peer = this.#peers.get(to)
    if (peer === undefined) return false
    const writer = new ByteWriter()
    writer.u8(this.#ports.type)
    writeMessage(writer, message)
    const isSent = this.#ports.send(to, writer.take())
    if (!isSent) this.#missed(peer, now)
    return isSent
  }

  #missed(peer: Peer, now: Millis): void {
    peer.own = undefined
    peer.theirs = undefined
    this.#endHandoff(peer)
    peer.dueAt = Math.min(peer.dueAt, now + SECOND_DELAY_MS)
  }
}

function changesIn(bytes: Uint8Array): readonly Change[] {
  const changes: Change[] = []
  for (const reader = new ByteReader(bytes); reader.remaining > 0;) changes.push(readChange(reader))
  return changes
}

/**
 * Divides a change that is too long for a frame. Deadlines come first, so that no expired value shows. The last piece
 * removes what the others replace.
 */
function inPieces(change: Change): readonly Change[] {
  const { map, key, added, removed } = change
  if (added.reduce((sum, { value }) => sum + value.length, 0) <= PIECE_BYTES) return [change]
  const sorted = [...added.filter(isDeadline), ...added.filter((item) => !isDeadline(item))]
  return [...sorted.map((item) => ({ map, key, added: [item], removed: [] })), { map, key, added: [], removed }]
}

/** The places at which two lists of digests differ. Each digest has two sums. */
function differing(own: Uint32Array, others: Uint32Array): readonly number[] {
  const places: number[] = []
  for (let at = 0; at < own.length; at += 2) {
    if (own[at] !== others[at] || own[at + 1] !== others[at + 1]) places.push(at / 2)
  }
  return places
}
