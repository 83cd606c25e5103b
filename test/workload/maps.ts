/**
 * The `maps` workload: checks for every kind of map that the writes of a program keep their order, that no node hides
 * keys which it lacks, that a `clear` deletes a key once, and that a watch begins right after its cursor.
 */

import type { MapChange, MapWatchOptions, TroupeMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { FaultKind } from '../../src/testing/simulation/world/scenario.ts'
import { isEventual, type Kind, KindMap, LED_KINDS, ledMap, VALUE_KINDS } from './map-kinds.ts'
import { attempt, producer, type Workload, type WorkloadPorts } from './workload.ts'

const CALL = { timeout: 5000 }
/** A write with this timeout ends before its client has tried another node, so its only copy may arrive late. */
const HASTY = { timeout: 150 }
const ANCHOR = 'all/anchor'
/** A scan of a map with `sharding: 'hash-range'` costs 256 reads. */
const SCANNED: readonly Kind[] = ['hash', 'range', 'paxos', 'last-writer-wins']
const SCANNERS = 3
/** The faults after which a node still has all that it has shown, or is a new one. Others allow outdated answers. */
const STEADY: readonly FaultKind[] = ['replacement', 'pause', 'partition', 'network', 'stall', 'kill']
const REFILL_MS: Millis = 1
/** How many overwritten keys of each kind of map are read again. */
const REREAD_KEYS = 3

/** The writes of one program to a key, in the order of its calls; undefined stands for a deletion. */
interface Written {
  readonly kind: Kind
  readonly key: string
  readonly values: readonly (number | undefined)[]
}

interface Log {
  readonly events: object[]
  readonly broken: string[]
  readonly working: Set<string>
  /** The kinds of maps in which the key {@link ANCHOR} was written. */
  readonly anchored: Set<Kind>
  /** The scanners that have seen that key with a read that may be outdated, for each kind of map. */
  readonly seenBy: Map<Kind, Set<string>>
  /** Whether a key that all scanners have seen is on all nodes for good. */
  readonly isSteady: boolean
  /** For each kind of strong map, the last keys whose last write has followed one with an unknown outcome. */
  readonly overwritten: Map<Kind, readonly Written[]>
  /** The map that a program clears now, for which another one writes a key again and again. */
  cleared: ((troupe: Troupe) => TroupeMap<unknown>) | undefined
}

interface Step {
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly log: Log
  /** A text that no other step has. */
  readonly name: string
}

export function mapsWorkload({ scenario: { nodes, faults } }: WorkloadPorts): Workload {
  const isSteady = nodes <= SCANNERS && faults.every((fault) => STEADY.includes(fault))
  const [working, anchored] = [new Set<string>(), new Set<Kind>()]
  const tables = { working, anchored, seenBy: new Map(), overwritten: new Map() }
  const log: Log = { ...tables, events: [], broken: [], isSteady, cleared: undefined }
  const repeating = (program: string, pauseMs: Millis, make: (step: Step) => Promise<unknown>): Program =>
    producer(program, {
      working,
      pauseMs,
      make: (context, number, troupe) => make({ troupe, context, log, name: `${context.name}.${number}` }),
    })
  const scanner = (at: number): Program => repeating(`scanner-${at}`, 300, (step) => scanAll(step, `scanner-${at}`))
  const writer = (at: number): Program => repeating(`writer-${at}`, 50, burst)
  return {
    // Every second program uses one node. So each of three nodes has a scanner.
    programs: [
      writer(0),
      scanner(0),
      repeating('watcher', 500, resume),
      scanner(1),
      repeating('clearer', 1500, clear),
      scanner(2),
      repeating('refiller', 20, refill),
      writer(1),
      repeating('rereader', 1000, reread),
    ],
    needsAll: true,
    isDone: () => working.size === 0,
    judge: () => log.broken,
    history: log.events,
  }
}

/** Writes a new key of each kind of map several times without waiting. If the last write succeeds, it must count. */
async function burst(step: Step): Promise<void> {
  const { troupe, name } = step
  const { random, sleep } = step.context
  const key = `all/${name}`
  const gapMs = required([0, 5, 400][random.below(3)], 'a gap')
  const maps = VALUE_KINDS.map((kind) => new KindMap(troupe, kind, `written-${kind}`, random.next() < 0.2))
  const values = Array.from({ length: 2 + random.below(4) }, (_, at) => (random.next() < 0.3 ? undefined : at))
  const calls = maps.map((): ReturnType<typeof attempt<{ readonly token?: string }>>[] => [])
  const options = random.next() < 0.5 ? HASTY : CALL
  for (const value of values) {
    for (const [at, map] of maps.entries()) calls[at]?.push(attempt(map.write(key, value, options)))
    if (gapMs > 0) await sleep(random.next() * gapMs)
  }
  const check = async (map: KindMap, at: number): Promise<void> => {
    const ends = await Promise.all(calls[at] ?? [])
    const written = { kind: map.kind, key, values }
    if (isEventual(map.kind)) {
      const tokens = ends.flatMap((end) => (end.outcome === 'ok' ? (end.value.token ?? '') : []))
      // A token begins with the life of its node. Writes through different nodes count as simultaneous.
      const lives = new Set(tokens.map((token) => token.split('-')[0]))
      if (tokens.length === values.length && lives.size === 1) await expectLast(step, written, tokens.join('.'))
      return
    }
    if (ends.at(-1)?.outcome === 'ok') await expectLast(step, written)
    if (ends.some(({ outcome }) => outcome === 'unknown')) await overwrite(step, written)
  }
  await Promise.all(maps.map(check))
}

async function expectLast({ troupe, log }: Step, { kind, key, values }: Written, after?: string): Promise<void> {
  const options = after === undefined ? CALL : { ...CALL, after }
  const read = await attempt(new KindMap(troupe, kind, `written-${kind}`).read(key, options), 'CONFLICT')
  if (read.outcome !== 'ok') return
  const found = read.value.values
  log.events.push({ type: 'burst', kind, key, values, found })
  const isRight = values.at(-1) === undefined ? found.length === 0 : found.includes(values.at(-1))
  if (!isRight)
    log.broken.push(`${key} in a map of the kind ${kind} is [${found.join()}] after the writes [${values.join()}]`)
}

/** Writes a key once more, of whose earlier writes a node may still have a copy. */
async function overwrite({ troupe, context, log }: Step, { kind, key, values }: Written): Promise<void> {
  const value = context.random.next() < 0.5 ? undefined : values.length
  if ((await attempt(new KindMap(troupe, kind, `written-${kind}`).write(key, value, CALL))).outcome !== 'ok') return
  const earlier = log.overwritten.get(kind) ?? []
  log.overwritten.set(kind, [...earlier, { kind, key, values: [...values, value] }].slice(-REREAD_KEYS))
}

/** Reads the overwritten keys again and again, because a late copy of a write may arrive at any time. */
function reread(step: Step): Promise<unknown> {
  return Promise.all([...step.log.overwritten.values()].flat().map((written) => expectLast(step, written)))
}

/** Scans maps in which a key stays for ever. */
async function scanAll({ troupe, log }: Step, scanner: string): Promise<void> {
  const scan = async (kind: Kind): Promise<void> => {
    const map = new KindMap(troupe, kind, 'anchored')
    if (!log.anchored.has(kind) && (await attempt(map.write(ANCHOR, 1, CALL))).outcome !== 'ok') return
    log.anchored.add(kind)
    const isLocal = kind === 'hash'
    const seenBy = log.seenBy.get(kind) ?? new Set()
    log.seenBy.set(kind, seenBy)
    const isDue = isLocal || isEventual(kind) ? log.isSteady && seenBy.size === SCANNERS : true
    const keys = await attempt(map.keys({ timeout: 30_000, ...(isLocal ? { read: 'local' } : {}) }))
    if (keys.outcome !== 'ok') return
    if (keys.value.includes(ANCHOR)) seenBy.add(scanner)
    else if (isDue) log.broken.push(`${scanner} has found a map of the kind ${kind} empty`)
  }
  await Promise.all(SCANNED.map(scan))
}

/** Resolves with the changes of a watch, up to one of this key; with undefined if that one does not come. */
async function watchUntil(
  map: TroupeMap<unknown>,
  last: string,
  options: MapWatchOptions,
  { sleep }: ProgramContext,
): Promise<readonly MapChange<unknown>[] | undefined> {
  const over = new AbortController()
  void sleep(CALL.timeout).then(() => over.abort())
  const changes: MapChange<unknown>[] = []
  try {
    for await (const change of map.watch({ ...options, signal: over.signal }))
      if (changes.push(change) > 0 && change.key === last) return changes
  } catch (error) {
    if (!over.signal.aborted && !isTroupeError(error, 'COMPACTED')) throw error
  }
  return undefined
}

/** Takes a cursor from a watch of one key, and watches all keys from there. */
async function resume({ troupe, context, log, name }: Step): Promise<void> {
  const kind = LED_KINDS[context.random.below(LED_KINDS.length)] ?? 'hash'
  const map = ledMap(troupe, kind, `watched-${kind}`)
  const [before, own, after] = [`a/${name}`, `b/${name}`, `c/${name}`]
  const write = async (key: string): Promise<boolean> => (await attempt(map.set(key, 1, CALL))).outcome === 'ok'
  if (!(await write(before))) return
  const narrow = { range: { from: own, until: `${own}\0` }, onStanding: () => write(own) }
  const [first] = (await watchUntil(map, own, narrow, context)) ?? []
  if (first === undefined || !(await write(after))) return
  const keys = (await watchUntil(map, after, { from: first.cursor }, context))?.map(({ key }) => key) ?? []
  log.events.push({ type: 'resume', kind, name, keys })
  for (const key of keys.filter((one) => one === before || one === own))
    log.broken.push(`a watch of a map of the kind ${kind} has yielded ${key}, which was written before its cursor`)
}

/** Clears a new map once, and counts the deletions of a key that another program writes meanwhile. */
async function clear({ troupe, context, log, name }: Step): Promise<void> {
  const kind = LED_KINDS[context.random.below(LED_KINDS.length)] ?? 'hash'
  const open = (own: Troupe): TroupeMap<unknown> => ledMap(own, kind, name)
  const map = open(troupe)
  const onStanding = async (): Promise<void> => {
    log.cleared = open
    await context.sleep(100)
    await attempt(map.clear(CALL))
    await attempt(map.set(ANCHOR, 'end', CALL))
  }
  const changes = (await watchUntil(map, ANCHOR, { onStanding }, context)) ?? []
  log.cleared = undefined
  const deletions = changes.filter(({ type }) => type === 'delete').length
  log.events.push({ type: 'clear', kind, name, deletions })
  if (deletions > 1) log.broken.push(`one clear of a map of the kind ${kind} has deleted a key ${deletions} times`)
}

async function refill({ troupe, context, log }: Step): Promise<void> {
  const open = log.cleared
  const calls: Promise<unknown>[] = []
  for (let left = 100; left > 0 && open !== undefined && open === log.cleared; left--) {
    calls.push(attempt(open(troupe).set('all/refilled', left, CALL)))
    await context.sleep(REFILL_MS)
  }
  await Promise.all(calls)
}
