/** Kills and suspends an engine under load, and checks in a ledger that nothing acknowledged is lost. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/platform/open.ts'
import { until } from '../process/os-process.ts'
import type { Engine, Interruptible } from './engines.ts'

/** The longest time from the return of the engine to the next message of a worker. */
export const BACK_MS = 10_000
/** Ends a campaign that hangs. Slow engines and machines need long for all messages. */
export const LIMIT_MS = 3_600_000
/** When no new message has come for so long, the remaining ones count as lost. */
const SILENCE_MS = 120_000
const SENDERS = 64
/** How far the senders may be ahead of the workers after the planned number of messages. */
const BACKLOG = 500

export type Fault = 'kill' | 'suspension'

export type Ledger = 'messages' | 'map writes' | 'records' | 'transactions'

export interface Plan {
  /** The kind of calls. Default: messages if the engine has queues, and otherwise map writes. */
  readonly ledger?: Ledger
  /** The least number of messages or writes. The load continues until the last fault is over, on any machine. */
  readonly size: number
  readonly faults: readonly Fault[]
  /** How long the engine is away. */
  readonly awayMs: Readonly<Record<Fault, number>>
  /** The rules of the queue. A message that a killed engine was delivering comes again when its lease ends. */
  readonly rules?: { readonly lease: number }
}

export interface Verdict {
  readonly ledger: Ledger
  readonly faults: readonly Fault[]
  readonly seconds: number
  readonly acknowledged: number
  /** Acknowledged messages that no handler got, or acknowledged writes that the map does not have. */
  readonly missing: number
  /** Answers that cannot both be true, such as two records with one offset. */
  readonly contradictions: readonly string[]
  readonly duplicates: number
  readonly unexplained: number
  /** Faults during which the engine acknowledged a new call: they did not reach it. */
  readonly missedFaults: number
  /** For each fault, how long the work took to continue after the engine was back. */
  readonly backMs: readonly number[]
}

interface Outage {
  readonly from: number
  readonly backMs: number
  readonly isMissed: boolean
}

const writes = defineMap<number>('numbers')
const sums = defineMap<number>('sums')
const log = defineTopic<number>('numbers', { partitions: 8 })
const SUMS = 256

/** Runs a campaign on a new server. Prints the verdict. */
export async function runCampaign(engine: Engine, plan: Plan): Promise<Verdict> {
  const server = await engine.start()
  try {
    const verdict = await new EngineCampaign(server, plan).run(engine)
    console.log(JSON.stringify({ engine: engine.version, ...verdict }))
    return verdict
  } finally {
    await server.end()
  }
}

class EngineCampaign {
  readonly #server: Interruptible
  readonly #plan: Plan
  /** For each number, the times at which a handler got it, or at which its write was acknowledged. */
  readonly #done = new Map<number, number[]>()
  /** Numbers whose call failed, so that they may have been sent twice. */
  readonly #resent = new Set<number>()
  readonly #outages: Outage[] = []
  readonly #contradictions: string[] = []
  /** The number that an answer has shown at each offset, revision or id of a message. */
  readonly #places = new Map<string, number>()
  #next = 0
  #isOver = false

  constructor(server: Interruptible, plan: Plan) {
    this.#server = server
    this.#plan = plan
  }

