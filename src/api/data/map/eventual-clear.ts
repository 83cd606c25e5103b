/** Clears an eventually consistent map. It deletes each key as it was read, so that values of other nodes stay. */

import { allEnded, inSteps } from '../../../call/steps.ts'
import type { EventualItem, EventualMaps, EventualOptions, EventualWrite } from '../../../contract/contract.ts'

/** How many deletions are under way together. */
const AT_ONCE = 500
const ALL_KEYS = { from: '', until: '' } as const
const ALL_VALUES = { isNewest: false, isContested: false, limit: Number.POSITIVE_INFINITY } as const

/** Resolves with the number of deleted keys. */
export function clearEventual(maps: EventualMaps, map: string, options: EventualOptions): Promise<number> {
  return inSteps(async (step) => {
    let count = 0
    const batch: (readonly [key: string, deletion: EventualWrite])[] = []
    const deleteBatch = async (): Promise<void> => {
      const written = await allEnded(batch.splice(0).map(([key, write]) => step(maps.write(map, key, write, options))))
      count += written.filter(({ hasFound }) => hasFound).length
    }
    for await (const { key, items } of maps.scan(map, ALL_KEYS, { ...options, ...ALL_VALUES }))
      if (batch.push([key, deletionOf(items)]) === AT_ONCE) await deleteBatch()
    await deleteBatch()
    return count
  })
}

/** The items decide, and not the map's `merge`, because tools do not know it. */
function deletionOf(items: readonly EventualItem[]): EventualWrite {
  // A context would fail if a counter has changed since the scan.
  if (items.some(({ count }) => count !== undefined)) return { steps: [{ type: 'remove', path: '' }], context: [] }
  return { steps: [{ type: 'newest', value: undefined }], context: items.map(({ life, number }) => ({ life, number })) }
}
