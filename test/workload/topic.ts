/** The `topic` workload: publishes records for the members of a consumer group, which join, leave and die. */

import { defineTopic } from '../../src/api/message/topic.ts'
import { ByteReader } from '../../src/base/binary/bytes.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { NamedTopic, RecordBatch } from '../../src/contract/contract.ts'
import { decodeGroupState, GROUP_MAP } from '../../src/native/format/command/topic.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { type BatchRecord, checkTopic, type PublishRecord, type TopicEvent } from './check/topic.ts'
import { attempt, auditor, producer, refusalsOf, type Workload, type WorkloadPorts } from './workload.ts'

const PUBLISHERS = 2
const GROUP = 'billing'
const CALL_MS: Millis = 5000
const UTF8 = new TextDecoder()
const TEXT = new TextEncoder()

export function topicWorkload({ scenario, random, coverage }: WorkloadPorts): Workload {
  const shape = { ...drawShape(random), refusals: refusalsOf(scenario) }
  const log: TopicLog = { events: [], coverage, working: new Set(), isAudited: false }
  return {
    programs: [
      auditorOf(shape, log),
      ...Array.from({ length: PUBLISHERS }, (_, at) => publisherOf(`publisher-${at}`, shape, log)),
      ...Array.from({ length: shape.members }, (_, at) => memberOf(`member-${at}`, shape, log)),
      readerOf(shape, log),
      followerOf(shape, log),
    ],
    isDone: () => log.isAudited,
    judge: () => checkTopic(log.events),
    history: log.events,
  }
}

interface Shape {
  readonly topic: NamedTopic
  readonly pauseMs: Millis
  readonly batch: number
  readonly keys: number
  /** The most batches that a member reads before it leaves for a while. */
  readonly stay: number
  readonly members: number
  /** The additional error codes with which a call may fail. */
  readonly refusals: readonly string[]
}

/** Draws the properties of the topic. Some topics have many partitions, and members that leave often. */
function drawShape(random: SeededRandom): Omit<Shape, 'refusals'> {
  const partitions = 1 + random.below(8)
  const pauseMs = 20 + random.below(200)
  const batch = 1 + random.below(20)
  const isWide = random.next() < 0.15
  const { name, rules } = defineTopic('orders', { partitions: isWide ? 64 : partitions })
  const wide = { keys: 300, stay: 30, members: 6 }
  return { topic: { name, rules }, pauseMs, batch, ...(isWide ? wide : { keys: 12, stay: 100, members: 4 }) }
}

interface TopicLog {
  readonly events: TopicEvent[]
  readonly coverage: Coverage
  /** The names of the publishers that have not returned. */
  readonly working: Set<string>
  isAudited: boolean
}

function publisherOf(name: string, shape: Shape, log: TopicLog): Program {
  const make = (context: ProgramContext, number: number): Promise<unknown> =>
    publish(`${context.name}.${number}`, `key-${context.random.below(shape.keys)}`, context, { shape, log })
  return producer(name, { working: log.working, pauseMs: shape.pauseMs, make })
}

interface Parts {
  readonly shape: Shape
  readonly log: TopicLog
}

async function publish(content: string, key: string, context: ProgramContext, parts: Parts): Promise<boolean> {
  const { now } = context
  const record: PublishRecord = {
    type: 'publish',
    content,
    invokedAt: now(),
    returnedAt: Number.POSITIVE_INFINITY,
    outcome: 'unknown',
    partition: -1,
    offset: undefined,
  }
  parts.log.events.push(record)
  const message = { key, headers: {}, payload: TEXT.encode(content) }
  const published = await attempt(
    context.driver.topics.publish(parts.shape.topic, message, { timeout: CALL_MS }),
    ...parts.shape.refusals,
  )
  record.returnedAt = now()
  record.outcome = published.outcome
  if (published.outcome !== 'ok') return false
  record.partition = published.value.partition
  record.offset = Number(published.value.offset)
  return true
}

/** Creates a member that joins the group, reads some batches, leaves, and joins again. */
function memberOf(name: string, shape: Shape, log: TopicLog): Program {
  return {
    name,
    async run(_, context) {
      const { random, ending, closing, sleep } = context
      for (let term = 0; !ending.aborted; term++) {
        const count = closing.aborted ? Number.POSITIVE_INFINITY : 5 + random.below(shape.stay)
        await readSome({ name: `${context.name}.${term}`, group: GROUP, count }, context, { shape, log })
        await sleep(random.below(2000))
      }
    },
  }
}

/** Creates a reader that reads the whole topic without a group. */
function readerOf(shape: Shape, log: TopicLog): Program {
  return {
    name: 'reader',
    async run(_, context) {
      const everything = { name: context.name, group: undefined, count: Number.POSITIVE_INFINITY }
      await readSome(everything, context, { shape, log })
    },
  }
}

