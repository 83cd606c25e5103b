/** Clients that use a few shared registers, and the history of their calls. */

import { isTroupeError } from '../../src/base/error.ts'
import {
  complete,
  fail,
  giveUp,
  History,
  type Operation,
  type RegisterCall,
  type RegisterReply,
} from '../workload/check/history.ts'
import { pace } from './pace.ts'

/** The number of keys in use at a time, and how long each is used: long histories of a key are expensive to check. */
const KEYS = 6
const KEY_LIFE_MS = 1_000
/** A random number between 0 and 1 stands for a deletion if it is at least this high. */
const FIRST_DELETE = 0.95

export type Perform = (key: string, call: RegisterCall) => Promise<RegisterReply>

interface RegisterLoadOptions {
  readonly workers?: number
  readonly deletes?: boolean
  /** The rate of all workers together. Default: nearly as fast as the cluster answers. */
  readonly callsPerSecond?: number | undefined
}

/** Workers that read, write, delete and compare-and-set random registers until the load ends. */
export class RegisterLoad {
  readonly history: History = new History()
  /** The error codes of calls that certainly had no effect, except for conflicts. */
  readonly failed: string[] = []
  readonly #perform: Perform
  readonly #startedAt: number = performance.now()
  readonly #workers: readonly Promise<void>[]
  readonly #mostDraw: number
  #clients = 0
  #isStopping = false

  constructor(perform: Perform, { workers = 8, deletes = true, callsPerSecond }: RegisterLoadOptions = {}) {
    this.#perform = perform
    this.#mostDraw = deletes ? 1 : FIRST_DELETE
    this.#workers = Array.from({ length: workers }, () => this.#work(pace(callsPerSecond && callsPerSecond / workers)))
  }

  /** Resolves when the last calls of the workers have ended. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#workers)
  }

  /** Lets the workers finish, and reads each register once more. */
  async finish(perform: Perform = this.#perform): Promise<void> {
    await this.stop()
    const keys = new Set(this.history.operations.map((operation) => operation.key))
    for (const key of keys) await this.#call(perform, { client: this.#clients++, key, call: { type: 'get' } })
  }

  async #work(nextTurn: () => Promise<void>): Promise<void> {
    let client = this.#clients++
    let revision = 0
    for (let at = 0; !this.#isStopping; at++) {
      const epoch = Math.floor((performance.now() - this.#startedAt) / KEY_LIFE_MS)
      const key = `${epoch}.${Math.floor(Math.random() * KEYS)}`
      const call = nextCall(Math.random() * this.#mostDraw, `${client}-${at}`, revision)
      const operation = await this.#call(this.#perform, { client, key, call })
      // After a call with an unknown outcome, this client's number is never used again: the history must not order
      // later calls after it.
      if (operation.outcome === 'unknown') client = this.#clients++
      revision = revisionOf(operation.reply)
      await nextTurn()
    }
  }

  async #call(perform: Perform, { client, key, call }: Pick<Operation, 'client' | 'key' | 'call'>): Promise<Operation> {
    const operation = this.history.invoke(client, key, call, nanos())
    try {
      complete(operation, await perform(key, call), nanos())
    } catch (error) {
      if (!isTroupeError(error)) throw error
      if (error.code === 'CONFLICT')
        complete(operation, { type: 'conflict', revision: Number(error.details.revision) }, nanos())
      else if (error.outcome === 'unknown') giveUp(operation, error.code)
      else {
        fail(operation, error.code, nanos())
        this.failed.push(error.code)
      }
    }
    return operation
  }
}

function nanos(): number {
  return Math.round(performance.now() * 1e6)
}

function nextCall(draw: number, value: string, revision: number): RegisterCall {
  if (draw < 0.4) return { type: 'get' }
  if (draw < 0.7) return { type: 'set', value, expected: undefined }
  if (draw < FIRST_DELETE) return { type: 'set', value, expected: revision }
  return { type: 'delete', expected: draw < 0.97 ? revision : undefined }
}

function revisionOf(reply: RegisterReply | undefined): number {
  return reply === undefined || reply.type === 'absent' || reply.type === 'deleted' ? 0 : reply.revision
}
