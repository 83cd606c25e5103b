/**
 * The `watch` workload: writes a few keys while watches follow all or some of them, pause, resume, and sometimes fall too
 * far behind. A watch of a map without changes must never fall behind.
 */

import { isTroupeError } from '../../src/base/error.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Change, KeyRange } from '../../src/contract/contract.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { checkWatches, isWithin, type WatchEvent, type WatchRecord, type WriteRecord } from './check/watch.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const MAP = 'watched'
const QUIET_MAP = 'quiet'
const EVERYTHING = { from: '', until: '' }
/** The ranges of keys that the watchers watch, in turn. */
const RANGES = [EVERYTHING, { from: 'b', until: 'e' }]
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const WRITERS = 2
const WATCHERS = 3
const CALL_MS: Millis = 5000
const LONGEST_STAY_MS: Millis = 4000
const LONGEST_BREAK_MS: Millis = 6000
/** How long the auditor waits before it writes all keys again, unless every watch has shown them. */
const ROUND_MS: Millis = 1000
const TEXT = new TextEncoder()
const UTF8 = new TextDecoder()

interface Log {
  readonly events: WatchEvent[]
  readonly coverage: Coverage
  readonly working: Set<string>
  /** The current watch of each watcher, by the watcher's name. */
  readonly current: Map<string, WatchRecord>
  /** Promises that a program has seen broken. */
  readonly broken: string[]
  isAudited: boolean
}

export function watchWorkload({ scenario, random, coverage }: WorkloadPorts): Workload {
  const log: Log = { events: [], coverage, working: new Set(), current: new Map(), broken: [], isAudited: false }
  const pauseMs = 10 + random.below(200)
  const make = (context: ProgramContext, number: number): Promise<unknown> =>
    write(KEYS[context.random.below(KEYS.length)] ?? '', `${context.name}.${number}`, context, log)
  return {
    programs: [
      auditorOf(log),
      ...Array.from({ length: WRITERS }, (_, at) => producer(`writer-${at}`, { working: log.working, pauseMs, make })),
      ...Array.from({ length: WATCHERS }, (_, at) => watcherOf(`watcher-${at}`, RANGES[at % 2] ?? EVERYTHING, log)),
      // Watch from an old revision only without faults: after a restart from a snapshot, a leader lacks all older
      // changes.
      ...(scenario.faults.length === 0 ? [quietWatcherOf(log)] : []),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...log.broken, ...checkWatches(log.events)],
    history: log.events,
  }
}

async function write(key: string, content: string, context: ProgramContext, log: Log): Promise<boolean> {
  const { driver, random, now, closing } = context
  const value = random.next() < 0.2 && !closing.aborted ? '' : content
  const record: WriteRecord = { type: 'write', key, value, invokedAt: now(), outcome: 'unknown', revision: undefined }
  log.events.push(record)
  const { maps } = driver
  const options = { timeout: CALL_MS }
  const written = await attempt(
    value === '' ? maps.delete(MAP, key, options) : maps.set(MAP, key, TEXT.encode(value), options),
  )
  record.outcome = written.outcome
  if (written.outcome !== 'ok') return false
  const isChange = !('existed' in written.value) || written.value.existed === true
  if (isChange) record.revision = Number(written.value.revision)
  return true
}

/** Creates a program that watches for a while, and resumes after a break. After a kill it starts a new watch. */
function watcherOf(name: string, range: KeyRange, log: Log): Program {
  return {
    name,
    async run(_, context) {
      const { random, ending, closing, sleep } = context
      let cursor: string | undefined
      for (let number = 0; !ending.aborted; number++) {
        if (cursor === undefined) begin(name, { name: `${context.name}.${number}`, range }, log)
        const record = log.current.get(name)
        if (record === undefined) return
        cursor = await follow(record, cursor, context)
        if (record.end === 'compacted') log.coverage.reached('watch-compacted')
        await sleep(random.below(closing.aborted ? 100 : LONGEST_BREAK_MS))
      }
    },
  }
}

function begin(watcher: string, watch: Pick<WatchRecord, 'name' | 'range'>, log: Log): void {
  const before = log.current.get(watcher)
  if (before?.end === 'current') before.end = 'left'
  const record: WatchRecord = {
    type: 'watch',
    ...watch,
    stoodAt: Number.POSITIVE_INFINITY,
    end: 'current',
    changes: [],
  }
  log.current.set(watcher, record)
  log.events.push(record)
}

/** Watches until the watcher leaves. Resolves to the cursor of the watch; undefined if the watch cannot be resumed. */
async function follow(
  record: WatchRecord,
  from: string | undefined,
  { driver, random, ending, closing, now, sleep }: ProgramContext,
): Promise<string | undefined> {
  const leaving = new AbortController()
  void sleep(random.below(LONGEST_STAY_MS)).then(() => {
    if (!closing.aborted) leaving.abort()
  })
  const signal = AbortSignal.any([ending, leaving.signal])
  const onStanding = (): void => {
    record.stoodAt = Math.min(record.stoodAt, now())
  }
  let cursor = from
  try {
    const options = { signal, onStanding, ...(from === undefined ? {} : { from }) }
    for await (const change of driver.watches.watch(MAP, record.range, options)) {
      record.changes.push(changeOf(change))
      cursor = change.cursor
      // Leave sometimes when only a part of the changes that have arrived was read.
      if (!closing.aborted && random.next() < 0.05) break
    }
  } catch (error) {
    if (signal.aborted) return cursor
    if (!isTroupeError(error, 'COMPACTED')) throw error
    record.end = 'compacted'
    return undefined
  }
  return cursor
}

/** Creates a program that watches a map in which nothing changes, always from the same revision. */
function quietWatcherOf(log: Log): Program {
  return {
    name: 'quiet',
    isSpared: true,
    async run(_, { driver, random, closing, sleep }) {
      const { revision: from } = await driver.maps.set(QUIET_MAP, 'only', TEXT.encode('once'), {})
      while (!closing.aborted) {
        await sleep(random.below(LONGEST_BREAK_MS))
        const leaving = new AbortController()
        void sleep(500).then(() => leaving.abort())
        try {
          const changes = driver.watches.watch(QUIET_MAP, EVERYTHING, { from, signal: leaving.signal })
          for await (const { key } of changes) log.broken.push(`the quiet map showed a change of ${key}`)
        } catch (error) {
          if (!leaving.signal.aborted) log.broken.push(`the watch of a quiet map ended: ${String(error)}`)
        }
      }
    },
  }
}

function changeOf(change: Change): WatchRecord['changes'][number] {
  const value = change.type === 'set' ? UTF8.decode(change.value) : ''
  return { key: change.key, value, revision: Number(change.revision) }
}

/** Creates the program that writes all keys again and again, until every watch has shown one whole round. */
function auditorOf(log: Log): Program {
  return auditor(log, async (_, context) => {
    for (let round = 0; ; round++) {
      const values = KEYS.map((key) => `probe.${key}.${round}`)
      for (const [at, value] of values.entries()) {
        for (let again = 0; !(await write(KEYS[at] ?? '', `${value}.${again}`, context, log)); again++);
      }
      await context.sleep(ROUND_MS)
      const hasAll = ({ changes, range }: WatchRecord): boolean =>
        values.every(
          (value, at) =>
            !isWithin(KEYS[at] ?? '', range) || changes.some((change) => change.value.startsWith(`${value}.`)),
        )
      if ([...log.current.values()].every(hasAll)) return
    }
  })
}
