/** The data of the `backup` workload: some of every kind that a backup must contain. */

import { crdt } from '../../src/api/data/crdt/catalogue.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue, type QueueDefinition } from '../../src/api/message/queue.ts'
import { defineTopic, type TopicRecord } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { attempt } from './workload.ts'

export const CALL = { timeout: 5000 } as const
/** Makes a message so large that it is sent in several pieces. */
const PADDING: string = 'x'.repeat(300)
const MOST_READ = 10_000

const steps = defineMap<number>('steps')
const parcels = defineQueue<readonly [number, string]>('parcels')
const events = defineTopic<number>('events', { partitions: 2, compact: true })
const flags = defineMap<number>('flags', { consensus: 'paxos' })
const notes = defineMap<number>('notes', { consistency: 'eventual', merge: 'keep-both' })
const titles = defineMap<number>('titles', { consistency: 'eventual', merge: 'last-writer-wins' })
const posts = defineMap('posts', {
  consistency: 'eventual',
  merge: crdt.object({ isOpen: crdt.flag(), votes: crdt.map(crdt.counter()) }),
})
/** Each write has a key of its own in this map, so that a missing write shows. */
const marks = defineMap<number>('marks', { consistency: 'eventual', merge: 'last-writer-wins' })
const counts = defineMap<number>('counts', { consensus: 'paxos' })
/** Workers pass these messages on from shard to shard, so that some are under way when a backup begins. */
export const tokens: QueueDefinition<number> = defineQueue<number>('tokens', { maxAttempts: 1000 })

/** Stores a step as a key, a large message or a record, in turn. Storing it twice does no harm. */
export function storeStep(troupe: Troupe, step: number): Promise<unknown> {
  if (step % 3 === 0) return troupe.map(steps).set(`${step}`, step, CALL)
  if (step % 3 === 1) return troupe.queue(parcels).send([step, PADDING], CALL)
  return troupe.topic(events).publish(step, { key: `${step}`, ...CALL })
}

/** Changes the maps that have no leader. Programs at other nodes change the same keys, which causes conflicts. */
export function changeLeaderless(troupe: Troupe, number: number): Promise<unknown> {
  const key = `key-${number % 3}`
  if (number % 4 === 0) return troupe.map(flags).set(key, number, CALL)
  if (number % 4 === 1) return troupe.map(notes).set(key, number, CALL)
  if (number % 4 === 2) return troupe.map(titles).set(key, number, CALL)
  return troupe.map(posts).change(
    'post',
    ({ isOpen, votes }) => {
      isOpen.enable()
      votes.get(key).add(1)
    },
    CALL,
  )
}

export function mark(troupe: Troupe, key: string): Promise<unknown> {
  return troupe.map(marks).set(key, 1, CALL)
}

export async function readMarks(troupe: Troupe): Promise<ReadonlySet<string>> {
  const found = new Set<string>()
  for await (const { key } of troupe.map(marks).scan(CALL)) found.add(key)
  return found
}

/** Adds one to a register. */
export function count(troupe: Troupe): Promise<{ readonly value: number; readonly revision: bigint }> {
  return troupe.map(counts).update('count', (value = 0) => value + 1, CALL)
}

/**
 * Checks that a table, the lags of batches and the lag of a group agree with the records of the topic. Publishes a record
 * again in between, which follows the offsets that a restoration leaves out.
 */
export async function judgeTopic(troupe: Troupe): Promise<readonly string[]> {
  const topic = troupe.topic(events)
  const peek = (partition: number): Promise<readonly TopicRecord<number>[]> =>
    topic.peek({ partition, limit: MOST_READ, ...CALL })
  const old = [...(await peek(0)), ...(await peek(1))]
  const [first] = old
  if (first === undefined) return []
  const opened = await attempt(topic.table(CALL))
  if (opened.outcome !== 'ok') return [`the table of the topic fails with ${opened.code}`]
  const broken = opened.value.size === new Set(old.map(({ key }) => key)).size ? [] : ['the table lacks keys']
  await opened.value.close()
  await topic.publish(first.value, { key: first.key, ...CALL })
  await topic.reset('readers', 'earliest', CALL)
  const left = [(await peek(0)).length, (await peek(1)).length]
  const lags = (await topic.groups(CALL))[0]?.partitions.map(({ lagRecords }) => lagRecords)
  if (lags?.join() !== left.join()) broken.push(`a group lags by [${lags?.join(' ')}] of [${left.join(' ')}] records`)
  for await (const { partition, records, lag } of topic.subscribe({ from: 'earliest', batch: 2 })) {
    left[partition] = (left[partition] ?? 0) - records.length
    if (lag.records !== left[partition])
      return [...broken, `a batch lags by ${lag.records} of ${left[partition]} records`]
    if (left.every((records) => records === 0)) break
  }
  return broken
}

/** Reads the stored steps, in their order and each once. */
export async function readSteps(troupe: Troupe): Promise<readonly number[]> {
  const found = new Set<number>()
  for await (const { value } of troupe.map(steps).scan(CALL)) found.add(value)
  for (const step of await readParcels(troupe)) found.add(step)
  for (const partition of [0, 1])
    for (const { value } of await troupe.topic(events).peek({ partition, limit: 1000, ...CALL }))
      found.add(value as number)
  return [...found].sort(ascending)
}

/** Receives all messages without acknowledging them, because only a consumer gets a large payload. */
async function readParcels(troupe: Troupe): Promise<readonly number[]> {
  const queue = troupe.queue(parcels)
  const { waiting } = await queue.stats(CALL)
  const found: (readonly [number, string])[] = []
  if (waiting === 0) return []
  for await (const { value } of queue.receive({ prefetch: waiting })) if (found.push(value) === waiting) break
  return found.filter(([, padding]) => padding === PADDING).map(([step]) => step)
}

export async function readTokens(troupe: Troupe): Promise<readonly number[]> {
  const found: number[] = []
  for await (const { value } of troupe.queue(tokens).peek({ limit: MOST_READ, ...CALL })) found.push(value as number)
  return found.sort(ascending)
}

/** The content of the leaderless maps as text. Equal data gives equal text. */
export type Leaderless = Readonly<Record<'registers' | 'eventual maps', string>>

export async function readLeaderless(troupe: Troupe): Promise<Leaderless> {
  const registers: unknown[] = []
  for await (const { key, value } of troupe.map(flags).scan(CALL)) registers.push([key, value])
  const found: unknown[] = []
  for await (const { key, values } of troupe.map(notes).scan(CALL)) found.push([key, values.toSorted(ascending)])
  for await (const { key, value } of troupe.map(titles).scan(CALL)) found.push([key, value])
  for await (const { key, values } of troupe.map(titles).conflicts(CALL))
    found.push([key, values.map(({ value }) => value)])
  const { isOpen, votes = [] } = (await troupe.map(posts).get('post', CALL))?.value ?? {}
  found.push(
    isOpen,
    [...votes].sort(([one], [other]) => (one < other ? -1 : 1)),
  )
  return { registers: JSON.stringify(registers), 'eventual maps': JSON.stringify(found) }
}

function ascending(one: number, other: number): number {
  return one - other
}
