/**
 * The `bookings` workload: each map is a room, and there is one for every sharding. A transaction scans a room, adds the
 * booking with the next number under a new key, and deletes the oldest. It reads no single key, so only the protection
 * of its range keeps two transactions from taking the same number. Meanwhile plain writes change notes in the same
 * range, and an operator moves keys.
 */

import type { MapDefinition } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Transaction } from '../../src/api/transaction/run.ts'
import { pick } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { checkSerializable, type Transacted } from './check/serializability.ts'
import { defineStrongMaps, Mover, OWNERS } from './strong-maps.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

/** A booking, or with the number 0 a note. */
interface Booking {
  /** The run that has written it. */
  readonly by: string
  readonly number: number
}

type Room = MapDefinition<Booking>

const ROOMS = defineStrongMaps<Booking>('bookings')
const CLERKS = 4
/** How many bookings a room keeps. */
const KEPT = 3
const CALL = { timeout: 5000 }
const MOVE_EVERY_MS: Millis = 1500
const NOTE = 'bob/note'

/** One run of a function. The history treats the bookings of a room as one key, whose value is the newest. */
interface Run extends Transacted {
  readonly reads: Record<string, string>
  readonly writes: Record<string, string>
  returnedAt: Millis
  outcome: Transacted['outcome']
  /** The sentences about the scans that no serial order explains. They count if the run commits. */
  readonly torn: string[]
}

interface Log {
  readonly runs: Run[]
  readonly working: Set<string>
  count: number
  isAudited: boolean
}

export function bookingsWorkload({ cluster, random, coverage }: WorkloadPorts): Workload {
  const log: Log = { runs: [], working: new Set(), count: 0, isAudited: false }
  const { working, runs } = log
  const pauseMs = pick(random, [40, 100, 300])
  const mover = new Mover(ROOMS, cluster.nodes)
  const move = async (context: ProgramContext, _: number, troupe: Troupe): Promise<void> => {
    const state = await mover.move(troupe, context.random)
    if (state !== undefined) coverage.reached(state)
  }
  const make = (context: ProgramContext, _: number, troupe: Troupe): Promise<boolean> =>
    new Clerk(troupe, context, log).act()
  const audit = async (troupe: Troupe, context: ProgramContext): Promise<void> => {
    for (const room of ROOMS) while (!(await new Clerk(troupe, context, log).book(room))) await context.sleep(200)
  }
  return {
    programs: [
      auditor(log, audit),
      ...Array.from({ length: CLERKS }, (_, at) => producer(`clerk-${at}`, { working, pauseMs, make })),
      producer('operator', { working, pauseMs: MOVE_EVERY_MS, make: move }),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...runs.flatMap(({ outcome, torn }) => (outcome === 'ok' ? torn : [])), ...checkSerializable(runs)],
    history: runs,
  }
}

/** Makes one call. The methods resolve with whether it has succeeded. */
class Clerk {
  readonly #troupe: Troupe
  readonly #context: ProgramContext
  readonly #log: Log
  readonly #invokedAt: Millis
  /** The run that may take effect. */
  #proposed: Run | undefined

  constructor(troupe: Troupe, context: ProgramContext, log: Log) {
    this.#troupe = troupe
    this.#context = context
    this.#log = log
    this.#invokedAt = context.now()
  }

  act(): Promise<boolean> {
    const { random } = this.#context
    const [room, other, drawn] = [pick(random, ROOMS), pick(random, ROOMS), random.below(10)]
    if (drawn < 3) return this.book(room)
    if (drawn < 6) return this.book(room, other)
    if (drawn < 8) return this.#transact((t, run) => Promise.all([room, other].map((each) => this.#scan(t, run, each))))
    const run = this.#newRun()
    run.writes[`the note of ${room.name}`] = run.id
    this.#propose(run)
    return this.#end(this.#troupe.map(room).set(NOTE, { by: run.id, number: 0 }, CALL))
  }

  /** @param witness a room that the transaction only reads */
  book(room: Room, witness?: Room): Promise<boolean> {
    return this.#transact(async (t, run) => {
      if (witness !== undefined) await this.#scan(t, run, witness)
      const bookings = await this.#scan(t, run, room)
      for (const { key } of bookings.slice(KEPT - 1)) t.delete(room, key)
      const number = (bookings[0]?.number ?? 0) + 1
      t.set(room, `${pick(this.#context.random, OWNERS)}/${run.id}`, { by: run.id, number })
      run.writes[room.name] = run.id
    })
  }

  /** Resolves with the bookings of a room, the newest first. */
  async #scan(t: Transaction, run: Run, room: Room): Promise<readonly (Booking & { readonly key: string })[]> {
    const { random } = this.#context
    const range = pick(random, [{}, { from: 'a', until: 'f' }, { limit: KEPT + 2 }])
    const entries = await t.scan(room, { ...range, reverse: random.below(2) === 0 })
    const bookings = entries.flatMap(({ key, value }) => (key === NOTE ? [] : { key, ...value }))
    const numbers = bookings.sort((one, other) => other.number - one.number).map(({ number }) => number)
    const [newest = 0] = numbers
    if (numbers.length !== Math.min(newest, KEPT) || numbers.some((number, at) => number !== newest - at))
      run.torn.push(`${run.id} has found the bookings ${numbers.join(', ')} in ${room.name}`)
    run.reads[room.name] = bookings[0]?.by ?? ''
    run.reads[`the note of ${room.name}`] = entries.find(({ key }) => key === NOTE)?.value.by ?? ''
    return bookings
  }

  #transact(use: (t: Transaction, run: Run) => Promise<unknown>): Promise<boolean> {
    const record = async (t: Transaction): Promise<void> => {
      this.#settle('failed')
      const run = this.#newRun()
      await use(t, run)
      this.#propose(run)
    }
    return this.#end(this.#troupe.transaction(record, CALL))
  }

  #newRun(): Run {
    const times = { invokedAt: this.#invokedAt, returnedAt: Number.POSITIVE_INFINITY }
    return {
      id: `${this.#context.name}.${++this.#log.count}`,
      reads: {},
      writes: {},
      torn: [],
      outcome: 'unknown',
      ...times,
    }
  }

  #propose(run: Run): void {
    this.#proposed = run
    this.#log.runs.push(run)
  }

  async #end(call: Promise<unknown>): Promise<boolean> {
    const { outcome } = await attempt(call)
    if (outcome !== 'unknown') this.#settle(outcome)
    return outcome === 'ok'
  }

  #settle(outcome: 'ok' | 'failed'): void {
    if (this.#proposed !== undefined) Object.assign(this.#proposed, { outcome, returnedAt: this.#context.now() })
    this.#proposed = undefined
  }
}
