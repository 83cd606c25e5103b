/** The elections of a cluster, from the logs of its nodes. */

import { expect } from 'vitest'
import type { ProcessCluster } from '../cluster.ts'

/** The environment variables of a node whose elections are counted. */
export const LOGS_ELECTIONS: Readonly<Record<string, string>> = {
  TROUPE_LOG_FORMAT: 'json',
  TROUPE_LOG_LEVEL: 'info,raft=debug',
}

export interface Logged {
  readonly time: number
  readonly code: string
  readonly message: string
  readonly group?: number
}

/** The events of a node that was started with `LOGS_ELECTIONS`. */
export function eventsOf(cluster: ProcessCluster, node: string): readonly Logged[] {
  const events = cluster.logOf(node).flatMap((line) => (line.startsWith('{') ? [JSON.parse(line)] : []))
  return events.map((event) => ({ ...event, time: new Date(event.time).getTime() }))
}

/** Returns how many leaders each group has had. No term may have had two. */
export function countLeaders(cluster: ProcessCluster): ReadonlyMap<number, number> {
  const leaders = new Map<string, string>()
  const counts = new Map<number, number>()
  for (const node of cluster.names) {
    for (const { message, group } of eventsOf(cluster, node)) {
      const term = /^became: role leader, term (\d+)/.exec(message)?.[1]
      if (term === undefined || group === undefined) continue
      const office = `group ${group}, term ${term}`
      expect({ [office]: leaders.get(office) ?? node }).toEqual({ [office]: node })
      if (!leaders.has(office)) counts.set(group, (counts.get(group) ?? 0) + 1)
      leaders.set(office, node)
    }
  }
  expect(counts.size, 'groups whose leaders are in the logs').toBeGreaterThan(0)
  return counts
}

/** Returns the highest term that any replica of each group has reached, with or without a leader. */
export function highestTerms(cluster: ProcessCluster): ReadonlyMap<number, number> {
  const terms = new Map<number, number>()
  for (const { message, group } of cluster.names.flatMap((node) => eventsOf(cluster, node))) {
    const term = /^became: role \S+, term (\d+)/.exec(message)?.[1]
    if (term !== undefined && group !== undefined) terms.set(group, Math.max(Number(term), terms.get(group) ?? 0))
  }
  return terms
}

/** The most leaders or terms that a group has had between two counts. */
export function mostChanges(before: ReadonlyMap<number, number>, after: ReadonlyMap<number, number>): number {
  return Math.max(0, ...Array.from(after, ([group, count]) => count - (before.get(group) ?? 0)))
}
