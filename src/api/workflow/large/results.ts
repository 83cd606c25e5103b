/** Decides which results of a run stay in its history, and stores and loads the others. An outage delays both. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, messageOf, TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { isTransient, LONG_PAUSES, retry } from '../../../call/retry.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { RUN_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import { callTitle, encodeReference, type LargeValue, type NewRecord } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import type { RunStore } from '../history/store.ts'
import { canKeepLarge, type Holder, LargeValues } from './values.ts'

/** Until a history has this size, it takes each result that fits, because older programs cannot load the others. */
const SMALL_HISTORY_BYTES = 8 * 1024 * 1024
/** Such results always stay in the history. The most steps of a history cannot fill it with them. */
const TINY_BYTES = 1024

type Done = NewRecord<'done'>

export interface ResultPorts {
  readonly store: RunStore
  readonly log: Pick<RunLog, 'head' | 'history'>
  readonly holder: Holder
  isLeaving(): boolean
  warn(message: string): void
  /** Called when the program has failed, and not the run. */
  broke(error: unknown): void
}

export class LargeResults {
  readonly #ports: ResultPorts
  /** The size of the history with the results that are on their way into it. */
  #bytes = 0
  /** The result that was stored last, until the code gets it. */
  #latest: { readonly id: number; readonly bytes: Uint8Array } | undefined

  constructor(ports: ResultPorts) {
    this.#ports = ports
  }

  /** The most bytes of a result. */
  get limit(): number {
    return canKeepLarge(this.#ports.store.parts) ? PAYLOAD_LIMIT_BYTES : RUN_VALUE_LIMIT_BYTES
  }

  /** Returns the record to commit. If its result does not belong in the history, that is stored first. */
  place(record: Done): Done | Promise<Done> {
    const { store, log } = this.#ports
    const { length } = record.value
    if (length <= TINY_BYTES || !canKeepLarge(store.parts)) return record
    this.#bytes = Math.max(this.#bytes, log.history.bytes)
    if (length > RUN_VALUE_LIMIT_BYTES || this.#bytes >= SMALL_HISTORY_BYTES) return this.#store(record)
    this.#bytes += length
    return record
  }

  /** Returns the result or the next input of the run, or a reference to it. `nonce` names the history that will have it. */
  async placeLast(bytes: Uint8Array, nonce: number, key?: () => string | undefined): Promise<Uint8Array> {
    const { store, holder } = this.#ports
    if (bytes.length <= RUN_VALUE_LIMIT_BYTES) return bytes
    const what = `the result or the next input of ${store.nameOf(holder.run)}`
    const refusal = `${what} may have ${this.limit} bytes with this driver, got ${bytes.length}: make it smaller`
    if (bytes.length > this.limit) throw new TroupeError('TOO_LARGE', refusal)
    const values = new LargeValues(store)
    const value = values.nameFor(bytes)
    const sweep = { ...holder, nonce, value, claim: undefined, writer: holder.nonce }
    await values.put(sweep, bytes, NO_OPTIONS, (send) => this.#repeat(what, send))
    return encodeReference({ ...value, workflow: store.workflow, run: holder.run, nonce, key: key?.() })
  }

  async load(value: LargeValue): Promise<Uint8Array> {
    const { store, holder } = this.#ports
    const latest = this.#latest
    if (latest?.id === value.id) {
      this.#latest = undefined
      return latest.bytes
    }
    try {
      return await this.#repeat('a large result', () => new LargeValues(store).get(holder, value, NO_OPTIONS))
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED', 'UNSUPPORTED')) this.#ports.broke(error)
      throw error
    }
  }

  async #store(record: Done): Promise<Done> {
    const { store, log, holder } = this.#ports
    const { call, value: bytes } = record
    const values = new LargeValues(store)
    const value = values.nameFor(bytes)
    const sweep = { ...holder, value, claim: { call, page: log.head?.pages ?? 0 } }
    await values.put(sweep, bytes, NO_OPTIONS, (send) => this.#repeat(`the result of ${callTitle(call)}`, send))
    this.#latest = { id: value.id, bytes }
    return { ...record, value: NO_BYTES, large: value }
  }

  #repeat<Result>(what: string, attempt: () => Promise<Result>): Promise<Result> {
    const goesOn = (error: unknown): boolean => {
      if (!isTransient(error) || this.#ports.isLeaving()) return false
      this.#ports.warn(`${what} waits for the engine: ${messageOf(error)}`)
      return true
    }
    return retry(this.#ports.store.parts, { ...LONG_PAUSES, isTransient: goesOn }, undefined, attempt)
  }
}
