/** Finds the dataset that a request names. */

import type { EventualMap } from '../../../api/data/map/eventual-map.ts'
import { defineMap, type MapDefinition } from '../../../api/data/map/map.ts'
import {
  eventualMap,
  HASH_PLACEMENT,
  type KindMap,
  MAP_KINDS,
  type MapKind,
  mapOfKind,
  mapsNamed,
} from '../../../api/data/map/map-kind.ts'
import { placeOf } from '../../../api/data/name.ts'
import { defineQueue, type QueueDefinition } from '../../../api/message/queue.ts'
import { defineTopic, type TopicDefinition, type TroupeTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { invalidArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions, NamedTopic } from '../../../contract/contract.ts'
import { choice, type Field, flag, text } from '../schema/field.ts'

export const PAYLOADS: ReturnType<typeof flag> = flag('Whether to show values, headers and errors of the application.')

export const MAP: ReturnType<typeof text> = text('The name of the map, with `@` and its placement if it has one.')
export const QUEUE: ReturnType<typeof text> = text('The name of the queue, with `@` and its placement if it has one.')
export const TOPIC: ReturnType<typeof text> = text('The name of the topic, with `@` and its placement if it has one.')

const KINDS = choice('How programs define the map.', ...MAP_KINDS)
export const KIND: Field<MapKind | undefined> = {
  ...KINDS,
  read: (given, ...rest) => (given === undefined ? undefined : KINDS.read(given, ...rest)),
}

interface MapCall {
  readonly query: GivenMap
  readonly options: CallOptions
  readonly may: (right: 'read', kind: 'map', name: string) => boolean
}

interface GivenMap {
  readonly map: string
  readonly kind?: MapKind | undefined
}

export function mapOf(troupe: Troupe, { map, kind = 'strong' }: GivenMap): KindMap {
  return kind === 'strong' ? (troupe.map(mapNamed(map)) as KindMap) : mapOfKind(troupe, kind, placeOf(map))
}

/**
 * Refuses a name without a kind and a placement, if only other maps of this name have keys. The request would find an
 * empty map, or create one.
 */
export async function refuseShortName(troupe: Troupe, { query: { map, kind }, options, may }: MapCall): Promise<void> {
  if (kind !== undefined || map.includes('@')) return
  // Take the name as it is while the cluster cannot list its maps.
  const namesakes = await mapsNamed(troupe, map, options).catch((error: unknown) => {
    if (!isTroupeError(error)) throw error
    return []
  })
  const meant = namesakes
    .filter(({ name }) => may('read', 'map', name))
    .map((other) => (other.kind === 'strong' ? `map=${other.name}` : `kind=${other.kind}`))
  if (meant.length === 0) return
  const empty = `map=${encodeURIComponent(`${map}@${HASH_PLACEMENT}`)}`
  throw invalidArgument(
    `the map '${map}' has no keys: pass ${meant.join(' or ').replaceAll('+', '%2B')} if you mean that map, or ${empty} for the empty one`,
  )
}

export function eventualNamed(troupe: Troupe, map: string): EventualMap<unknown> {
  return eventualMap(troupe, placeOf(map))
}

export function mapNamed(given: string): MapDefinition<unknown, unknown> {
  const { name, ...place } = placeOf(given)
  return defineMap(name, place.placement === HASH_PLACEMENT ? {} : place)
}

/** Returns a queue's definition that leaves the rules of the queue as they are. */
export function queueNamed(given: string): QueueDefinition<unknown> {
  const { name, ...place } = placeOf(given)
  return defineQueue(name, { keepRules: true, ...place })
}

/** Returns a topic's definition with the rules that the topic has. */
export function definitionOf({ name, rules }: NamedTopic): TopicDefinition<unknown> {
  return { kind: 'topic', name, schema: undefined, rules }
}

/** Returns the definition of a topic to which a tool publishes. The topic gets the defaults if it is new. */
export async function topicNamed(
  { cluster }: Pick<Troupe, 'cluster'>,
  given: string,
  options: CallOptions,
): Promise<TopicDefinition<unknown>> {
  const known = (await cluster.topics(options)).find((topic) => topic.name === given)
  if (known !== undefined) return definitionOf(known)
  const { name, ...place } = placeOf(given)
  return defineTopic(name, place)
}

export async function existingTopic(troupe: Troupe, name: string, options: CallOptions): Promise<TroupeTopic<unknown>> {
  const known = (await troupe.cluster.topics(options)).find((topic) => topic.name === name)
  if (known === undefined) throw notFound(`there is no topic '${name}'`)
  return troupe.topic(definitionOf(known))
}

export function notFound(message: string): TroupeError {
  return new TroupeError('NOT_FOUND', message)
}
