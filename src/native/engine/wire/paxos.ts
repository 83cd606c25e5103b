/** Encodes the messages that proposers and acceptors of Paxos registers send each other. */

import { type ByteReader, type ByteWriter, malformed, NO_BYTES } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import { MEMBERS_LIMIT } from '../../../base/limit.ts'
import type { Acceptor, Acceptors } from '../protocol/paxos/acceptors.ts'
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
    case MESSAGE.found:
      return { type: 'found', ...answered, ...readState(reader) }
    default:
      throw malformed(`a message about registers has the unknown type ${type}`)
  }
}

function readAsked(reader: ByteReader): Pick<Asked, 'epoch' | 'id' | 'key'> {
  return { epoch: reader.u53(), id: reader.u53(), key: reader.text() }
}

function readState(reader: ByteReader): Pick<Extract<Answered, { readonly type: 'found' }>, 'accepted' | 'state'> {
  const accepted = readBallot(reader)
  const state = reader.blob()
  return { accepted, state: state.length === 0 ? undefined : state }
}

/** Marks the length of `next`. */
const COPIED = 128

export function writeAcceptors(writer: ByteWriter, { epoch, present, next, floor, isCopied }: Acceptors): void {
  writer.u53(epoch)
  writer.u53(floor)
  writeList(writer, present, 0)
  writeList(writer, next, isCopied ? COPIED : 0)
}

function writeList(writer: ByteWriter, acceptors: readonly Acceptor[], mark: number): void {
  writer.u8(acceptors.length | mark)
  for (const { node, life } of acceptors) {
    writer.text(node)
    writer.u53(life)
  }
}

export function readAcceptors(reader: ByteReader): Acceptors {
  const first = { epoch: reader.u53(), floor: reader.u53(), present: readList(reader, reader.u8()) }
  const marked = reader.u8()
  return { ...first, next: readList(reader, marked & ~COPIED), ...(marked >= COPIED && { isCopied: true }) }
}

function readList(reader: ByteReader, count: number): readonly Acceptor[] {
  if (count > MEMBERS_LIMIT) throw malformed(`registers must have at most ${MEMBERS_LIMIT} acceptors, got ${count}`)
  return Array.from({ length: count }, () => ({ node: reader.text(64) as NodeId, life: reader.u53() }))
}
