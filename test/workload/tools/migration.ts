/**
 * The `migration` workload: operators migrate all data to a second cluster and back, cancel, stall and race each other,
 * while a program writes keys and sends messages. In the end, one cluster must have each acknowledged key and message,
 * and a queue that is not paused. The other one must have moved, or be empty.
 */

import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { isEqual } from '../../../src/api/runtime/migration/digest.ts'
import { EngineMove } from '../../../src/api/runtime/migration/engine-move.ts'
import { amountsOf } from '../../../src/api/runtime/migration/plan.ts'
import type { Side } from '../../../src/api/runtime/migration/side.ts'
import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { messageOf } from '../../../src/base/error.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { MigrationMark } from '../../../src/contract/contract.ts'
import type { NativeDriver } from '../../../src/native/client/native.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { QUIET } from '../../../src/testing/simulation/world/scenario.ts'
import {
  type Attempt,
  type Audited,
  attempt,
  auditor,
  producer,
  type Workload,
  type WorkloadPorts,
} from '../workload.ts'
import { entriesOf, insist, PossibleValues, REFUSALS, stalling, stallSoon } from './shared.ts'

const OPERATORS = 3
const KEYS = 8
const CALL = { timeout: 3000 } as const
const ABSENCE_MS: Millis = 500
const MAPS = [defineMap<number>('plain'), defineMap<number>('sorted', { sharding: 'range' })] as const
const jobs = defineQueue<number>('jobs')

interface Engine extends Side {
  readonly driver: NativeDriver
  readonly troupe: Troupe
}
type Engines = readonly [Engine, Engine]

interface Log extends Audited {
  readonly second: SimulatedCluster
  readonly engines: WeakMap<ProgramContext, Engines>
  readonly maps: readonly { readonly map: (typeof MAPS)[number]; readonly values: PossibleValues }[]
  /** Whether each message is in the queue, by its number. */
  readonly sent: PossibleValues
  /** Whether the writer uses the second cluster. */
  isInSecond: boolean
  /** Operators wait for the first message, because two empty clusters could each become the target of the other. */
  hasData: boolean
  readonly broken: string[]
  readonly history: object[]
}

