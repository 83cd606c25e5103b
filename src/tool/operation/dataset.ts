/** Finds the dataset that a request or a command names. */

import type { MapKind } from '../../api/data/map/catalogue.ts'
import { MAP_KINDS } from '../../api/data/map/map-kind.ts'
import { placeOf } from '../../api/data/name.ts'
import { defineQueue, type QueueDefinition } from '../../api/message/queue.ts'
import { defineTopic, type TopicDefinition } from '../../api/message/topic.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { ignoring, TroupeError } from '../../base/error.ts'
import type { CallOptions, NamedTopic, Published } from '../../contract/contract.ts'
import { type Field, flag, optionalChoice, text, texts } from './field.ts'

export const PAYLOADS: Field<boolean> = flag('Whether to show values, headers and errors of the application.')

export const MAP: Field<string> = text(
  'The name of the map. If several maps have it, add `@` and the placement or sharding.',
)
export const QUEUE: Field<string> = text('The name of the queue, with `@` and its placement if it has one.')
export const TOPIC: Field<string> = text('The name of the topic, with `@` and its placement if it has one.')

export const KIND: Field<MapKind | undefined> = optionalChoice(
  `The kind of the map, if several have its name: ${MAP_KINDS.join(', ')}.`,
  MAP_KINDS,
  'KIND',
)

/** Returns the names of the queues. An engine may not have one that has only workers or schedules, such as `wanted`. */
export async function queueNames(
  troupe: Pick<Troupe, 'cluster' | 'queue' | 'schedules'>,
  wanted: string,
  options: CallOptions,
): Promise<readonly string[]> {
  const stored = (await troupe.cluster.queues(options)).map(({ name }) => name)
  if (stored.includes(wanted)) return stored
  const [{ consumers }, schedules = []] = await Promise.all([
    troupe.queue(queueNamed(wanted)).stats(options),
    troupe.schedules.list(options).catch(ignoreUnsupported),
  ])
  return [...new Set([...stored, ...schedules.map(({ queue }) => queue), ...consumers.map(() => wanted)])]
}

/** The headers of a message or record. */
export const HEADERS: Field<Readonly<Record<string, string>> | undefined> = {
  ...texts('Add a header. It can be repeated.', 'NAME=TEXT'),
  read: (given) => {
    const pairs = given.texts.map((pair) => {
      const at = pair.indexOf('=')
      if (at < 1) throw given.wrong('NAME=TEXT', pair)
      return [pair.slice(0, at), pair.slice(at + 1)] as const
    })
    return pairs.length === 0 ? undefined : Object.fromEntries(pairs)
  },
}

/** Returns a queue's definition that leaves the rules of the queue as they are. */
export function queueNamed(given: string): QueueDefinition<unknown> {
  const { name, ...place } = placeOf(given)
  return defineQueue(name, { keepRules: true, ...place })
}

/** Returns a topic's definition that leaves the topic the rules that it has. */
export function definitionOf({ name, rules }: NamedTopic): TopicDefinition<unknown> {
  const omitted = ['keepMs', 'keepBytes', 'keepCount', 'compact'] as const
  return { kind: 'topic', name, schema: undefined, rules: { ...rules, omitted } }
}

export interface TopicLister {
  readonly cluster: Pick<Troupe['cluster'], 'topics'>
}

/** Returns the definition of a topic to which a tool publishes. The topic gets the defaults if it is new. */
export async function topicNamed(
  { cluster }: TopicLister,
  given: string,
  options: CallOptions,
): Promise<TopicDefinition<unknown>> {
  const known = (await cluster.topics(options).catch(ignoreUnsupported))?.find((topic) => topic.name === given)
  if (known !== undefined) return definitionOf(known)
  const { name, ...place } = placeOf(given)
  return defineTopic(name, place)
}

/** Handles the rejection of a call that a tool can do without, on an engine that lacks it. */
export const ignoreUnsupported: (error: unknown) => undefined = ignoring('UNSUPPORTED')

/** Undefined if the engine does not tell the offset. The record is published nevertheless. */
export function offsetOf(published: Published): bigint | undefined {
  try {
    return published.offset
  } catch (error) {
    ignoreUnsupported(error)
    return undefined
  }
}

/** The values in the map of an entity are records of Troupe, and a running program keeps them in its memory. */
export function refuseEntities(map: string): void {
  const [, entity] = /^(?:[\w.-]+~)?troupe\/entity\/([^@]+)/.exec(map) ?? []
  if (entity === undefined) return
  const commands = `'troupe entity show ${entity} ID', 'troupe export entity ${entity}' or 'troupe import entity ${entity}'`
  throw new TroupeError(
    'UNSUPPORTED',
    `${map} stores entities, and has no plain values: use ${commands}, or /api/entity`,
  )
}

export function notFound(message: string): TroupeError {
  return new TroupeError('NOT_FOUND', message)
}
