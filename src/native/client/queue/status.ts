/** Reads the state of queues from all shards: their numbers, their consumers, and the messages that these hold. */

import { malformed } from '../../../base/binary/bytes.ts'
import type {
  CallOptions,
  ConsumerStatus,
  MessageHolder,
  NamedQueueStats,
  QueueStats,
} from '../../../contract/contract.ts'
import { heldStats } from '../../../contract/convention/hold.ts'
import { mergeConsumers } from '../../../contract/convention/message.ts'
import { OWN_NAME } from '../../../contract/convention/namespace.ts'
import { decodeOverview, encodeOverview, type OverviewAnswer, type StatsAnswer } from '../../format/command/queue.ts'
import { type HeldFacts, type HeldPage, writeConsumersRequest } from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { readJson, requestVerb } from '../route/body.ts'
import { type ListQuery, readList } from '../route/lists.ts'
import type { Router } from '../route/router.ts'

const OVERVIEW: ListQuery<OverviewAnswer> = {
  encode: encodeOverview,
  decode: decodeOverview,
  nameOf: ({ name }) => name,
}

interface Found {
  readonly stats: OverviewAnswer[]
  readonly consumers: ConsumerStatus[]
}

/**
 * Reads the state of all queues.
 *
 * @param consumers the consumers of all queues, each with its `queue`
 */
export async function readOverview(
  router: Router,
  consumers: readonly (ConsumerStatus & { readonly queue?: string })[],
  options: CallOptions,
): Promise<readonly NamedQueueStats[]> {
  const queues = new Map<string, Found>()
  for (const stats of await readList(router, OVERVIEW, options))
    queues.getOrInsert(stats.name, { stats: [], consumers: [] }).stats.push(stats)
  for (const { queue = '', ...consumer } of consumers) {
    // A worker of the application makes its queue known before the first message.
    if (queue !== '' && !OWN_NAME.test(queue)) queues.getOrInsert(queue, { stats: [], consumers: [] })
    queues.get(queue)?.consumers.push(consumer)
  }
  const now = router.clock.wallTime()
  const all = Array.from(queues, ([name, found]) => ({
    name,
    ...sumOf(found.stats, mergeConsumers(found.consumers), now),
    isFull: found.stats.some(({ isFull }) => isFull),
  }))
  return all.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Adds up the state of a queue.
 *
 * @param all the state of the queue in each shard
 */
export function sumOf(all: readonly StatsAnswer[], consumers: readonly ConsumerStatus[], now: number): QueueStats {
  const sum = (of: (stats: StatsAnswer) => number): number => all.reduce((total, each) => total + of(each), 0)
  const oldest = Math.min(...all.map((each) => each.oldest || Number.POSITIVE_INFINITY))
  const [waiting, held] = [sum((each) => each.waiting), sum((each) => each.held ?? 0)]
  const holds = all.flatMap((each) => each.holds ?? [])
  return {
    waiting,
    delayed: sum((each) => each.delayed),
    leased: sum((each) => each.leased),
    dead: sum((each) => each.dead),
    isPaused: all.some((each) => each.isPaused),
    ...heldStats(holds, waiting, held),
    oldestWaitingMs: Number.isFinite(oldest) ? Math.max(0, now - oldest / 1000) : 0,
    consumers,
  }
}

export function readConsumers(bytes: Uint8Array): readonly ConsumerStatus[] {
  const consumers = readJson(bytes, 'a list of consumers')
  if (!Array.isArray(consumers) || !consumers.every(isConsumer))
    throw malformed('each entry in a list of consumers must have the field `consumer`')
  return consumers
}

function isConsumer(facts: unknown): facts is ConsumerStatus {
  return typeof facts === 'object' && facts !== null && 'consumer' in facts
}

const HELD = requestVerb(OPERATION.consumers, readHeld)

/** A message that a consumer holds, with its number in the shard. */
interface Held {
  readonly number: number
  readonly holder: MessageHolder
}

export async function askHeld(
  router: Router,
  { queue, shard }: { readonly queue: string; readonly shard: number },
  held: HeldPage,
  options: CallOptions,
): Promise<readonly Held[]> {
  const found = await router.ask(HELD, shard, options, (writer) => writeConsumersRequest(writer, { queue, held }))
  const now = router.clock.wallTime()
  return found.map(({ id, attempt, consumer, begunMs }) => ({
    number: id,
    holder: { consumer, attempt, startedAt: begunMs === undefined ? undefined : now - begunMs },
  }))
}

/** Finds the holder of one message. Undefined if nobody holds it. */
export async function askHolder(
  router: Router,
  { queue, shard, number }: { readonly queue: string; readonly shard: number; readonly number: number },
  options: CallOptions,
): Promise<MessageHolder | undefined> {
  const [held] = await askHeld(router, { queue, shard }, { after: number - 1, limit: 1 }, options)
  return held?.number === number ? held.holder : undefined
}

function readHeld(bytes: Uint8Array): readonly HeldFacts[] {
  const facts = readJson(bytes, 'a list of held messages')
  if (Array.isArray(facts) && facts.every(isHeld)) return facts
  throw malformed('a list of held messages must name the id and the attempt of each')
}

function isHeld(facts: unknown): facts is HeldFacts {
  return typeof facts === 'object' && facts !== null && 'id' in facts && 'attempt' in facts
}
