/** Sends a group's newest snapshot to a peer that has fallen behind the log, and receives the snapshots of others. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { hashNumber, hashText } from '../../../../base/binary/hash.ts'
import { binarySearch } from '../../../../base/collection/lists.ts'
import { isTroupeError, type TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { lazy } from '../../../../base/lazy.ts'
import type { Millis } from '../../../../base/time.ts'
import { FRAME } from '../../../format/wire/request.ts'
import { lacksRoom } from '../../host/disk-error.ts'
import type { SnapshotStore, SnapshotWriter, StoredSnapshot } from '../../host/log-device.ts'
import type { GroupMachine, Restoration } from '../../machine/machine.ts'
import { checkSnapshot, encodePiece, pieceFrameBytes } from '../../machine/shard/snapshot.ts'
import type { Piece } from '../../machine/table/pieces.ts'
import type { LogIndex, Term } from '../../protocol/core.ts'
import type { CopyPace } from '../../protocol/raft/config.ts'
import { decodeConfiguration } from '../../protocol/raft/configuration.ts'
import type { Configuration, RaftRequest } from '../../protocol/raft/message.ts'
import {
  readSnapshotChunk,
  readSnapshotReply,
  type SnapshotChunk,
  writeSnapshotChunk,
  writeSnapshotReply,
} from '../../wire/snapshot.ts'

export interface SnapshotExchangePorts {
  readonly store: SnapshotStore
  /** Whether the disk has room for a snapshot of this size, and for the rest of those under way. Default: always. */
  readonly fits?: (group: GroupId, bytes: number, dueBytes: number) => boolean
  /** Returns the machine of a group, if it has executed everything up to `index`. */
  machine(group: GroupId, index: LogIndex): GroupMachine | undefined
  /** Whether the node may be the group's leader in this term. */
  mayLead(group: GroupId, node: NodeId, term: Term): boolean
  sendFrame(to: NodeId, frame: Uint8Array): boolean
  /** Sends a copy of a chunk, as fast as the link allows. */
  sendCopy(to: NodeId, group: GroupId, frame: Uint8Array): boolean
  /** The chunks that still wait for the link. Undefined without a connection. */
  copiesTo(node: NodeId): { holds(group: GroupId): boolean } | undefined
  /** Returns the limit for a snapshot that is part of a move; undefined for one that repairs a voter. */
  paceOf(group: GroupId, to: NodeId): SnapshotPace | undefined
  submit(group: GroupId, request: RaftRequest): void
  /** Called when this node's disk has damaged a snapshot. */
  damaged(group: GroupId, error: TroupeError): void
  /** Tries to repair a piece of a large payload that this node cannot read. May call `done` at once. */
  repair(group: GroupId, piece: Piece, done: () => void): void
  /** Runs a part of the work in a later turn of the event loop. An error there stops the node. */
  readonly guard: (task: () => void) => void
}

/** A limit that a snapshot may exceed while its group gets many writes. Otherwise the log would outrun it. */
export interface SnapshotPace {
  readonly pace: CopyPace
  /** Returns how many bytes the snapshot may have sent beyond the limit. */
  owed(): number
}

interface Sending {
  readonly to: NodeId
  readonly group: GroupId
  readonly term: number
  readonly snapshot: SnapshotWithPieces
  /** How many bytes the peer has confirmed, and how many were sent. */
  confirmed: number
  sent: number
  /** The time of the first review after the peer's last confirmation. */
  quietSince: Millis | undefined
  readonly limit: SnapshotPace | undefined
  /** How many bytes were sent beyond the limit. */
  unpaced: number
  /** Whether the next chunk waits for the limit. */
  isHeld: boolean
  /** Whether the next chunk waits for the repair of a piece. */
  isRepairing: boolean
}

interface Receiving {
  readonly from: NodeId
  readonly index: number
  readonly total: number
  readonly content: number
  readonly writer: SnapshotWriter
  /** Checks that the bytes are a valid snapshot, before they replace an older one. */
  readonly check: Restoration
  readonly configuration: Configuration
  /** The term of the leader that sent the last chunk. Chunks of older terms are ignored. */
  term: Term
  received: number
}

const CHUNK_BYTES = 256 * 1024
/**
 * Unconfirmed bytes to one peer, shared by all groups; each group may have at least one chunk. 8 MiB fill a link of 1
 * Gbit/s with a round trip of 67 ms.
 */
