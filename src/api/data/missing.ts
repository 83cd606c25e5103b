/** Tells the application of each shard that a scan has left out. */

import type { ScanOptions } from '../../contract/contract.ts'

/** Returns the option `onMissing` for one loop. A shard can have several parts of a scan, and is reported once. */
export function onceForEachShard(onMissing: ScanOptions['onMissing']): Pick<ScanOptions, 'onMissing'> {
  if (onMissing === undefined) return {}
  const reported = new Set<number>()
  return {
    onMissing: (missing) => {
      if (reported.has(missing.shard)) return
      reported.add(missing.shard)
      onMissing(missing)
    },
  }
}