interface Reading {
  readonly name: string
  readonly group: string | undefined
  readonly count: number
}

async function readSome({ name, group, count }: Reading, context: ProgramContext, parts: Parts): Promise<void> {
  const { ending, random, sleep, now } = context
  const readers = new Map<AbortSignal, string>()
  const from = group === undefined ? { from: 'earliest' as const } : { group }
  const options = { ...from, batch: parts.shape.batch, signal: ending }
  let left = count
  try {
    for await (const batch of context.driver.topics.subscribe(parts.shape.topic, options)) {
      const reader = readers.get(batch.lost) ?? `${name}.${readers.size}`
      readers.set(batch.lost, reader)
      note(batch, { reader, isMember: group !== undefined, at: now() }, parts.log)
      // Spend a while on the batch. A few batches take longer than the group waits before it moves a partition.
      await sleep(random.below(group !== undefined && random.next() < 0.02 ? 10_000 : 60))
      // Leave without committing the last batch in half of the cases; the next owner reads it again.
      if (--left === 0 && random.next() < 0.5) return
      while (group !== undefined && !(await commit(batch, reader, context, parts.log)));
      if (left === 0) return
    }
  } catch (error) {
    if (!ending.aborted && !(isTroupeError(error) && parts.shape.refusals.includes(error.code))) throw error
  }
}

function note(batch: RecordBatch, by: Pick<BatchRecord, 'reader' | 'isMember' | 'at'>, log: TopicLog): void {
  log.events.push({
    ...by,
    type: 'batch',
    partition: batch.partition,
    offset: Number(batch.records[0]?.offset ?? -1),
    contents: batch.records.map(({ payload }) => UTF8.decode(payload)),
  })
}

/** Commits a batch of records. Resolves to whether no further attempt is needed. */
async function commit(batch: RecordBatch, reader: string, { now }: ProgramContext, log: TopicLog): Promise<boolean> {
  const record = {
    type: 'commit' as const,
    reader,
    partition: batch.partition,
    next: Number(batch.records.at(-1)?.offset ?? -1) + 1,
    invokedAt: now(),
    returnedAt: Number.POSITIVE_INFINITY,
    outcome: 'unknown' as 'ok' | 'failed' | 'unknown',
  }
  log.events.push(record)
  const committed = await attempt(batch.commit({ timeout: CALL_MS }), 'FENCED', 'LEASE_LOST')
  record.returnedAt = now()
  record.outcome = committed.outcome
  if (committed.outcome === 'ok') return true
  if (committed.code === 'FENCED') log.coverage.reached('commit-fenced')
  return batch.lost.aborted || committed.code === 'FENCED'
}

/** Creates the program that publishes a last record, and waits until the group has committed everything. */
function auditorOf(shape: Shape, log: TopicLog): Program {
  return auditor(log, async (_, context) => {
    for (let number = 0; !(await publish(`probe.${number}`, 'key-0', context, { shape, log })); number++);
    while (!(await isCommitted(shape, log, context))) await context.sleep(200)
  })
}

/** Creates the program that records the announced owners and committed offsets of the group. */
function followerOf(shape: Shape, log: TopicLog): Program {
  return { name: 'follower', isSpared: true, run: (_, context) => follow(shape, log, context) }
}

async function follow({ topic }: Shape, log: TopicLog, { driver, ending }: ProgramContext): Promise<void> {
  const key = `${topic.name}/${GROUP}`
  const changes = driver.watches.watch(GROUP_MAP, { from: key, until: `${key}\0` }, { signal: ending })
  try {
    for await (const change of changes) {
      if (change.type !== 'set') continue
      const { generation, partitions } = decodeGroupState(new ByteReader(change.value))
      const owners = partitions.map(({ owner }) => owner)
      const committed = partitions.map((partition) => partition.committed ?? 0)
      log.events.push({ type: 'group', generation, owners, committed })
      log.coverage.reached('group-rebalanced')
    }
  } catch (error) {
    // Ignore the error COMPACTED: the checks do not need announcements that this watch has missed.
    if (!ending.aborted && !isTroupeError(error, 'COMPACTED')) throw error
  }
}

/** Returns whether the group has committed everything. If so, records its offsets. */
async function isCommitted({ topic }: Shape, log: TopicLog, context: ProgramContext): Promise<boolean> {
  const found = await attempt(context.driver.topicAdmin.groups(topic.name, { timeout: CALL_MS }))
  const group = found.outcome === 'ok' ? found.value.find((each) => each.group === GROUP) : undefined
  if (group === undefined || group.partitions.some(({ committed, end }) => committed < end)) return false
  for (const { partition, committed, end } of group.partitions) {
    log.events.push({ type: 'end', partition, committed: Number(committed), end: Number(end) })
  }
  return true
}
