/** The `map` workload: clients read, write and delete a few keys, also with conditions, and record the results. */

import { required } from '../../src/base/assert.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { StoredValue } from '../../src/contract/contract.ts'
import type { CompleteDriver } from '../../src/contract/middleware/complete.ts'
import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import type { WorkloadShape } from '../../src/testing/simulation/world/scenario.ts'
import {
  complete,
  fail,
  giveUp,
  type History,
  type Nanos,
  type Operation,
  type RegisterCall,
  type RegisterReply,
} from './check/history.ts'

const MAP = 'register'
/** A client sends some of its unconditional writes together with a second one, so that they form a bundle. */
const BUNDLED_EVERY = 3
const TEXT = new TextEncoder()
const UTF8 = new TextDecoder()

export interface WorkloadPorts {
  readonly computer: Computer
  readonly driver: CompleteDriver
  readonly random: SeededRandom
  readonly history: History
  readonly coverage: Coverage
  /** Returns the exact virtual time, without the error of a client's clock. */
  trueNow(): Millis
}

export interface ClientRole {
  /**
   * The number under which this client first appears in the history. It changes after an operation of unknown outcome.
   */
  readonly first: number
  /** How much the client's number grows each time it changes. */
  readonly step: number
  /**
   * Whether the client only reads. Clients that never wait for a write are the best at finding stale reads from a
   * deposed leader.
   */
  readonly readsOnly: boolean
}

/** A client that makes one operation or one bundle at a time, until it is stopped. */
export class Client {
  /** The number of operations that the client is waiting for: at most 2. */
  pending = 0
  isStopped = false
  readonly #ports: WorkloadPorts
  readonly #shape: WorkloadShape
  readonly #revisions = new Map<string, number>()
  /**
   * The number of the client in the history, where each client has one operation at a time. After an unknown outcome,
   * which may still happen, this client gets a new number.
   */
  #number: number
  readonly #step: number
  readonly #readsOnly: boolean
  #writes = 0

  constructor(shape: WorkloadShape, role: ClientRole, ports: WorkloadPorts) {
    this.#shape = shape
    this.#ports = ports
    this.#number = role.first
    this.#step = role.step
    this.#readsOnly = role.readsOnly
  }

  start(): void {
    const { computer, random } = this.#ports
    const pause = -this.#shape.pauseMs * Math.log(1 - random.next())
    computer.at(computer.now() + pause, () => {
      if (!this.isStopped) void this.#operate().then(() => this.start())
    })
  }

  /** Reads a key. Resolves to whether the read succeeded. */
  async read(key: string): Promise<boolean> {
    return (await this.#perform(key, { type: 'get' })).outcome === 'ok'
  }

  async #operate(): Promise<void> {
    const key = `key-${this.#ports.random.below(this.#shape.keys)}`
    const call = this.#draw(key)
    const operations = [this.#perform(key, call)]
    if (call.type === 'set' && call.expected === undefined && this.#writes % BUNDLED_EVERY === 0) {
      // The second write needs a number of its own, because the first one is under way.
      this.#number += this.#step
      operations.push(this.#perform(key, { ...call, value: `${call.value}+` }))
    }
    for (const operation of await Promise.all(operations)) this.#ended(operation)
  }

  #ended(operation: Operation): void {
    const { coverage } = this.#ports
    if (operation.outcome === 'unknown') {
      coverage.reached('outcome-unknown')
      this.#number += this.#step
    }
    if (operation.reply?.type === 'conflict') coverage.reached('conflict')
    if (operation.reason === 'NO_QUORUM') coverage.reached('no-quorum-refused')
  }

  #draw(key: string): RegisterCall {
    const { random } = this.#ports
    const kind = random.below(20)
    // Expect the last revision that this client saw, which is often outdated.
    const expected = random.next() < 0.5 ? (this.#revisions.get(key) ?? 0) : undefined
    if (kind < 9 || this.#readsOnly) return { type: 'get' }
    if (kind < 18) return { type: 'set', value: this.#value(), expected }
    return { type: 'delete', expected }
  }

  #value(): string {
    const { random } = this.#ports
    return `${this.#number}:${++this.#writes}:${'x'.repeat(random.below(this.#shape.paddingBytes + 1))}`
  }

  async #perform(key: string, call: RegisterCall): Promise<Operation> {
    const { history } = this.#ports
    const operation = history.invoke(this.#number, key, call, this.#nanos())
    this.pending++
    try {
      const reply = await this.#send(key, call)
      complete(operation, reply, this.#nanos())
    } catch (error) {
      await this.#noteFailure(operation, error)
    }
    this.pending--
    this.#remember(key, operation.reply)
    return operation
  }

  async #send(key: string, call: RegisterCall): Promise<RegisterReply> {
    const { maps } = this.#ports.driver
    const options = { timeout: this.#shape.timeoutMs }
    if (call.type === 'get') return readReply(await maps.get(MAP, key, options))
    const condition = call.expected === undefined ? options : { ...options, ifRevision: BigInt(call.expected) }
    if (call.type === 'delete') {
      const { revision, existed } = await maps.delete(MAP, key, condition)
      return { type: 'deleted', revision: Number(revision), existed }
    }
    const { revision } = await maps.set(MAP, key, TEXT.encode(call.value), condition)
    return { type: 'written', revision: Number(revision) }
  }

  async #noteFailure(operation: Operation, error: unknown): Promise<void> {
    if (!isTroupeError(error)) throw error
    if (error.code === 'CONFLICT') {
      complete(operation, { type: 'conflict', revision: Number(error.details.revision) }, this.#nanos())
    } else if (error.outcome === 'failed') {
      fail(operation, error.code, this.#nanos())
    } else {
      giveUp(operation, error.code)
      await this.#askOutcome(operation, String(error.details.operationId))
    }
  }

  /**
   * Asks in half of the cases for the outcome of a write. The answer "not committed" means that the write never
   * happens.
   */
  async #askOutcome(operation: Operation, operationId: string): Promise<void> {
    const { driver, random, coverage } = this.#ports
    if (operation.call.type === 'get' || random.next() < 0.5) return
    try {
      const outcome = await driver.outcome(operationId, { timeout: this.#shape.timeoutMs })
      if (outcome !== 'unknown') coverage.reached('outcome-learned')
      if (outcome === 'not-committed') fail(operation, 'not-committed', this.#nanos())
    } catch (error) {
      if (!isTroupeError(error)) throw error
    }
  }

  #remember(key: string, reply: RegisterReply | undefined): void {
    if (reply === undefined) return
    const isGone = reply.type === 'absent' || reply.type === 'deleted'
    this.#revisions.set(key, isGone ? 0 : reply.revision)
  }

  #nanos(): Nanos {
    return Math.round(this.#ports.trueNow() * 1e6)
  }
}

export function keysOf(shape: WorkloadShape): string[] {
  return Array.from({ length: shape.keys }, (_, at) => `key-${at}`)
}

function readReply(read: StoredValue | { readonly value: undefined }): RegisterReply {
  if (read.value === undefined) return { type: 'absent' }
  return { type: 'present', value: UTF8.decode(read.value), revision: Number(required(read.revision, 'a revision')) }
}
