/** Kills and suspends an engine under load, and checks in a ledger that nothing acknowledged is lost. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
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

export interface Plan {
  /** The least number of messages or writes. The load continues until the last fault is over, on any machine. */
  readonly size: number
  readonly faults: readonly Fault[]
  /** How long the engine is away. */
  readonly awayMs: Readonly<Record<Fault, number>>
  /** The rules of the queue. A message that a killed engine was delivering comes again when its lease ends. */
  readonly rules?: { readonly lease: number }
}

export interface Verdict {
  readonly ledger: 'messages' | 'map writes'
  readonly faults: readonly Fault[]
  readonly seconds: number
  readonly acknowledged: number
  /** Acknowledged messages that no handler got, or acknowledged writes that the map does not have. */
  readonly missing: number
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

/** Runs a campaign on a new server: with a queue if the engine has queues, and otherwise with a map. Prints the verdict. */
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
    const hasQueues = driver.queues !== undefined
    const missing = await (hasQueues ? this.#useQueue(writer, reader) : this.#useMap(writer, reader))
    const done = [...this.#done]
    return {
      ledger: hasQueues ? 'messages' : 'map writes',
      faults: this.#plan.faults,
      seconds: Math.round((performance.now() - began) / 1000),
      acknowledged: this.#next,
      missing,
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
        return void (await call(number))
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
