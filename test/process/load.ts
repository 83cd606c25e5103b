/** Puts a cluster under load from several clients, and records the history of their operations. */

import { randomUUID } from 'node:crypto'
import type { TroupeMap } from '../../src/api/data/map/map.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { PaxosMap } from '../../src/api/data/map/paxos-map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../src/base/error.ts'
import { quantile } from '../../src/tool/cli/command/observe/measure.ts'
import type { History, RegisterReply } from '../workload/check/history.ts'
import type { Verdict } from '../workload/check/linearizability.ts'
import { checkLinearizable } from '../workload/check/linearizability.ts'
import { until } from './os-process.ts'
import { pace } from './pace.ts'
import { type Perform, RegisterLoad } from './register-load.ts'

/** More calls at a time make the check of a register's history too expensive. */
const MOST_REGISTER_WORKERS = 8

export interface LoadOptions {
  /** The number of workers of each kind. Default: 8. */
  readonly workers?: number
  /**
   * The rate of writes to the ledger. The registers get half as many calls in addition. Default: nearly as fast as the
   * cluster answers.
   */
  readonly writesPerSecond?: number
}

export interface LoadResult {
  readonly verdict: Verdict
  readonly operations: number
  /** How many calls of both kinds of workers ended with an unknown outcome. */
  readonly unknown: number
  /** The error codes of calls that certainly had no effect, except for conflicts. */
  readonly failed: readonly string[]
  readonly acknowledgedWrites: number
  /** The acknowledged writes of the ledger in each second, on average. */
  readonly writesPerSecond: number
  readonly p99WriteMs: number
  /** The longest time from a call that writes to its end. */
  readonly longestWriteMs: number
  /** Acknowledged writes of the ledger that could not be read back. */
  readonly lost: readonly string[]
  readonly history: History
}

/**
 * Runs two kinds of workers. Some use a few shared registers, whose history is checked for linearizability. Others write
 * each key of a ledger once, and the ledger is read back at the end. Each load has maps of its own.
 */
export class Load {
  readonly #registerMap = defineMap<string>(`registers-${randomUUID()}`)
  readonly #ledgerMap = defineMap<number>(`ledger-${randomUUID()}`)
  readonly #registers: RegisterLoad
  readonly #acknowledged: string[] = []
  readonly #failed: string[] = []
  readonly #workers: readonly Promise<void>[]
  readonly #startedAt = performance.now()
  /** How long each write of the ledger took, in the order of their ends. */
  readonly #writeTimes: number[] = []
  /** When each worker of the ledger began its last write. */
  readonly #begunAt: number[] = []
  #unknown = 0
  #stoppedAt: number | undefined

  constructor(troupe: Troupe, { workers = 8, writesPerSecond: rate }: LoadOptions = {}) {
    const [registers, ledger] = [troupe.map(this.#registerMap), troupe.map(this.#ledgerMap)]
    this.#registers = new RegisterLoad(performOn(registers), {
      workers: Math.min(workers, MOST_REGISTER_WORKERS),
      callsPerSecond: rate && rate / 2,
    })
    this.#workers = Array.from({ length: workers }, (_, at) => this.#write(ledger, at, pace(rate && rate / workers)))
  }

  get acknowledgedWrites(): number {
    return this.#acknowledged.length
  }

  /** Runs `action`, and returns the time of the longest write that overlapped with it. */
  async longestWriteDuring(action: () => Promise<unknown>): Promise<number> {
    const first = this.#writeTimes.length
    await action()
    const endedAt = performance.now()
    await until(() => this.#begunAt.every((time) => time > endedAt))
    return this.#writeTimes.slice(first).reduce((longest, time) => Math.max(longest, time), 0)
  }

  /** Resolves when the last calls of the workers have ended. */
  async stop(): Promise<void> {
    this.#stoppedAt ??= performance.now()
    await Promise.all([...this.#workers, this.#registers.stop()])
  }

  /** Lets the workers finish, reads everything back through `troupe`, and checks the results. */
  async finish(troupe: Troupe): Promise<LoadResult> {
    await this.stop()
    const seconds = ((this.#stoppedAt ?? 0) - this.#startedAt) / 1000
    await this.#registers.finish(performOn(troupe.map(this.#registerMap)))
    const present = new Set<string>()
    for await (const { key } of troupe.map(this.#ledgerMap).scan()) present.add(key)
    const { history, failed } = this.#registers
    const { operations } = history
    const times = Float64Array.from(this.#writeTimes).sort()
    return {
      verdict: checkLinearizable(operations, { stepLimit: 20_000_000 }),
      operations: operations.length,
      unknown: this.#unknown + operations.filter((operation) => operation.outcome === 'unknown').length,
      failed: [...this.#failed, ...failed],
      acknowledgedWrites: this.#acknowledged.length,
      writesPerSecond: Math.round(this.#acknowledged.length / seconds),
      p99WriteMs: quantile(times, 0.99),
      longestWriteMs: Math.round(times.at(-1) ?? 0),
      lost: this.#acknowledged.filter((key) => !present.has(key)),
      history,
    }
  }

  async #write(map: TroupeMap<number>, worker: number, nextTurn: () => Promise<void>): Promise<void> {
    for (let at = 0; this.#stoppedAt === undefined; at++) {
      const key = `${worker}-${at}`
      const began = performance.now()
      this.#begunAt[worker] = began
      try {
        await map.set(key, at)
        this.#acknowledged.push(key)
      } catch (error) {
        if (!isTroupeError(error)) throw error
        if (error.outcome === 'failed') this.#failed.push(error.code)
        else this.#unknown++
      }
      this.#writeTimes.push(performance.now() - began)
      await nextTurn()
    }
  }
}

export function performOn(map: TroupeMap<string> | PaxosMap<string>): Perform {
  return async (key, call): Promise<RegisterReply> => {
    if (call.type === 'get') {
      const found = await map.get(key)
      return found === undefined
        ? { type: 'absent' }
        : { type: 'present', value: found.value, revision: Number(found.revision) }
    }
    const condition = call.expected === undefined ? {} : { ifRevision: BigInt(call.expected) }
    if (call.type === 'set')
      return { type: 'written', revision: Number((await map.set(key, call.value, condition)).revision) }
    const { existed, revision } = await map.delete(key, condition)
    return { type: 'deleted', revision: Number(revision), existed }
  }
}
