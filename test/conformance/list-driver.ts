/** A small driver with maps and watches, which uses only the public entry. */

import {
  type CallOptions,
  type Change,
  type FacetDriver,
  type Fence,
  type Maps,
  type Receipt,
  TroupeError,
  type Watches,
  type WriteOptions,
} from '../../src/entry/driver.ts'

const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' }

export function listDriver(): FacetDriver {
  const changes: { map: string; change: Change }[] = [] // revision 1 is the first change, revision 2 the second
  const maps = new Map<string, Map<string, { value: Uint8Array; revision: bigint }>>()
  const tokens = new Map<string, bigint>()
  const watches = new Set<() => void>()
  let isClosed = false

  function check({ signal }: CallOptions): void {
    signal?.throwIfAborted()
    if (isClosed) throw new TroupeError('CLOSED', 'this driver is closed: open another one')
  }

  function checkFence({ name, token }: Fence): void {
    const newest = tokens.get(name) ?? 0n
    if (token < newest) throw new TroupeError('FENCED', `'${name}' has a newer holder`, { details: { token: newest } })
    tokens.set(name, token)
  }

  /** Writes a value, or deletes the key if there is none; the result says whether the key existed. */
  function write(map: string, key: string, value: Uint8Array | undefined, options: WriteOptions) {
    check(options)
    if (options.fence !== undefined) checkFence(options.fence)
    const table = maps.get(map) ?? new Map()
    maps.set(map, table)
    const current = table.get(key)?.revision ?? 0n
    if (options.ifRevision !== undefined && options.ifRevision !== current) {
      throw new TroupeError('CONFLICT', `the key has revision ${current}`, { details: { revision: current } })
    }
    const existed = current !== 0n
    if (!existed && value === undefined) return { existed, revision: BigInt(changes.length), receipt: RECEIPT }
    const revision = BigInt(changes.length + 1)
    const stamp = { key, revision, cursor: `${revision}` }
    if (value === undefined) table.delete(key)
    else table.set(key, { value: value.slice(), revision })
    changes.push({ map, change: value === undefined ? { type: 'delete', ...stamp } : { type: 'set', value, ...stamp } })
    for (const wake of watches) wake()
    return { existed, revision, receipt: RECEIPT }
  }

  const facet: Maps & Watches = {
    async get(map, key, options) {
      check(options)
      const isLocal = options.read !== undefined && options.read !== 'linearizable'
      const receipt: Receipt = isLocal ? { ...RECEIPT, guarantee: 'local' } : RECEIPT
      const found = maps.get(map)?.get(key)
      return found === undefined ? { value: undefined, receipt } : { ...found, value: found.value.slice(), receipt }
    },
    set: async (map, key, value, options) => write(map, key, value.slice(), options),
    delete: async (map, key, options) => write(map, key, undefined, options),

    async *scan(map, range, options) {
      check(options)
      const keys = [...(maps.get(map)?.keys() ?? [])].filter(isWithin(range)).sort(compareKeys)
      if (options.reverse) keys.reverse()
      for (const key of keys.slice(0, options.limit)) {
        check(options)
        const found = maps.get(map)?.get(key)
        if (found !== undefined) yield { key, ...found }
      }
    },

    watch: (map, range, { from, signal, onStanding }) => ({
      [Symbol.asyncIterator]() {
        let next: number | undefined // the place of the next change in the list
        let failure: { error: unknown } | undefined
        let isOver = false
        let wake = () => {}
        const end = () => {
          isOver = true
          wake()
        }
        return {
          async next() {
            if (next === undefined) {
              next = from === undefined ? changes.length : placeAfter(from)
              Promise.resolve()
                .then(onStanding)
                .catch((error: unknown) => {
                  failure = { error }
                  wake()
                })
            }
            while (!isOver) {
              try {
                check(signal === undefined ? {} : { signal })
                if (failure !== undefined) throw failure.error
              } catch (error) {
                isOver = true
                throw error
              }
              const entry = changes[next]
              if (entry !== undefined) next += 1
              if (entry?.map === map && isWithin(range)(entry.change.key)) return { done: false, value: entry.change }
              if (entry !== undefined) continue
              await new Promise<void>((resolve) => {
                wake = resolve
                watches.add(wake)
                signal?.addEventListener('abort', wake)
              })
              watches.delete(wake)
              signal?.removeEventListener('abort', wake)
            }
            return { done: true, value: undefined }
          },
          async return() {
            end()
            return { done: true, value: undefined }
          },
        }
      },
    }),
  }

  return {
    name: 'list',
    maps: facet,
    watches: facet,

    async outcome(_operationId, options) {
      check(options)
      return 'unknown' // no write of this driver ever has an unknown outcome
    },
    async status(options) {
      check(options)
      return { cluster: 'list', answeredBy: undefined, level: undefined, mendedPieces: 0, members: [], groups: [] }
    },
    async close() {
      isClosed = true
      for (const wake of watches) wake()
    },
  }
}

function compareKeys(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}

function isWithin({ from, until }: { from: string; until: string }) {
  return (key: string) => compareKeys(key, from) >= 0 && (until === '' || compareKeys(key, until) < 0)
}

function placeAfter(from: bigint | string): number {
  if (typeof from === 'bigint' || /^\d+$/.test(from)) return Number(from)
  throw new TroupeError('INVALID_ARGUMENT', `'${from}' is not a cursor of this driver`)
}
