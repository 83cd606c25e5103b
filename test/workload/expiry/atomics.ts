/** Makes and records increments, reads of counters, swaps, requests to a rate limit, and calls of `remember`. */

import type { MapDefinition } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { pick } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import type { AtomicCall, AtomicPromises, Count, Recall, Refresh, Swap, Take } from '../check/atomics.ts'
import { defineStrongMaps, OWNERS, type StrongMaps } from '../strong-maps.ts'
import { attempt } from '../workload.ts'

export const VALUES: StrongMaps<unknown> = defineStrongMaps('values')
export const RATE: AtomicPromises['rate'] = { limit: 2, per: 3000 }

const STALE_MS: Millis = 1000
const CALL = { timeout: 3000 }
/** The keys belong to the owner whose keys move. */
const COUNTER = `${OWNERS[1]}/counter`
const SLOT = `${OWNERS[1]}/slot`
const PRICE = `${OWNERS[1]}/price`
/** How long programs ask `remember` for the same key. */
const RECALL_MS: Millis = 2000

/** The same maps, with a cache in each program. */
const CACHED = defineStrongMaps<unknown>('values', { cache: { maxStaleness: STALE_MS } })

/** The calls of one program on one map. */
export class AtomicCalls {
  readonly #troupe: Troupe
  readonly #context: ProgramContext
  readonly #map: MapDefinition<unknown>
  readonly #cached: MapDefinition<unknown>
  readonly #history: AtomicCall[]

  constructor(troupe: Troupe, context: ProgramContext, map: MapDefinition<unknown>, history: AtomicCall[]) {
    this.#troupe = troupe
    this.#context = context
    this.#map = map
    this.#cached = CACHED[VALUES.indexOf(map)] ?? map
    this.#history = history
  }

  /** Makes a random call. */
  act(): Promise<boolean> {
    const { random } = this.#context
    return pick(random, [
      () => this.increment(),
      () => (random.below(2) === 0 ? this.increment() : this.#transact()),
      () => this.#read(this.#map),
      () => this.#read(this.#cached),
      () => this.#read(this.#cached),
      () => this.swap(random.below(4) === 0 ? undefined : `value-${this.#history.length}`),
      () => (random.below(2) === 0 ? this.#take() : this.#remember()),
      () => this.#invalidate(),
    ])()
  }

  increment(): Promise<boolean> {
    const call: Count = { type: 'increment', ...this.#begin(COUNTER), value: 0, staleMs: 0 }
    const map = this.#troupe.map(pick(this.#context.random, [this.#map, this.#cached]))
    return this.#end(call, map.increment(COUNTER, 1, CALL), ({ value }) => ({ value }))
  }

  /** Writes a value, or deletes the key. */
  swap(written: string | undefined): Promise<boolean> {
    const call: Swap = { type: 'swap', ...this.#begin(SLOT), written, former: undefined }
    const map = this.#troupe.map(this.#map)
    const swapping = written === undefined ? map.getAndDelete(SLOT, CALL) : map.getAndSet(SLOT, written, CALL)
    return this.#end(call, swapping, (found) => ({ former: found && String(found.value) }))
  }

  /** Adds 1 to the counter in a transaction, which also writes a key in another map. */
  #transact(): Promise<boolean> {
    const call: Count = { type: 'increment', ...this.#begin(COUNTER), value: 0, staleMs: 0 }
    const other = pick(this.#context.random, VALUES)
    const adding = this.#troupe.transaction(async ({ get, set }) => {
      const value = Number((await get(this.#cached, COUNTER)) ?? 0) + 1
      set(this.#cached, COUNTER, value)
      set(other, `${OWNERS[0]}/latest`, value)
      return value
    }, CALL)
    return this.#end(call, adding, (value) => ({ value }))
  }

  /** A cached answer must be as new as its receipt says, and as the bound of the cache. */
  #read(map: MapDefinition<unknown>): Promise<boolean> {
    const call: Count = { type: 'read', ...this.#begin(COUNTER), value: 0, staleMs: 0 }
    const reading = this.#troupe.map(map).get(COUNTER, { receipt: true, ...CALL })
    return this.#end(call, reading, ({ value = 0, receipt }) => ({
      value: Number(value),
      staleMs: receipt.guarantee === 'cached' ? Math.min(STALE_MS, receipt.ageMs) : 0,
    }))
  }

  #take(): Promise<boolean> {
    const call: Take = { type: 'take', ...this.#begin(''), key: 'the rate limit', isAllowed: false }
    const taking = this.#troupe.rateLimit('requests', RATE).take('all', CALL)
    return this.#end(call, taking, ({ allowed }) => ({ isAllowed: allowed }))
  }

  #remember(): Promise<boolean> {
    const { now, sleep, random } = this.#context
    const key = `${OWNERS[1]}/page-${Math.floor(now() / RECALL_MS)}`
    const call: Recall = { type: 'remember', ...this.#begin(key), hasComputed: false, value: '' }
    const value = `value-${this.#history.length}`
    const compute = async (): Promise<string> => {
      call.hasComputed = true
      await sleep(random.below(500))
      return value
    }
    const recalling = this.#troupe.map(this.#map).remember(key, compute, CALL)
    return this.#end(call, recalling, (found) => ({ value: String(found) }))
  }

  /** Deletes a key at about the time at which its value is computed, and then asks for the value again. */
  async #invalidate(): Promise<boolean> {
    const { sleep, random } = this.#context
    const map = this.#troupe.map(this.#map)
    const remove = (): Promise<boolean> => {
      const call: Refresh = { type: 'invalidate', ...this.#begin(PRICE), computedAt: 0 }
      const deleting = pick<() => Promise<unknown>>(random, [
        () => map.delete(PRICE, CALL),
        () => map.getAndDelete(PRICE, CALL),
        () => this.#troupe.transaction((t) => t.delete(this.#map, PRICE), CALL),
      ])
      return this.#end(call, deleting(), () => ({}))
    }
    const later = async (): Promise<boolean> => {
      await sleep(random.below(200))
      return (await remove()) && this.#refresh()
    }
    return (await remove()) && (await Promise.all([this.#refresh(), later()])).every(Boolean)
  }

  #refresh(): Promise<boolean> {
    const { now, sleep, random } = this.#context
    const call: Refresh = { type: 'refresh', ...this.#begin(PRICE), computedAt: 0 }
    const compute = async (): Promise<Millis> => {
      const begun = now()
      await sleep(random.below(200))
      return begun
    }
    const recalling = this.#troupe.map(this.#map).remember(PRICE, compute, CALL)
    return this.#end(call, recalling, (value) => ({ computedAt: Number(value) }))
  }

  #begin(key: string): Pick<AtomicCall, 'key' | 'program' | 'begun' | 'ended' | 'outcome'> {
    const { name: program, now } = this.#context
    const ended = Number.POSITIVE_INFINITY
    return { key: `${this.#map.name}:${key}`, program, begun: now(), ended, outcome: 'unknown' }
  }

  async #end<Call extends AtomicCall, Answer>(
    call: Call,
    answer: Promise<Answer>,
    fieldsOf: (answer: Answer) => Partial<Call>,
  ): Promise<boolean> {
    this.#history.push(call)
    const end = await attempt(answer)
    call.outcome = end.outcome
    if (end.outcome === 'ok') Object.assign(call, fieldsOf(end.value), { ended: this.#context.now() })
    return end.outcome === 'ok'
  }
}
