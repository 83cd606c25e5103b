/**
 * The `turns` workload: programs compete for two counters, which another one increments all the time. One of them has a
 * slow function. Their transactions, handlers and plain calls add notes to several keys of a queue and of a topic.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import { defineTopic, type PeekedRecords } from '../../src/api/message/topic.ts'
import type { HandlerContext } from '../../src/api/message/worker/handler.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Transaction } from '../../src/api/transaction/run.ts'
import { TroupeError } from '../../src/base/error.ts'
import { pick } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { checkTurns, type Line, MOST_RUNS, type Note, type NotedCall } from './check/turns.ts'
import { attempt, auditor, type Workload, type WorkloadPorts } from './workload.ts'

const HASHED = defineMap<number>('turns-hash')
const RANGED = defineMap<number>('turns-range', { sharding: 'range' })
const PARTITIONS = 3
/** Nobody consumes the notes. */
const NOTES = defineQueue<Note>('turns-notes')
const NEWS = defineTopic<Note>('turns-news', { partitions: PARTITIONS })
const TASKS = defineQueue<number>('turns-tasks', { lease: 5000, maxAttempts: 1000, retry: fixedDelay(100) })
const KEYS = ['a', 'b', 'c', 'd']
const LINES = KEYS.flatMap((key) => [`queue ${key}`, `topic ${key}`])

/** Enough keys for one in each of many shards. */
const SPREAD = Array.from({ length: 100 }, (_, at) => `spread-${at}`)

const RIVALS = 3
const SLOW_MS: Millis = 400
const INCREMENT_EVERY_MS: Millis = 80
const CALL = { timeout: 30_000 }
/** How long after the end of the faults all leaders and connections are back. */
const SETTLE_MS: Millis = 8000

interface Log {
  readonly calls: NotedCall[]
  readonly lines: Line[]
  readonly working: Set<string>
  readonly hasFaults: boolean
  isAudited: boolean
}

