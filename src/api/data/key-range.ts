/** Turns the options of a scan or watch into a range of keys. */

import { invalidArgument } from '../../base/argument.ts'
import type { KeyRange } from '../../contract/contract.ts'
import { checkBound, endOfPrefix } from './key.ts'

const EVERYTHING: KeyRange = { from: '', until: '' }

export function rangeOf(prefix: string | undefined, from: string | undefined, until: string | undefined): KeyRange {
  if (prefix === undefined) {
    if (from === undefined && until === undefined) return EVERYTHING
    checkBound('from', from ?? '')
    checkBound('until', until ?? '')
    return { from: from ?? '', until: until ?? '' }
  }
  if (from !== undefined || until !== undefined) {
    throw invalidArgument(
      '`prefix` cannot be combined with `from` or `until`: leave out `prefix`, or both of the others',
    )
  }
  checkBound('prefix', prefix)
  return { from: prefix, until: endOfPrefix(prefix) }
}