const WINDOW_BYTES = 8 * 1024 * 1024
/** How long a peer may take to confirm the first chunk. It ignores chunks while its replica cannot take them yet. */
const FIRST_ANSWER_MS: Millis = 2000
/** How long a peer may take to confirm a later chunk. It syncs the whole snapshot before it confirms the last one. */
const ANSWER_MS: Millis = 60_000

export class SnapshotExchange {
  readonly #ports: SnapshotExchangePorts
  readonly #sending = new Map<string, Sending>()
  readonly #receiving = new Map<GroupId, Receiving>()
  /** The groups whose received snapshot the disk still writes. A leader that sends it again meanwhile is ignored. */
  readonly #finishing = new Set<GroupId>()
  /** The memory of each chunk and its frame. New buffers would cause full garbage collections. */
  readonly #chunk = lazy(() => new Uint8Array(CHUNK_BYTES))
  readonly #frame = new ByteWriter()

  constructor(ports: SnapshotExchangePorts) {
    this.#ports = ports
  }

  /**
   * Starts to send a snapshot. The group learns of the end from `snapshot-sent`, or from the peer's next append reply.
   */
  send(group: GroupId, to: NodeId, term: number): void {
    const stored = this.#readable(group, () => this.#ports.store.newest(group))
    const machine = stored && this.#ports.machine(group, stored.header.position.index)
    if (stored === undefined || machine === undefined) {
      stored?.close()
      this.#ports.submit(group, { type: 'snapshot-sent', to, delivered: false })
      return
    }
    this.#end(group, to)
    const sending = {
      to,
      group,
      term,
      snapshot: withPieces(stored, machine),
      confirmed: 0,
      sent: 0,
      quietSince: undefined,
      limit: this.#ports.paceOf(group, to),
      unpaced: 0,
      isHeld: false,
      isRepairing: false,
    }
    this.#sending.set(key(group, to), sending)
    // Send one chunk first: the peer may have a part of the snapshot already, and its confirmation says how much.
    this.#fill(sending, CHUNK_BYTES)
  }

  frame(from: NodeId, frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    if (frame[0] === FRAME.snapshot) this.#take(from, readSnapshotChunk(reader))
    else if (frame[0] === FRAME.snapshotReply) this.#confirmed(from, readSnapshotReply(reader))
  }

  peerLost(node: NodeId): void {
    for (const sending of this.#sending.values()) if (sending.to === node) this.#fail(sending)
  }

  /** Continues the transfers that wait for their limit. Gives up those that peers do not answer: they begin again. */
  review(now: Millis): void {
    for (const sending of this.#sending.values()) {
      if (sending.isHeld && sending.sent === sending.confirmed) {
        sending.quietSince = undefined
        this.#fill(sending, CHUNK_BYTES)
        continue
      }
      const isQueued = this.#ports.copiesTo(sending.to)?.holds(sending.group) === true
      if (isQueued || sending.quietSince === undefined) sending.quietSince = now
      if (now - sending.quietSince >= (sending.confirmed === 0 ? FIRST_ANSWER_MS : ANSWER_MS)) this.#fail(sending)
    }
  }

  close(): void {
    for (const { snapshot } of this.#sending.values()) snapshot.close()
    for (const { writer } of this.#receiving.values()) writer.abandon()
    this.#sending.clear()
    this.#receiving.clear()
  }

  /** Sends chunks until `window` bytes are unconfirmed. */
  #fill(sending: Sending, window: number): void {
    const { snapshot, limit } = sending
    while (sending.sent < snapshot.bytes && sending.sent - sending.confirmed < window) {
      const isPaced = limit?.pace.isOpen !== false
      sending.isHeld = !isPaced && sending.unpaced >= (limit?.owed() ?? 0)
      if (sending.isHeld || this.#awaitsRepair(sending)) return
      const length = this.#sendChunk(sending, sending.sent)
      if (isPaced) limit?.pace.spend(length)
      else sending.unpaced += length
      if (length === 0 && sending.sent === sending.confirmed) this.#fail(sending)
      // If nothing could be sent, the confirmation of the chunks under way continues the transfer.
      if (length === 0) return
      sending.sent += length
    }
  }

  /** Repairs the next piece if it is damaged. Otherwise the peer would lack it too, and each move could lose a copy. */
  #awaitsRepair(sending: Sending): boolean {
    if (sending.isRepairing) return true
    const { group, to, snapshot } = sending
    const piece = snapshot.takeMissing(sending.sent)
    if (piece === undefined) return false
    let hasWaited = false
    sending.isRepairing = true
    this.#ports.repair(group, piece, () => {
      sending.isRepairing = false
      if (hasWaited && this.#sending.get(key(group, to)) === sending)
        this.#ports.guard(() => this.#fill(sending, CHUNK_BYTES))
    })
    hasWaited = sending.isRepairing
    return hasWaited
  }

  /** Reads from a snapshot. Returns undefined if this node's disk has damaged it. The peer gets a new one later. */
  #readable<Found>(group: GroupId, read: () => Found): Found | undefined {
    try {
      return read()
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED', 'DISK_FAILED')) throw error
      this.#ports.damaged(group, error)
      return undefined
    }
  }

