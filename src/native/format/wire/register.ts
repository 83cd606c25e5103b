/** Encodes what nodes send each other about registers, and the calls of applications. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import { KEY_LIMIT_BYTES, MEMBERS_LIMIT, REGISTER_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type { KeySpan } from '../../engine/protocol/paxos/acceptor.ts'
import type { Acceptor, Acceptors } from '../../engine/protocol/paxos/acceptors.ts'
import type { Change, Result } from '../../engine/protocol/paxos/change.ts'
import type { PaxosMessage } from '../../engine/protocol/paxos/message.ts'
import { readBallot, writeBallot } from '../../engine/protocol/paxos/state.ts'
import { DURABILITIES } from './topology.ts'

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

const NOTHING = new Uint8Array(0)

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
  writer.blob(message.state ?? NOTHING)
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
      return { type: 'listed', ...answered, keys: Array.from({ length: reader.u32() }, () => reader.text()) }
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

export function writeAcceptors(writer: ByteWriter, { epoch, present, next, floor }: Acceptors): void {
  writer.u53(epoch)
  writer.u53(floor)
  for (const acceptors of [present, next]) {
    writer.u8(acceptors.length)
    for (const { node, life } of acceptors) {
      writer.text(node)
      writer.u53(life)
    }
  }
}

export function readAcceptors(reader: ByteReader): Acceptors {
  return { epoch: reader.u53(), floor: reader.u53(), present: readList(reader), next: readList(reader) }
}

function readList(reader: ByteReader): readonly Acceptor[] {
  const count = reader.u8()
  if (count > MEMBERS_LIMIT) throw malformed(`registers must have at most ${MEMBERS_LIMIT} acceptors, got ${count}`)
  return Array.from({ length: count }, () => ({ node: reader.text(64) as NodeId, life: reader.u53() }))
}

export interface RegisterCall {
  readonly map: string
  readonly key: string
  readonly change: Change
  /** How long the node may try. */
  readonly waitMs: Millis
}

const CHANGES = ['get', 'set', 'delete'] as const
/** The type of a call that lists registers. */
const LIST = CHANGES.length

/** A call that lists the registers of all maps with their values, as `map\0key`. An empty `until` means the end. */
export interface RegisterListCall extends KeySpan {
  readonly limit: number
  /** Whether only the keys are wanted: then values are empty, and a page is longer. */
  readonly isBare: boolean
  /** How long the node may try. */
  readonly waitMs: Millis
}

export function writeRegisterListCall(writer: ByteWriter, call: RegisterListCall): void {
  const { from, until, limit, isBare, waitMs } = call
  writer.u8(LIST)
  writer.f64(waitMs)
  writer.text(from)
  writer.text(until)
  writer.u32(limit)
  writer.u8(isBare ? 1 : 0)
}

/** Reads a call that lists registers; undefined if it is another call. */
export function readRegisterListCall(reader: ByteReader): RegisterListCall | undefined {
  if (reader.u8() !== LIST) return
  const waitMs = reader.f64()
  return { waitMs, from: reader.text(), until: reader.text(), limit: reader.u32(), isBare: reader.u8() === 1 }
}

export interface ListedRegister {
  readonly map: string
  readonly key: string
  readonly revision: number
  readonly value: Uint8Array
}

export interface RegisterPage {
  readonly registers: readonly ListedRegister[]
  /** Where the next page begins; undefined at the end. */
  readonly next: string | undefined
}

export function writeRegisterPage(writer: ByteWriter, { registers, next }: RegisterPage): void {
  writer.text(next ?? '')
  for (const { map, key, revision, value } of registers) {
    writer.text(map)
    writer.text(key)
    writer.u53(revision)
    writer.blob(value)
  }
}

export function readRegisterPage(reader: ByteReader): RegisterPage {
  const next = reader.text()
  const registers: ListedRegister[] = []
  while (reader.remaining > 0)
    registers.push({ map: reader.text(), key: reader.text(), revision: reader.u53(), value: reader.blob() })
  return { registers, next: next === '' ? undefined : next }
}

/** Writes `[type u8][wait f64][map text][key text][condition u53][value …]`; a condition of 0 stands for none. */
export function writeRegisterCall(writer: ByteWriter, { map, key, change, waitMs }: RegisterCall): void {
  writer.u8(CHANGES.indexOf(change.type))
  writer.f64(waitMs)
  writer.text(map)
  writer.text(key)
  const expected = change.type === 'get' ? undefined : change.ifRevision
  writer.u53(expected === undefined ? 0 : Math.min(expected + 1, Number.MAX_SAFE_INTEGER))
  if (change.type === 'set') writer.raw(change.value)
}

/** Reads a call, whose value is a copy. Throws `DATA_DAMAGED` if it is malformed. */
export function readRegisterCall(reader: ByteReader): RegisterCall {
  const type = CHANGES[reader.u8()]
  const waitMs = reader.f64()
  const place = { map: reader.text(KEY_LIMIT_BYTES), key: reader.text(KEY_LIMIT_BYTES), waitMs }
  // Entries of the node itself begin with \0, as a register of a map without a name would.
  if (place.map === '' || place.map.includes('\0'))
    throw malformed('a call for a Paxos register must name a map, without null characters')
  const expected = reader.u53()
  const ifRevision = expected === 0 ? undefined : expected - 1
  if (type === 'get') return { ...place, change: { type } }
  if (type === 'delete') return { ...place, change: { type, ifRevision } }
  if (reader.remaining > REGISTER_LIMIT_BYTES)
    throw malformed(`a register may have at most ${REGISTER_LIMIT_BYTES} bytes, got ${reader.remaining}`)
  if (type === 'set') return { ...place, change: { type, ifRevision, value: reader.raw(reader.remaining).slice() } }
  throw malformed('a call for a Paxos register must be a get, a set or a delete')
}

const STATUSES = ['present', 'absent', 'written', 'deleted', 'conflict', 'unknown'] as const

export interface RegisterAnswer extends Omit<Result, 'status'> {
  /** `'unknown'`: the change may have happened, or may still happen. */
  readonly status: (typeof STATUSES)[number]
  readonly durability: (typeof DURABILITIES)[number]
  /** How many nodes have the state of the register, at least. */
  readonly copies: number
}

export function writeRegisterAnswer(writer: ByteWriter, answer: RegisterAnswer): void {
  const { status, revision, value, durability, copies } = answer
  writer.u8(STATUSES.indexOf(status))
  writer.u53(revision)
  writer.u8(DURABILITIES.indexOf(durability))
  writer.u8(copies)
  writer.raw(value ?? NOTHING)
}

/** Reads an answer. Its value is a view of the frame. */
export function readRegisterAnswer(reader: ByteReader): RegisterAnswer {
  const status = STATUSES[reader.u8()]
  const revision = reader.u53()
  const durability = DURABILITIES[reader.u8()]
  const copies = reader.u8()
  if (status === undefined || durability === undefined)
    throw malformed('an answer about a Paxos register has an unknown status or durability')
  const value = status === 'present' ? reader.raw(reader.remaining) : undefined
  return { status, revision, durability, copies, value }
}
