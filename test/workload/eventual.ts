/**
 * The `eventual` workload: programs change eventually consistent maps through all nodes, also through isolated ones. At
 * the end counters must be exact, no deleted, cleared or expired key may have returned, and a watch must have
 * missed nothing.
 */

import { crdt } from '../../src/api/data/crdt/catalogue.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { checkEventual, type EventualEvent } from './check/eventual.ts'
import { endingPrograms, readEnded } from './eventual-ending.ts'
import {
  type Attempt,
  attempt,
  auditor,
  hasSteppedClocks,
  producer,
  type Workload,
  type WorkloadPorts,
} from './workload.ts'

const WRITERS = 5
const KEYS = ['a', 'b', 'c']
const CALL_MS: Millis = 3000
/** How long the auditor waits for the changes of all nodes. */
const AUDIT_MS: Millis = 60_000

const values = defineMap<number>('values', { consistency: 'eventual', merge: 'last-writer-wins' })
const tallies = defineMap('tallies', {
  consistency: 'eventual',
  merge: crdt.object({ sum: crdt.counter(), seen: crdt.set<string>() }),
})

interface Log {
  readonly events: EventualEvent[]
  readonly working: Set<string>
  /** The newest tokens of each writer: one for its last addition, and one for all its other changes. */
  readonly tokens: Map<string, string>
  /** Whether nodes may lose writes together with their disks. */
  readonly mayLose: boolean
  isAudited: boolean
}

/**
 * The faults by which a node loses writes that it has confirmed and not sent yet. `resize` may remove a node while it is
 * down.
 */
const LOSSES = ['old-copy', 'replacement', 'damaged-disk', 'twin', 'resize'] as const

export function eventualWorkload({ scenario, random }: WorkloadPorts): Workload {
  const mayLose = LOSSES.some((fault) => scenario.faults.includes(fault))
  const log: Log = { events: [], working: new Set(), tokens: new Map(), mayLose, isAudited: false }
  const pauseMs = 20 + random.below(300)
  return {
    programs: [
      auditorOf(log),
      ...Array.from({ length: WRITERS }, (_, at) => {
        const make = (context: ProgramContext, number: number, troupe: Troupe): Promise<void> =>
          new Writer(troupe, context, log).change(number)
        return producer(`writer-${at}`, { working: log.working, pauseMs, make })
      }),
      ...endingPrograms({ ...log, codes: mayLose ? ['CONFLICT'] : [] }),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => checkEventual(log.events, mayLose, hasSteppedClocks(scenario)),
    history: log.events,
  }
}

class Writer {
  readonly #troupe: Troupe
  readonly #context: ProgramContext
  readonly #log: Log

  constructor(troupe: Troupe, context: ProgramContext, log: Log) {
    this.#troupe = troupe
    this.#context = context
    this.#log = log
  }

  async change(number: number): Promise<void> {
    const { random } = this.#context
    const choice = random.next()
    if (choice < 0.4) await this.#count()
    else if (choice < 0.7) await this.#replace(number)
    else await this.#come(`${this.#context.name}.${number}`)
  }

  /** Adds to a counter, and an element to a set beside it. */
  async #count(): Promise<void> {
    const { random, name } = this.#context
    const key = KEYS[random.below(KEYS.length)] ?? ''
    const by = random.below(9) - 3
    const element = `${name}.${this.#log.events.length}`
    const event: EventualEvent = { type: 'count', key, by, element, outcome: 'unknown' }
    this.#log.events.push(event)
    const change = this.#troupe.map(tallies).change(
      key,
      ({ sum, seen }) => {
        sum.add(by)
        seen.add(element)
      },
      { timeout: CALL_MS },
    )
    // This call waits for no earlier one, so its token must not replace the writer's other token.
    event.outcome = (await this.#learn(change, `${name} counts`)).outcome
  }

  /** Writes a higher number to the own key of this program, and reads it through any node. */
  async #replace(number: number): Promise<void> {
    const { name } = this.#context
    const map = this.#troupe.map(values)
    const event: EventualEvent = { type: 'replace', key: name, value: number, outcome: 'unknown', found: undefined }
    this.#log.events.push(event)
    event.outcome = (await this.#learn(map.set(name, number, this.#options()))).outcome
    const read = await this.#attempt(map.get(name, this.#options()))
    if (read.outcome === 'ok') event.found = read.value?.value ?? -1
  }

  /** Writes a new key, and deletes it. */
  async #come(key: string): Promise<void> {
    const map = this.#troupe.map(values)
    const set = await this.#learn(map.set(key, 1, this.#options()))
    if (set.outcome !== 'ok') return
    await this.#context.sleep(this.#context.random.below(500))
    const event: EventualEvent = { type: 'delete', key, outcome: 'unknown', returned: false }
    this.#log.events.push(event)
    event.outcome = (await this.#learn(map.delete(key, this.#options()))).outcome
    const read = await this.#attempt(map.get(key, this.#options()))
    event.returned = event.outcome === 'ok' && read.outcome === 'ok' && read.value !== undefined
  }

  #options(): { readonly timeout: Millis; readonly after?: string } {
    const after = this.#log.tokens.get(this.#context.name)
    return { timeout: CALL_MS, ...(after === undefined ? {} : { after }) }
  }

  /** Makes a call. If a disk has lost what the token names, goes on without the token, as the error advises. */
  async #attempt<Result>(call: Promise<Result>): Promise<Attempt<Result>> {
    const done = await attempt(call, ...(this.#log.mayLose ? ['CONFLICT'] : []))
    if (done.outcome !== 'ok' && done.code === 'CONFLICT') this.#log.tokens.delete(this.#context.name)
    return done
  }

  async #learn<Result extends { readonly token: string }>(
    call: Promise<Result>,
    owner = this.#context.name,
  ): Promise<Attempt<Result>> {
    const done = await this.#attempt(call)
    if (done.outcome === 'ok') this.#log.tokens.set(owner, done.value.token)
    return done
  }
}

/** Creates the program that reads everything at the end, when its node has what all writers were told. */
function auditorOf(log: Log): ReturnType<typeof auditor> {
  const { mayLose } = log
  return auditor(log, async (troupe, { sleep }) => {
    // A node may have lost what a token names, so nobody can wait for it.
    if (mayLose) await sleep(AUDIT_MS / 3)
    const timeout = AUDIT_MS
    for (const after of mayLose ? [undefined] : log.tokens.values()) {
      await troupe.map(values).get('nothing', { timeout, ...(after === undefined ? {} : { after }) })
    }
    // Writes without a token, whose answers were lost, arrive with the next comparison.
    await sleep(10_000)
    for (const key of KEYS) {
      const { sum = 0, seen = new Set<string>() } = (await troupe.map(tallies).get(key, { timeout }))?.value ?? {}
      log.events.push({ type: 'tally', key, sum, seen: [...seen].sort() })
    }
    const left: Record<string, number> = {}
    for await (const { key, value } of troupe.map(values).scan({ timeout })) left[key] = value
    log.events.push({ type: 'left', values: left }, await readEnded(troupe, timeout))
  })
}
