/** Prepares the changes and messages that a transaction or a handler commits together. */

import type { Effect, OutgoingMessage, TransactionEffect } from '../../../contract/contract.ts'
import type { Values } from '../connection/database.ts'
import { noticesOf, topicOf } from '../connection/notifier.ts'
import { claimsIds } from '../part/busy-rows.ts'
import { passesLine } from '../part/line.ts'
import type { PostgresParts } from '../part/parts.ts'
import { type PlacedRecord, placed, recordColumns } from './publishing.ts'
import { columnsOf, storable } from './sending.ts'
import { type KeyCall, keyColumns } from './writes.ts'

export interface PreparedEffects {
  /** The expectations and changes of keys, and the map of each. */
  readonly calls: readonly KeyCall[]
  readonly maps: readonly string[]
  /** The messages, and the queue of each. */
  readonly messages: readonly OutgoingMessage[]
  readonly targets: readonly string[]
  readonly records: readonly PlacedRecord[]
  /** The topics to notify after the commit. */
  readonly topics: readonly string[]
}

/** The number of arguments that {@link effectValues} returns. */
const EFFECT_VALUES = 25
/** About the bytes of an effect without its key and value. */
const EFFECT_BYTES = 64
/** The arguments of effects that publish nothing. */
const NO_RECORDS: Values = Array(6).fill(null)

/**
 * Returns the parameters of a function that has so many arguments of its own before those of the effects.
 *
 * @param skipped the number of the statement's parameters before these
 */
export function parametersAfter(own: number, skipped = 0): string {
  return Array.from({ length: own + EFFECT_VALUES }, (_, at) => `$${skipped + at + 1}`).join(', ')
}

/** Returns the conditions of a statement with so many parameters before the effects, and the ticket after them. */
export function effectsPassLine(before: number): string {
  return claimsIds(before + 8, passesLine(before + EFFECT_VALUES + 1, before + 1))
}

/** Returns the arguments of the SQL function `take_effect`. */
export function effectValues({ maps, calls, targets, messages, records }: PreparedEffects, isStaged = false): Values {
  const published = records.length === 0 ? NO_RECORDS : recordColumns(records)
  return [maps, ...keyColumns(calls), targets, ...columnsOf(messages), isStaged, ...published]
}

export function sizeOf({ calls, messages, records }: PreparedEffects): number {
  let bytes = 0
  for (const { key, value } of calls) bytes += EFFECT_BYTES + key.length + (value?.length ?? 0)
  for (const { key, payload } of [...messages, ...records]) bytes += EFFECT_BYTES + key.length + payload.length
  return bytes
}

/** Checks the effects, defines their queues and topics, and waits for the watches and subscriptions that are starting. */
export async function prepareEffects(
  { database, defined, definedTopics, own, starts }: PostgresParts,
  effects: readonly (Effect | TransactionEffect)[],
  awaitRules: (defining: Promise<unknown> | undefined) => Promise<unknown> | undefined = (defining) => defining,
): Promise<PreparedEffects> {
  const changes = effects.filter((effect) => effect.type === 'set' || effect.type === 'delete')
  // Expectations come first, because they are about the keys as they were before the changes.
  const keyed = [...effects.filter((effect) => effect.type === 'expect'), ...changes]
  if (keyed.length > 0) own.refuse('a change of a map')
  const calls = keyed.map((effect): KeyCall => {
    const set = effect.type === 'set' ? effect : undefined
    const value = set && database.values.toStored(set.value)
    const kind = effect.type === 'expect' ? 'expect' : 'write'
    return { kind, key: effect.key, value, condition: effect.ifRevision, ttl: set?.ttl, keepTtl: set?.keepTtl }
  })
  const sent = effects.filter((effect) => effect.type === 'send')
  const messages = sent.map(({ message }) => storable(message, database.values))
  const targets = sent.map(({ queue }) => queue.name)
  const records = effects
    .filter((effect) => effect.type === 'publish')
    .map((each) => placed(each.topic, each, database.values, Math.floor(Math.random() * each.topic.rules.partitions)))
  const maps = [...new Set(changes.map(({ map }) => map))]
  for (const map of maps) await starts.wait(map)
  for (const { queue } of sent) await awaitRules(defined.define(queue))
  const topics = [...targets.map((name) => topicOf('queue', name)), ...maps.map((map) => topicOf('map', map))]
  for (const topic of new Set(records.map((record) => record.topic))) {
    await awaitRules(definedTopics.begin(topic))
    for (const notice of noticesOf(topic.name)) await starts.wait(notice)
    topics.push(...noticesOf(topic.name))
  }
  return { calls, maps: keyed.map(({ map }) => map), messages, targets, records, topics }
}
