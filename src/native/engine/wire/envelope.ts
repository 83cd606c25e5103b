/**
 * Encodes envelopes: an envelope holds the Raft messages of all groups that one node sends another in a turn of the
 * event loop.
 */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { GroupId } from '../../../base/identity.ts'
import type { LogPosition } from '../protocol/core.ts'
import type {
  Append,
  AppendReply,
  Entry,
  EntryKind,
  Heartbeat,
  HeartbeatReply,
  RaftMessage,
} from '../protocol/raft/message.ts'

const MESSAGE = {
  preVote: 1,
  preVoteReply: 2,
  vote: 3,
  voteReply: 4,
  append: 5,
  appendReply: 6,
  heartbeat: 7,
  heartbeatReply: 8,
  readIndex: 9,
  readIndexReply: 10,
  timeoutNow: 11,
  /** The head of an append whose entries come later. */
  appendHead: 12,
} as const

const ENTRY_KINDS: readonly EntryKind[] = ['command', 'empty', 'configuration']
const ENTRIES_LIMIT = 65_536

export interface GroupMessage {
  readonly group: GroupId
  readonly message: RaftMessage
}

export function writeGroupMessage(writer: ByteWriter, group: GroupId, message: RaftMessage): void {
  writer.u32(group)
  switch (message.type) {
    case 'append':
      writeAppend(writer, message)
      break
    case 'append-reply':
      writeAppendReply(writer, message)
      break
    case 'heartbeat':
      writeNumbers(writer, MESSAGE.heartbeat, message.term, message.commit, flagged(message.round, message.asksPromise))
      break
    case 'heartbeat-reply':
      writeNumbers(
        writer,
        MESSAGE.heartbeatReply,
        message.term,
        message.commit,
        flagged(message.round, message.refusesPromise),
      )
      break
    case 'read-index':
      writeNumbers(writer, MESSAGE.readIndex, message.term, message.id)
      break
    case 'read-index-reply':
      writeNumbers(writer, MESSAGE.readIndexReply, message.term, message.id, message.index)
      break
    case 'timeout-now':
      writeNumbers(writer, MESSAGE.timeoutNow, message.term)
      break
    default:
      writeElection(writer, message)
      break
  }
}

export function readGroupMessage(reader: ByteReader): GroupMessage {
  const group = reader.u32() as GroupId
  const type = reader.u8()
  const term = reader.u53()
  return { group, message: readMessage(reader, type, term) }
}

function readMessage(reader: ByteReader, type: number, term: number): RaftMessage {
  switch (type) {
    case MESSAGE.append:
      return readAppend(reader, term)
    case MESSAGE.appendHead:
      return { ...readAppend(reader, term), entries: [], isDeclined: true }
    case MESSAGE.appendReply:
      return readAppendReply(reader, term)
    case MESSAGE.heartbeat:
      return readHeartbeat(reader, term)
    case MESSAGE.heartbeatReply:
      return readHeartbeatReply(reader, term)
    case MESSAGE.readIndex:
      return { type: 'read-index', term, id: reader.u53() }
    case MESSAGE.readIndexReply:
      return { type: 'read-index-reply', term, id: reader.u53(), index: reader.u53() }
    case MESSAGE.timeoutNow:
      return { type: 'timeout-now', term }
    default:
      return readElection(reader, type, term)
  }
}

/**
 * In the round of a heartbeat, this bit asks the receiver to promise that it elects nobody else for a while, as
 * `native/engine/protocol/raft/lease.ts` explains. In the round of an answer, the bit refuses that.
 */
const FLAG = 2 ** 52

function flagged(round: number, isFlagged: boolean | undefined): number {
  return isFlagged === true ? round + FLAG : round
}

function readHeartbeat(reader: ByteReader, term: number): Heartbeat {
  const commit = reader.u53()
  const round = reader.u53()
  if (round < FLAG) return { type: 'heartbeat', term, commit, round }
  return { type: 'heartbeat', term, commit, round: round - FLAG, asksPromise: true }
}

