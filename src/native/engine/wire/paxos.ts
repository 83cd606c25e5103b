/** Encodes the messages that proposers and acceptors of Paxos registers send each other. */

import { type ByteReader, type ByteWriter, malformed, NO_BYTES } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../../base/limit.ts'
import type { Acceptor, Acceptors } from '../protocol/paxos/acceptors.ts'
import { MOST_PARTS } from '../protocol/paxos/digests.ts'
import type { PaxosMessage } from '../protocol/paxos/message.ts'
import { readBallot, writeBallot } from '../protocol/paxos/state.ts'

const MESSAGE = {
  prepare: 1,
  promise: 2,
  accept: 3,
  accepted: 4,
  refused: 5,
  read: 6,
  found: 7,
  erase: 8,
  acceptors: 9,
  list: 10,
  listed: 11,
  digest: 12,
  digested: 13,
} as const satisfies Record<PaxosMessage['type'], number>

type Asked = Extract<PaxosMessage, { readonly key: string }>
type Answered = Extract<PaxosMessage, { readonly life: number }>

export function writePaxosMessage(writer: ByteWriter, message: PaxosMessage): void {
  writer.u8(MESSAGE[message.type])
  if (message.type === 'acceptors') writeAcceptors(writer, message.acceptors)
  else if ('key' in message) writeAsked(writer, message)
  else writeAnswered(writer, message)
}

function writeAsked(writer: ByteWriter, message: Asked): void {
  writer.u53(message.epoch)
  writer.u53(message.id)
  writer.text(message.key)
  if (message.type === 'digest') {
    writer.u32(message.parts)
    return
  }
  if (message.type === 'list') {
    writer.text(message.until)
    writer.u32(message.limit)
    return
  }
  writeBallot(writer, message.type === 'read' ? message.known : message.ballot)
  if (message.type !== 'accept') return
  writeBallot(writer, message.next)
  writer.blob(message.state)
}

function writeAnswered(writer: ByteWriter, message: Answered): void {
  writer.u53(message.id)
  writer.u53(message.life)
  if (message.type === 'refused') writer.u53(message.round)
  if (message.type === 'digested') {
    writer.u32(message.digests.length / 2)
    for (const sum of message.digests) writer.u32(sum >>> 0)
  }
  if (message.type === 'listed') {
    writer.u32(message.keys.length)
    for (const key of message.keys) writer.text(key)
  }
  if (message.type !== 'promise' && message.type !== 'found') return
  writeBallot(writer, message.accepted)
  writer.blob(message.state ?? NO_BYTES)
  if (message.type === 'promise') writer.u53(message.floor)
}

/** Reads a message. Its state is a view of the frame. Throws `DATA_DAMAGED` if it is malformed. */
export function readPaxosMessage(reader: ByteReader): PaxosMessage {
  const type = reader.u8()
  switch (type) {
    case MESSAGE.prepare:
      return { type: 'prepare', ...readAsked(reader), ballot: readBallot(reader) }
    case MESSAGE.accept:
      return {
        type: 'accept',
        ...readAsked(reader),
        ballot: readBallot(reader),
        next: readBallot(reader),
        state: reader.blob(),
      }
    case MESSAGE.read:
      return { type: 'read', ...readAsked(reader), known: readBallot(reader) }
    case MESSAGE.erase:
      return { type: 'erase', ...readAsked(reader), ballot: readBallot(reader) }
    case MESSAGE.list:
      return { type: 'list', ...readAsked(reader), until: reader.text(), limit: reader.u32() }
    case MESSAGE.digest:
      return { type: 'digest', ...readAsked(reader), parts: readParts(reader) }
    case MESSAGE.acceptors:
      return { type: 'acceptors', acceptors: readAcceptors(reader) }
    default:
      return readAnswer(reader, type)
  }
}

function readAnswer(reader: ByteReader, type: number): PaxosMessage {
  const answered = { id: reader.u53(), life: reader.u53() }
  switch (type) {
    case MESSAGE.accepted:
      return { type: 'accepted', ...answered }
    case MESSAGE.refused:
      return { type: 'refused', ...answered, round: reader.u53() }
    case MESSAGE.promise:
      return { type: 'promise', ...answered, ...readState(reader), floor: reader.u53() }
    case MESSAGE.listed:
      return { type: 'listed', ...answered, keys: reader.list(reader.u32(), () => reader.text()) }
    case MESSAGE.digested:
      return { type: 'digested', ...answered, digests: new Int32Array(2 * readParts(reader)).map(() => reader.u32()) }
    case MESSAGE.found:
      return { type: 'found', ...answered, ...readState(reader) }
    default:
      throw malformed(`a message about registers has the unknown type ${type}`)
  }
}

function readParts(reader: ByteReader): number {
  const parts = reader.u32()
  if (parts < 1 || parts > MOST_PARTS) throw malformed(`digests must have 1 to ${MOST_PARTS} parts, got ${parts}`)
  return parts
}

function readAsked(reader: ByteReader): Pick<Asked, 'epoch' | 'id' | 'key'> {
  return { epoch: reader.u53(), id: reader.u53(), key: reader.text() }
}

function readState(reader: ByteReader): Pick<Extract<Answered, { readonly type: 'found' }>, 'accepted' | 'state'> {
  const accepted = readBallot(reader)
  const state = reader.blob()
  return { accepted, state: state.length === 0 ? undefined : state }
}

/** Marks the length of `present` if learners follow, and that of `next` if it has all registers. */
const MARK = 128

export function writeAcceptors(writer: ByteWriter, acceptors: Acceptors): void {
  const { epoch, present, next, floor, isCopied, learners } = acceptors
  writer.u53(epoch)
  writer.u53(floor)
  writeList(writer, present, learners ? MARK : 0)
  writeList(writer, next, isCopied ? MARK : 0)
  if (learners) writeList(writer, learners, 0)
}

function writeList(writer: ByteWriter, acceptors: readonly Acceptor[], mark: number): void {
  writer.u8(acceptors.length | mark)
  for (const { node, life } of acceptors) {
    writer.text(node)
    writer.u53(life)
  }
}

export function readAcceptors(reader: ByteReader): Acceptors {
  const [epoch, floor, first] = [reader.u53(), reader.u53(), reader.u8()]
  const [present, second] = [readList(reader, first & ~MARK), reader.u8()]
  const lists = {
    epoch,
    floor,
    present,
    next: readList(reader, second & ~MARK),
    ...(second >= MARK && { isCopied: true }),
  }
  return first >= MARK ? { ...lists, learners: readList(reader, reader.u8()) } : lists
}

function readList(reader: ByteReader, count: number): readonly Acceptor[] {
  if (count > MEMBERS_LIMIT) throw malformed(`registers must have at most ${MEMBERS_LIMIT} acceptors, got ${count}`)
  return Array.from({ length: count }, () => ({ node: reader.text(64) as NodeId, life: reader.u53() }))
}
