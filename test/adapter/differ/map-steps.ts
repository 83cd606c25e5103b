/** Random calls of maps, with expiry, counters, guards, caches, leases, watches and transactions. */

import type { Effect, KeyRange, WriteOptions } from '../../../src/contract/contract.ts'
import { fenceOf, HOLD_MS } from './lock-steps.ts'
import { all, Draw, noise, type Side, type Steps } from './side.ts'

/** The long keys begin alike, and lie around the lengths from which PostgreSQL shortens or refuses them. */
const KEYS = [
  'a',
  'a\0',
  'b',
  '\uffff',
  '😀',
  'k'.repeat(4096),
  ...[2015, 2016, 2048, 2049, 2680, 3000, 4096].map(noise),
  ...['!', 'a', '~'].flatMap((end) => [noise(4095) + end, noise(2100) + end]),
]

/** A program has few keys, so that its calls meet. */
function keyOf({ seed }: Side, draw: Draw): string {
  return new Draw(seed * 8 + draw.below(6)).of(...KEYS)
}

function placeOf(side: Side, draw: Draw): [map: string, key: string] {
  return side.say(side.prefix + draw.of('m', 'm', 'm', 'n'), keyOf(side, draw))
}

function rangeOf(draw: Draw): KeyRange {
  return { from: draw.of('', draw.of(...KEYS)), until: draw.of('', draw.of(...KEYS)) }
}

function optionsOf(side: Side, draw: Draw, place: readonly string[]): WriteOptions {
  const ifRevision = draw.of(0n, side.revisions.get(place.join()) ?? 0n)
  const expiry = { ...draw.maybe(0.3, { ttl: draw.of(1, 1000, 9000) }), ...draw.maybe(0.2, { keepTtl: true }) }
  return side.say({ ...expiry, ...draw.maybe(0.25, { ifRevision }), ...fenceOf(side, draw) })[0]
}

export function changeOf(side: Side, draw: Draw): Extract<Effect, { type: 'set' | 'delete' }> {
  const [map, key] = placeOf(side, draw)
  const [type] = side.say(draw.of('set', 'set', 'delete'))
  return { type, map, key, value: draw.value(), ...optionsOf(side, draw, [map, key]) }
}

async function write(side: Side, draw: Draw): Promise<unknown> {
  const { maps, atomics, expiry } = side.driver
  const place = placeOf(side, draw)
  const options = optionsOf(side, draw, place)
  const kinds = ['set', 'set', 'set', 'delete', 'swap', 'touch', 'increment'] as const
  const [kind, value] = side.say(draw.of(...kinds), draw.of(draw.value(), draw.value(), new Uint8Array(0)))
  const { ifRevision: _condition, ...unconditional } = options
  if (kind === 'delete') return maps.delete(...place, options)
  if (kind === 'swap') return atomics.swap(...place, draw.of(value, undefined), options)
  if (kind === 'touch') return expiry.touch(...place, draw.of(2000, Number.POSITIVE_INFINITY), options)
  if (kind === 'increment') {
    const bounds = { min: draw.of(0, 50, Number.MIN_SAFE_INTEGER), max: draw.of(60, Number.MAX_SAFE_INTEGER) }
    const by = draw.of(0, 1, -7, 70_000, Number.MAX_SAFE_INTEGER)
    return atomics.increment(...place, ...side.say(by, { ...unconditional, ...bounds }))
  }
  return void side.revisions.set(place.join(), (await maps.set(...place, value, options)).revision)
}

async function commitAfterScan(side: Side, draw: Draw): Promise<unknown> {
  const { transactions } = side.driver
  const [map, range] = side.say(`${side.prefix}m`, rangeOf(draw))
  const entries = await all(transactions.scan?.(map, range, { reverse: false, limit: 100 }))
  if (entries.length === 0) return undefined
  await write(side, draw)
  const expected = { type: 'expectRange', map, ...range, entries } as const
  return transactions.commit({ map, key: '' }, [expected, ...draw.of([], [changeOf(side, draw)])], {})
}