  /** Sends a chunk. Returns its length; 0 if the connection had no room, or the chunk could not be read. */
  #sendChunk({ snapshot, group, term, to }: Sending, offset: number): number {
    const { position, chain, configuration } = snapshot.header
    const length = Math.min(CHUNK_BYTES, snapshot.bytes - offset)
    const bytes = this.#readable(group, () => snapshot.read(offset, length, this.#chunk()))
    if (bytes === undefined) return 0
    const writer = this.#frame
    writer.u8(FRAME.snapshot)
    const { bytes: total, content } = snapshot
    writeSnapshotChunk(writer, { group, term, position, chain, configuration, total, content, offset, bytes })
    return this.#ports.sendCopy(to, group, writer.lend()) ? bytes.length : 0
  }

  #confirmed(from: NodeId, reply: ReturnType<typeof readSnapshotReply>): void {
    const sending = this.#sending.get(key(reply.group, from))
    if (sending === undefined || sending.snapshot.header.position.index !== reply.position.index) return
    const { received } = reply
    if (received >= sending.snapshot.bytes) {
      this.#end(reply.group, from)
      this.#ports.submit(reply.group, { type: 'snapshot-sent', to: from, delivered: true })
      return
    }
    const hasBegunAnew = received < sending.confirmed
    sending.confirmed = received
    sending.quietSince = undefined
    if (hasBegunAnew || received > sending.sent) sending.sent = received
    this.#fill(sending, hasBegunAnew ? CHUNK_BYTES : Math.max(CHUNK_BYTES, WINDOW_BYTES / this.#countTo(from)))
  }

  #countTo(node: NodeId): number {
    let count = 0
    for (const { to } of this.#sending.values()) if (to === node) count++
    return count
  }

  #fail({ group, to }: Sending): void {
    this.#end(group, to)
    this.#ports.submit(group, { type: 'snapshot-sent', to, delivered: false })
  }

  #end(group: GroupId, to: NodeId): void {
    this.#sending.get(key(group, to))?.snapshot.close()
    this.#sending.delete(key(group, to))
  }

  /** Stores a chunk, and confirms how much has arrived. The sender continues there, even if the chunk did not fit. */
  #take(from: NodeId, chunk: SnapshotChunk): void {
    if (chunk.term < (this.#receiving.get(chunk.group)?.term ?? 0)) return
    if (this.#finishing.has(chunk.group) || !this.#ports.mayLead(chunk.group, from, chunk.term)) return
    if (chunk.position.term > chunk.term)
      throw malformed(`a leader of term ${chunk.term} sent a snapshot of the later term ${chunk.position.term}`)
    if (chunk.offset + chunk.bytes.length > chunk.total)
      throw malformed(`a chunk of a snapshot must end within the snapshot, which has ${chunk.total} bytes`)
    const receiving = this.#receivingOf(from, chunk)
    if (receiving === undefined) return
    receiving.term = chunk.term
    if (chunk.offset === receiving.received) {
      this.#check(chunk.group, () => receiving.check.push(chunk.bytes))
      receiving.writer.write(chunk.bytes)
      receiving.received += chunk.bytes.length
    }
    if (receiving.received < chunk.total) {
      this.#confirm(from, chunk, receiving.received)
      return
    }
    this.#check(chunk.group, () => receiving.check.finish())
    this.#receiving.delete(chunk.group)
    this.#finishing.add(chunk.group)
    receiving.writer.finish((error) =>
      this.#ports.guard(() => {
        this.#finishing.delete(chunk.group)
        if (lacksRoom(error)) return this.#confirm(from, chunk, 0)
        if (error !== undefined) throw error
        this.#confirm(from, chunk, chunk.total)
        const { term, position, chain } = chunk
        const { configuration } = receiving
        this.#ports.submit(chunk.group, { type: 'install-snapshot', from, term, position, chain, configuration })
      }),
    )
  }

  /** Runs a check, and drops the received part of the snapshot if it is not valid. */
  #check(group: GroupId, look: () => void): void {
    try {
      look()
    } catch (error) {
      this.#receiving.get(group)?.writer.abandon()
      this.#receiving.delete(group)
      throw error
    }
  }

  /**
   * Returns the transfer that a chunk belongs to, or begins another. Chunks of different nodes, or of different
   * snapshots of one node, cannot be combined. Returns undefined without room: the leader offers its snapshot again.
   */
  #receivingOf(from: NodeId, chunk: SnapshotChunk): Receiving | undefined {
    const { group, position, chain, total, content } = chunk
    const present = this.#receiving.get(group)
    const isSame = present?.from === from && present.index === position.index
    if (isSame && present.total === total && present.content === content) return present
    const configuration = decodeConfiguration(chunk.configuration)
    present?.writer.abandon()
    this.#receiving.delete(group)
    if (this.#ports.fits?.(group, total, this.#dueBytes) === false) return
    const writer = this.#ports.store.begin(group, { position, chain, configuration: chunk.configuration.slice() })
    const check = checkSnapshot()
    const state = { writer, check, configuration, term: chunk.term, received: 0 }
    const receiving = { from, index: position.index, total, content, ...state }
    this.#receiving.set(group, receiving)
    return receiving
  }

  /** How many bytes the present leaders still have to send. */
  get #dueBytes(): number {
    let bytes = 0
    for (const [group, { from, term, total, received }] of this.#receiving)
      if (this.#ports.mayLead(group, from, term)) bytes += total - received
    return bytes
  }

  #confirm(to: NodeId, chunk: SnapshotChunk, received: number): void {
    const writer = new ByteWriter(64)
    writer.u8(FRAME.snapshotReply)
    writeSnapshotReply(writer, { group: chunk.group, term: chunk.term, position: chunk.position, received })
    this.#ports.sendFrame(to, writer.take())
  }
}

