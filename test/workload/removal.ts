/**
 * The `removal` workload: work disappears while programs wait for it. Operators remove requests, messages expire, and
 * the retention overtakes a slow group. No program may take missing work for done, or miss it without being told.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const CALL = { timeout: 5000 } as const
const LONGEST_WORK_MS: Millis = 600
/** Few ids, so that requests and children meet messages that are done, dead or removed. */
const IDS = 6

const orders = defineQueue<string>('orders', { maxAttempts: 1, lease: 2000, single: true })
const reports = defineQueue<string>('reports')
const letters = defineQueue<number>('letters')
const events = defineTopic<number>('events', { partitions: 1, maxRecords: 30 })
const probe = defineMap('probe', { placement: 'probe' })

interface RemovalLog {
  readonly events: object[]
  /** The ids of the orders that a handler has finished. */
  readonly handled: Set<string>
  /** The offsets that the group has read, or of whose loss it was told. */
  readonly known: Set<number>
  /** The highest offset that the group has read. */
  readThrough: number
  readonly working: Set<string>
  readonly broken: string[]
  isAudited: boolean
}

type Act = (troupe: Troupe, context: ProgramContext, log: RemovalLog) => Promise<unknown>

export function removalWorkload(_ports: WorkloadPorts): Workload {
  const sets = { handled: new Set<string>(), known: new Set<number>(), working: new Set<string>() }
  const log: RemovalLog = { ...sets, events: [], broken: [], readThrough: -1, isAudited: false }
  const repeating = (name: string, pauseMs: Millis, act: Act): Program => {
    const program = producer(name, {
      working: log.working,
      pauseMs,
      make: (context, _number, troupe) => act(troupe, context, log),
    })
    return { name, run: (troupe, context) => served(troupe, context).then(() => program.run(troupe, context)) }
  }
  return {
    programs: [
      auditor(log, (troupe, context) => checkLists(troupe, context, log)),
      { name: 'worker', run: (troupe, context) => work(troupe, context, log) },
      ...[0, 1].map((at) => repeating(`caller-${at}`, 200, call)),
      repeating('operator', 500, remove),
      repeating('sender', 600, send),
      repeating('reader', 1000, read),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...log.broken, ...unreported(log)],
    history: log.events,
  }
}

/** Waits until the cluster serves. */
async function served(troupe: Troupe, { sleep, closing }: ProgramContext): Promise<void> {
  const ask = (): Promise<unknown> => troupe.transaction('probe', 'key', ({ get }) => get(probe, 'key'), CALL)
  while (!closing.aborted && (await attempt(ask())).outcome !== 'ok') await sleep(200)
}

async function work(troupe: Troupe, { random, sleep, closing }: ProgramContext, log: RemovalLog): Promise<void> {
  const workers = [
    troupe.queue(orders).work(async ({ id, value }, context) => {
      await sleep(random.below(LONGEST_WORK_MS))
      if (random.below(3) === 0) throw new Error('the handler fails')
      log.handled.add(id)
      context.result(value, { retention: '1h' })
    }),
    troupe.queue(reports).work(async ({ id }, context) => {
      for (const child of await context.childOutcomes())
        if (child.state === 'done' && child.result === undefined)
          log.broken.push(`flow ${id} was told that a child is done which no handler has finished`)
    }),
  ]
  while (!closing.aborted) await sleep(500)
  await Promise.all(workers.map((worker) => worker.close()))
}

/** Sends an order as a request, as a message whose result it asks for, or as the child of a flow. */
async function call(troupe: Troupe, { random }: ProgramContext, log: RemovalLog): Promise<void> {
  const queue = troupe.queue(orders)
  const deduplicate = { id: `order-${random.below(IDS)}`, window: 3000 }
  const way = random.below(3)
  if (way === 0) {
    await attempt(troupe.queue(reports).sendFlow('report', ({ send }) => send(orders, 'done', { deduplicate }), CALL))
    return
  }
  const ask = async (): Promise<unknown> => {
    if (way === 1) return queue.request('done', { ...CALL, deduplicate })
    const { id } = await queue.send('done', CALL)
    const result = await queue.result(id, CALL)
    return log.handled.has(id) ? result : undefined
  }
  const end = await attempt(ask(), 'NOT_FOUND', 'DEAD_LETTER')
  log.events.push(end)
  if (end.outcome === 'ok' && end.value !== 'done')
    log.broken.push('a call succeeded, but no handler has finished its message')
}

function remove(troupe: Troupe, { random }: ProgramContext): Promise<unknown> {
  const queue = troupe.queue(orders)
  const what = (['waiting', 'dead', 'all'] as const)[random.below(5)]
  if (what !== undefined) return attempt(queue.purge(what, CALL))
  return attempt(queue.remove({ deduplicate: `order-${random.below(IDS)}` }, CALL))
}

async function send(troupe: Troupe, { random }: ProgramContext): Promise<void> {
  const values = Array.from({ length: 1 + random.below(40) }, (_, at) => at)
  await attempt(troupe.topic(events).publishAll(values, CALL))
  await attempt(troupe.queue(letters).sendAll(values, random.below(2) === 0 ? CALL : { ...CALL, ttl: 1 }))
}

/** Reads one batch as a member of a group, and leaves the group again. */
async function read(troupe: Troupe, { closing }: ProgramContext, log: RemovalLog): Promise<void> {
  const { known } = log
  const batches = troupe.topic(events).subscribe({
    group: 'slow',
    signal: closing,
    onSkipped: ({ count, next }) => {
      for (let back = 1; back <= count; back++) known.add(Number(next) - back)
    },
  })
  try {
    for await (const batch of batches) {
      for (const { offset } of batch.records) known.add(Number(offset))
      log.readThrough = Math.max(log.readThrough, Number(batch.records.at(-1)?.offset ?? -1))
      await attempt(batch.commit(CALL), 'FENCED')
      return
    }
  } catch (error) {
    if (error !== closing.reason) throw error
  }
}

function unreported({ known, readThrough }: RemovalLog): readonly string[] {
  const passed = [...known].filter((offset) => offset <= readThrough)
  const missing = passed.length === 0 ? 0 : readThrough - Math.min(...passed) + 1 - passed.length
  return missing === 0 ? [] : [`a group has passed over ${missing} records without being told`]
}

/** Checks that each loop yields as many messages as the queue counts. */
async function checkLists(troupe: Troupe, { sleep }: ProgramContext, { broken }: RemovalLog): Promise<void> {
  const queue = troupe.queue(letters)
  const compare = async (): Promise<boolean> => {
    const before = await queue.stats(CALL)
    const listed = { waiting: await countOf(queue.peek(CALL)), dead: await countOf(queue.deadLetters(CALL)) }
    const after = await queue.stats(CALL)
    if (before.waiting !== after.waiting || before.dead !== after.dead) return false
    for (const state of ['waiting', 'dead'] as const)
      if (listed[state] !== after[state])
        broken.push(`a loop yielded ${listed[state]} of ${after[state]} ${state} messages`)
    return true
  }
  for (;;) {
    await sleep(500)
    const end = await attempt(compare())
    if (end.outcome === 'ok' && end.value) return
  }
}

async function countOf(values: AsyncIterable<unknown>): Promise<number> {
  let count = 0
  for await (const _ of values) count++
  return count
}
