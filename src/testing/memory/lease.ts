/** The leases of the memory driver: locks with their queues, and keys that exist as long as their lease. */

import { equalBytes } from '../../base/binary/bytes.ts'
import { TroupeError } from '../../base/error.ts'
import { compareKeys } from '../../base/key/key-order.ts'
import { DEFAULT_TIMEOUT_MS, type TimePorts, type Timer } from '../../base/time.ts'
import { Feed } from '../../call/feed.ts'
import type {
  AcquireOptions,
  CallOptions,
  Elections,
  Fence,
  Hold,
  LeaseHold,
  Leases,
  LockStatus,
  Locks,
  Revision,
} from '../../contract/contract.ts'
import { waitersOf } from '../../contract/convention/lock.ts'
import { closed, fenced, otherPermits } from '../../contract/errors.ts'
import type { MemoryCalls } from './calls.ts'
import type { MemoryKeyValue } from './key-value.ts'

interface Holder {
  readonly token: bigint
  readonly value: Uint8Array
  readonly permits: number
}

interface Place {
  readonly value: Uint8Array
  readonly permits: number
  readonly grant: (holder: Holder) => void
  readonly fail: (error: unknown) => void
}

interface Lock {
  of: number
  readonly holders: Set<Holder>
  readonly line: Place[]
  readonly observers: Set<Feed<LockStatus>>
}

/** All lock holders are in this process, so a lease ends only when its owner or the driver ends it. */
export class MemoryLeases implements Locks, Elections, Leases {
  readonly #ports: TimePorts
  readonly #calls: MemoryCalls
  readonly #locks = new Map<string, Lock>()
  readonly #losses = new Set<AbortController>()
  #keyValue: MemoryKeyValue | undefined
  #token = 0n

