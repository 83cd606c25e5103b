/** Decides where a busy or large range shard is split, or why a split would not help. */

import { comparePoints, includesPoint, type KeyInterval, type KeyPoint } from '../../../base/key/key-interval.ts'
import { DIRECTORY_PLACEMENT } from '../../../base/key/ranged-name.ts'
import { intervalOfTenant, tenantOf } from '../../../base/key/tenant.ts'

/** Why a shard stays whole. */
export type Obstacle = 'hot-key' | 'growing-keys' | 'hot-tenant' | 'large-tenant'

/** The point from which another shard should have the keys, or an obstacle; undefined if neither was found. */
export type Advice = KeyPoint | Obstacle | undefined

/** The least part of the calls, or of the bytes, that each shard must have after a split. */
const LEAST_PART = 0.2
/** The places among the sorted calls at which a split is tried. */
const PLACES = [0.5, 0.75, 0.25]

/**
 * Chooses a point from one sample of calls, and accepts it if it also divides the next sample. So a shard whose calls
 * move on, such as with the time, is not split again and again.
 *
 * @param before the keys of earlier calls, in order
 * @param after the keys of the calls since, in order
 */
export function adviceOnLoad(
  owned: readonly KeyInterval[],
  before: readonly KeyPoint[],
  after: readonly KeyPoint[],
): Advice {
  const [middle, last] = [after[after.length >> 1], before.at(-1)]
  if (middle === undefined || last === undefined) return undefined
  const partOf = (isMeant: (point: KeyPoint) => boolean): number => after.filter(isMeant).length / after.length
  if (partOf((point) => comparePoints(point, middle) === 0) > 0.5) return 'hot-key'
  const wishes = PLACES.flatMap((place) => before[Math.floor(place * before.length)] ?? [])
  const point = firstFit(owned, wishes, (moved) => partOf((one) => includesPoint(moved, one)))
  if (point !== undefined) return point
  const tenant = tenantAt(middle)
  if (tenant !== undefined && partOf((one) => includesPoint(tenant, one)) > 0.5) return 'hot-tenant'
  return partOf((one) => comparePoints(one, last) > 0) > 0.5 ? 'growing-keys' : undefined
}

/**
 * Chooses a point near the middle of a shard's bytes.
 *
 * @param partOf the part of the shard's bytes that lies in an interval
 */
export function adviceOnSize(
  owned: readonly KeyInterval[],
  middle: KeyPoint,
  partOf: (interval: KeyInterval) => number,
): Advice {
  const tenant = tenantAt(middle)
  return (
    firstFit(owned, [middle], partOf) ?? (tenant !== undefined && partOf(tenant) > 0.5 ? 'large-tenant' : undefined)
  )
}

/**
 * Finds the first of the wished points, or of the borders of their tenants, that gives both shards enough. Placed tenants
 * can cut a shard into many intervals, of which only one moves at a time.
 */
function firstFit(
  owned: readonly KeyInterval[],
  wishes: readonly KeyPoint[],
  partOf: (moved: KeyInterval) => number,
): KeyPoint | undefined {
  const points = wishes.flatMap((wish) => {
    const tenant = tenantAt(wish)
    const whole = owned.slice(1).filter((interval) => includesPoint(interval, wish))
    return [
      ...whole.map(({ from }) => from),
      ...(tenant === undefined ? [wish] : [tenant.from, tenant.until ?? tenant.from]),
    ]
  })
  return points.find((from) => {
    const interval = owned.find((one) => includesPoint(one, from))
    const part = interval === undefined ? 0 : partOf({ from, until: interval.until })
    return part >= LEAST_PART / owned.length && part <= 1 - LEAST_PART
  })
}

function tenantAt({ map, key }: KeyPoint): KeyInterval | undefined {
  const tenant = map === DIRECTORY_PLACEMENT ? tenantOf(key) : undefined
  return tenant === undefined ? undefined : intervalOfTenant(tenant)
}
