/** Limits the operations that are under way, and ends those that are aborted or out of time. */

import { badArgument } from '../../../base/argument.ts'
import { type Clock, DEFAULT_TIMEOUT_MS, type Millis, type TimePorts } from '../../../base/time.ts'
import { Aborts } from '../../../call/aborts.ts'
import { Deadlines } from '../../../call/deadlines.ts'
import type { TracedOptions } from '../../../contract/facet/call.ts'
import { abortError, overloadedError } from './failure.ts'
import { afterAll, type Operation } from './operation.ts'

const OPERATIONS_LIMIT = 65_536
const BYTES_LIMIT = 64 * 1024 * 1024

interface AdmissionPorts extends TimePorts {
  /** Called when an operation's time is over. Must end the operation. */
  late(operation: Operation<unknown>): void
  /** Called when an operation's signal has aborted. Must end the operation with this error. */
  aborted(operation: Operation<unknown>, error: unknown): void
}

export class Admission {
  readonly #deadlines: Deadlines<Operation<unknown>>
  readonly #clock: Clock
  readonly #aborts: Aborts<Operation<unknown>>
  #count = 0
  #bytes = 0
  /** How many calls were ever admitted. */
  #admitted = 0

  constructor(ports: AdmissionPorts) {
    this.#clock = ports.clock
    this.#deadlines = new Deadlines(ports, (operation) => ports.late(operation))
    this.#aborts = new Aborts((operation) => ports.aborted(operation, abortError(operation)))
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Returns a copy of the list of operations that are under way. */
  operations(): readonly Operation<unknown>[] {
    return this.#deadlines.items()
  }

  /** Admits an operation, or throws if it must not begin. */
  admit(operation: Operation<unknown>, { signal, timeout = DEFAULT_TIMEOUT_MS, trace }: TracedOptions): void {
    if (!(timeout >= 0)) throw badArgument('timeout', 'a number of milliseconds of at least 0', timeout)
    if (this.#count + operation.calls > OPERATIONS_LIMIT && operation.verb.isRenewal !== true)
      throw overloadedError(`${OPERATIONS_LIMIT} calls`)
    if (this.#bytes + operation.bytes > BYTES_LIMIT && operation.verb.isRenewal !== true)
      throw overloadedError(`${BYTES_LIMIT / 2 ** 20} MiB in all calls together`)
    this.add(operation, timeout)
    operation.signal = signal
    operation.trace = trace
    if (signal !== undefined) this.#aborts.add(operation, signal)
  }

  /** Adds an operation regardless of the limits. */
  add(operation: Operation<unknown>, timeout: Millis): void {
    this.#begin(operation, this.#admitted + 1, timeout, this.#clock.now())
    this.#admitted += operation.calls
  }

  /** Adds a part of a bundle that has just ended. The part keeps its number and its deadline. */
  adopt(part: Operation<unknown>): void {
    this.#begin(part, part.number, part.timeout, part.startedAt)
  }

  #begin(operation: Operation<unknown>, number: number, timeout: Millis, since: Millis): void {
    this.#count += operation.calls
    this.#bytes += operation.bytes
    operation.admit(number, timeout, since)
    this.#deadlines.add(operation, timeout, since)
  }

  ended(operation: Operation<unknown>): void {
    this.#deadlines.remove(operation)
    this.#count -= operation.calls
    this.#bytes -= operation.bytes
    if (operation.signal !== undefined) this.#aborts.remove(operation, operation.signal)
  }

  /**
   * Resolves once the writes that are under way now have ended, with whatever outcome. If they include a bundle, it
   * also waits for the writes that are under way then.
   */
  async settled(): Promise<void> {
    const writes = this.#writes()
    await new Promise<void>((resolve) => afterAll(writes, resolve))
    // The calls of a refused bundle go on as new writes.
    if (writes.some(({ callers }) => callers !== undefined))
      await new Promise<void>((resolve) => afterAll(this.#writes(), resolve))
  }

  #writes(): readonly Operation<unknown>[] {
    return this.operations().filter(({ verb }) => verb.isWrite)
  }

  stop(): void {
    this.#deadlines.stop()
  }
}
