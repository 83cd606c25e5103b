/** Tells tools which of their views and actions an engine cannot serve. */

import type { FacetDriver } from '../facet/driver.ts'

/** Something that tools show or do, and that an engine may lack. */
export type Ability =
  | 'nodes'
  | 'maps'
  | 'maps.list'
  | 'maps.expiry'
  | 'queues'
  | 'queues.list'
  | 'queues.pause'
  | 'queues.messages'
  | 'queues.held'
  | 'queues.forget'
  | 'queues.deduplication'
  | 'schedules'
  | 'topics'
  | 'topics.list'
  | 'topics.records'
  | 'topics.deleteGroup'
  | 'workflows'
  | 'locks'
  | 'actors'

/** Describes the engines of a program that does not keep all its data in Troupe's own. */
export interface EngineProfile {
  /** The name of the driver, such as `postgres`, or `postgres and kafka`. */
  readonly name: string
  /** The things that tools cannot show or do with it. */
  readonly lacks: readonly Ability[]
}

export function profileOf(driver: FacetDriver): EngineProfile {
  const { name, lacks = [], maps, queueAdmin, messages, topicAdmin } = driver
  const forWorkflows = driver.transactions && driver.queues && driver.locks
  const parts: Readonly<Record<Ability, unknown>> = {
    nodes: driver.nodes,
    maps,
    'maps.list': typeof maps?.list === 'function',
    'maps.expiry': driver.expiry,
    queues: driver.queues,
    'queues.list': queueAdmin,
    'queues.pause': queueAdmin && !lacks.includes('queues.pause'),
    'queues.messages': messages,
    'queues.held': typeof messages?.held === 'function',
    'queues.forget': typeof messages?.forget === 'function',
    'queues.deduplication': driver.queues && !lacks.includes('queues.deduplication'),
    schedules: driver.schedules,
    topics: driver.topics,
    'topics.list': topicAdmin,
    'topics.records': typeof topicAdmin?.read === 'function',
    'topics.deleteGroup': typeof topicAdmin?.deleteGroup === 'function',
    workflows: forWorkflows && !lacks.includes('maps.entities'),
    locks: driver.locks,
    actors: driver.peers,
  }
  return { name, lacks: (Object.keys(parts) as Ability[]).filter((ability) => !parts[ability]) }
}
