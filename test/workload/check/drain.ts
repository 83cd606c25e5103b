/**
 * Checks what draining workers report, and that a drain costs no message an attempt.
 */

import type { Millis } from '../../../src/base/time.ts'

export interface JobRecord {
  readonly type: 'job'
  readonly content: string
  outcome: 'ok' | 'failed' | 'unknown'
}

export interface RunRecord {
  readonly type: 'run'
  readonly worker: string
  readonly content: string
  readonly attempt: number
  readonly at: Millis
  /** When the handler returned; Infinity while it has not. */
  returnedAt: Millis
}

export interface DrainRecord {
  readonly type: 'drain'
  readonly worker: string
  readonly concurrency: number
  /** So many more messages may wait for their commits. Default 0. */
  readonly prefetch?: number
  readonly timeoutMs: Millis
  readonly invokedAt: Millis
  /** When the drain returned; Infinity while it has not. */
  returnedAt: Millis
  finished: number
  abandoned: number
}

export type DrainEvent = JobRecord | RunRecord | DrainRecord

/**
 * On a node's clock, a duration may pass in this share of its true length: clocks are slewed by 1/256 at most, and run
 * at speeds that differ by a twentieth.
 */
const TOLERANCE = 0.9
/** The time that a drain needs to return messages to the queue, beyond its timeout. */
const RETURN_MS: Millis = 1000

/**
 * Checks the history of draining workers. Returns a sentence for each broken promise. The queue must be empty at the
 * end.
 *
 * @param isQuiet whether nothing has failed, so that stricter promises apply. Leaderships may have moved.
 */
export function checkDrains(history: readonly DrainEvent[], isQuiet: boolean): readonly string[] {
  const runs = history.filter((event) => event.type === 'run')
  const drains = history.filter((event) => event.type === 'drain')
  const jobs = history.filter((event) => event.type === 'job')
  return [
    ...checkJobs(jobs, runs),
    ...drains.flatMap((drain) =>
      checkDrain(
        drain,
        runs.filter(({ worker }) => worker === drain.worker),
        isQuiet,
      ),
    ),
    ...(isQuiet ? checkCosts(runs, drains) : []),
  ]
}

function checkJobs(jobs: readonly JobRecord[], runs: readonly RunRecord[]): string[] {
  const outcomes = new Map(jobs.map(({ content, outcome }) => [content, outcome]))
  const done = new Set(runs.filter(({ returnedAt }) => Number.isFinite(returnedAt)).map(({ content }) => content))
  const strange = runs.filter(({ content }) => (outcomes.get(content) ?? 'failed') === 'failed')
  return [
    ...strange.map(({ content }) => `${content} was handled, and was not sent`),
    ...jobs
      .filter(({ content, outcome }) => outcome === 'ok' && !done.has(content))
      .map(({ content }) => `${content} was never handled to its end`),
  ]
}

function checkDrain(drain: DrainRecord, runs: readonly RunRecord[], isQuiet: boolean): string[] {
  const { worker, concurrency, prefetch = 0, timeoutMs, invokedAt, returnedAt, finished, abandoned } = drain
  if (!Number.isFinite(returnedAt)) return []
  const broken: string[] = []
  const late = runs.find(({ at }) => at > invokedAt)
  if (late !== undefined) broken.push(`${worker} began ${late.content} while it drained`)
  const open = runs.filter((run) => run.at <= invokedAt && run.returnedAt > invokedAt).length
  const left = runs.filter((run) => run.returnedAt > returnedAt).length
  const took = returnedAt - invokedAt
  const report = `${worker} reported ${finished} finished and ${abandoned} abandoned`
  if (finished + abandoned < open) broken.push(`${report}, and ${open} handlers were running`)
  if (finished + abandoned > concurrency + prefetch) broken.push(`${report}, with a concurrency of ${concurrency}`)
  if (abandoned < left) broken.push(`${report}, and ${left} handlers had not returned`)
  if (abandoned > 0 && took < timeoutMs * TOLERANCE) broken.push(`${report} after ${took} of ${timeoutMs} ms`)
  if (isQuiet && took > timeoutMs + RETURN_MS)
    broken.push(`${worker} took ${took} ms to drain, with a timeout of ${timeoutMs}`)
  return broken
}

/** Checks a run without faults: a message is delivered again only if a drain abandoned its handler, which is no attempt. */
function checkCosts(runs: readonly RunRecord[], drains: readonly DrainRecord[]): string[] {
  const ends = new Map(drains.map(({ worker, returnedAt }) => [worker, returnedAt]))
  const last = new Map<string, RunRecord>()
  return runs.flatMap((run) => {
    const { content, attempt } = run
    const before = last.get(content)
    last.set(content, run)
    if (attempt > 1) return [`${content} was delivered as attempt ${attempt}, and none had failed`]
    if (before === undefined || before.returnedAt > (ends.get(before.worker) ?? Number.POSITIVE_INFINITY)) return []
    return [`${content} was delivered again to ${run.worker} although ${before.worker} had finished it`]
  })
}
