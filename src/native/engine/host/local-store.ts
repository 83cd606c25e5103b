/** The local store: a table of keys and bytes in memory, which a local log keeps on disk. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { LocalLog, LoggedData } from './local-log.ts'

export interface LocalStore {
  get(key: string): Uint8Array | undefined
  /** Sets a value, or deletes the key with `undefined`. The store copies the bytes. */
  set(key: string, value: Uint8Array | undefined): void
  /** Yields each key that exists now, unless it is deleted meanwhile. Keys may change during the iteration. */
  entries(): Iterable<readonly [string, Uint8Array]>
  /** Calls `done` once every earlier change is on disk: at once if it is already. Never, if the disk fails. */
  sync(done: () => void): void
}

export class LoggedStore implements LocalStore, LoggedData {
  readonly #log: LocalLog
  readonly #values = new Map<string, Uint8Array>()
  bytes = 0

  /** Reads the store from its log. Throws `DATA_DAMAGED`. */
  constructor(log: LocalLog) {
    this.#log = log
    log.open(this)
  }

  get(key: string): Uint8Array | undefined {
    return this.#values.get(key)
  }

  set(key: string, value: Uint8Array | undefined): void {
    this.#put(key, value)
    this.#log.append((record) => writeRecord(record, key, value))
  }

  *entries(): Iterable<readonly [string, Uint8Array]> {
    // Keys that are set later come last.
    let left = this.#values.size
    for (const entry of this.#values) {
      if (left-- === 0) return
      yield entry
    }
  }

  sync(done: () => void): void {
    this.#log.sync(done)
  }

  replay(record: Uint8Array): void {
    const reader = new ByteReader(record)
    this.#put(reader.text(), reader.u8() === 1 ? reader.raw(reader.remaining) : undefined)
  }

  *records(): Iterable<Uint8Array> {
    const record = new ByteWriter()
    for (const [key, value] of this.entries()) {
      writeRecord(record, key, value)
      yield record.lend()
    }
  }

  #put(key: string, value: Uint8Array | undefined): void {
    const before = this.#values.get(key)
    if (before !== undefined) this.bytes -= key.length + before.length
    if (value === undefined) this.#values.delete(key)
    else {
      this.#values.set(key, value.slice())
      this.bytes += key.length + value.length
    }
  }
}

function writeRecord(record: ByteWriter, key: string, value: Uint8Array | undefined): void {
  record.text(key)
  record.u8(value === undefined ? 0 : 1)
  if (value !== undefined) record.raw(value)
}