export function turnsWorkload({ scenario, random }: WorkloadPorts): Workload {
  const log: Log = { calls: [], lines: [], working: new Set(), hasFaults: scenario.faults.length > 0, isAudited: false }
  const pauseMs = pick(random, [20, 100, 300])
  return {
    programs: [
      auditor(log, (troupe, context) => audit(troupe, context, log)),
      ...Array.from({ length: RIVALS }, (_, at) => rival(`rival-${at}`, { pauseMs, isSlow: at === 0 }, log)),
      { name: 'counter', run: (troupe, context) => count(troupe, context, log) },
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => checkTurns(log.calls, log.lines),
    get history() {
      return [...log.calls, ...log.lines]
    },
  }
}

async function count(troupe: Troupe, { closing, random, sleep }: ProgramContext, { working }: Log): Promise<void> {
  while (!closing.aborted || working.size > 0) {
    await attempt(troupe.map(pick(random, [HASHED, RANGED])).increment('n', 1, CALL))
    await sleep(random.next() * 2 * INCREMENT_EVERY_MS)
  }
}

function rival(name: string, plan: { readonly pauseMs: Millis; readonly isSlow: boolean }, log: Log): Program {
  return {
    name,
    async run(troupe, context) {
      const { random, closing, sleep } = context
      const caller = new Caller(troupe, context, log)
      const workMs = plan.isSlow ? SLOW_MS : 0
      const done = new AbortController()
      log.working.add(name)
      // The calls begin once the cluster serves.
      const probe = (): Promise<unknown> => troupe.map(HASHED).increment(name, 1, CALL)
      while ((await attempt(probe())).outcome !== 'ok') await sleep(200)
      const worker = troupe.queue(TASKS).work((_, handler) => caller.handle(handler), { signal: done.signal })
      while (!closing.aborted) {
        await caller.act(workMs)
        await sleep(-plan.pauseMs * Math.log(1 - random.next()))
      }
      if (log.hasFaults) await sleep(SETTLE_MS)
      await caller.change(workMs, true)
      await caller.survey()
      done.abort()
      await worker.ended
      log.working.delete(name)
    },
  }
}

class Caller {
  readonly #troupe: Troupe
  readonly #context: ProgramContext
  readonly #log: Log

  constructor(troupe: Troupe, context: ProgramContext, log: Log) {
    this.#troupe = troupe
    this.#context = context
    this.#log = log
  }

  async act(workMs: Millis): Promise<void> {
    const { random } = this.#context
    const drawn = random.below(8)
    if (drawn < 2) await this.change(workMs)
    else if (drawn < 3) await this.#transact((t) => t.get(HASHED, 'n').then((value = 0) => 2 * value + 1))
    else if (drawn < 7) await this.#transact(async () => undefined)
    else await attempt(this.#troupe.queue(TASKS).send(1, CALL))
  }

  /** Adds 1 to both counters. */
  change(workMs: Millis, isCalm = false): Promise<void> {
    const change = async ({ get, set }: Transaction): Promise<number> => {
      const [one = 0, other = 0] = await Promise.all([get(HASHED, 'n'), get(RANGED, 'n')])
      if (workMs > 0) await this.#context.sleep(workMs)
      set(HASHED, 'n', one + 1)
      set(RANGED, 'n', other + 1)
      return 2 * (one + 1)
    }
    return this.#transact(change, isCalm)
  }

  /** Reads a counter and keys of all shards after the faults. A distant program cannot ask these shards in turn. */
  survey(): Promise<void> {
    return this.#transact(async ({ get }) => {
      const [value = 0] = await Promise.all(['n', ...SPREAD].map((key) => get(HASHED, key)))
      return 2 * value + 1
    }, true)
  }

  async handle(handler: HandlerContext): Promise<void> {
    const call = this.#begin(this.#someLines())
    addNotes(handler, call, { by: call.id })
    await this.#end(call, handler.commit())
    await this.#follow(call)
  }

  /** @param use resolves with the place of the transaction */
  async #transact(use: (t: Transaction) => Promise<number | undefined>, isCalm = false): Promise<void> {
    const call = this.#begin(this.#someLines(), isCalm)
    const run = async (t: Transaction): Promise<void> => {
      if (++call.runs > MOST_RUNS) throw new TroupeError('ABORTED', 'the transaction has run too often')
      const place = await use(t)
      addNotes(t, call, { by: call.id, ...(place !== undefined && { place }) })
    }
    await this.#end(call, this.#troupe.transaction(run, CALL))
    await this.#follow(call)
  }

  /** Sometimes adds a note with a plain call, right behind one of a commit. */
  async #follow({ lines }: NotedCall): Promise<void> {
    const { random } = this.#context
    if (random.below(2) === 0) return
    const line = pick(random, lines)
    const [call, options] = [this.#begin([line]), { key: keyOf(line), ...CALL }]
    const note = { by: call.id }
    const troupe = this.#troupe
    await this.#end(
      call,
      isQueue(line) ? troupe.queue(NOTES).send(note, options) : troupe.topic(NEWS).publish(note, options),
    )
  }

  #someLines(): readonly string[] {
    return [...new Set([0, 1, 2].map(() => pick(this.#context.random, LINES)))]
  }

  #begin(lines: readonly string[], isCalm = false): NotedCall {
    const { name, now } = this.#context
    const { calls, hasFaults } = this.#log
    const id = `${name}.${calls.length}`
    const call: NotedCall = {
      type: 'call',
      id,
      lines,
      begun: now(),
      ended: Number.POSITIVE_INFINITY,
      runs: 0,
      isCalm: isCalm || !hasFaults,
    }
    calls.push(call)
    return call
  }

  async #end(call: NotedCall, calling: Promise<unknown>): Promise<void> {
    const result = await attempt(calling, 'ABORTED', 'FENCED', 'LEASE_LOST')
    if (result.outcome === 'ok') call.ended = this.#context.now()
    else call.code = result.code
  }
}

function addNotes(to: Pick<Transaction, 'emit' | 'publish'>, { lines }: NotedCall, note: Note): void {
  for (const line of lines) {
    if (isQueue(line)) to.emit(NOTES, note, { key: keyOf(line) })
    else to.publish(NEWS, note, { key: keyOf(line) })
  }
}

function isQueue(line: string): boolean {
  return line.startsWith('queue')
}

function keyOf(line: string): string {
  return line.slice(line.indexOf(' ') + 1)
}

/** Reads all lines, once the last commits have reached their shards. */
async function audit(troupe: Troupe, { sleep }: ProgramContext, log: Log): Promise<void> {
  for (;;) {
    await sleep(SETTLE_MS / 2)
    const read = await attempt(linesOf(troupe))
    if (read.outcome !== 'ok') continue
    log.lines.push(...read.value)
    return
  }
}

async function linesOf(troupe: Troupe): Promise<readonly Line[]> {
  const notes = new Map(LINES.map((name) => [name, [] as Note[]]))
  for await (const { key, value } of troupe.queue(NOTES).peek({ state: 'waiting', ...CALL }))
    notes.get(`queue ${key}`)?.push(value as Note)
  for (let partition = 0; partition < PARTITIONS; partition++) {
    for (let from: bigint | undefined = 0n; from !== undefined;) {
      const records: PeekedRecords<Note> = await troupe.topic(NEWS).peek({ partition, from, ...CALL })
      for (const { key, value } of records) notes.get(`topic ${key}`)?.push(value)
      from = records.next
    }
  }
  return Array.from(notes, ([name, ofLine]) => ({ type: 'line', name, notes: ofLine }))
}
