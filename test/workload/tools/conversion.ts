/**
 * The `conversion` workload: operators convert a map between random kinds, cancel, stall and race each other. Then the
 * owner of the map ends the conversion, changes some keys, and goes on to a new map. In the end, each map must have its
 * acknowledged keys under one definition, and none under the other.
 */

import { catalogueOf, entryKey, isSameMap } from '../../../src/api/data/map/catalogue.ts'
import { knownMap } from '../../../src/api/data/map/definitions.ts'
import { defineMap, type MapDefinition } from '../../../src/api/data/map/map.ts'
import type { ConvertOptions } from '../../../src/api/runtime/conversion/convert.ts'
import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { isTroupeError, TroupeError } from '../../../src/base/error.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { NEED_ALL_NODES } from '../../../src/testing/simulation/world/scenario.ts'
import { type Audited, attempt, auditor, producer, type Workload, type WorkloadPorts } from '../workload.ts'
import { entriesOf, insist, PossibleValues, REFUSALS, stalling, stallSoon } from './shared.ts'

const OPERATORS = 3
const KEYS = 6
/** How long operators work on one map, at most. */
const ROUND_MS: Millis = 1500
/** How long the auditor waits until all nodes have the changes of eventually consistent maps. */
const SPREAD_MS: Millis = 10_000
const STOPPED = { stopped: true } as const

const KINDS = {
  hash: {},
  placed: { placement: 'shop' },
  range: { sharding: 'range' },
  directory: { sharding: 'directory' },
  paxos: { consensus: 'paxos' },
  eventual: { consistency: 'eventual', merge: 'last-writer-wins' },
} as const
type Kind = keyof typeof KINDS

/** The conversion of one map. */
interface Round {
  readonly from: MapDefinition<number>
  readonly to: MapDefinition<number>
  readonly values: PossibleValues
  /** Whether operators may begin the conversion. */
  isOpen: boolean
  hasMoved: boolean
}

interface Log extends Audited {
  readonly kinds: readonly Kind[]
  readonly rounds: Round[]
  readonly tools: WeakMap<ProgramContext, Troupe>
  readonly broken: string[]
  readonly history: object[]
}

