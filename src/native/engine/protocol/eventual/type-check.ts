/** Refuses writes that do not fit the value of a key, because the `merge` of its map was changed. */

import { TroupeError } from '../../../../base/error.ts'
import { type EventualItem, isDead, KIND } from '../../../../contract/model/eventual/item.ts'
import type { EventualStep, Write } from '../../../../contract/model/eventual/step.ts'
import { newestOf } from './entries.ts'

/** A value is either one whole, or consists of parts that are merged, such as the elements of a set. */
type Type = 'whole' | 'parts'

/** Throws `CONFLICT` if a write would mix a whole value with parts. Deletions fit every value. */
export function checkType({ map, key, steps }: Write, present: readonly EventualItem[]): void {
  const held = typeOfValue(present)
  if (held === undefined || steps.every((step) => (typeOfStep(step) ?? held) === held)) return
  throw new TroupeError(
    'CONFLICT',
    `the key '${key}' has a value of another type, because the map '${map}' was defined with another \`merge\`: use one definition everywhere, or delete the key first`,
    { details: { map, key } },
  )
}

function typeOfStep(step: EventualStep): Type | undefined {
  if (step.type === 'remove' || (step.type === 'newest' && step.value === undefined)) return undefined
  return step.type === 'newest' || step.type === 'beside' || (step.type === 'replace' && step.path === '')
    ? 'whole'
    : 'parts'
}

function typeOfValue(items: readonly EventualItem[]): Type | undefined {
  const item = items.find((one) => !isDead(one))
  // A newer deletion hides the values that have lost against it.
  if (item === undefined || (item.kind === KIND.newest && newestOf(items)?.kind === KIND.deletion)) return undefined
  return item.path === '' && (item.kind === KIND.newest || item.kind === KIND.value) ? 'whole' : 'parts'
}
