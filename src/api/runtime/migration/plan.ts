/** Finds out what a migration of a whole engine would move, and what its target cannot keep. */

import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, MapSize } from '../../../contract/contract.ts'
import { isCatalogue } from '../../../contract/convention/catalogue.ts'
import { hasFacet, type MigrationPorts, migrationOf, type Side } from './side.ts'

export interface Plan {
  /** The number of each kind of thing that moves. */
  readonly amounts: Readonly<Record<string, number>>
  /** The data that the target cannot keep. The user must accept its loss. */
  readonly losses: readonly string[]
  /** The things that every such migration changes. */
  readonly changes: readonly string[]
}

const CHANGES: readonly string[] = [
  'Keys get higher revisions, and messages get new ids and idempotency keys. Watches cannot resume from their cursors.',
  'Results of finished messages stay behind. So do keys that end with a lease.',
  'Holders lose their locks, which stay taken for the rest of their ttl.',
]

export async function planOf({ source, target, call }: MigrationPorts): Promise<Plan> {
  migrationOf(target)
  await refuseConversions(source, call)
  const [eventual, paxos] = await Promise.all([
    leaderless(source, 'eventualMaps', call),
    leaderless(source, 'registers', call),
  ])
  const lost = (kind: string): ((map: MapSize) => string) => {
    return ({ name, keys }) => `The ${kind} map '${name}' with ${keys} keys stays behind, and takes writes as before.`
  }
  const losses = [...eventual.map(lost('eventually consistent')), ...paxos.map(lost('Paxos'))]
  const hasIfDead = (side: Side): boolean => side.driver.flows.outcomes !== undefined
  const ifDead = 'The target has no `ifDead`: the switch is refused while such a flow waits for its children.'
  const changes = hasIfDead(source) && !hasIfDead(target) ? [...CHANGES, ifDead] : CHANGES
  return { amounts: await amountsOf(source, call), losses, changes }
}

/** Counts the data of an engine. The catalogue does not count. */
export async function amountsOf({ driver }: Side, call: CallOptions): Promise<Record<string, number>> {
  const maps = ((await driver.maps.list?.(call)) ?? []).filter(({ name }) => !isCatalogue(name))
  const queues = (await driver.queueAdmin.overview?.(call)) ?? []
  let records = 0
  for (const topic of await driver.topicAdmin.topics(call))
    for (const partition of await driver.topicAdmin.partitions(topic, call)) records += partition.records
  return {
    keys: maps.reduce((sum, { keys }) => sum + keys, 0),
    messages: queues.reduce((sum, { waiting, delayed, leased, dead }) => sum + waiting + delayed + leased + dead, 0),
    records,
    schedules: (await driver.schedules.schedules(call)).length,
  }
}

async function leaderless(
  side: Side,
  facet: 'eventualMaps' | 'registers',
  call: CallOptions,
): Promise<readonly MapSize[]> {
  return hasFacet(side, facet) ? side.driver[facet].list(call) : []
}

/** The marks of a conversion belong to the engine, so they cannot move. */
export async function refuseConversions(source: Side, call: CallOptions): Promise<void> {
  for (const { name } of (await source.driver.maps.list?.(call)) ?? []) {
    if (!isCatalogue(name)) continue
    for await (const page of migrationOf(source).keys(name, call)) {
      const found = page.find(({ key }) => key.startsWith('converting '))
      if (found === undefined) continue
      const rule = `the conversion of the map '${found.key.slice('converting '.length)}' has not ended`
      throw new TroupeError('CONFLICT', `${rule}: finish or cancel it with \`troupe map convert\``)
    }
  }
}
