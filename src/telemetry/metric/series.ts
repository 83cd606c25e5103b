/** Keeps the last minutes of all counters and gauges, for charts. */

import type { Millis, WallMillis } from '../../base/time.ts'
import { seriesName } from './exposition.ts'
import type { Sample } from './memory.ts'

/**
 * The time between two points of a series. Points are at multiples of it, so that those of several nodes can be added
 * up.
 */
export const STEP_MS: Millis = 5_000
export const LONGEST_MINUTES = 15
const POINTS = (LONGEST_MINUTES * 60_000) / STEP_MS + 1
/** The most series: eight for each of 1,000 queues, and those of consumer groups, shards and threads. */
const SERIES_LIMIT = 12_000
/** For how many steps the last point of a series counts, because a busy node is measured less often. */
const HELD = 3
/** The most steps that a rate covers. */
const GAP = 12

/** The points of some series in the order of their times; null where nothing was measured. */
export interface Points {
  readonly times: readonly WallMillis[]
  readonly series: readonly { readonly name: string; readonly values: readonly (number | null)[] }[]
}

interface Kept {
  readonly isCounter: boolean
  /** The values of the series as a ring: each stands at the remainder of its step. */
  readonly values: Float64Array
  lastStep: number
}

export class SeriesStore {
  readonly #kept = new Map<string, Kept>()

  /** Keeps the present values of counters and gauges. Histograms are not kept. */
  add(samples: readonly Sample[], now: WallMillis): void {
    const step = Math.floor(now / STEP_MS)
    let hasMadeRoom = false
    for (const sample of samples) {
      if (sample.buckets !== undefined) continue
      const name = seriesName(sample)
      let kept = this.#kept.get(name)
      if (kept === undefined) {
        if (this.#kept.size >= SERIES_LIMIT && !hasMadeRoom) {
          this.#forgetEnded(samples)
          hasMadeRoom = true
        }
        if (this.#kept.size >= SERIES_LIMIT) continue
        kept = {
          isCounter: sample.metric.type === 'counter',
          values: new Float64Array(POINTS).fill(Number.NaN),
          lastStep: step,
        }
        this.#kept.set(name, kept)
      }
      // Clear the steps since the last sample, which have no value.
      for (let gap = Math.max(kept.lastStep + 1, step - POINTS + 1); gap < step; gap++)
        kept.values[gap % POINTS] = Number.NaN
      kept.values[step % POINTS] = sample.value
      kept.lastStep = step
    }
    for (const [name, { lastStep }] of this.#kept) if (step - lastStep >= POINTS) this.#kept.delete(name)
  }

  /** Forgets the series that are no longer measured, such as those of deleted queues. */
  #forgetEnded(samples: readonly Sample[]): void {
    const measured = new Set(samples.map(seriesName))
    for (const name of this.#kept.keys()) if (!measured.has(name)) this.#kept.delete(name)
  }

  /** Reads the last minutes of some series. A counter comes as its rate per second. */
  read(names: readonly string[], minutes: number, now: WallMillis): Points {
    const last = Math.floor(now / STEP_MS)
    const count = Math.min(POINTS - 1, Math.ceil((minutes * 60_000) / STEP_MS))
    const steps = Array.from({ length: count }, (_, at) => last - count + 1 + at)
    return {
      times: steps.map((step) => step * STEP_MS),
      series: names.map((name) => {
        const kept = this.#kept.get(name)
        return { name, values: steps.map((step) => (kept === undefined ? null : valueAt(kept, step))) }
      }),
    }
  }
}

function valueAt({ isCounter, values, lastStep }: Kept, wanted: number): number | null {
  const at = (step: number): number =>
    step > lastStep || step <= lastStep - POINTS ? Number.NaN : (values[step % POINTS] ?? Number.NaN)
  let step = wanted
  while (Number.isNaN(at(step)) && step > wanted - HELD) step--
  const value = at(step)
  if (!isCounter) return Number.isFinite(value) ? value : null
  let since = step - 1
  while (Number.isNaN(at(since)) && since > step - GAP) since--
  const rate = (value - at(since)) / (((step - since) * STEP_MS) / 1000)
  // If a counter has fallen, its process has started anew, and there is no rate.
  return rate >= 0 ? rate : null
}

/** Adds up the points that several nodes have of the same series. */
export function sumPoints(all: readonly Points[]): Points {
  const times = [...new Set(all.flatMap((points) => points.times))].sort((a, b) => a - b)
  // Leave out the last point if some nodes have answered just before it, because their parts of the sum are missing.
  if (all.some((points) => points.times.at(-1) !== times.at(-1))) times.pop()
  const places = new Map(times.map((time, at) => [time, at]))
  const sums = new Map<string, (number | null)[]>()
  for (const points of all) {
    for (const { name, values } of points.series) {
      const sum = sums.getOrInsertComputed(name, () => times.map(() => null))
      for (const [at, value] of values.entries()) {
        const place = places.get(points.times[at] ?? 0)
        if (value !== null && place !== undefined) sum[place] = (sum[place] ?? 0) + value
      }
    }
  }
  return { times, series: Array.from(sums, ([name, values]) => ({ name, values })) }
}
