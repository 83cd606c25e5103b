/** Eventually consistent maps: any node answers, and all calls go to the same one as long as it can be reached. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { type Dot, readDots } from '../../../base/causality/dot.ts'
import { isTroupeError } from '../../../base/error.ts'
import { mapStream } from '../../../call/map-stream.ts'
import type {
  CallOptions,
  EventualEntry,
  EventualFound,
  EventualKeyChange,
  EventualMaps,
  EventualOptions,
  EventualReadOptions,
  EventualScanOptions,
  EventualTimedWrite,
  EventualWatchOptions,
  EventualWrite,
  EventualWritten,
  KeyRange,
  Receipt,
  WarrantOptions,
  WarrantScope,
} from '../../../contract/contract.ts'
import { type FoundEntry, type Page, type Selection, withTtl } from '../../../contract/model/eventual/page.ts'
import type { Write } from '../../../contract/model/eventual/step.ts'
import type { MapSize, MemberStatus } from '../../../contract/model/status.ts'
import {
  type EventualCall,
  isTimed,
  readItems,
  readMapSizes,
  readPage,
  readWritten,
  type WrittenAnswer,
  writeEventualRequest,
} from '../../format/wire/eventual.ts'
import { NO_SHARD, OPERATION } from '../../format/wire/request.ts'
import { encodeValue } from '../route/body.ts'
import { askStatus } from '../route/nodes.ts'
import { type Asked, Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { conditionOf, NodeTimes, WriteRequest } from './eventual-request.ts'
import { EventualWatch } from './eventual-watch.ts'
import { fenced, releaseFencingToken, takeFencingToken } from './fencing-tokens.ts'

type Place = Pick<Asked, 'map' | 'key'>

const COMMON = { operation: OPERATION.eventual, isForAnyNode: true, encode: encodeValue } as const

const READ: Verb<Pick<EventualFound, 'items' | 'seen' | 'ttl' | 'time'> & Pick<Receipt, 'ageMs'>> = {
  ...COMMON,
  isWrite: false,
  decode(bytes) {
    const reader = new ByteReader(bytes)
    const found = { ageMs: reader.f64(), seen: readDots(reader), items: readItems(reader) }
    return reader.remaining === 0 ? found : { ...found, ttl: reader.f64() }
  },
  measured: { kind: 'map', operation: 'get' },
}

const DATED_READ: typeof READ = {
  ...READ,
  decode(bytes, operation) {
    const reader = new ByteReader(bytes)
    return { time: reader.f64(), ...READ.decode(reader.raw(reader.remaining), operation) }
  },
}

const SCAN: Verb<Page> = { ...COMMON, isWrite: false, decode: (bytes) => readPage(new ByteReader(bytes)) }

/** A load with `mayExist` changes nothing the second time. So it is sent again without a session, like a read. */
const LOAD: Verb<WrittenAnswer> = { ...COMMON, isWrite: false, decode: (bytes) => readWritten(new ByteReader(bytes)) }
const LOAD_ONCE: Verb<WrittenAnswer> = { ...LOAD, isWrite: true, isSentOnce: true }

const LIST: Verb<readonly MapSize[]> = {
  ...COMMON,
  isWrite: false,
  decode: (bytes) => readMapSizes(new ByteReader(bytes)),
}

const WRITE: Verb<WrittenAnswer> = {
  ...COMMON,
  isWrite: true,
  isSentOnce: true,
  encode: (writer, { request }) => request?.encode(writer),
  decode(bytes, { request }) {
    const answer = readWritten(new ByteReader(bytes))
    if (request instanceof WriteRequest) request.answered(answer)
    return answer
  },
  measured: { kind: 'map', operation: 'set' },
}

const TIMED_WRITE = timed(WRITE)

const PAGE_ENTRIES = 1000
/** A change that no node has ever made. */
const NO_CHANGE: Dot = { life: 0, number: 1 }

export class NativeEventualMaps implements EventualMaps {
  readonly #router: Router
  readonly #times: NodeTimes
  readonly #writer = new ByteWriter()
  #receipt: Receipt = { guarantee: 'eventual', shard: NO_SHARD, ageMs: 0, durability: 'memory', copies: 1 }

  constructor(router: Router) {
    this.#router = router
    this.#times = new NodeTimes(router.clock, router.own)
  }

  async read(
    map: string,
    key: string,
    options: EventualReadOptions & { readonly isDated?: boolean },
  ): Promise<EventualFound> {
    const isDated = options.isDated === true
    const request = { type: 'read', map, key, isNewest: options.isNewest, isDated } as const
    const { items, seen, ageMs, ttl, time } = await this.#submit(
      isDated ? DATED_READ : READ,
      { map, key },
      request,
      options,
    )
    const receipt = { ...this.#written, ageMs }
    const found = ttl === undefined ? { items, seen, receipt } : { items, seen, receipt, ttl }
    return time === undefined ? found : { ...found, time }
  }

  write(
    map: string,
    key: string,
    { steps, context }: EventualWrite,
    options: EventualOptions,
  ): Promise<EventualWritten> {
    return this.#write(WRITE, { map, key, context, steps, shown: this.#times.shown }, options)
  }

