/** The eventually consistent maps of the memory driver: a single replica. */

import type { Clock, TimePorts } from '../../base/time.ts'
import type {
  CallOptions,
  EventualEntry,
  EventualFound,
  EventualKeyChange,
  EventualMaps,
  EventualOptions,
  EventualReadOptions,
  EventualScanOptions,
  EventualWatchOptions,
  EventualWrite,
  EventualWritten,
  KeyRange,
  Receipt,
} from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import { ChangeFeed, type KeyChange } from '../../contract/model/eventual/change-feed.ts'
import { type Selection, withTtl } from '../../contract/model/eventual/page.ts'
import type { Write } from '../../contract/model/eventual/step.ts'
import type { MapSize } from '../../contract/model/status.ts'
import { copied } from '../../native/engine/protocol/eventual/entries.ts'
import { ExpiryTimer } from '../../native/engine/protocol/eventual/expiry-timer.ts'
import { mapSizes, readItems, readPage } from '../../native/engine/protocol/eventual/reading.ts'
import { EventualReplica, NO_JOURNAL } from '../../native/engine/protocol/eventual/replica.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'

/** Each entry is looked up when the loop asks for it, so that changes during a scan do no harm. */
const ONE = { entries: 1, bytes: Number.POSITIVE_INFINITY }
const RECEIPT: Receipt = { ...MEMORY_RECEIPT, guarantee: 'eventual' }

const STILL: Clock = { now: () => 0, wallTime: () => 0 }

export class MemoryEventualMaps implements EventualMaps {
  readonly writeTimed?: NonNullable<EventualMaps['writeTimed']>
  readonly #replica: EventualReplica
  readonly #calls: MemoryCalls
  readonly #clock: Clock
  readonly #timer: ExpiryTimer | undefined
  readonly #watches = new Set<ChangeFeed>()

  /** @param ports Default: no key can expire, and only the order of writes counts. */
  constructor(calls: MemoryCalls, ports?: TimePorts) {
    this.#calls = calls
    this.#clock = ports?.clock ?? STILL
    this.#replica = new EventualReplica(1, NO_JOURNAL, undefined, this.#clock)
    calls.onClose(() => {
      this.#timer?.stop()
      for (const { feed } of this.#watches) feed.fail(closed())
    })
    if (ports === undefined) return
    const passedOnOthers = (): number => Number.POSITIVE_INFINITY
    this.#timer = new ExpiryTimer(this.#replica, { ...ports, passedOnOthers, run: (step) => step() })
    this.writeTimed = (map, key, { steps, context, ...expiry }, options) =>
      this.#write({ map, key, steps, context, shown: 0, expiry }, options)
  }

  read(map: string, key: string, options: EventualReadOptions): Promise<EventualFound> {
    return this.#calls.answer(options, () => ({
      ...withTtl(readItems(this.#replica, map, key, options.isNewest).map(copied)),
      seen: this.#replica.seen.covered,
      receipt: RECEIPT,
    }))
  }

  write(map: string, key: string, write: EventualWrite, options: EventualOptions): Promise<EventualWritten> {
    return this.#write({ map, key, ...write, shown: 0 }, options)
  }

  watch(map: string, range: KeyRange, options: EventualWatchOptions): AsyncIterable<EventualKeyChange> {
    return { [Symbol.asyncIterator]: () => this.#watch(map, range, options) }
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
      for (const { key, items } of entries) yield { key, ...withTtl(items.map(copied)) }
      if (next === undefined) return
      selection = { ...selection, from: next }
    }
  }

  #write(write: Write, options: EventualOptions): Promise<EventualWritten> {
    return this.#calls.answer(options, () => {
      const time = { now: this.#clock.now(), wallTime: this.#clock.wallTime() }
      const { dot, hasFound } = this.#replica.write(write, time)
      // Forget deletions at once, because no other replica has to learn about them.
      this.#replica.review(time.now, Number.POSITIVE_INFINITY)
      this.#timer?.review()
      return { change: dot, hasFound, receipt: RECEIPT }
    })
  }

  #watch(map: string, range: KeyRange, options: EventualWatchOptions): AsyncIterator<EventualKeyChange> {
    const changes = new ChangeFeed(options, () => {
      this.#calls.check(options)
      const changed = (change: KeyChange): void => changes.push({ ...change, items: change.items.map(copied) })
      const leave = this.#replica.watchers.add({ map, ...range, isNewest: options.isNewest, changed })
      this.#watches.add(changes)
      changes.stand()
      return () => {
        this.#watches.delete(changes)
        leave()
      }
    })
    return changes.feed
  }
}
