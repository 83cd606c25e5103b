/** The deprecated names of `Troupe`. Released programs use them, so they keep working, without a warning. */

import type { Duration } from '../../base/duration.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { TroupeActors } from './actors.ts'
import type { TroupeCluster } from './cluster.ts'
import type { TroupeSchedules } from './schedules.ts'

/** The deprecated names of the calls in `troupe.cluster`, `troupe.actors` and `troupe.schedules`. */
export interface DeprecatedCalls {
  /** @deprecated Use `troupe.cluster.status`. */
  status: TroupeCluster['status']
  /** @deprecated Use `troupe.cluster.nodes`. */
  nodes: TroupeCluster['nodes']
  /** @deprecated Use `troupe.cluster.events`. */
  events: TroupeCluster['events']
  /** @deprecated Use `troupe.cluster.setLogLevel`. */
  setLogLevel: TroupeCluster['setLogLevel']
  /** @deprecated Use `troupe.cluster.removeNode`. */
  removeNode: TroupeCluster['removeNode']
  /** @deprecated Use `troupe.cluster.replaceNode`. */
  replaceNode: TroupeCluster['replaceNode']
  /** @deprecated Use `troupe.cluster.activateVersion`. */
  activateVersion: TroupeCluster['activateVersion']
  /** @deprecated Use `troupe.cluster.transferLeadership`. */
  transferLeadership: TroupeCluster['transferLeadership']
  /** @deprecated Use `troupe.cluster.moves`. */
  moves: TroupeCluster['moves']
  /** @deprecated Use `troupe.cluster.changeMoves`. */
  changeMoves: TroupeCluster['changeMoves']
  /** @deprecated Use `troupe.cluster.placeTenant`. */
  placeTenant: TroupeCluster['placeTenant']
  /** @deprecated Use `troupe.cluster.placements`. */
  placements: TroupeCluster['placements']
  /** @deprecated Use `troupe.cluster.split`. */
  splitMap: TroupeCluster['split']
  /** @deprecated Use `troupe.cluster.merge`. */
  mergeMap: TroupeCluster['merge']
  /** @deprecated Use `troupe.cluster.resize`. */
  resizeMap: TroupeCluster['resize']
  /** @deprecated Use `troupe.cluster.maps`. */
  maps: TroupeCluster['maps']
  /** @deprecated Use `troupe.cluster.queues`. */
  queues: TroupeCluster['queues']
  /** @deprecated Use `troupe.cluster.queueStats`. */
  queueStats: TroupeCluster['queueStats']
  /** @deprecated Use `troupe.cluster.topics`. */
  topics: TroupeCluster['topics']
  /** @deprecated Use `troupe.cluster.locks`. */
  locks: TroupeCluster['locks']
  /** @deprecated Use `troupe.actors.find`. */
  findActors: TroupeActors['find']
  /** @deprecated Use `troupe.actors.offer`. */
  offer: TroupeActors['offer']
  /** @deprecated Use `troupe.actors.programs`. */
  programs: TroupeActors['programs']
  /** @deprecated Use `troupe.actors.spawnOn`. */
  spawnOn: TroupeActors['spawnOn']
  /** @deprecated Use `troupe.actors.register`. */
  register: TroupeActors['register']
  /** @deprecated Use `troupe.actors.lookup`. */
  lookup: TroupeActors['lookup']
  /** @deprecated Use `troupe.actors.group`. */
  group: TroupeActors['group']
  /** @deprecated Use `troupe.schedules.remove`. */
  unschedule: TroupeSchedules['remove']
  /** @deprecated Use `troupe.schedules.pause`. */
  pauseSchedule: TroupeSchedules['pause']
  /** @deprecated Use `troupe.schedules.resume`. */
  resumeSchedule: TroupeSchedules['resume']
  /** @deprecated Use `troupe.schedules.nextFirings`. */
  nextFirings: TroupeSchedules['nextFirings']
}

/** Lets a program call `troupe.actors` and `troupe.schedules` themselves. */
export interface DeprecatedList<Item> {
  /** @deprecated Use `troupe.actors.list` or `troupe.schedules.list`. */
  (options?: CallOptions<Duration>): Promise<readonly Item[]>
}

export interface CallGroups {
  readonly cluster: TroupeCluster
  readonly actors: TroupeActors
  readonly schedules: TroupeSchedules
}

/** The call for which each deprecated name stands. */
const ALIASES = {
  status: ['cluster', 'status'],
  nodes: ['cluster', 'nodes'],
  events: ['cluster', 'events'],
  setLogLevel: ['cluster', 'setLogLevel'],
  removeNode: ['cluster', 'removeNode'],
  replaceNode: ['cluster', 'replaceNode'],
  activateVersion: ['cluster', 'activateVersion'],
  transferLeadership: ['cluster', 'transferLeadership'],
  moves: ['cluster', 'moves'],
  changeMoves: ['cluster', 'changeMoves'],
  placeTenant: ['cluster', 'placeTenant'],
  placements: ['cluster', 'placements'],
  splitMap: ['cluster', 'split'],
  mergeMap: ['cluster', 'merge'],
  resizeMap: ['cluster', 'resize'],
  maps: ['cluster', 'maps'],
  queues: ['cluster', 'queues'],
  queueStats: ['cluster', 'queueStats'],
  topics: ['cluster', 'topics'],
  locks: ['cluster', 'locks'],
  actors: ['actors', 'list'],
  findActors: ['actors', 'find'],
  offer: ['actors', 'offer'],
  programs: ['actors', 'programs'],
  spawnOn: ['actors', 'spawnOn'],
  register: ['actors', 'register'],
  lookup: ['actors', 'lookup'],
  group: ['actors', 'group'],
  schedules: ['schedules', 'list'],
  unschedule: ['schedules', 'remove'],
  pauseSchedule: ['schedules', 'pause'],
  resumeSchedule: ['schedules', 'resume'],
  nextFirings: ['schedules', 'nextFirings'],
} as const

/** Gives each deprecated name the facets that its call needs; see `FacetNeeds`. */
export type DeprecatedNeeds<Needs extends Record<keyof CallGroups, object>> = {
  readonly [Name in keyof Aliases]: Aliases[Name][1] extends infer Call extends keyof Needs[Aliases[Name][0]]
    ? Needs[Aliases[Name][0]][Call]
    : never
}
type Aliases = typeof ALIASES

/**
 * Defines the deprecated names as methods of a class.
 *
 * @param groupsOf returns the groups as they were created, because a test may have replaced `troupe.actors` by a spy
 */
export function defineAliases<Owner>(prototype: Owner, groupsOf: (owner: Owner) => CallGroups): void {
  for (const [name, [group, call]] of Object.entries(ALIASES)) {
    function alias(this: Owner, ...given: unknown[]): unknown {
      const calls = groupsOf(this)[group]
      return Reflect.apply(Reflect.get(calls, call), calls, given)
    }
    Object.defineProperty(alias, 'name', { value: name })
    Object.defineProperty(prototype, name, { value: alias, writable: true, configurable: true })
  }
}

/** Returns a function that has the calls of a group, and that stands for `list` itself. */
export function callable<Calls extends object, Item>(
  name: string,
  calls: Calls & { list(options?: CallOptions<Duration>): Promise<readonly Item[]> },
): Calls & DeprecatedList<Item> {
  const group = Object.assign((options?: CallOptions<Duration>): Promise<readonly Item[]> => group.list(options), calls)
  return Object.defineProperty(group, 'name', { value: name })
}
