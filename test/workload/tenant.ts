/**
 * The `tenant` workload: like `range`, in two maps that are sharded by the directory, while an operator places tenants on
 * nodes.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { isServing } from '../../src/contract/model/status.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { CALL_MS, orderedWorkload, type Scheme } from './range.ts'
import { attempt, type Workload, type WorkloadPorts } from './workload.ts'

/** The names begin alike, so that a wrong border between two tenants shows. */
const TENANTS = ['a', 'a-b', 'a0', 'b'] as const
/** Each placed tenant adds a group with replicas, which the simulation has to run. */
const PLACED = TENANTS.slice(0, 3)

const carts = defineMap<readonly string[]>('carts', { sharding: 'directory' })

const scheme: Scheme = {
  maps: [carts, defineMap<readonly string[]>('orders', { sharding: 'directory' })],
  keyAt: (number) => `${TENANTS[number % TENANTS.length]}/${String(number).padStart(2, '0')}`,
  async disturb(troupe, context, { coverage }) {
    const tenant = PLACED[context.random.below(PLACED.length)] ?? 'a'
    if (context.random.next() < 0.7) await place(troupe, context, { tenant, coverage })
    else await dissolve(troupe, tenant, coverage)
  },
  async settle(troupe, context, { coverage }) {
    for (const tenant of PLACED) if (!(await place(troupe, context, { tenant, coverage }))) return false
    const placed = await attempt(troupe.cluster.placements({ timeout: CALL_MS }))
    return placed.outcome === 'ok' && placed.value.length === PLACED.length
  },
}

export function tenantWorkload(ports: WorkloadPorts): Workload {
  return orderedWorkload(ports, scheme)
}

/** Gives the keys of a tenant back to the shard before it, unless that has a placed tenant. */
async function dissolve(troupe: Troupe, tenant: string, coverage: Coverage): Promise<void> {
  const call = { timeout: CALL_MS }
  const merged = troupe.cluster.placeTenant(tenant, call).then(() => troupe.cluster.merge(carts, `${tenant}/`, call))
  if ((await attempt(merged, 'CONFLICT', 'NOT_FOUND')).outcome === 'ok') coverage.reached('range-merged')
}

/** Places a tenant on any node that is up. Returns whether the node leads the tenant. */
async function place(
  troupe: Troupe,
  { random }: ProgramContext,
  { tenant, coverage }: { readonly tenant: string; readonly coverage: Coverage },
): Promise<boolean> {
  const known = await attempt(troupe.cluster.status({ timeout: CALL_MS }))
  const up = known.outcome === 'ok' ? known.value.members.filter(isServing) : []
  const on = up[random.below(Math.max(1, up.length))]?.node
  if (on === undefined) return false
  // The node may fail, leave, or be unable to lead.
  const { outcome } = await attempt(
    troupe.cluster.placeTenant(tenant, { on, timeout: 3 * CALL_MS }),
    'CONFLICT',
    'NOT_FOUND',
  )
  if (outcome === 'ok') coverage.reached('tenant-placed')
  return outcome === 'ok'
}