function key(group: GroupId, to: NodeId): string {
  return `${group} ${to}`
}

interface Place {
  readonly piece: Piece
  /** The offset after the snapshot's own bytes. */
  readonly at: number
}

/** A stored snapshot, followed by the pieces of large payloads, for a peer that needs both. */
interface SnapshotWithPieces extends StoredSnapshot {
  /** A hash of the snapshot and its pieces, to recognise the same content when a transfer continues. */
  readonly content: number
  /** Returns the piece at this offset if the replica cannot read it. Returns each piece only once. */
  takeMissing(offset: number): Piece | undefined
}

interface Loaded extends Place {
  readonly frame: Uint8Array
  readonly isMissing: boolean
}

/** Reads one piece at a time, when the transfer reaches it. */
export function withPieces(snapshot: StoredSnapshot, machine: GroupMachine): SnapshotWithPieces {
  const places: Place[] = []
  let length = 0
  let content = snapshot.digest ?? 0
  for (const piece of machine.pieces()) {
    places.push({ piece, at: length })
    length += pieceFrameBytes(piece)
    content = hashNumber(piece.crc, hashText(`${piece.upload} ${piece.offset} ${piece.length}`, content))
  }
  const reported = new Set<Piece>()
  let present: Loaded | undefined
  const frameAt = (offset: number): Loaded => {
    if (present !== undefined && offset >= present.at && offset < present.at + present.frame.length) return present
    const { piece, at } = placeOf(places, offset)
    const bytes = machine.readPiece(piece)
    present = { piece, at, frame: encodePiece(piece, bytes), isMissing: bytes === undefined }
    return present
  }
  return {
    header: snapshot.header,
    bytes: snapshot.bytes + length,
    content,
    read(offset, wanted, into) {
      if (offset < snapshot.bytes) return snapshot.read(offset, Math.min(wanted, snapshot.bytes - offset), into)
      const within = offset - snapshot.bytes
      if (within >= length) return new Uint8Array(0)
      const { at, frame } = frameAt(within)
      return frame.subarray(within - at, within - at + wanted)
    },
    takeMissing(offset) {
      if (offset < snapshot.bytes) return undefined
      const { piece, isMissing } = frameAt(offset - snapshot.bytes)
      if (!isMissing || reported.has(piece)) return undefined
      reported.add(piece)
      // The next read looks again, because the piece may have been repaired by then.
      present = undefined
      return piece
    },
    close: () => snapshot.close(),
  }
}

/** The last piece that begins at the offset or before. */
function placeOf(places: readonly Place[], offset: number): Place {
  const place = places[binarySearch(places.length - 1, (at) => required(places[at + 1], 'a piece').at > offset)]
  if (place === undefined) throw new RangeError('no piece of a large payload begins at this offset behind the snapshot')
  return place
}
