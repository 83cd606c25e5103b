/** Encodes the calls of applications for Paxos registers, and their answers. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES, REGISTER_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { DURABILITIES } from './topology.ts'

const NOTHING = new Uint8Array(0)

/** The most changes that a proposer makes with one ballot. Each round of ballots has so many revisions. */
export const CHANGES_PER_ROUND = 1024
/** The highest round that a write may skip. The rounds behind it still have revisions that are safe integers. */
const SKIPPED_LIMIT = 2 ** 43 - 2 ** 38

/** The rounds of ballots in which a write may happen: those above `after`, up to `until`. See decision 59. */
export interface Rounds {
  readonly after: number
  readonly until: number
}

interface Conditions {
  /** The present revision, 0 for "only if absent", or undefined for any. */
  readonly ifRevision: number | undefined
  /** Default: any round. */
  readonly rounds?: Rounds | undefined
}

export type Change =
  | { readonly type: 'get' }
  | (Conditions & { readonly type: 'set'; readonly value: Uint8Array })
  | (Conditions & { readonly type: 'delete' })

/**
 * The revision is the present one after the change; for a conflict with an absent register it is 0. A write is `late` if
 * the register has passed its rounds. It never happens, and the revision is one of the present round.
 */
export interface Result {
  readonly status: 'present' | 'absent' | 'written' | 'deleted' | 'conflict' | 'late'
  readonly revision: number
  readonly value: Uint8Array | undefined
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
/** The bit in the type of a write that names its rounds. */
const HAS_ROUNDS = 0x80

/** A call that lists the registers of all maps with their values, as `map\0key`. An empty `until` means the end. */
export interface RegisterListCall {
  readonly from: string
  readonly until: string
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

/**
 * Writes `[type u8][wait f64][map text][key text][condition u53]([after u53][until u53])[value …]`; a condition of 0
 * stands for none.
 */
export function writeRegisterCall(writer: ByteWriter, { map, key, change, waitMs }: RegisterCall): void {
  const rounds = change.type === 'get' ? undefined : change.rounds
  writer.u8(CHANGES.indexOf(change.type) | (rounds === undefined ? 0 : HAS_ROUNDS))
  writer.f64(waitMs)
  writer.text(map)
  writer.text(key)
  const expected = change.type === 'get' ? undefined : change.ifRevision
  writer.u53(expected === undefined ? 0 : Math.min(expected + 1, Number.MAX_SAFE_INTEGER))
  if (rounds !== undefined) {
    writer.u53(rounds.after)
    writer.u53(rounds.until)
  }
  if (change.type === 'set') writer.raw(change.value)
}

/** Reads a call, whose value is a copy. Throws `DATA_DAMAGED` if it is malformed. */
export function readRegisterCall(reader: ByteReader): RegisterCall {
  const first = reader.u8()
  const type = CHANGES[first & ~HAS_ROUNDS]
  const waitMs = reader.f64()
  const place = { map: reader.text(KEY_LIMIT_BYTES), key: reader.text(KEY_LIMIT_BYTES), waitMs }
  // Entries of the node itself begin with \0, as a register of a map without a name would.
  if (place.map === '' || place.map.includes('\0'))
    throw malformed('a call for a Paxos register must name a map, without null characters')
  const expected = reader.u53()
  const ifRevision = expected === 0 ? undefined : expected - 1
  if (type === 'get') return { ...place, change: { type } }
  const rounds = (first & HAS_ROUNDS) === 0 ? undefined : readRounds(reader)
  if (type === 'delete') return { ...place, change: { type, ifRevision, rounds } }
  if (reader.remaining > REGISTER_LIMIT_BYTES)
    throw malformed(`a register may have at most ${REGISTER_LIMIT_BYTES} bytes, got ${reader.remaining}`)
  if (type === 'set')
    return { ...place, change: { type, ifRevision, rounds, value: reader.raw(reader.remaining).slice() } }
  throw malformed('a call for a Paxos register must be a get, a set or a delete')
}

function readRounds(reader: ByteReader): Rounds {
  const after = reader.u53()
  if (after > SKIPPED_LIMIT)
    throw malformed(`a write to a Paxos register may skip the rounds up to ${SKIPPED_LIMIT}, got ${after}`)
  return { after, until: reader.u53() }
}

const STATUSES = ['present', 'absent', 'written', 'deleted', 'conflict', 'unknown', 'late'] as const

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