  async run(engine: Engine): Promise<Verdict> {
    const driver = engine.connect(this.#server.address)
    await using writer = await open({ driver })
    await using reader = await open({ driver: engine.connect(this.#server.address) })
    const began = performance.now()
    const { ledger = driver.queues === undefined ? 'map writes' : 'messages' } = this.#plan
    const uses = {
      messages: () => this.#useQueue(writer, reader),
      'map writes': () => this.#useMap(writer, reader),
      records: () => this.#useTopic(writer, reader),
      transactions: () => this.#useTransactions(writer as Troupe, reader as Troupe),
    }
    const missing = await uses[ledger]()
    const done = [...this.#done]
    return {
      ledger,
      faults: this.#plan.faults,
      seconds: Math.round((performance.now() - began) / 1000),
      acknowledged: this.#next,
      missing,
      contradictions: this.#contradictions.slice(0, 20),
      duplicates: done.filter(([, times]) => times.length > 1).length,
      unexplained: done.filter(([number, times]) => !this.#isExplained(number, times)).length,
      missedFaults: this.#outages.filter(({ isMissed }) => isMissed).length,
      backMs: this.#outages.map(({ backMs }) => Math.round(backMs)),
    }
  }

  /** Returns the number of lost messages. */
  async #useQueue(producer: Pick<Troupe, 'queue'>, consumer: Pick<Troupe, 'queue'>): Promise<number> {
    const numbers = defineQueue<number>('numbers', { order: 'none', maxAttempts: 100, ...this.#plan.rules })
    const worker = consumer.queue(numbers).work(({ value }) => this.#note(value), { concurrency: 32, prefetch: 64 })
    await this.#load((number) => producer.queue(numbers).send(number))
    await this.#reaches(this.#next)
    await worker.close()
    return this.#countUndone()
  }

  /** Returns the number of lost records. Each record that a publisher or a group has seen must stay at its offset. */
  async #useTopic(producer: Pick<Troupe, 'topic'>, consumer: Pick<Troupe, 'topic'>): Promise<number> {
    const end = new AbortController()
    const reading = this.#follow(end.signal, async () => {
      for await (const batch of consumer.topic(log).subscribe({ group: 'ledger', signal: end.signal })) {
        for (const { partition, offset, value } of batch.records) {
          this.#find(`offset ${partition}/${offset}`, value)
          this.#note(value)
        }
        // After a failed commit, the records come again.
        await batch.commit().catch(() => {})
      }
    })
    await this.#load(async (number) => {
      const { partition, offset } = await producer.topic(log).publish(number, { key: `${number % 100}` })
      this.#find(`offset ${partition}/${offset}`, number)
    })
    await this.#reaches(this.#next)
    const unread = new Set(this.#places.keys())
    for await (const { records } of consumer
      .topic(log)
      .subscribe({ from: 'earliest', signal: AbortSignal.timeout(SILENCE_MS) })) {
      for (const { partition, offset, value } of records) {
        this.#find(`offset ${partition}/${offset}`, value)
        unread.delete(`offset ${partition}/${offset}`)
      }
      if (unread.size === 0) break
    }
    end.abort()
    await reading
    return this.#countUndone()
  }

  /**
   * Returns the number of lost transactions. Each writes its own key, raises a sum and sends a message, and all three must
   * happen once. A watch must see each key once, with the revision that it has at the end.
   */
  async #useTransactions(writer: Troupe, reader: Troupe): Promise<number> {
    const numbers = defineQueue<number>('numbers', { order: 'none', maxAttempts: 100, ...this.#plan.rules })
    const ids = new Set<string>()
    const worker = reader.queue(numbers).work(
      ({ id, value }) => {
        ids.add(id)
        this.#find(`message ${id}`, value)
        this.#note(value)
      },
      { concurrency: 32, prefetch: 64 },
    )
    const end = new AbortController()
    const watched = new Map<string, bigint>()
    const watching = this.#follow(end.signal, () => this.#watch(reader, watched, end.signal))
    await this.#load((number) =>
      writer.transaction(async (t) => {
        const [own, sum = 0] = await Promise.all([t.get(writes, `${number}`), t.get(sums, `${number % SUMS}`)])
        if (own !== undefined) return
        t.set(writes, `${number}`, number)
        t.set(sums, `${number % SUMS}`, sum + 1)
        t.emit(numbers, number)
      }),
    )
    await this.#reaches(this.#next)
    await until(() => watched.size >= this.#next, SILENCE_MS).catch(() => undefined)
    end.abort()
    await Promise.all([watching, worker.close()])
    const counts = { keys: 0, sum: 0, messages: ids.size, changes: watched.size }
    for await (const { value } of reader.map(sums).scan()) counts.sum += value
    for await (const { key, revision } of reader.map(writes).scan()) if (watched.get(key) === revision) counts.keys++
    for (const [name, count] of Object.entries(counts)) {
      if (count !== this.#next) this.#contradictions.push(`${name}: ${count} after ${this.#next} transactions`)
    }
    return this.#countUndone()
  }

  async #watch(reader: Troupe, watched: Map<string, bigint>, signal: AbortSignal): Promise<void> {
    let last = 0n
    for await (const { key, revision } of reader.map(writes).watch({ from: last, signal })) {
      if (revision < last || watched.has(key)) this.#contradictions.push(`${key} changed at ${revision}, after ${last}`)
      watched.set(key, revision)
      last = revision
    }
  }

  /** Runs a loop that must outlast all faults. */
  async #follow(end: AbortSignal, loop: () => Promise<void>): Promise<void> {
    const reason = await loop().catch((error: unknown) => error)
    if (!end.aborted) this.#contradictions.push(`a loop has ended: ${String(reason)}`)
  }

  #find(place: string, number: number): void {
    const known = this.#places.get(place) ?? number
    if (known !== number) this.#contradictions.push(`${place} had ${known}, and then ${number}`)
    this.#places.set(place, number)
  }

  #countUndone(): number {
    return Array.from({ length: this.#next }).filter((_, number) => !this.#done.has(number)).length
  }

  /** Returns the number of lost writes. Each write has its own key, so that no later write hides a loss. */
  async #useMap(writer: Pick<Troupe, 'map'>, reader: Pick<Troupe, 'map'>): Promise<number> {
    await this.#load(async (number) => {
      await writer.map(writes).set(`${number}`, number)
      this.#note(number)
    })
    const missing = new Set(this.#done.keys())
    for await (const { key, value } of reader.map(writes).scan()) if (key === `${value}`) missing.delete(value)
    return missing.size
  }

  /** Makes one acknowledged call for each number, while the faults happen. */
  async #load(call: (number: number) => Promise<unknown>): Promise<void> {
    const { size, faults } = this.#plan
    const callNext = (): Promise<void> => this.#insist(call, this.#next++)
    const senders = Array.from({ length: SENDERS }, async () => {
      while (!this.#isOver && (this.#next < size || this.#outages.length < faults.length)) {
        await (this.#next < size || this.#next < this.#done.size + BACKLOG ? callNext() : sleep(20))
      }
    })
    try {
      // RabbitMQ 3.10 confirms no more messages for a queue if it is killed in the first second of that queue.
      await this.#reaches(1)
      await sleep(this.#plan.awayMs.kill)
      for (const [at, fault] of faults.entries()) {
        await this.#reaches((size * (at + 1)) / (faults.length + 1))
        await this.#interrupt(fault, callNext)
      }
      await Promise.all(senders)
    } finally {
      this.#isOver = true
    }
  }

  async #insist(call: (number: number) => Promise<unknown>, number: number): Promise<void> {
    while (!this.#isOver) {
      try {
        await call(number)
        return
      } catch {
        this.#resent.add(number)
        await sleep(50)
      }
    }
  }

  #note(number: number): void {
    this.#done.set(number, [...(this.#done.get(number) ?? []), performance.now()])
  }

  /** Waits until so many numbers are done, or no more come. */
  async #reaches(count: number): Promise<void> {
    while (this.#done.size < count) {
      const before = this.#done.size
      await until(() => this.#done.size > before, SILENCE_MS).catch(() => undefined)
      if (this.#done.size === before) return
    }
  }

  async #interrupt(fault: Fault, callNext: () => Promise<void>): Promise<void> {
    const from = performance.now()
    await (fault === 'kill' ? this.#server.kill() : this.#server.suspend())
    const probe = callNext()
    const isMissed = await Promise.race([probe.then(() => true), sleep(this.#plan.awayMs[fault], false)])
    await (fault === 'kill' ? this.#server.restart() : this.#server.resume())
    const back = performance.now()
    const before = this.#done.size
    await until(() => this.#done.size > before)
    const backMs = performance.now() - back
    await probe
    this.#outages.push({ from, backMs, isMissed })
  }

  /** A message comes again if its `send` failed, or if an outage may have swallowed its acknowledgement. */
  #isExplained(number: number, [first = 0, ...others]: readonly number[]): boolean {
    if (this.#resent.has(number)) return true
    return others.every((time) => this.#outages.some(({ from }) => from > first - BACK_MS && from < time))
  }
}
