/** Changes the shards of maps: splits, merges and resizes them, and places tenants. */

import { badArgument, checkInteger, refuseUnknownOptions } from '../../base/argument.ts'
import type { Duration } from '../../base/duration.ts'
import { TroupeError } from '../../base/error.ts'
import { SLOTS, startOfSlot } from '../../base/key/hash-range.ts'
import { compareKeys } from '../../base/key/key-order.ts'
import { isHashRanged, isRanged } from '../../base/key/ranged-name.ts'
import { tenantOf } from '../../base/key/tenant.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, ClusterStatus } from '../../contract/contract.ts'
import type { MemberChange, MemberProgress } from '../../contract/model/member.ts'
import { CALL_OPTIONS, checkedCall } from '../data/call.ts'
import { checkKey, checkTenant } from '../data/key.ts'
import type { MapDefinition } from '../data/map/map.ts'
import { checkNode, deadlineOf, goesOnAfter, type MemberParts, untilDone } from './members.ts'

/** The definition of a map with `sharding: 'range'`, whatever its values are. */
export type OrderedMap = Pick<MapDefinition<unknown>, 'kind' | 'name'>

/** Splits a range shard at a key, or merges two there. Resolves once the keys have moved. */
export async function changeRanges(
  parts: MemberParts,
  { type, map, key }: { readonly type: 'split' | 'merge'; readonly map: OrderedMap; readonly key: string },
  given: CallOptions<Duration>,
): Promise<void> {
  const options = checkedCall(`troupe.cluster.${type}`, given, CALL_OPTIONS)
  const name = map?.name
  const rule = "a map that is defined with `sharding: 'range'`"
  if (typeof name !== 'string') throw badArgument('map', rule, map, { remedy: 'pass the result of `defineMap`' })
  const remedy = isHashRanged(name) ? { remedy: 'change its shards with `troupe.cluster.resize`' } : undefined
  if (!isRanged(name) || remedy !== undefined) throw badArgument('map', rule, name, remedy)
  checkKey(key)
  await moveKeys(parts, { type, map: name, key }, options, deadlineOf(parts, options))
}

/** Repeats the request for a split or a merge until its keys have moved. */
async function moveKeys(
  parts: MemberParts,
  wanted: Extract<MemberChange, { readonly type: 'split' | 'merge' }>,
  options: CallOptions,
  deadline: Millis,
): Promise<void> {
  let cancelled: number | undefined
  const ask = async (call: CallOptions): Promise<MemberProgress> => {
    const progress = await parts.driver.nodes.change({ ...wanted, cancelled }, call)
    cancelled ??= progress.cancelled
    return progress
  }
  const late = `the ${wanted.type} has not ended within the \`timeout\`, but it may go on: check with \`troupe plan\``
  await untilDone(parts, options, { ask, limit: goesOnAfter(deadline, late) })
}

/** Changes the number of shards of a map with `sharding: 'hash-range'`, by splits and merges. */
export async function resizeMap(
  parts: MemberParts,
  { map, shards }: { readonly map: OrderedMap; readonly shards: number },
  given: CallOptions<Duration>,
): Promise<void> {
  const options = checkedCall('troupe.cluster.resize', given, CALL_OPTIONS)
  const name = map?.name
  if (typeof name !== 'string' || !isHashRanged(name))
    throw badArgument('map', "a map that is defined with `sharding: 'hash-range'`", name ?? map)
  checkInteger('shards', shards, 1, SLOTS)
  const deadline = deadlineOf(parts, options)
  const wanted = middlesFirst(1, shards).map((shard) => startOfSlot(Math.floor((shard * SLOTS) / shards)))
  const ask = (call: CallOptions): Promise<MemberProgress> =>
    parts.driver.nodes.change({ type: 'ranges', map: name }, call)
  const { borders: present = [] } = await untilDone(parts, options, { ask })
  for (const key of wanted) await moveKeys(parts, { type: 'split', map: name, key }, options, deadline)
  for (const key of present.filter((border) => !wanted.includes(border)))
    await moveKeys(parts, { type: 'merge', map: name, key }, options, deadline)
}

/** Returns the numbers in [from, until), each before those of its two halves. Splits in this order copy the least. */
function middlesFirst(from: number, until: number): readonly number[] {
  if (from >= until) return []
  const middle = (from + until - 1) >>> 1
  return [middle, ...middlesFirst(from, middle), ...middlesFirst(middle + 1, until)]
}

/** Options of `troupe.cluster.placeTenant`. */
export interface PlaceOptions extends CallOptions<Duration> {
  /** The node that is to lead the tenant's shard. Default: any node, as the cluster chooses. */
  readonly on?: string
}

/** Where a tenant is that `troupe.cluster.placeTenant` has placed. */
export interface TenantPlacement {
  readonly tenant: string
  /** The node on which the tenant was placed. It leads the shard unless it is down or has left the cluster. */
  readonly node: string
  readonly shard: number
  /** The node that leads the shard now; undefined while none is known. */
  readonly leader: string | undefined
  /** The nodes that have the tenant's data. */
  readonly replicas: readonly string[]
}

const PLACE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'on'])

/** Repeats the request until the tenant has its place. */
export async function placeTenant(parts: MemberParts, tenant: string, options: PlaceOptions): Promise<void> {
  refuseUnknownOptions('troupe.cluster.placeTenant', options, PLACE_OPTIONS)
  const { on, ...call } = options
  const checked = checkedCall('troupe.cluster.placeTenant', call, CALL_OPTIONS)
  checkTenant(tenant)
  const place = { type: 'place', tenant, ...(on === undefined ? {} : { node: checkNode('on', on) }) } as const
  let isWaiting = false
  const ask = async (left: CallOptions): Promise<MemberProgress> => {
    const progress = await parts.driver.nodes.change({ ...place, isWaiting }, left)
    isWaiting ||= progress.replicas > 0
    return progress
  }
  const late = `${tenant} is still on its way to ${on ?? 'its place'}: the cluster goes on moving it`
  const limit = { deadline: deadlineOf(parts, checked), error: () => new TroupeError('TIMEOUT', late) }
  await untilDone(parts, checked, { ask, limit })
}

/** The tenants that were placed, in the order of their names. */
export function placementsIn({ groups }: Pick<ClusterStatus, 'groups'>): readonly TenantPlacement[] {
  return groups
    .flatMap(({ from, home, shard, leader, replicas }) => {
      const tenant = from && tenantOf(from.key)
      return tenant === undefined || home === undefined || shard === 'meta'
        ? []
        : [{ tenant, node: home, shard, leader, replicas }]
    })
    .toSorted((one, other) => compareKeys(one.tenant, other.tenant))
}
