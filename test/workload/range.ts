/**
 * The `range` workload: programs add tokens to the values of a range-sharded map, read and scan it, while an operator
 * splits and merges its shards at random keys. Other maps whose shards have intervals of keys use it too.
 */

import { defineMap, type MapDefinition } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { checkRange, type RangeEvent, type Watching } from './check/range.ts'
import { type Attempt, attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const ADDERS = 4
const KEYS = 40
/** Each split adds a group with replicas, which the simulation has to run. */
const MOST_SPLITS = 3
export const CALL_MS: Millis = 3000
const SPLIT_EVERY_MS: Millis = 1000

const lists = defineMap<readonly string[]>('lists', { sharding: 'range' })

/** The maps of a workload, and what an operator does with their shards. */
export interface Scheme {
  readonly maps: readonly MapDefinition<readonly string[]>[]
  /** The key with a number below {@link KEYS}. */
  readonly keyAt: (number: number) => string
  /** Changes the shards during the faults. */
  disturb(troupe: Troupe, context: ProgramContext, log: Log): Promise<void>
  /** Changes the shards after the faults. Returns whether that has succeeded. */
  settle(troupe: Troupe, context: ProgramContext, log: Log): Promise<boolean>
}

const splits: Scheme = {
  maps: [lists],
  keyAt,
  disturb: reshape,
  settle: async (troupe) =>
    (await attempt(troupe.cluster.split(lists, keyAt(KEYS), { timeout: CALL_MS }))).outcome === 'ok',
}

interface Log {
  readonly scheme: Scheme
  readonly events: RangeEvent[]
  readonly working: Set<string>
  readonly coverage: Coverage
  /** Padding that makes the copy of a range take several steps. */
  readonly padding: string
  /** The keys at which the operator has split the map. */
  readonly borders: string[]
  isAudited: boolean
}

export function rangeWorkload(ports: WorkloadPorts): Workload {
  return orderedWorkload(ports, splits)
}

export function orderedWorkload({ random, coverage }: WorkloadPorts, scheme: Scheme): Workload {
  const padding = 'x'.repeat(random.below(2) * 10_000)
  const log: Log = { scheme, events: [], working: new Set(), coverage, padding, borders: [], isAudited: false }
  const { working } = log
  const pauseMs = 5 + random.below(150)
  return {
    programs: [
      auditorOf(log),
      watcherOf(log),
      ...Array.from({ length: ADDERS }, (_, at) =>
        producer(`adder-${at}`, {
          working,
          pauseMs,
          make: (context, number, troupe) => use(troupe, context, log, `${context.name}.${number}`),
        }),
      ),
      producer('operator', {
        working,
        pauseMs: SPLIT_EVERY_MS,
        make: (context, _, troupe) => scheme.disturb(troupe, context, log),
      }),
    ],
    isDone: () => log.isAudited,
    judge: () => checkRange(log.events),
    history: log.events,
  }
}

function keyAt(number: number): string {
  return `k${String(number).padStart(2, '0')}`
}

/** The entry with a number, and its name, which differs from those of other maps. */
function entryOf(
  { maps, keyAt }: Scheme,
  number: number,
): { readonly map: MapDefinition<readonly string[]>; readonly key: string; readonly name: string } {
  const map = maps[Math.floor((number * maps.length) / KEYS)] ?? lists
  const key = keyAt(number)
  return { map, key, name: nameOf(map, key) }
}

function nameOf(map: MapDefinition<unknown>, key: string): string {
  return `${map.name} ${key}`
}

async function use(troupe: Troupe, context: ProgramContext, log: Log, token: string): Promise<void> {
  const { random } = context
  const number = random.below(KEYS)
  const choice = random.next()
  if (choice < 0.05) await scan(troupe, context, log)
  else if (choice < 0.3) await read(number, troupe, context, log)
  else await add(number, token, { troupe, context, log })
}

interface Place {
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly log: Log
}

async function add(number: number, token: string, { troupe, context, log }: Place): Promise<boolean> {
  const { map, key, name } = entryOf(log.scheme, number)
  const begun = context.now()
  const change = (tokens: readonly string[] = [log.padding]): readonly string[] => [...tokens, token]
  const event = { type: 'add', key: name, token, begun } as const
  // A program that is killed meanwhile leaves this entry without an outcome.
  const at = log.events.push({ ...event, ended: Number.POSITIVE_INFINITY, outcome: 'unknown' }) - 1
  const outcome = await outcomeOf(troupe.map(map).update(key, change, { timeout: CALL_MS }), troupe, log)
  log.events[at] = { ...event, ended: context.now(), outcome }
  return outcome === 'ok'
}

/** Asks for the outcome of a write that got no answer. */
async function outcomeOf(write: Promise<unknown>, troupe: Troupe, { coverage }: Log): Promise<Attempt<0>['outcome']> {
  let id = ''
  const noted = write.catch((error: unknown) => {
    if (isTroupeError(error, 'OUTCOME_UNKNOWN')) id = String(error.details.operationId)
    throw error
  })
  const { outcome } = await attempt(noted)
  if (outcome !== 'unknown' || id === '') return outcome
  coverage.reached('outcome-unknown')
  const answer = await attempt(troupe.outcome(id, { timeout: CALL_MS }))
  if (answer.outcome !== 'ok' || answer.value === 'unknown') return 'unknown'
  coverage.reached('outcome-learned')
  return answer.value === 'committed' ? 'ok' : 'failed'
}

async function read(number: number, troupe: Troupe, { now }: ProgramContext, log: Log): Promise<boolean> {
  const { map, key, name } = entryOf(log.scheme, number)
  const begun = now()
  const found = await attempt(troupe.map(map).get(key, { timeout: CALL_MS }))
  if (found.outcome !== 'ok') return false
  log.events.push({ type: 'read', key: name, tokens: found.value?.value ?? [], begun, ended: now() })
  return true
}

async function scan(troupe: Troupe, { now }: ProgramContext, { events, scheme }: Log): Promise<boolean> {
  const begun = now()
  const keys: string[] = []
  const scanned = async (): Promise<void> => {
    for (const map of scheme.maps)
      for await (const { key } of troupe.map(map).scan({ timeout: CALL_MS })) keys.push(nameOf(map, key))
  }
  if ((await attempt(scanned())).outcome !== 'ok') return false
  events.push({ type: 'scan', keys, begun, ended: now() })
  return true
}

/** Splits a shard, or undoes an earlier split. */
async function reshape(troupe: Troupe, { random }: ProgramContext, { borders, coverage }: Log): Promise<void> {
  const call = { timeout: CALL_MS }
  const [border] = random.below(MOST_SPLITS) < borders.length ? borders.splice(random.below(borders.length), 1) : []
  if (border !== undefined) {
    const { outcome } = await attempt(troupe.cluster.merge(lists, border, call), 'NOT_FOUND')
    if (outcome === 'ok') coverage.reached('range-merged')
    return
  }
  // The key lies between two others, or is one of them.
  const key = `${keyAt(random.below(KEYS))}${random.next() < 0.5 ? '' : 'a'}`
  borders.push(key)
  const { outcome } = await attempt(troupe.cluster.split(lists, key, call), 'NOT_FOUND')
  if (outcome === 'ok') coverage.reached('range-split')
}

/** Creates the program that watches the first map. It begins again whenever it has fallen too far behind. */
function watcherOf({ scheme, events }: Log): Program {
  const [map = lists] = scheme.maps
  return {
    name: 'watcher',
    async run(troupe, { closing: signal, sleep }) {
      while (!signal.aborted) {
        const changes: Watching['changes'] = []
        events.push({ type: 'watch', changes })
        try {
          for await (const change of troupe.map(map).watch({ signal }))
            changes.push({ key: change.key, tokens: change.type === 'set' ? change.value.length : 0 })
        } catch (error) {
          if (!signal.aborted && !isTroupeError(error)) throw error
          await sleep(100)
        }
      }
    },
  }
}

/** Checks after the faults that all splits end, and that all keys can be written, read and scanned. */
function auditorOf(log: Log): Program {
  return auditor(log, async (troupe, context) => {
    const place = { troupe, context, log }
    const until = async (call: (attempt: number) => Promise<boolean>): Promise<void> => {
      for (let number = 0; !(await call(number)); number++) await context.sleep(100)
    }
    for (let at = 0; at < KEYS; at++) await until((number) => add(at, `probe-${at}.${number}`, place))
    await until(() => log.scheme.settle(troupe, context, log))
    // Writes of unknown outcome can still happen.
    await context.sleep(CALL_MS)
    await until(() => scan(troupe, context, log))
    for (let at = 0; at < KEYS; at++) await until(() => read(at, troupe, context, log))
  })
}
