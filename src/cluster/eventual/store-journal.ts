/** Keeps a replica of the eventually consistent maps in the node's local store. */

import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { Millis } from '../../base/time.ts'
import type { LoggedStore } from '../../host/local-store.ts'
import type { Dot } from '../../protocol/causality/dot.ts'
import { type EventualItem, readItem, writeItem } from '../../protocol/eventual/item.ts'
import type { Journal, Replica } from '../../protocol/eventual/replica.ts'

/** The first letters of the store's keys: for an item, and for the changes that were seen of one run of a replica. */
const ITEM = 'i'
const LIFE = 's'
/** The key of the life that this node continues after each start. */
const HOME = 'home'

/** The store in which the journal writes. */
export type JournalStore = Pick<LoggedStore, 'set' | 'entries' | 'sync' | 'handOver'>

export class StoreJournal implements Journal {
  readonly #store: JournalStore
  readonly #writer = new ByteWriter()
  /** The runs of replicas of which new changes were seen. */
  readonly #seen = new Set<number>()
  #home: number | undefined
  // The beginning of the last item's key, because writing the number of a life takes long.
  #life = 0
  #prefix = ''

  constructor(store: JournalStore) {
    this.#store = store
  }

  /** The life that this node continues after each start; undefined before its first write. */
  get home(): number | undefined {
    return this.#home
  }

  set home(life: number) {
    this.#home = life
    this.#store.set(
      HOME,
      this.#written((writer) => writer.u53(life)),
    )
  }

  put(map: string, key: string, item: EventualItem): EventualItem {
    this.#store.set(this.#keyOf(item), this.#recordOf(map, key, item))
    const { life, number, kind, path, stamp, value, count } = item
    return value.length === 0 ? item : { life, number, kind, path, stamp, value: value.slice(), count }
  }

  remove(dot: Dot): void {
    this.#store.set(this.#keyOf(dot), undefined)
  }

  seen(life: number): void {
    this.#seen.add(life)
  }

  /**
   * Stores which changes were seen, once for all changes of a turn of the event loop. Call this before the next `sync`.
   */
  flush(replica: Replica): void {
    if (this.#seen.size === 0) return
    for (const life of this.#seen) this.#store.set(LIFE + life, this.#seenOf(replica, life))
    this.#seen.clear()
  }

  /** Restores a replica from the store, which then leaves the data to the replica. */
  load(replica: Replica, now: Millis): void {
    for (const [key, bytes] of this.#store.entries()) {
      if (key.startsWith(LIFE)) replica.seen.readLife(new ByteReader(bytes), Number(key.slice(LIFE.length)))
    }
    for (const [key, bytes] of this.#store.entries()) {
      const reader = new ByteReader(bytes)
      if (key === HOME) this.#home = reader.u53()
      else if (key.startsWith(ITEM)) replica.restore(reader.text(), reader.text(), readItem(reader))
    }
    replica.restored(now)
    const { entries } = replica
    this.#store.handOver({
      get size() {
        return entries.count
      },
      get bytes() {
        return entries.bytes
      },
      entries: () => this.#content(replica),
    })
  }

  *#content(replica: Replica): Iterable<readonly [string, Uint8Array]> {
    const home = this.#home
    if (home !== undefined) yield [HOME, this.#written((writer) => writer.u53(home))]
    for (const life of replica.seen.lives) yield [LIFE + life, this.#seenOf(replica, life)]
    for (const { entry, item } of replica.entries.items()) {
      yield [this.#keyOf(item), this.#recordOf(entry.map, entry.key, item)]
    }
  }

  #recordOf(map: string, key: string, item: EventualItem): Uint8Array {
    return this.#written((writer) => {
      writer.text(map)
      writer.text(key)
      writeItem(writer, item)
    })
  }

  #seenOf({ seen }: Replica, life: number): Uint8Array {
    return this.#written((writer) => seen.writeLife(writer, life))
  }

  /** Returns the written bytes, which are valid until the next call. */
  #written(write: (writer: ByteWriter) => void): Uint8Array {
    const writer = this.#writer
    writer.length = 0
    write(writer)
    return writer.bytes.subarray(0, writer.length)
  }

  #keyOf({ life, number }: Dot): string {
    if (life !== this.#life) {
      this.#life = life
      this.#prefix = `${ITEM}${life}.`
    }
    return this.#prefix + number
  }
}
