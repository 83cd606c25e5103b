/** The changes that a proposer applies to the state of a register, and their results. */

import type { Change, Result } from '../../../format/wire/register.ts'
import type { RegisterState } from './state.ts'

/** The part of a register's state that changes see. */
export type Present = Pick<RegisterState, 'revision' | 'value'>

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

export function resultOf({ revision, value }: Present): Result {
  return { status: value === undefined ? 'absent' : 'present', revision, value }
}