function readHeartbeatReply(reader: ByteReader, term: number): HeartbeatReply {
  const commit = reader.u53()
  const round = reader.u53()
  if (round < FLAG) return { type: 'heartbeat-reply', term, commit, round }
  return { type: 'heartbeat-reply', term, commit, round: round - FLAG, refusesPromise: true }
}

type Election = Extract<RaftMessage, { type: 'pre-vote' | 'pre-vote-reply' | 'vote' | 'vote-reply' }>

function writeElection(writer: ByteWriter, message: Election): void {
  switch (message.type) {
    case 'pre-vote':
      writeNumbers(writer, MESSAGE.preVote, message.term, message.last.index, message.last.term)
      break
    case 'vote':
      writeNumbers(writer, MESSAGE.vote, message.term, message.last.index, message.last.term)
      writer.u8(message.transfer ? 1 : 0)
      break
    case 'pre-vote-reply':
      writeNumbers(writer, MESSAGE.preVoteReply, message.term)
      writer.u8(message.granted ? 1 : 0)
      break
    case 'vote-reply':
      writeNumbers(writer, MESSAGE.voteReply, message.term)
      writer.u8(message.granted ? 1 : 0)
      break
  }
}

function readElection(reader: ByteReader, type: number, term: number): RaftMessage {
  switch (type) {
    case MESSAGE.preVote:
      return { type: 'pre-vote', term, last: readPosition(reader) }
    case MESSAGE.vote:
      return { type: 'vote', term, last: readPosition(reader), transfer: reader.u8() === 1 }
    case MESSAGE.preVoteReply:
      return { type: 'pre-vote-reply', term, granted: reader.u8() === 1 }
    case MESSAGE.voteReply:
      return { type: 'vote-reply', term, granted: reader.u8() === 1 }
    default:
      throw malformed(`a Raft message has the unknown type ${type}`)
  }
}

function writeNumbers(writer: ByteWriter, type: number, ...numbers: readonly number[]): void {
  writer.u8(type)
  for (const number of numbers) writer.u53(number)
}

function writeAppend(writer: ByteWriter, message: Append): void {
  const type = message.isDeclined === true ? MESSAGE.appendHead : MESSAGE.append
  writeNumbers(writer, type, message.term, message.previous.index, message.previous.term, message.commit)
  writer.u32(message.entries.length)
  for (const entry of message.entries) {
    writer.u8(ENTRY_KINDS.indexOf(entry.kind))
    writer.u53(entry.term)
    writer.blob(entry.payload)
  }
}

function readAppend(reader: ByteReader, term: number): Append {
  const previous = readPosition(reader)
  const commit = reader.u53()
  const count = reader.u32()
  if (count > ENTRIES_LIMIT || count > reader.remaining)
    throw malformed(
      `a Raft message must have at most ${Math.min(ENTRIES_LIMIT, reader.remaining)} log entries, got ${count}`,
    )
  const entries: Entry[] = []
  for (let at = 1; at <= count; at++) {
    const code = reader.u8()
    const kind = ENTRY_KINDS[code]
    if (kind === undefined) throw malformed(`a log entry has the unknown kind ${code}`)
    entries.push({ index: previous.index + at, kind, term: reader.u53(), payload: reader.blob() })
  }
  return { type: 'append', term, previous, entries, commit }
}

function writeAppendReply(writer: ByteWriter, message: AppendReply): void {
  writeNumbers(
    writer,
    MESSAGE.appendReply,
    message.term,
    message.match,
    message.matchTerm,
    message.refused,
    message.commit,
  )
  writer.u8(message.accepted ? 1 : 0)
}

function readAppendReply(reader: ByteReader, term: number): AppendReply {
  const match = reader.u53()
  const matchTerm = reader.u53()
  const refused = reader.u53()
  const commit = reader.u53()
  return { type: 'append-reply', term, match, matchTerm, refused, commit, accepted: reader.u8() === 1 }
}

function readPosition(reader: ByteReader): LogPosition {
  return { index: reader.u53(), term: reader.u53() }
}
