/** The route that tells which shard has which keys of a map. */

import { defined } from '../../../base/argument.ts'
import { comparePoints, pointOf } from '../../../base/key/key-interval.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { Namespace } from '../../../contract/convention/namespace.ts'
import type { GroupStatus } from '../../../contract/model/status.ts'
import { servedRanges } from '../../operation/cluster.ts'
import { MAP } from '../../operation/dataset.ts'
import type { RangeItem } from '../schema/answer/maps.ts'
import { meantMap } from '../service/map-handle.ts'
import { type Routes, route } from './route.ts'

export const RANGE_ROUTES: Routes = {
  'GET /api/ranges': route({
    summary: 'List the ranges of a map with `sharding`, each with its shard. Other maps have none.',
    // `GET /api/cluster` shows the same boundaries.
    access: { right: 'read', kind: 'cluster' },
    query: { map: MAP },
    answer: async (services, call) => {
      const { name } = await meantMap(services, { ...call, query: { ...call.query, kind: undefined } }, 'read')
      const { groups } = await services.troupe.cluster.status(call.options)
      return { map: name, items: isRanged(name) ? rangesOf(new Namespace(services.namespace).full(name), groups) : [] }
    },
  }),
}

function rangesOf(map: string, groups: readonly GroupStatus[]): readonly RangeItem[] {
  const start = pointOf(map, '')
  const all = servedRanges(groups)
  // The first range of a map usually begins in the map before it.
  const first = all.findLastIndex(({ from }) => comparePoints(from, start) <= 0)
  const own = all.filter(({ from }, at) => at === first || from.map === start.map)
  return own.map(({ from, shard, leader, replicas, home }, at) => ({
    from: at === 0 ? '' : from.key,
    shard: Number(shard),
    replicas,
    ...defined({ until: own[at + 1]?.from.key, leader, home }),
  }))
}
