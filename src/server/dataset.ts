/** Finds the dataset that a request names. */

import { TroupeError } from '../base/error.ts'
import type { EventualMap } from '../data/eventual-map.ts'
import { defineMap, type MapDefinition } from '../data/map.ts'
import { eventualMap, type KindMap, MAP_KINDS, type MapKind, mapOfKind } from '../data/map-kind.ts'
import { placeOf } from '../data/name.ts'
import type { CallOptions } from '../driver/contract.ts'
import { defineQueue, type QueueDefinition } from '../message/queue.ts'
import { defineTopic, type TopicDefinition } from '../message/topic.ts'
import type { Troupe } from '../runtime/troupe.ts'
import { choice, type Field, flag, text } from './field.ts'

export const PAYLOADS: ReturnType<typeof flag> = flag('Whether to show values, headers and errors of the application.')

export const MAP: ReturnType<typeof text> = text('The name of the map, with `@` and its placement if it has one.')
export const QUEUE: ReturnType<typeof text> = text('The name of the queue, with `@` and its placement if it has one.')
export const TOPIC: ReturnType<typeof text> = text('The name of the topic, with `@` and its placement if it has one.')

export const KIND: Field<MapKind> = choice('How programs define the map.', ...MAP_KINDS)

export function mapOf(troupe: Troupe, { map, kind }: { readonly map: string; readonly kind: MapKind }): KindMap {
  return mapOfKind(troupe, kind, placeOf(map))
}

export function eventualNamed(troupe: Troupe, map: string): EventualMap<unknown> {
  return eventualMap(troupe, placeOf(map))
}

export function mapNamed(given: string): MapDefinition<unknown, unknown> {
  const { name, ...place } = placeOf(given)
  return defineMap(name, place)
}

/** Returns a queue's definition that leaves the rules of the queue as they are. */
export function queueNamed(given: string): QueueDefinition<unknown> {
  const { name, ...place } = placeOf(given)
  return defineQueue(name, { keepRules: true, ...place })
}

/** Returns a definition with the rules that the topic has; undefined if there is no such topic. */
export async function topicNamed(
  troupe: Troupe,
  name: string,
  options: CallOptions,
): Promise<TopicDefinition<unknown> | undefined> {
  const known = (await troupe.topics(options)).find((topic) => topic.name === name)
  return known === undefined ? undefined : { kind: 'topic', name, schema: undefined, rules: known.rules }
}

export async function existingTopic(
  troupe: Troupe,
  name: string,
  options: CallOptions,
): Promise<TopicDefinition<unknown>> {
  const found = await topicNamed(troupe, name, options)
  if (found === undefined) throw notFound(`there is no topic '${name}'`)
  return found
}

export function newTopic(given: string): TopicDefinition<unknown> {
  const { name, ...place } = placeOf(given)
  return defineTopic(name, place)
}

export function notFound(message: string): TroupeError {
  return new TroupeError('NOT_FOUND', message)
}
