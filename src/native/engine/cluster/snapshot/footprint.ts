/** Measures what the data of a node takes on its disk, and what it would take in new snapshots. */

import type { Holding } from '../../host/log-device.ts'

export interface Footprint {
  /** The size that new snapshots of all data would have. */
  readonly liveBytes: number
  /** The size of the present snapshots. */
  readonly savedBytes: number
  /** By how much new snapshots would be smaller, for those that would be. */
  readonly shrunkBytes: number
  /** The room in which the node can replace all snapshots, one after the other. Only then can it free its log. */
  readonly neededBytes: number
}

/** Estimates the size of a new snapshot. The last one shows how far the count of the data is off. */
export function liveBytesOf({ dataBytes, saved }: Holding): number {
  const part = saved.dataBytes === 0 ? 1 : Math.min(1, dataBytes / saved.dataBytes)
  return dataBytes + part * (saved.bytes - saved.dataBytes)
}

export function footprintOf(holdings: readonly Holding[]): Footprint {
  let [liveBytes, savedBytes, shrunkBytes, largest] = [0, 0, 0, 0]
  for (const holding of holdings) {
    const [live, saved] = [liveBytesOf(holding), holding.saved.bytes]
    liveBytes += live
    savedBytes += saved
    shrunkBytes += Math.max(0, saved - live)
    largest = Math.max(largest, Math.min(live, saved))
  }
  return { liveBytes, savedBytes, shrunkBytes, neededBytes: liveBytes - savedBytes + shrunkBytes + largest }
}