  constructor(ports: TimePorts, calls: MemoryCalls) {
    this.#ports = ports
    this.#calls = calls
    calls.onClose(() => this.#close())
  }

  keepKeysIn(keyValue: MemoryKeyValue): void {
    this.#keyValue = keyValue
  }

  /** Throws `FENCED` unless the token holds its lock. */
  checkFence({ name, token }: Fence): void {
    if (!this.#isHeld(name, token)) throw fenced({ name, token })
  }

  async acquire(name: string, options: AcquireOptions): Promise<Hold> {
    this.#calls.check(options)
    const lock = this.#lock(name, options.of)
    const isFree = lock.holders.size === 0 && lock.line.length === 0
    if (isFree) lock.of = options.of
    if (lock.of !== options.of) throw otherPermits(name, lock.of)
    const fits = lock.line.length === 0 && taken(lock) + options.permits <= lock.of
    if (!fits && !options.wait)
      throw new TroupeError('LOCKED', `the lock '${name}' is held: try again later, or wait for it`)
    const holder = fits ? this.#grant(name, lock, options) : await this.#queueUp(name, lock, options)
    return this.#hold(name, lock, holder)
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus> {
    return {
      [Symbol.asyncIterator]: () => {
        const lock = this.#lock(name, 1)
        const begin = (): void => {
          this.#calls.check({})
          lock.observers.add(feed)
          feed.push(statusOf(name, lock))
        }
        const feed: Feed<LockStatus> = new Feed({ begin, end: () => void lock.observers.delete(feed) }, signal)
        return feed
      },
    }
  }

  verify(name: string, token: bigint, options: CallOptions): Promise<boolean> {
    return this.#calls.answer(options, () => this.#isHeld(name, token))
  }

  lease(options: CallOptions): Promise<LeaseHold> {
    return this.#calls.answer(options, () => {
      const lost = new AbortController()
      const keys: { readonly map: string; readonly key: string; readonly revision: Revision | undefined }[] = []
      let isOver = false
      this.#losses.add(lost)
      return {
        lost: lost.signal,
        set: (map: string, key: string, value: Uint8Array, call: CallOptions): Promise<void> =>
          this.#calls.answer(call, () => {
            if (isOver) throw new TroupeError('FENCED', 'the lease has ended: create a new one with `troupe.lease`')
            keys.push({ map, key, revision: this.#keyValue?.put(map, key, value) })
          }),
        end: (call: CallOptions): Promise<void> =>
          this.#calls.answer(call, () => {
            isOver = true
            this.#losses.delete(lost)
            // Keep keys that were written again after they were attached.
            for (const { map, key, revision } of keys.splice(0)) this.#keyValue?.removeUnchanged(map, key, revision)
          }),
      }
    })
  }

  locks(options: CallOptions): Promise<readonly LockStatus[]> {
    return this.#calls.answer(options, () =>
      [...this.#locks]
        .filter(([, { holders }]) => holders.size > 0)
        .sort(([a], [b]) => compareKeys(a, b))
        .map(([name, lock]) => ({ ...statusOf(name, lock), ...waitersOf(lock.line) })),
    )
  }

  #isHeld(name: string, token: bigint): boolean {
    return [...(this.#locks.get(name)?.holders ?? [])].some((holder) => holder.token === token)
  }

  #hold(name: string, lock: Lock, holder: Holder): Hold {
    const lost = new AbortController()
    this.#losses.add(lost)
    const release = (options: CallOptions & { readonly to?: Uint8Array }): Promise<void> =>
      this.#calls.answer(options, () => {
        this.#losses.delete(lost)
        if (!lock.holders.delete(holder)) return
        this.#passOn(name, lock, options.to)
      })
    return { name, token: holder.token, lost: lost.signal, release }
  }

  #grant(name: string, lock: Lock, { value, permits }: Pick<Place, 'value' | 'permits'>): Holder {
    this.#token += 1n
    const holder: Holder = { token: this.#token, value: value.slice(), permits }
    lock.holders.add(holder)
    this.#announce(name, lock)
    return holder
  }

  #queueUp(name: string, lock: Lock, options: AcquireOptions): Promise<Holder> {
    const { clock, scheduler } = this.#ports
    const { signal, value, permits, timeout = DEFAULT_TIMEOUT_MS } = options
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const leave = (): void => {
        timer?.cancel()
        signal?.removeEventListener('abort', aborted)
        const at = lock.line.indexOf(place)
        if (at >= 0) lock.line.splice(at, 1)
      }
      const fail = (error: unknown): void => {
        leave()
        reject(error)
        if (!this.#calls.isClosed) this.#passOn(name, lock, undefined)
      }
      const aborted = (): void => fail(signal?.reason)
      const grant = (holder: Holder): void => {
        leave()
        resolve(holder)
      }
      const place: Place = { value, permits, grant, fail }
      lock.line.push(place)
      timer = scheduler.at(clock.now() + timeout, () =>
        fail(
          new TroupeError(
            'TIMEOUT',
            `the lock '${name}' was still held when the timeout passed: try again, or allow more time`,
          ),
        ),
      )
      signal?.addEventListener('abort', aborted, { once: true })
      this.#announce(name, lock)
    })
  }

  /** Gives free permits to the waiting callers: first come, first served, except that `to` comes before all others. */
  #passOn(name: string, lock: Lock, to: Uint8Array | undefined): void {
    const at = to === undefined ? -1 : lock.line.findIndex(({ value }) => equalBytes(value, to))
    if (at > 0) lock.line.unshift(...lock.line.splice(at, 1))
    this.#announce(name, lock)
    for (let place = lock.line[0]; place !== undefined; place = lock.line[0]) {
      if (taken(lock) + place.permits > lock.of) return
      place.grant(this.#grant(name, lock, place))
    }
  }

  #announce(name: string, lock: Lock): void {
    for (const observer of lock.observers) observer.push(statusOf(name, lock))
  }

  #lock(name: string, of: number): Lock {
    return this.#locks.getOrInsertComputed(name, () => ({ of, holders: new Set(), line: [], observers: new Set() }))
  }

  #close(): void {
    for (const lost of this.#losses)
      lost.abort(
        new TroupeError(
          'LEASE_LOST',
          'this Troupe has been closed, which ended its locks and leases: stop the work that relies on them',
        ),
      )
    for (const { line, observers } of this.#locks.values()) {
      for (const place of line.slice()) place.fail(closed())
      for (const observer of observers) observer.fail(closed())
    }
  }
}

function taken({ holders }: Lock): number {
  let sum = 0
  for (const { permits } of holders) sum += permits
  return sum
}

function statusOf(name: string, { holders, line }: Lock): LockStatus {
  return { name, holders: [...holders].map((holder) => ({ ...holder })), waiting: line.length }
}
