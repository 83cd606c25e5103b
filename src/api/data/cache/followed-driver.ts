/**
 * Wraps a driver, so that the caches of a program learn what its own calls write and read. So the program reads its own
 * writes, and its reads of a key do not go back in time.
 */

import type {
  Absent,
  AckOptions,
  Change,
  Effect,
  FacetName,
  Facets,
  LeaseHold,
  Place,
  ScannedEntry,
  StoredValue,
  TransactionEffect,
} from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { type Facet, type Method, methodOf, wrapDriver } from '../../../contract/middleware/wrap.ts'
import type { Operation } from '../../../contract/operations.ts'
import type { Caches } from './caches.ts'

type Found = StoredValue | Absent

/** Makes a call, and tells the caches about it. The row of the operation tells the types of the arguments. */
type Follow = (caches: Caches, call: Method, args: readonly unknown[], facet: Facet) => unknown

const writesKey: Follow = (caches, call, args) => {
  const [map, key] = args as [string, string]
  return writing(
    () => caches.find(map)?.forget(key),
    () => call(...args),
  )
}

const showsEntries: Follow = (caches, call, args) => {
  const entries = call(...args) as AsyncIterable<ScannedEntry | Change>
  const show = (entry: ScannedEntry | Change): void =>
    caches.seen(args[0] as string, entry.key, 'value' in entry ? entry.revision : 0n)
  return { [Symbol.asyncIterator]: () => showing(entries[Symbol.asyncIterator](), show) }
}

const FOLLOWED: { readonly [Name in FacetName]?: { readonly [Method in keyof Facets[Name]]?: Follow } } = {
  maps: {
    get: (caches, call, args) => (call(...args) as Promise<Found>).then((found) => shown(caches, args, found)),
    getAs: (caches, call, args) =>
      call(args[0], args[1], args[2], (found: Found) => (args[3] as Method)(shown(caches, args, found))),
    getAllAs: (caches, call, [map, keys, options, convert]) =>
      call(map, keys, options, (found: Found, key: string) =>
        (convert as Method)(shown(caches, [map, key], found), key),
      ),
    set: writesKey,
    delete: writesKey,
    convey: writesKey,
    writeWithAck: (caches, call, args, facet) => {
      const [map, key, value, { ack, ...plain }] = args as [string, string, Uint8Array | undefined, AckOptions]
      // A read could overtake a write that only the leader has. So the write waits for a majority.
      const committed: Method = () =>
        value === undefined ? facet.delete?.(map, key, plain) : facet.set?.(map, key, value, plain)
      return writesKey(caches, ack === 'leader' ? committed : call, args, facet)
    },
    clear: (caches, call, args) =>
      writing(
        () => caches.find(args[0] as string)?.forgetAll(),
        () => call(...args),
      ),
    scan: showsEntries,
  },
  watches: { watch: showsEntries },
  expiry: { touch: writesKey, fill: writesKey },
  atomics: { increment: writesKey, swap: writesKey },
  leases: { lease: async (caches, call, args) => followedLease((await call(...args)) as LeaseHold, caches) },
  transactions: {
    commit: (caches, call, args) => committing(caches, args[1] as TransactionEffect[], () => call(...args)),
    read: async (caches, call, args) => {
      const all = (await call(...args)) as readonly Found[]
      const places = args[0] as readonly Place[]
      return all.map((found, at) => shown(caches, [places[at]?.map, places[at]?.key], found))
    },
    scan: showsEntries,
  },
}

export function followedDriver(driver: CompleteDriver, caches: Caches): CompleteDriver {
  const followed = wrapDriver(
    driver,
    (operation) => followOf(operation) !== undefined,
    (operation, facet) => {
      const call = methodOf(operation, facet)
      const tell = followOf(operation)
      const follow: Method = (...args) => tell?.(caches, call, args, facet)
      // A lease or a watch may last until its map gets a cache.
      if (operation.result === 'lease' || operation.facet === 'watches') return follow
      if (operation.args[0] !== 'name') return (...args) => (caches.isInUse ? follow : call)(...args)
      return (...args) => (caches.follows(args[0] as string) ? follow : call)(...args)
    },
  )
  // A write with an unknown outcome may take effect after its call has ended.
  const outcome: CompleteDriver['outcome'] = (operationId, options) =>
    driver.outcome(operationId, options).finally(() => caches.forgetAll())
  return Object.defineProperty(followed, 'outcome', { value: outcome })
}

/** Commits the effects of a transaction or a handler, and invalidates their keys. */
export function committing<Result>(
  caches: Caches | undefined,
  effects: readonly (Effect | TransactionEffect)[],
  commit: () => Result,
): Result {
  if (caches?.isInUse !== true) return commit()
  const forget = (): void => {
    for (const effect of effects) if ('map' in effect && 'key' in effect) caches.find(effect.map)?.forget(effect.key)
  }
  return writing(forget, commit) as Result
}

function followOf({ facet, method }: Operation): Follow | undefined {
  const methods: Readonly<Record<string, Follow | undefined>> | undefined = FOLLOWED[facet]
  return methods?.[method]
}

/** Invalidates before a write, so that later reads follow it, and after it, whatever its outcome is. */
function writing(forget: () => void, write: () => unknown): Promise<unknown> {
  forget()
  const written = write() as Promise<unknown>
  // `finally` would delay the caller more, and a reaction beside the caller's would hide it from the stack of an error.
  return written.then(
    (result) => {
      forget()
      return result
    },
    (error: unknown) => {
      forget()
      throw error
    },
  )
}

function shown(caches: Caches, [map, key]: readonly unknown[], found: Found): Found {
  caches.seen(map as string, key as string, found.value === undefined ? 0n : found.revision)
  return found
}

/** Calls `show` with each item before the reader gets it. Unlike `mapStream`, this keeps the fast way of `poll`. */
function showing<Item>(source: PolledIterator<Item>, show: (item: Item) => void): PolledIterator<Item> {
  const showNext = (result: IteratorResult<Item>): IteratorResult<Item> => {
    if (result.done !== true) show(result.value)
    return result
  }
  return {
    next: () => source.next().then(showNext),
    poll: () => {
      const item = source.poll?.()
      if (item !== undefined) show(item)
      return item
    },
    return: async () => (await source.return?.()) ?? { done: true, value: undefined },
  }
}

function followedLease(lease: LeaseHold, caches: Caches): LeaseHold {
  const maps = new Set<string>()
  const forgetMaps = (): void => {
    for (const map of maps) caches.find(map)?.forgetAll()
  }
  return {
    get lost() {
      return lease.lost
    },
    set: async (map, key, value, options) => {
      maps.add(map)
      await writing(
        () => caches.find(map)?.forget(key),
        () => lease.set(map, key, value, options),
      )
    },
    end: async (options) => {
      await writing(forgetMaps, () => lease.end(options))
    },
  }
}