export function conversionWorkload({ scenario }: WorkloadPorts): Workload {
  // A fault that destroys a disk may lose acknowledged keys of an eventually consistent map.
  const losesKeys = NEED_ALL_NODES.some((fault) => scenario.faults.includes(fault))
  const kinds = (Object.keys(KINDS) as Kind[]).filter((kind) => kind !== 'eventual' || !losesKeys)
  const log: Log = {
    kinds,
    rounds: [],
    tools: new WeakMap(),
    broken: [],
    history: [],
    working: new Set(),
    isAudited: false,
  }
  const { working } = log
  const owner = producer('owner', { working, pauseMs: 100, make: (...given) => own(log, ...given) })
  const operator = (_: unknown, at: number): Program =>
    producer(`operator-${at}`, { working, pauseMs: 150, make: (context) => operate(log, context) })
  return {
    programs: [
      auditor(log, (troupe, context) => audit(log, context, troupe)),
      { ...owner, isSpared: true },
      ...Array.from({ length: OPERATORS }, operator),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => log.broken,
    history: log.history,
  }
}

async function own(log: Log, context: ProgramContext, number: number, troupe: Troupe): Promise<void> {
  const { random, now, sleep } = context
  const kinds = [...log.kinds]
  const draw = (): MapDefinition<number> => {
    const [kind = 'hash'] = kinds.splice(random.below(kinds.length), 1)
    return defineMap(`map-${number}`, KINDS[kind] as object)
  }
  const round: Round = { from: draw(), to: draw(), values: new PossibleValues(), isOpen: false, hasMoved: false }
  const write = (map: MapDefinition<number>, at: number, value: number | undefined): Promise<unknown> => {
    const [handle, key] = [troupe.map(map), `t/${at}`]
    return round.values.write(key, value, value === undefined ? handle.delete(key) : handle.set(key, value))
  }
  await Promise.all(Array.from({ length: KEYS }, (_, at) => write(round.from, at, 0)))
  round.isOpen = true
  log.rounds.push(round)
  // Only a strong map may be written during its conversion.
  for (let [end, value] = [now() + random.next() * ROUND_MS, 1]; now() < end; await sleep(random.below(200)))
    if (knownMap(round.from).kind === 'strong')
      await write(round.from, random.below(KEYS), random.next() < 0.3 ? undefined : value++)
  round.isOpen = false
  const finishes = random.next() < 0.5
  await insist(context, () => end(round, troupe, finishes))
  const known = await insist(context, () => catalogueOf(troupe).get(entryKey('defined', round.to.name)))
  round.hasMoved = known?.value.some((map) => isSameMap(map, knownMap(round.to))) === true
  log.history.push({ from: knownMap(round.from), to: knownMap(round.to), hasMoved: round.hasMoved })
  const home = round.hasMoved ? round.to : round.from
  await Promise.all([write(home, 0, undefined), write(home, 1, undefined), write(home, 2, -1), write(home, KEYS, -1)])
}

/** Finishes or cancels the conversion, if it is under way. */
async function end({ from, to }: Round, troupe: Troupe, finishes: boolean): Promise<unknown> {
  try {
    return await troupe.cluster.convert(from, to, { ...STOPPED, cancel: !finishes })
  } catch (error) {
    if (isTroupeError(error, 'CONFLICT')) return troupe.cluster.convert(from, to, STOPPED)
    if (!isTroupeError(error, 'NOT_FOUND')) throw error
    return undefined
  }
}

/** Returns the Troupe of an operator, some of whose writes arrive late. */
function toolOf({ tools }: Log, context: ProgramContext): Troupe {
  const known = tools.get(context)
  if (known !== undefined) return known
  const { driver: steady, computer, random } = context
  const driver = {
    ...steady,
    maps: stalling(context, steady.maps, { mark: 0.03, convey: 0.01, set: 0.02 }),
    eventualMaps: stalling(context, steady.eventualMaps, { write: 0.1 }),
    registers: stalling(context, steady.registers, { set: 0.1, delete: 0.1 }),
  }
  const tool = createTroupe({ driver, clock: computer, scheduler: computer, random: random.fork() })
  tools.set(context, tool)
  return tool
}

async function operate(log: Log, context: ProgramContext): Promise<void> {
  const troupe = toolOf(log, context)
  const { random, name } = context
  const round = log.rounds.at(-1)
  if (round?.isOpen !== true) return
  const stop = new AbortController()
  const onProgress: ConvertOptions['onProgress'] = ({ phase }) => {
    // A run that has stored nothing yet cannot be fenced. It would be a new conversion, of a map that is in use.
    const isTooLate = phase === 'checking' && !round.isOpen
    if (isTooLate || random.next() < 0.1) stop.abort(new TroupeError('TIMEOUT', 'the operator has ended the command'))
    else if (random.next() < 0.05) stallSoon(context, 10)
  }
  const cancel = random.next() < 0.4
  if (random.next() < 0.2) stallSoon(context, 300)
  const options = { ...STOPPED, cancel, onProgress, signal: stop.signal }
  const result = await attempt(troupe.cluster.convert(round.from, round.to, options), ...REFUSALS)
  log.history.push({ name, map: round.from.name, cancel, ...result })
}

async function audit(log: Log, context: ProgramContext, troupe: Troupe): Promise<void> {
  await context.sleep(SPREAD_MS)
  const read = (map: MapDefinition<number>): Promise<ReadonlyMap<string, unknown>> =>
    insist(context, () =>
      entriesOf(troupe.map(map).scan()).catch((error: unknown) => {
        if (!isTroupeError(error, 'CONVERTED')) throw error
        return new Map()
      }),
    )
  for (const round of log.rounds) {
    // A late operator may have left a conversion that has copied nothing.
    await insist(context, () => end(round, troupe, false))
    const [home, other] = round.hasMoved ? [round.to, round.from] : [round.from, round.to]
    const nameOf = (map: MapDefinition<number>): string => `the ${knownMap(map).kind} map ${map.name}`
    log.broken.push(...round.values.judge(nameOf(home), await read(home)))
    const left = [...(await read(other)).keys()].filter((key) => !round.values.isInDoubt(key))
    if (left.length > 0) log.broken.push(`${nameOf(other)} is not in use, and has the keys ${left.join(' ')}`)
  }
}
