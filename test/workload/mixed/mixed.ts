/**
 * The `mixed` workload: makes random calls of all kinds on a few names, to find bugs in unusual combinations of
 * features. It checks only what holds for every call: errors have an expected code, and every call returns. The
 * comparison with the memory driver (`run/differing.ts`) checks the answers.
 */

import { type ErrorCode, isTroupeError } from '../../../src/base/error.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import type { Workload, WorkloadPorts } from '../workload.ts'
import { Actor, Consumers, Habits, Memories } from './actor.ts'
import { show } from './show.ts'
import { Nonces } from './things.ts'
import { act } from './troupe-calls.ts'

const PROGRAMS = 4
/** The longest time that `act` takes to make one call or a few. Calls that wait give up after three seconds. */
const CALL_MS: Millis = 60_000
/** Error codes that neither calls nor faults may cause. */
const UNEXPECTED: readonly ErrorCode[] = ['INTERNAL', 'DATA_DAMAGED', 'VERSION_SKEW', 'WRONG_CLUSTER']
/** Error codes with which no worker, subscription, watch or observer may end. */
const PASSING: readonly ErrorCode[] = ['NO_QUORUM', 'UNREACHABLE', 'OVERLOADED', 'TIMEOUT']

interface CallRecord {
  readonly type: 'call'
  readonly program: string
  readonly at: Millis
  text: string
  end: string
}

interface Log {
  readonly calls: CallRecord[]
  readonly broken: string[]
  readonly unexpected: readonly ErrorCode[]
  readonly nonces: Nonces
  readonly habits: Habits
  readonly memories: Memories
  readonly working: Set<string>
  readonly pauseMs: Millis
}

export function mixedWorkload({ random, scenario }: WorkloadPorts): Workload {
  const pauseMs = 10 + random.below(150)
  const log: Log = {
    calls: [],
    broken: [],
    // Count UNSUPPORTED as unexpected only without faults: a new cluster supports all calls once all of its nodes have
    // met.
    unexpected: scenario.faults.length === 0 ? [...UNEXPECTED, 'UNSUPPORTED'] : UNEXPECTED,
    nonces: new Nonces(),
    habits: new Habits(random.below(2 ** 32)),
    memories: new Memories(),
    working: new Set(),
    pauseMs,
  }
  return {
    programs: Array.from({ length: PROGRAMS }, (_, at) => programOf(`program-${at}`, log)),
    isDone: () => log.working.size === 0,
    judge: () => [...log.broken, ...log.nonces.judge()],
    history: log.calls,
  }
}

function programOf(name: string, log: Log): Program {
  return {
    name,
    isTraced: true,
    async run(troupe, context) {
      // Ask for spans for a while, because programs make spans only while somebody collects them.
      const endSpans = context.driver.spans?.collect(() => {})
      const { random, closing, ending, sleep, now } = context
      log.working.add(name)
      const note = (text: string, value?: unknown): void => noted(log, context, text, value)
      const { memories, habits } = log
      const consumers = new Consumers(true)
      const broken = (text: string): void => void log.broken.push(`${context.name}: ${text}`)
      const actor = new Actor({ troupe, memories, consumers, habits, now, sleep, ending, note, broken }, random)
      while (!closing.aborted) {
        await callOnce(actor.drawing(random.fork()), context, log)
        await sleep(-log.pauseMs * Math.log(1 - random.next()))
      }
      log.working.delete(name)
      endSpans?.()
      await troupe.drain({ timeout: 1000 })
      await Promise.all(actor.background)
    },
  }
}

async function callOnce(actor: Actor, context: ProgramContext, log: Log): Promise<void> {
  const record: CallRecord = { type: 'call', program: context.name, at: context.now(), text: '', end: 'open' }
  log.calls.push(record)
  const begun = context.now()
  try {
    const answer = await act(actor)
    record.end = show(answer)
    log.nonces.see(answer, `the answer to ${context.name}: ${record.text}`)
  } catch (error) {
    const call = `${context.name}: ${record.text}`
    record.end = show(error)
    judge(log, call, error)
    log.nonces.failed(actor.nonces, call, error)
  }
  const took = context.now() - begun
  if (took > CALL_MS && !context.closing.aborted) log.broken.push(`${record.text} took ${Math.round(took)} ms`)
}

function noted(
  { calls, broken, unexpected, nonces }: Log,
  { name, now }: ProgramContext,
  text: string,
  value: unknown,
): void {
  if (value === undefined) {
    const record = calls.findLast((call) => call.program === name)
    if (record !== undefined) record.text = text
    return
  }
  calls.push({ type: 'call', program: name, at: now(), text, end: show(value) })
  nonces.see(value, text)
  if (!(value instanceof Error)) return
  judge({ broken, unexpected }, `${name}: ${text}`, value)
  // Report outages and overload too, because background work must survive them.
  if (isTroupeError(value, ...PASSING)) broken.push(`${name}: ${text} by ${value.code}, which passes`)
}

function judge({ broken, unexpected }: Pick<Log, 'broken' | 'unexpected'>, what: string, error: unknown): void {
  if (isTroupeError(error) && !unexpected.includes(error.code)) return
  broken.push(`${what}: ${isTroupeError(error) ? `${error.code}: ` : ''}${String(error)}`)
}
