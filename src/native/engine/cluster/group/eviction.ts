/** Moves data from memory to the disk while a node is short of memory. */

import type { GroupMachine } from '../../machine/machine.ts'

/**
 * Moves about this many bytes from memory to the disk, or as many as the disk takes. Returns how many bytes have left the
 * memory. All callers of the node wait meanwhile.
 *
 * @param urgentBytes how many of the bytes must leave even if keys have to go. Default: all.
 */
export type Evict = (bytes: number, urgentBytes?: number) => number

/** How many bytes each group moves at a time. */
const QUANTUM_BYTES = 1024 * 1024

/** @param machines returns the state machines of all running groups */
export function newEvictor(machines: () => readonly Pick<GroupMachine, 'evict'>[]): Evict {
  /** Goes round the groups, so that all take part equally. */
  let cursor = 0
  const move = (bytes: number, withKeys: boolean): number => {
    const all = machines()
    let total = 0
    for (let idle = 0; total < bytes && idle < all.length;) {
      const moved = all[cursor++ % all.length]?.evict(Math.min(bytes - total, QUANTUM_BYTES), withKeys) ?? 0
      total += moved
      idle = moved === 0 ? idle + 1 : 0
    }
    return total
  }
  return (bytes, urgentBytes = bytes) => {
    const moved = move(bytes, false)
    // Keys leave only if all groups together have too little else.
    return moved + move(urgentBytes - moved, true)
  }
}
