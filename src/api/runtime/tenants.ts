/** Places tenants on nodes, and lists where they are. */

import { refuseUnknownOptions } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { compareKeys } from '../../base/key/key-order.ts'
import { tenantOf } from '../../base/key/tenant.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions, ClusterStatus } from '../../contract/contract.ts'
import { CALL_OPTIONS, checkCall } from '../data/call.ts'
import { checkTenant } from '../data/key.ts'
import { retryOutages } from '../data/waiting.ts'
import { ASK_MS, checkNode, type MemberParts } from './members.ts'

/** Options of `troupe.cluster.placeTenant`. */
export interface PlaceOptions extends CallOptions {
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
  checkCall('troupe.cluster.placeTenant', call, CALL_OPTIONS)
  checkTenant(tenant)
  const place = { type: 'place', tenant, ...(on === undefined ? {} : { node: checkNode('on', on) }) } as const
  const { clock, driver } = parts
  const deadline = clock.now() + (options.timeout ?? Number.POSITIVE_INFINITY)
  let isWaiting = false
  await retryOutages(parts, call, async (left) => {
    for (;;) {
      const { isDone, replicas } = await driver.nodes.change({ ...place, isWaiting }, left)
      if (isDone) return
      isWaiting ||= replicas > 0
      if (clock.now() >= deadline)
        throw new TroupeError(
          'TIMEOUT',
          `${tenant} is still on its way to ${on ?? 'its place'}: the cluster goes on moving it`,
        )
      await pause(parts, ASK_MS, options.signal)
    }
  })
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