export function migrationWorkload({ cluster, scenario }: WorkloadPorts): Workload {
  const second = cluster.beside({
    ...scenario,
    seed: 2 * scenario.seed,
    nodes: 1,
    shards: 2,
    faults: [],
    network: QUIET,
  })
  const log: Log = {
    second,
    engines: new WeakMap(),
    maps: MAPS.map((map) => ({ map, values: new PossibleValues() })),
    sent: new PossibleValues(),
    isInSecond: false,
    hasData: false,
    broken: [],
    history: [],
    working: new Set(),
    isAudited: false,
  }
  const { working } = log
  const writer = producer('writer', {
    working,
    pauseMs: 150,
    make: (context, number, troupe) => write(log, context, number, enginesOf(log, context, troupe)),
  })
  const operator = (_: unknown, at: number): Program =>
    producer(`operator-${at}`, {
      working,
      pauseMs: 1000,
      make: (context, __, troupe) => operate(log, context, enginesOf(log, context, troupe)),
    })
  return {
    programs: [
      auditor(log, (troupe, context) => audit(log, context, enginesOf(log, context, troupe))),
      { ...writer, isSpared: true },
      ...Array.from({ length: OPERATORS }, operator),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [
      ...log.broken,
      ...(second.failure === undefined ? [] : [`in the second cluster, ${messageOf(second.failure)}`]),
    ],
    history: log.history,
  }
}

/** Connects a program to the second cluster at its first call. */
function enginesOf({ engines, second }: Log, context: ProgramContext, troupe: Troupe): Engines {
  const known = engines.get(context)
  if (known !== undefined) return known
  const { computer, random } = context
  const driver = second.connect(computer, second.nodes)
  const other = createTroupe({ driver, clock: computer, scheduler: computer, random: random.fork() })
  const both = [
    { label: 'the first cluster', driver: context.driver, troupe },
    { label: 'the second cluster', driver, troupe: other },
  ] as const
  engines.set(context, both)
  return both
}

async function write(log: Log, { random }: ProgramContext, number: number, engines: Engines): Promise<void> {
  const { troupe, label } = engines[log.isInSecond ? 1 : 0]
  const chosen = log.hasData ? log.maps[random.below(log.maps.length + 1)] : undefined
  const [key, value] = [`k${random.below(KEYS)}`, random.next() < 0.3 ? undefined : number]
  const change = ({ map, values }: Log['maps'][number]): Promise<Attempt<unknown>> =>
    values.write(
      key,
      value,
      value === undefined ? troupe.map(map).delete(key, CALL) : troupe.map(map).set(key, value, CALL),
    )
  const result = await (chosen
    ? change(chosen)
    : log.sent.write(`${number}`, 1, troupe.queue(jobs).send(number, { ...CALL, key: `${number}` })))
  log.history.push({ label, number, outcome: result.outcome })
  if (result.outcome === 'ok') log.hasData = true
  else if (result.code === 'MIGRATED') log.isInSecond = !log.isInSecond
}

async function operate(log: Log, context: ProgramContext, engines: Engines): Promise<void> {
  const { random, name, closing } = context
  if (!log.hasData) return
  const action = (['run', 'run', 'run', 'prepare', 'cancel', 'cancel'] as const)[random.below(6)]
  const sides = log.isInSecond === random.next() < 0.85 ? reversed(engines) : engines
  if (random.next() < 0.2) stallSoon(context, 1000)
  if (random.next() < 0.05 && !closing.aborted) restartSoon(log.second, random.next() * ABSENCE_MS)
  const act = async (): Promise<unknown> => {
    const move = await moveOf(context, [unsteady(context, sides[0]), unsteady(context, sides[1])])
    const { state } = move.marks.mark
    if (action === 'cancel') return (state === 'open' || state === 'frozen') && move.cancel()
    if (!move.hasMoved) await move.check()
    const { comparisons, pauseMs } = await move.run(action === 'prepare')
    for (const { what } of comparisons.filter((one) => !isEqual(one))) log.broken.push(`${name} found other ${what}`)
    return pauseMs
  }
  log.history.push({ name, action, from: sides[0].label, ...(await attempt(act(), ...REFUSALS)) })
}

function unsteady(context: ProgramContext, { driver, label }: Engine): Side {
  const migration = stalling(context, driver.migration, { marks: 0.02, mark: 0.03, load: 0.02, pause: 0.2 })
  return { label, driver: Object.create(driver, { migration: { value: migration } }) }
}

function restartSoon(cluster: SimulatedCluster, delay: Millis): void {
  const { queue, nodes } = cluster
  for (const node of nodes) {
    queue.at(queue.now() + delay, () => cluster.crash(node))
    queue.at(queue.now() + delay + ABSENCE_MS, () => cluster.restart(node))
  }
}

function moveOf({ computer, random }: ProgramContext, [source, target]: readonly [Side, Side]): Promise<EngineMove> {
  return EngineMove.read({ clock: computer, scheduler: computer, random, source, target, call: {}, onProgress() {} })
}

function reversed([one, other]: Engines): Engines {
  return [other, one]
}

async function stateOf({ driver }: Engine): Promise<MigrationMark['state']> {
  return (await driver.migration.marks({})).get('engine')?.state ?? 'open'
}

/** Cancels the last migration, or finishes it if that is too late. Returns the engine that has the data, and the other. */
async function settle(context: ProgramContext, engines: Engines): Promise<Engines> {
  const [first, second] = await Promise.all(engines.map(stateOf))
  const sides = first === 'filling' || (first === 'moved' && second !== 'filling') ? reversed(engines) : engines
  const move = await moveOf(context, sides)
  await (move.hasMoved ? move.run(false) : move.cancel())
  return move.hasMoved ? reversed(sides) : sides
}

async function audit(log: Log, context: ProgramContext, engines: Engines): Promise<void> {
  const [{ troupe, driver, label }, other] = await insist(context, () => settle(context, engines))
  for (const { map, values } of log.maps)
    log.broken.push(
      ...values.judge(`${map.name} in ${label}`, await insist(context, () => entriesOf(troupe.map(map).scan()))),
    )
  const count = async (): Promise<ReadonlyMap<string, number>> => {
    const copies = new Map<string, number>()
    for await (const { key } of driver.messages.peek(jobs.name, 'waiting', { limit: Number.POSITIVE_INFINITY }))
      copies.set(key, (copies.get(key) ?? 0) + 1)
    return copies
  }
  log.broken.push(...log.sent.judge(`the counted messages in ${label}`, await insist(context, count)))
  if ((await insist(context, () => troupe.queue(jobs).stats())).isPaused)
    log.broken.push(`the queue in ${label} is paused`)
  const state = await insist(context, () => stateOf(other))
  const amounts = await insist(context, () => amountsOf(other, {}))
  if (state !== 'moved' && (state !== 'open' || Object.values(amounts).some((amount) => amount > 0)))
    log.broken.push(`${other.label} is not in use, is ${state}, and has ${JSON.stringify(amounts)}`)
}
