/** The state of a register: its value with a revision, the ballots that it includes, and the changes that apply to it. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { CHANGES_PER_ROUND, type Change, type Result } from '../../../format/wire/register.ts'

/** Ballots order all attempts to change a register. No two attempts have the same ballot. */
export interface Ballot {
  readonly round: number
  /** The random number of the proposer, which it draws at each start. */
  readonly proposer: number
}

export const NO_BALLOT: Ballot = { round: 0, proposer: 0 }

/** Returns a negative number if `one` comes before `other`, and 0 if they are equal. */
export function compareBallots(one: Ballot, other: Ballot): number {
  return one.round - other.round || one.proposer - other.proposer
}

export interface RegisterState {
  /** Grows with each change, also over deletions. Each round of ballots has {@link CHANGES_PER_ROUND} revisions. */
  readonly revision: number
  /** Undefined if the register has no value. */
  readonly value: Uint8Array | undefined
  /** For each of the last proposers its last ballot that this state includes, the newest first. */
  readonly marks: readonly Ballot[]
  /** The highest round whose ballot may be missing in `marks`, because only the latest marks stay. */
  readonly dropped: number
}

const MARKS_LIMIT = 16

/**
 * The state of a register that no acceptor has.
 *
 * @param floor the highest round of erased registers: this one may have been among them
 */
export function absentState(floor: number): RegisterState {
  return { revision: (floor + 1) * CHANGES_PER_ROUND - 1, value: undefined, marks: [], dropped: floor }
}

/** Marks a state with the ballot that proposes it. The marks of the most recent proposers stay. */
export function marked(
  state: Omit<RegisterState, 'marks' | 'dropped'>,
  before: RegisterState,
  ballot: Ballot,
): RegisterState {
  const marks = [ballot, ...before.marks.filter(({ proposer }) => proposer !== ballot.proposer)]
  const dropped = marks.slice(MARKS_LIMIT).reduce((round, mark) => Math.max(round, mark.round), before.dropped)
  return { ...state, marks: marks.slice(0, MARKS_LIMIT), dropped }
}

export function encodeState({ revision, value, marks, dropped }: RegisterState): Uint8Array {
  const writer = new ByteWriter(18 + marks.length * 16 + (value?.length ?? 0))
  writer.u8(value === undefined ? 0 : 1)
  writer.u53(revision)
  writer.u53(dropped)
  writer.u8(marks.length)
  for (const mark of marks) writeBallot(writer, mark)
  writer.raw(value ?? NO_BYTES)
  return writer.take()
}

export function decodeState(bytes: Uint8Array): RegisterState {
  const reader = new ByteReader(bytes)
  const isPresent = reader.u8() === 1
  const revision = reader.u53()
  const dropped = reader.u53()
  const marks: Ballot[] = []
  for (let left = reader.u8(); left > 0; left--) marks.push(readBallot(reader))
  return { revision, value: isPresent ? reader.raw(reader.remaining) : undefined, marks, dropped }
}

/** Whether an encoded state has a value. */
export function hasValue(state: Uint8Array): boolean {
  return state[0] === 1
}

export function writeBallot(writer: ByteWriter, { round, proposer }: Ballot): void {
  writer.u53(round)
  writer.u53(proposer)
}

export function readBallot(reader: ByteReader): Ballot {
  return { round: reader.u53(), proposer: reader.u53() }
}

export function isSameBallot(one: Ballot, other: Ballot): boolean {
  return compareBallots(one, other) === 0
}

/** The part of a register's state that changes see. */
export type Present = Pick<RegisterState, 'revision' | 'value'>

/** The ballot that acceptors promise with a state. One without a value reserves no further ballot, because it will be erased. */
export function promisedWith(ballot: Ballot, { value }: Present): Ballot {
  return value === undefined ? ballot : { round: ballot.round + 1, proposer: ballot.proposer }
}

/**
 * Applies a change. Returns the result, and the next state: the same object if nothing has changed.
 *
 * @param revision the revision of the next state
 */
export function applyChange(change: Change, present: Present, revision: number): readonly [Result, Present] {
  if (change.type === 'get') return [resultOf(present), present]
  const found = present.value === undefined ? 0 : present.revision
  if (change.ifRevision !== undefined && change.ifRevision !== found)
    return [{ status: 'conflict', revision: found, value: undefined }, present]
  if (change.type === 'set')
    return [
      { status: 'written', revision, value: undefined },
      { revision, value: change.value },
    ]
  if (found === 0) return [{ status: 'absent', revision: present.revision, value: undefined }, present]
  return [
    { status: 'deleted', revision, value: undefined },
    { revision, value: undefined },
  ]
}

/** The result of a write whose rounds end before this one; undefined for any other change. */
export function lateResult(change: Change, round: number): Result | undefined {
  const isLate = change.type !== 'get' && change.rounds !== undefined && change.rounds.until < round
  return isLate ? { status: 'late', revision: round * CHANGES_PER_ROUND, value: undefined } : undefined
}

export function resultOf({ revision, value }: Present): Result {
  return { status: value === undefined ? 'absent' : 'present', revision, value }
}