  writeTimed(map: string, key: string, write: EventualTimedWrite, options: EventualOptions): Promise<EventualWritten> {
    const { steps, context, ...expiry } = write
    return this.#write(TIMED_WRITE, { map, key, context, steps, shown: this.#times.shown, expiry }, options)
  }

  watch(map: string, range: KeyRange, options: EventualWatchOptions): AsyncIterable<EventualKeyChange> {
    const keys = { map, ...range, isNewest: options.isNewest }
    return { [Symbol.asyncIterator]: () => new EventualWatch(this.#router, keys, options).changes.feed }
  }

  #write(verb: Verb<WrittenAnswer>, write: Write, options: EventualOptions): Promise<EventualWritten> {
    const times = this.#times
    const request = new WriteRequest(write, options, times)
    const operation = new Operation(fenced(verb, options), { map: write.map, key: write.key, request })
    // `router.submit` with `then` would cost a second promise for each write.
    return new Promise((resolve, reject) => {
      const answered = ({ change, hasFound }: WrittenAnswer): void =>
        resolve({ change, hasFound, receipt: this.#written })
      const failed = (error: unknown): void => {
        // Give the next write a later time than this one, which may still take effect.
        if (isTroupeError(error, 'OUTCOME_UNKNOWN')) times.shown = Math.max(times.shown, request.until)
        reject(error)
      }
      operation.resolve = answered
      operation.reject = failed
      this.#router.admit(operation, options)
    })
  }

  /** The receipt of writes. One object for all, because most callers do not read it. */
  get #written(): Receipt {
    const { durability } = this.#router
    if (this.#receipt.durability !== durability) this.#receipt = { ...this.#receipt, durability }
    return this.#receipt
  }

  scan(map: string, range: KeyRange, options: EventualScanOptions): AsyncIterable<EventualEntry> {
    return mapStream(
      () => this.stored(map, range, options),
      ({ key, items }) => ({ key, ...withTtl(items) }),
    )
  }

  /** Like `scan`, but yields the entries as `load` takes them: each has its deadline as its last item. */
  async *stored(map: string, range: KeyRange, options: EventualScanOptions): AsyncGenerator<FoundEntry> {
    const { isNewest, isContested } = options
    let selection: Selection = { map, from: range.from, until: range.until, isNewest, isContested }
    for (let left = options.limit; left > 0;) {
      const request = { type: 'scan', selection, limit: Math.min(left, PAGE_ENTRIES) } as const
      const { entries, next } = await this.#submit(SCAN, { map }, request, options)
      yield* entries
      left -= entries.length
      if (next === undefined) return
      selection = { ...selection, from: next }
    }
  }

  /**
   * Adds a key from a backup, unless the key exists. Returns whether it did exist. Two nodes must not both add a key,
   * because that would double its values and counts.
   *
   * @param mayExist whether an earlier call may have added the key; then the call needs all members, and takes longer
   */
  async load(map: string, entry: EventualEntry, mayExist: boolean, options: WarrantOptions): Promise<boolean> {
    try {
      const request = { type: 'load', map, entry, mayExist } as const
      const plain = mayExist ? LOAD : LOAD_ONCE
      const verb = fenced(isTimed(request) ? timed(plain) : plain, options)
      return (await this.#submit(verb, { map, key: entry.key }, request, options)).hasFound
    } catch (error) {
      if (mayExist || !isTroupeError(error, 'OUTCOME_UNKNOWN')) throw error
      return this.load(map, entry, true, options)
    }
  }

  /**
   * Returns the changes that all members but `without` have now, as a value for `after`. Rejects with `TIMEOUT`, which
   * names the members that have not answered.
   */
  async allChanges(without: readonly string[], options: CallOptions): Promise<readonly Dot[]> {
    const read = { type: 'read', map: '', key: '', isNewest: true } as const
    return (await this.#submit(READ, {}, { ...read, without }, { ...options, after: [NO_CHANGE] })).seen
  }

  list(options: EventualOptions): Promise<readonly MapSize[]> {
    return this.#submit(LIST, {}, { type: 'list' }, options)
  }

  async members(options: CallOptions): Promise<readonly MemberStatus[]> {
    return (await askStatus(this.#router, options)).members
  }

  async warrant(name: string, step: number, options: WarrantScope): Promise<string | undefined> {
    await this.#router.whenReady(options)
    return takeFencingToken(this, name, step, options)
  }

  release(token: string, options: WarrantScope): Promise<void> {
    return releaseFencingToken(this, token, options)
  }

  #submit<Answer>(verb: Verb<Answer>, place: Place, request: EventualCall, options: EventualOptions): Promise<Answer> {
    // An earlier request may have been refused when a part of it was written.
    this.#writer.length = 0
    const condition = conditionOf(options)
    writeEventualRequest(this.#writer, request, this.#router.own?.afterReturn(condition) ?? condition)
    const { map = '', key = '' } = place
    return this.#router.submit(new Operation(verb, { map, key, value: this.#writer.copy() }), options)
  }
}

function timed(verb: Verb<WrittenAnswer>): Verb<WrittenAnswer> {
  return { ...verb, operation: OPERATION.eventualTimed }
}