async function useCache(side: Side, draw: Draw): Promise<unknown> {
  const { maps, expiry } = side.driver
  const [map, key, limit] = side.say(`${side.prefix}cache`, keyOf(side, draw), draw.of({ keys: 3 }, { bytes: 8000 }))
  await (draw.below(3) === 0 ? maps.get(map, key, {}) : maps.set(map, key, draw.value(), {}))
  while (await expiry.trim?.(map, limit, {}));
  return entriesOf(side, map)
}

async function fill(side: Side, draw: Draw): Promise<unknown> {
  const { expiry } = side.driver
  const place = placeOf(side, draw)
  const guard = await expiry.guard?.(...place, 5000, {})
  await draw.of(write, commit)(side, draw)
  return guard && expiry.fill?.(...place, draw.value(), { guard, ...draw.maybe(0.5, { ttl: 1000 }) })
}

/** The interface for applications changes a key at most once in a transaction. */
function commit(side: Side, draw: Draw): Promise<unknown> {
  const changes = new Map(draw.some(3, () => changeOf(side, draw)).map((each) => [each.map + each.key, each]))
  const effects = Array.from(changes.values(), (each) =>
    draw.of(each, each, { ifRevision: 0n, ...each, type: 'expect' }),
  )
  return side.driver.transactions.commit({ map: '', key: '' }, effects, { ...fenceOf(side, draw) })
}

async function useLease(side: Side, draw: Draw): Promise<unknown> {
  if (side.leases.length === 0 || draw.below(5) === 0)
    side.leases.push(await side.driver.leases.lease({ ttl: HOLD_MS }))
  const lease = draw.of(...side.leases)
  return draw.below(4) === 0 ? lease.end({}) : lease.set(...placeOf(side, draw), draw.value(), {})
}

function throttle(side: Side, draw: Draw): Promise<unknown> {
  const demand = { intervalMicros: draw.of(333_334, 5_000_000), burst: draw.of(2, 3), cost: draw.of(1, 2) }
  return side.driver.atomics.throttle(`${side.prefix}rates`, ...side.say(draw.of('a', noise(4096)), demand), {})
}

function scan(side: Side, draw: Draw): Promise<unknown> {
  const options = { reverse: draw.of(true, false), limit: draw.of(1, 2, 3, Number.POSITIVE_INFINITY) }
  return all(side.driver.maps.scan(`${side.prefix}m`, ...side.say(rangeOf(draw), options)))
}

export const MAP_STEPS: Steps = {
  write: [20, write],
  writeTogether: [4, (side, draw) => Promise.allSettled(draw.some(6, () => write(side, draw)))],
  get: [4, (side, draw) => side.driver.maps.get(...placeOf(side, draw), {})],
  read: [
    1,
    ({ driver, prefix }) =>
      driver.transactions.read?.(
        KEYS.map((key) => ({ map: `${prefix}m`, key })),
        {},
      ),
  ],
  list: [1, async ({ driver, prefix }) => (await driver.maps.list?.({}))?.find(({ name }) => name === `${prefix}m`)],
  clear: [1, (side, draw) => side.driver.maps.clear?.(placeOf(side, draw)[0], {})],
  scan: [8, scan],
  commit: [5, commit],
  commitAfterScan: [4, commitAfterScan],
  useCache: [6, useCache],
  useLease: [4, useLease],
  fill: [4, fill],
  throttle: [4, throttle],
}

/** Notes the changes of each key. A watch need not show that a key has expired before it was written again. */
export function watchMap({ driver, prefix, changes, seed, ending: { signal } }: Side): Promise<void> {
  return new Promise((onStanding, reject) => {
    const watch = async (): Promise<void> => {
      for await (const { key, ...change } of driver.watches.watch(`${prefix}m`, rangeOf(new Draw(seed)), {
        signal,
        onStanding,
      }))
        if (change.type !== 'expired') changes[key] = [...(changes[key] ?? []), change]
    }
    watch().catch(reject)
  })
}

export function entriesOf({ driver }: Side, map: string): Promise<unknown> {
  return all(driver.maps.scan(map, { from: '', until: '' }, { reverse: false, limit: 100 }))
}
