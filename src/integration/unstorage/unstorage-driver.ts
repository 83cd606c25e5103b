/** The driver for unstorage. Its keys and values are those of a map. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Driver, WatchCallback } from 'unstorage'
import { badArgument, defined } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import { KEY_LIMIT_BYTES } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import { LONG_PAUSES, retryDelay } from '../../call/retry.ts'
import { realPorts } from '../../platform/system/ports.ts'
import {
  type CacheStoreOptions,
  deleteAll,
  inBatches,
  keysOf,
  lifetime,
  type StoreMap,
  storeMap,
  type TroupeWithMaps,
  warn,
} from '../store/store-map.ts'

type Value = Awaited<ReturnType<Driver['getItem']>>

/** Options of `unstorageDriver`. */
export interface UnstorageOptions extends CacheStoreOptions {
  /** The time to live of items whose write names none, in **seconds**, as everywhere in unstorage. Default: no end. */
  readonly ttl?: number
}

/**
 * Makes a driver that keeps the items of unstorage in a map. `storage.dispose()` leaves the Troupe open.
 *
 * @example
 * const storage = createStorage({ driver: unstorageDriver(troupe) })
 */
export function unstorageDriver(troupe: TroupeWithMaps, options: UnstorageOptions = {}): Driver {
  const kind = { maker: 'unstorageDriver', name: 'unstorage', options: ['ttl', 'limit', 'cache'] }
  const store = storeMap<Value>(troupe, options, kind)
  const { map, call } = store
  millisOf(options.ttl)
  const watches = new Set<AbortController>()
  const find = async (key: string) => (canExist(key) ? map.get(key, call) : undefined)
  const getItem = async (key: string): Promise<Value> => (await find(key))?.value ?? null
  const setItem = async (key: string, value: Value, given?: { readonly ttl?: number }): Promise<void> => {
    await map.set(key, value, { ...call, ...defined({ ttl: millisOf(given?.ttl ?? options.ttl) }) })
  }
  return {
    name: 'troupe',
    flags: { ttl: true },
    options,
    getInstance: () => map,
    hasItem: async (key) => (await find(key)) !== undefined,
    getItem,
    getItemRaw: getItem,
    getItems: (items) => inBatches(items, async ({ key }) => ({ key, value: await getItem(key) })),
    setItem,
    setItemRaw: setItem,
    setItems: async (items) => {
      await inBatches(items, (item) => setItem(item.key, item.value, item.options))
    },
    removeItem: async (key) => {
      if (canExist(key)) await map.delete(key, call)
    },
    getMeta: async (key) => {
      const ttl = (await find(key))?.ttl
      return ttl === undefined ? null : { ttl: Math.ceil(ttl / 1000) }
    },
    getKeys: async (base?: string) => (!base || canExist(base) ? keysOf(store, base ?? '') : []),
    // Unlike `map.clear`, this lets watches see each key, however many there are.
    clear: (base?: string) => deleteAll(store, base ?? ''),
    watch: async (callback) => {
      const watch = new AbortController()
      watches.add(watch)
      await new Promise<void>((onStanding, reject) => {
        follow(store, callback, watch.signal, onStanding).then(onStanding, reject)
      })
      return () => {
        watches.delete(watch)
        watch.abort()
      }
    },
    dispose: () => {
      for (const watch of watches) watch.abort()
      watches.clear()
    },
  }
}

/** No write can have stored another key, so a read need not fail for it. */
function canExist(key: string): boolean {
  return key !== '' && key.isWellFormed() && Buffer.byteLength(key) <= KEY_LIMIT_BYTES
}

/** As in other drivers, 0 seconds mean that the item does not expire. */
function millisOf(seconds: number | undefined = 0): Millis | undefined {
  if (typeof seconds !== 'number' || !(seconds >= 0)) throw badArgument('ttl', 'a number of seconds from 0', seconds)
  return seconds === 0 || seconds === Number.POSITIVE_INFINITY ? undefined : lifetime(seconds * 1000)
}

/**
 * Reports changes until the signal aborts or the Troupe closes. unstorage cannot tell a listener that its watch has
 * broken. So a broken watch warns, begins again, and reports each present key as updated.
 */
async function follow(
  store: StoreMap<Value>,
  callback: WatchCallback,
  signal: AbortSignal,
  onStanding: () => void,
): Promise<void> {
  // An error of a listener is an uncaught error of the application, and no reason to watch again.
  const report: WatchCallback = (event, key) => queueMicrotask(() => signal.aborted || callback(event, key))
  let hasStood = false
  const begin = async (): Promise<void> => {
    if (hasStood) for (const key of await keysOf(store, '')) report('update', key)
    hasStood = true
    onStanding()
  }
  const ports = realPorts()
  for (let failures = 0; !signal.aborted; failures++) {
    try {
      for await (const { type, key } of store.map.watch({ signal, onStanding: begin }))
        report(type === 'set' ? 'update' : 'remove', key)
      return
    } catch (error) {
      if (signal.aborted) return
      if (!hasStood) throw error
      if (isTroupeError(error, 'CLOSED')) return
      warn(`the watch of '${store.map.name}' begins again, and may miss removals`, error)
      if (!isTroupeError(error, 'COMPACTED'))
        await sleep(retryDelay(ports, failures, LONG_PAUSES), undefined, { ref: false })
    }
  }
}
