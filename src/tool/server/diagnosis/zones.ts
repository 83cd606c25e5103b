/** Finds nodes without a zone, and zones that the cluster cannot lose. */

import { namesOf } from '../../../api/runtime/health.ts'
import { type ClusterStatus, type CriticalZone, isServing } from '../../../contract/model/status.ts'
import type { Problem } from '../schema/answer/cluster.ts'

/** The fewest zones of which any may fail. */
const LEAST_ZONES = 3

export function zoneProblems(status: ClusterStatus): readonly Omit<Problem, 'since'>[] {
  const { members, criticalZones = [], leaderZone } = status
  const missing = members.filter(({ zone }) => zone === undefined).map(({ node }) => node)
  const found: Omit<Problem, 'since'>[] = []
  if (leaderZone !== undefined && !members.some(({ zone }) => zone === leaderZone)) {
    const message = `no member is in the \`leaderZone\` '${leaderZone}', so any node leads. Correct that option, or set \`zone\`.`
    found.push({ code: 'ZONE_MISSING', severity: 'warning', message })
  }
  if (members.length === 1 || missing.length === members.length) return found
  if (missing.length > 0) {
    const subject = `${namesOf(missing)} ${missing.length === 1 ? 'names' : 'name'} no zone`
    const message = `${subject}, so replicas may share a zone unnoticed. Set \`zone\` (or TROUPE_ZONE) on all nodes.`
    found.push({ code: 'ZONE_MISSING', severity: 'warning', message })
  }
  for (const critical of criticalZones)
    found.push({
      code: 'ZONE_CRITICAL',
      severity: 'warning',
      message: `${describeLoss(critical)}. ${remedyOf(status)}`,
    })
  return found
}

/** Says what the loss of a zone would stop. */
export function describeLoss({ zone, stops }: CriticalZone): string {
  const shards = stops.filter((part) => typeof part === 'number').length
  const parts = [
    ...(shards === 0 ? [] : [shards === 1 ? '1 shard' : `${shards} shards`]),
    ...(stops.includes('registers') ? ['the Paxos maps'] : []),
    ...(stops.includes('meta') ? ['changes of the members'] : []),
  ]
  const list = [parts.slice(0, -1).join(', '), ...parts.slice(-1)].filter((text) => text !== '').join(' and ')
  return `the loss of the zone ${zone} would stop ${list}`
}

function remedyOf({ members, groups }: ClusterStatus): string {
  const staying = members.filter(({ isLeaving }) => isLeaving !== true)
  const zones = staying.map(({ node, zone }) => zone ?? `of ${node}`)
  const count = new Set(zones).size
  if (count === 1)
    return `The nodes are in 1 zone: spread them over at least ${LEAST_ZONES}, or leave out \`zone\` to accept that.`
  if (count < LEAST_ZONES) return `The nodes are in ${count} zones: spread them over at least ${LEAST_ZONES}.`
  const copies = Math.max(...groups.map(({ shard, replicas }) => (shard === 'meta' ? 0 : replicas.length)))
  const places = zones.filter((zone, at) => zones.slice(0, at).filter((other) => other === zone).length < 2)
  if (copies > LEAST_ZONES && places.length < 5)
    return 'Five copies need five nodes of which at most two share a zone: add nodes to the small zones.'
  if (!staying.every(isServing)) return 'Start the nodes that are down: replicas then move to their zones.'
  return 'Replicas still have to move to other zones: `troupe plan` shows the moves.'
}
