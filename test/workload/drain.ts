/** The `drain` workload: workers drain and start again, with handlers that may take longer than the drain. */

import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { checkDrains, type DrainEvent, type DrainRecord, type JobRecord, type RunRecord } from './check/drain.ts'
import { attempt, auditor, producer, untilEmpty, type Workload, type WorkloadPorts } from './workload.ts'

/** The queue of the workload. Its lease is so long that the run fails if a drain does not return a message at once. */
const jobs = defineQueue<string>('drained', { order: 'none', lease: 600_000, maxAttempts: 10_000 })
const WORKERS = 2
const CALL_MS: Millis = 5000
/** The longest time that a handler takes once the faults are over. */
const CLOSING_WORK_MS: Millis = 50

interface Shape {
  readonly pauseMs: Millis
  readonly concurrency: number
  readonly prefetch: number
  /** The longest time that a handler takes. */
  readonly workMs: Millis
  /** The longest time that a worker runs before it drains. */
  readonly stayMs: Millis
  readonly timeoutMs: Millis
}

interface Log {
  readonly events: DrainEvent[]
  readonly coverage: Coverage
  readonly working: Set<string>
  isAudited: boolean
}

export function drainWorkload({ scenario, random, coverage }: WorkloadPorts): Workload {
  const shape = drawShape(random)
  const isQuiet = scenario.faults.every((fault) => fault === 'transfer')
  const log: Log = { events: [], coverage, working: new Set(), isAudited: false }
  const make = (context: ProgramContext, number: number, troupe: Troupe): Promise<unknown> =>
    send(`${context.name}.${number}`, troupe, log)
  return {
    programs: [
      auditorOf(log),
      producer('sender', { working: log.working, pauseMs: shape.pauseMs, make }),
      ...Array.from({ length: WORKERS }, (_, at) => workerOf(`worker-${at}`, shape, log)),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => checkDrains(log.events, isQuiet),
    history: log.events,
  }
}

function drawShape(random: SeededRandom): Shape {
  return {
    pauseMs: 10 + random.below(100),
    concurrency: 1 + random.below(6),
    prefetch: random.below(10),
    workMs: 20 + random.below(400),
    stayMs: 200 + random.below(3000),
    timeoutMs: random.next() < 0.5 ? random.below(300) : 5000,
  }
}

async function send(content: string, troupe: Troupe, log: Log): Promise<boolean> {
  const record: JobRecord = { type: 'job', content, outcome: 'unknown' }
  log.events.push(record)
  record.outcome = (await attempt(troupe.queue(jobs).send(content, { timeout: CALL_MS }))).outcome
  return record.outcome === 'ok'
}

function workerOf(name: string, shape: Shape, log: Log): Program {
  return {
    name,
    async run(troupe, context) {
      const { random, closing, ending, sleep } = context
      for (let number = 0; !ending.aborted; number++) {
        await workAndDrain(`${context.name}.${number}`, { troupe, context, shape, log })
        await sleep(random.below(closing.aborted ? 50 : 1000))
      }
    },
  }
}

interface Parts {
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly shape: Shape
  readonly log: Log
}

async function workAndDrain(name: string, { troupe, context, shape, log }: Parts): Promise<void> {
  const { random, sleep, now, closing } = context
  const { concurrency, prefetch, timeoutMs } = shape
  const worker = troupe.queue(jobs).work(
    async ({ value, attempt: count }) => {
      const run: RunRecord = {
        type: 'run',
        worker: name,
        content: value,
        attempt: count,
        at: now(),
        returnedAt: Number.POSITIVE_INFINITY,
      }
      log.events.push(run)
      // The run has a time limit at its end, which slow handlers could miss with a long queue.
      await sleep(random.below(closing.aborted ? Math.min(shape.workMs, CLOSING_WORK_MS) : shape.workMs))
      run.returnedAt = now()
    },
    { concurrency, prefetch, consumer: name },
  )
  await sleep(random.below(shape.stayMs))
  const record: DrainRecord = {
    type: 'drain',
    worker: name,
    concurrency,
    prefetch,
    timeoutMs,
    invokedAt: now(),
    returnedAt: Number.POSITIVE_INFINITY,
    finished: 0,
    abandoned: 0,
  }
  log.events.push(record)
  const { finished, released, abandoned } = await worker.drain({ timeout: timeoutMs })
  record.finished = finished
  record.abandoned = abandoned
  record.returnedAt = now()
  if (released > 0) log.coverage.reached('drain-released')
  if (abandoned > 0) log.coverage.reached('drain-abandoned')
}

function auditorOf(log: Log): Program {
  return auditor(log, async (troupe, context) => {
    for (let number = 0; !(await send(`probe.${number}`, troupe, log)); number++) await context.sleep(100)
    await untilEmpty(context, () => troupe.queue(jobs).stats({ timeout: CALL_MS }))
  })
}
