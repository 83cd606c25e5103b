/** The labels of a run. Each has a copy of the run's entry in an index of its own, behind its name and value. */

import { badArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { checkLabel, RUN_LABEL_NAME_LIMIT_BYTES, RUN_LABELS_LIMIT } from '../definition/limits.ts'

export interface Label {
  readonly name: string
  readonly value: string
  /** The end of the label's key in the index. */
  readonly salt: number
}

/** An undefined value removes the label. */
export type LabelChange = readonly [name: string, value: string | undefined]

export function labelPrefix({ name, value }: Omit<Label, 'salt'>): string {
  return JSON.stringify([name, value])
}

export function checkedLabels(labels: Readonly<Record<string, string | undefined>>): LabelChange[] {
  if (Object.prototype.toString.call(labels) !== '[object Object]')
    throw badArgument('labels', "a plain object such as { customer: 'ann' }", labels)
  const changes = Object.entries(labels)
  checkCount(changes.filter(([, value]) => value !== undefined).length)
  for (const [name, value] of changes) {
    checkLabel('the name of a label', name, RUN_LABEL_NAME_LIMIT_BYTES)
    if (name.includes('=')) throw badArgument('the name of a label', 'a text without `=`', name)
    if (value !== undefined) checkLabel(`label '${name}'`, value)
  }
  return changes
}

/** Returns the same array if nothing changes. The latest of the `inherited` labels make room for the others. */
export function relabelled(labels: readonly Label[], changes: Iterable<LabelChange>, inherited = ''): readonly Label[] {
  let next = labels
  for (const [name, value] of changes) {
    if (next.find((label) => label.name === name)?.value === value) continue
    next = next.filter((label) => label.name !== name).concat(value === undefined ? [] : { name, value, salt: 0 })
  }
  for (const name of inherited.split('=').reverse())
    if (next.length > RUN_LABELS_LIMIT && !new Map(changes).has(name)) next = next.filter((own) => own.name !== name)
  checkCount(next.length)
  return next
}

function checkCount(count: number): void {
  if (count <= RUN_LABELS_LIMIT) return
  throw new TroupeError('TOO_LARGE', `a run may have at most ${RUN_LABELS_LIMIT} labels, got ${count}: remove some`)
}
