/** The eventually consistent maps of the memory driver: a single replica. */

import type { Clock } from '../../base/time.ts'
import type {
  CallOptions,
  EventualEntry,
  EventualFound,
  EventualMaps,
  EventualOptions,
  EventualReadOptions,
  EventualScanOptions,
  EventualWrite,
  EventualWritten,
  KeyRange,
  Receipt,
} from '../../contract/contract.ts'
import type { Selection } from '../../contract/model/eventual/page.ts'
import type { MapSize } from '../../contract/model/status.ts'
import { copied } from '../../native/engine/protocol/eventual/entries.ts'
import { mapSizes, readItems, readPage } from '../../native/engine/protocol/eventual/reading.ts'
import { EventualReplica, NO_JOURNAL } from '../../native/engine/protocol/eventual/replica.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'

/** Each entry is looked up when the loop asks for it, so that changes during a scan do no harm. */
const ONE = { entries: 1, bytes: Number.POSITIVE_INFINITY }
const RECEIPT: Receipt = { ...MEMORY_RECEIPT, guarantee: 'eventual' }

export class MemoryEventualMaps implements EventualMaps {
  readonly #replica = new EventualReplica(1, NO_JOURNAL)
  readonly #calls: MemoryCalls
  readonly #clock: Clock

  /** @param clock Default: a clock that stands still, so that only the order of writes counts. */
  constructor(calls: MemoryCalls, clock: Clock = { now: () => 0, wallTime: () => 0 }) {
    this.#calls = calls
    this.#clock = clock
  }

  read(map: string, key: string, options: EventualReadOptions): Promise<EventualFound> {
    return this.#calls.answer(options, () => ({
      items: readItems(this.#replica, map, key, options.isNewest).map(copied),
      seen: this.#replica.seen.covered,
      receipt: RECEIPT,
    }))
  }

  write(map: string, key: string, write: EventualWrite, options: EventualOptions): Promise<EventualWritten> {
    return this.#calls.answer(options, () => {
      const time = { now: this.#clock.now(), wallTime: this.#clock.wallTime() }
      const { dot, hasFound } = this.#replica.write({ map, key, ...write, shown: 0 }, time)
      // Forget deletions at once, because no other replica has to learn about them.
      this.#replica.review(time.now, Number.POSITIVE_INFINITY)
      return { change: dot, hasFound, receipt: RECEIPT }
    })
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#calls.answer(options, () => mapSizes(this.#replica))
  }

  async *scan(map: string, { from, until }: KeyRange, options: EventualScanOptions): AsyncGenerator<EventualEntry> {
    const { isNewest, isContested } = options
    let selection: Selection = { map, from, until, isNewest, isContested }
    for (let left = options.limit; left > 0; left--) {
      this.#calls.check(options)
      const { entries, next } = readPage(this.#replica, selection, ONE)
      for (const { key, items } of entries) yield { key, items: items.map(copied) }
      if (next === undefined) return
      selection = { ...selection, from: next }
    }
  }
}
