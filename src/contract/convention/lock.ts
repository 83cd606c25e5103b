/** How all drivers name the callers that wait for a lock. */

import type { LockStatus } from '../contract.ts'

export function waitersOf(line: readonly { readonly value: Uint8Array }[]): Pick<LockStatus, 'waiters'> {
  return line.length === 0 ? {} : { waiters: line.map(({ value }) => ({ value })) }
}
