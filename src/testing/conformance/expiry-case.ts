/** Conformance cases of keys that expire by themselves, and of operations that read and change a key in one step. */

import type { Millis } from '../../base/time.ts'
import { standing } from '../../call/standing.ts'
import type { CountOptions } from '../../contract/contract.ts'
import { counterBytes, readCounter } from '../../contract/convention/counter.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  casesIn,
  casesOf,
  check,
  checkEqual,
  checkRejects,
  FORWARD,
  relaxed,
  scanKeys,
  take,
  WHOLE,
} from './case.ts'

const HOUR: Millis = 3_600_000
/** The short time to live of these cases. Some engines count in whole seconds, and from two on. */
const SHORT: Millis = 2000
/** How much later than asked such an engine may end a key. */
const LATE: Millis = 1500
const MOST = Number.MAX_SAFE_INTEGER
const UNBOUNDED: CountOptions = { min: -MOST, max: MOST }
const VALUE = bytes('value')

export const EXPIRY_CASES: readonly Case[] = expiring({
  async 'a key tells its remaining time, and one without `ttl` tells none'(context) {
    const { driver, name: map } = context
    await driver.maps.set(map, 'a', VALUE, { ttl: HOUR })
    await driver.maps.set(map, 'b', VALUE, {})
    await context.sleep(LATE)
    checkNear(await ttlOf(context, 'a'), HOUR - 1, 'the remaining time')
    checkEqual(await ttlOf(context, 'b'), undefined, 'the remaining time of a key without `ttl`')
    const [a, b] = await Array.fromAsync(driver.maps.scan(map, WHOLE, FORWARD))
    checkNear(a?.ttl, HOUR - 1, 'the remaining time in a scan')
    checkEqual([a?.value, b?.ttl], [VALUE, undefined], 'the entries of a scan')
  },
  async 'an expired key is absent for reads, scans, conditions and deletions'(context) {
    const { driver, name: map } = context
    await driver.maps.set(map, 'long', VALUE, { ttl: HOUR })
    const [{ revision }] = await Promise.all([
      driver.maps.set(map, 'a', VALUE, { ttl: SHORT }),
      driver.maps.set(map, 'b', VALUE, { ttl: SHORT }),
    ])
    await context.sleep(relaxed(context, SHORT + LATE))
    checkEqual((await driver.maps.get(map, 'a', { read: 'local' })).value, undefined, 'a local read')
    checkEqual((await driver.maps.get(map, 'a', {})).value, undefined, 'a read')
    checkEqual(await scanKeys(context, WHOLE, { limit: 1 }), ['long'], 'a scan')
    await checkRejects(driver.maps.set(map, 'a', VALUE, { ifRevision: revision }), 'CONFLICT')
    checkEqual((await driver.expiry.touch(map, 'a', HOUR, {})).existed, false, 'a touch')
    checkEqual((await driver.maps.delete(map, 'b', {})).existed, false, 'a deletion')
    const again = await driver.maps.set(map, 'a', VALUE, { ifRevision: 0n })
    check(again.revision > revision, 'the revision of a key must grow after it has expired')
  },
  async 'a write replaces the time of a key, unless it has `keepTtl`'(context) {
    const { driver, name: map } = context
    for (const key of ['plain', 'kept', 'deleted']) await driver.maps.set(map, key, VALUE, { ttl: HOUR })
    await driver.maps.set(map, 'plain', VALUE, {})
    await driver.maps.set(map, 'kept', VALUE, { ttl: 3 * HOUR, keepTtl: true })
    await driver.maps.delete(map, 'deleted', {})
    await driver.maps.set(map, 'deleted', VALUE, { ttl: 3 * HOUR, keepTtl: true })
    checkEqual(await ttlOf(context, 'plain'), undefined, 'the time after a plain write')
    checkNear(await ttlOf(context, 'kept'), HOUR, 'the kept time')
    checkNear(await ttlOf(context, 'deleted'), 3 * HOUR, 'the time of a new key')
    await driver.maps.set(map, 'plain', VALUE, { ttl: HOUR, keepTtl: true })
    checkEqual(await ttlOf(context, 'plain'), undefined, 'the kept time of a key that has none')
  },
  async 'a key that was written again or touched outlives its first time'(context) {
    const { driver, name: map } = context
    const ttl = relaxed(context, SHORT)
    await Promise.all(['a', 'b', 'c', 'd'].map((key) => driver.maps.set(map, key, VALUE, { ttl })))
    await Promise.all([
      driver.maps.set(map, 'a', VALUE, {}),
      driver.expiry.touch(map, 'b', HOUR, {}),
      driver.expiry.touch(map, 'c', Number.POSITIVE_INFINITY, {}),
    ])
    await context.sleep(relaxed(context, ttl + LATE))
    checkEqual(await scanKeys(context), ['a', 'b', 'c'], 'the keys')
    checkEqual(await ttlOf(context, 'c'), undefined, 'the time after a touch with Infinity')
  },
  async 'a touch keeps the value, gives a new revision, and obeys `ifRevision`'(context) {
    const { driver, name: map } = context
    const { revision: ifRevision } = await driver.maps.set(map, 'a', VALUE, {})
    const touched = await driver.expiry.touch(map, 'a', HOUR, { ifRevision })
    check(touched.existed && touched.revision > ifRevision, 'a touch must give a present key a new revision')
    await checkRejects(driver.expiry.touch(map, 'a', 3 * HOUR, { ifRevision }), 'CONFLICT')
    const [found] = await Array.fromAsync(driver.maps.scan(map, WHOLE, FORWARD))
    checkEqual([found?.value, found?.revision], [VALUE, touched.revision], 'the entry')
    checkNear(found?.ttl, HOUR, 'the remaining time')
  },
  async 'a watch tells an expired key from a deleted one, although nobody reads it'({ driver, name: map, sleep }) {
    const { changes, first } = await standing((onStanding) => driver.watches.watch(map, WHOLE, { onStanding }))
    await driver.maps.set(map, 'a', VALUE, { ttl: HOUR })
    await driver.maps.delete(map, 'a', {})
    await driver.maps.set(map, 'a', VALUE, { ttl: SHORT })
    await sleep(SHORT)
    const types = [(await first).value, ...(await take(changes, 3))].map(({ type }) => type)
    await changes.return?.()
    checkEqual(types, ['set', 'delete', 'set', 'expired'], 'the changes')
  },
  async 'trimming a map removes the keys that were used longest ago'(context) {
    const { driver, name: map } = context
    const trim = (limit: object): Promise<number> => driver.expiry.trim(map, limit, {})
    checkEqual(await trim({ keys: 3 }), 0, 'the keys removed from an empty map')
    for (const key of ['a', 'b', 'c', 'd', 'e', 'a', 'b']) {
      if ((await driver.maps.get(map, key, {})).value === undefined) await driver.maps.set(map, key, VALUE, {})
      await context.sleep(50)
    }
    checkEqual([await trim({ keys: 3 }), await trim({ keys: 3 })], [2, 0], 'the numbers of removed keys')
    checkEqual(await scanKeys(context), ['a', 'b', 'e'], 'the keys within a limit of keys')
    await trim({ bytes: 2 * (1 + VALUE.length) })
    checkEqual(await scanKeys(context), ['a', 'b'], 'the keys within a limit of bytes')
  },
  async 'trimming a map removes a key above half of its bytes before older ones'(context) {
    const { driver, name: map } = context
    context.needs('expiry.trim')
    for (const key of ['a', 'b']) await driver.maps.set(map, key, VALUE, {})
    await driver.maps.set(map, 'c', new Uint8Array(90), {})
    checkEqual(await driver.expiry.trim(map, { bytes: 100 }, {}), 1, 'the number of removed keys')
    checkEqual(await scanKeys(context), ['a', 'b'], 'the keys')
  },
  async 'a reported read counts as a use when a map is trimmed'(context) {
    const { driver, name: map } = context
    context.needs('expiry.use')
    for (const key of ['a', 'b', 'c']) {
      await driver.maps.set(map, key, VALUE, {})
      await context.sleep(50)
    }
    await driver.expiry.use(map, ['absent', 'a'], {})
    await driver.expiry.trim(map, { keys: 2 }, {})
    checkEqual(await scanKeys(context), ['a', 'c'], 'the keys')
  },
  async 'deleting an absent key ends its guard, and only the present guard fills a key'(context) {
    const { driver, name: map } = context
    const guard = async (): Promise<bigint> => (await driver.expiry.guard(map, 'a', HOUR, {})) ?? 0n
    const fill = (number: bigint): Promise<boolean> => driver.expiry.fill(map, 'a', VALUE, { guard: number, ttl: HOUR })
    const first = await guard()
    checkEqual(await guard(), first, 'the guard after a renewal')
    await driver.maps.delete(map, 'a', {})
    check(!(await fill(first)), 'a deletion must end the guard')
    const second = await guard()
    check(second > first, 'a later guard must have a higher number')
    checkEqual([await fill(first), await fill(second), await fill(second)], [false, true, false], 'the fills')
    checkNear(await ttlOf(context, 'a'), HOUR, 'the time of the key')
    checkEqual(await guard(), 0n, 'the guard of a present key')
  },
})

export const ATOMIC_CASES: readonly Case[] = casesOf({
  async 'each of many increments gets a count of its own'(context) {
    const { driver, name: map } = context
    const counted = await Promise.all(
      Array.from({ length: 100 }, () => driver.atomics.increment(map, 'a', -1, UNBOUNDED)),
    )
    const counts = counted.map(({ value }) => -value).sort((a, b) => a - b)
    checkEqual(
      counts,
      Array.from(counts.keys(), (at) => at + 1),
      'the counts',
    )
    const [found] = await Array.fromAsync(driver.maps.scan(map, WHOLE, FORWARD))
    checkEqual(found && readCounter(found.value), -100, 'the stored count')
    checkEqual(found?.revision, counted.find(({ value }) => value === -100)?.revision, 'the revision')
  },
  async 'an increment reads each form in which applications store an integer'({ driver, name: map }) {
    const forms: readonly (readonly [number, ...number[]])[] = [
      [5, 5],
      [-1, 0xff],
      [200, 0xcc, 200],
      [300, 0xcd, 1, 44],
      [2 ** 32 - 1, 0xce, 255, 255, 255, 255],
      [-100, 0xd0, 156],
      [-300, 0xd1, 254, 212],
      [-(2 ** 31), 0xd2, 128, 0, 0, 0],
      [MOST - 1, ...counterBytes(MOST - 1).subarray(1)],
    ]
    for (const [count, ...form] of forms) {
      await driver.maps.set(map, 'a', Uint8Array.of(1, ...form), {})
      checkEqual((await driver.atomics.increment(map, 'a', 1, UNBOUNDED)).value, count + 1, `${count} and 1`)
    }
  },
  async 'an increment beyond its bounds, or of another value, changes nothing'(context) {
    const { driver, name: map } = context
    const bounds = { min: 0, max: 10 }
    await checkRejects(driver.atomics.increment(map, 'absent', -1, bounds), 'CONFLICT')
    checkEqual((await driver.atomics.increment(map, 'a', 10, bounds)).value, 10, 'the count at its bound')
    const { details } = await checkRejects(driver.atomics.increment(map, 'a', 1, bounds), 'CONFLICT')
    checkEqual(details.value, 10, '`details.value`')
    await checkRejects(driver.atomics.increment(map, 'a', MOST, UNBOUNDED), 'CONFLICT')
    checkEqual((await driver.atomics.increment(map, 'a', -10, bounds)).value, 0, 'the count after the refusals')
    for (const value of [VALUE, Uint8Array.of(1, 0xa1, 49), counterBytes(0.5), new Uint8Array(0)]) {
      await driver.maps.set(map, 'b', value, {})
      await checkRejects(driver.atomics.increment(map, 'b', 1, UNBOUNDED), 'VALIDATION')
      checkEqual((await driver.maps.get(map, 'b', {})).value, value, 'the value')
    }
    checkEqual(await scanKeys(context), ['a', 'b'], 'the keys')
  },
  async 'only the increment that creates a key sets its time, and an expired counter begins at 0'(context) {
    const { driver, name: map } = context
    await driver.atomics.increment(map, 'long', 1, { ...UNBOUNDED, ttl: HOUR })
    const second = await driver.atomics.increment(map, 'long', 1, { ...UNBOUNDED, ttl: 3 * HOUR })
    checkNear(second.ttl, HOUR, 'the time in the result')
    checkNear(await ttlOf(context, 'long'), HOUR, 'the time of the key')
    await driver.atomics.increment(map, 'short', 5, { ...UNBOUNDED, ttl: SHORT })
    await context.sleep(relaxed(context, SHORT + LATE))
    const { value, ttl } = await driver.atomics.increment(map, 'short', 1, UNBOUNDED)
    checkEqual([value, ttl], [1, undefined], 'the new counter')
  },
  async 'swaps of one key return each value once'(context) {
    const { driver, name: map } = context
    const values = Array.from({ length: 30 }, (_, at) => counterBytes(at))
    const former = await Promise.all(values.map((value) => driver.atomics.swap(map, 'a', value, {})))
    former.push(await driver.atomics.swap(map, 'a', undefined, {}))
    const seen = former.map(({ value }) => (value && readCounter(value)) ?? -1).sort((a, b) => a - b)
    checkEqual(seen, [-1, ...values.keys()], 'the former values')
    checkEqual((await driver.atomics.swap(map, 'a', undefined, {})).value, undefined, 'the value after the deletion')
  },
  async 'a swap returns the former revision and time, and obeys `ttl` and `ifRevision`'(context) {
    const { driver, name: map } = context
    const large = new Uint8Array(1024 * 1024).fill(7)
    const { revision } = await driver.maps.set(map, 'a', large, { ttl: HOUR })
    await checkRejects(driver.atomics.swap(map, 'a', undefined, { ifRevision: 0n }), 'CONFLICT')
    const former = await driver.atomics.swap(map, 'a', VALUE, { ifRevision: revision, ttl: 3 * HOUR })
    check(former.value !== undefined, 'a swap must return the former value')
    checkEqual([former.value, former.revision], [large, revision], 'the former entry')
    checkNear(former.ttl, HOUR, 'the former time')
    checkNear(await ttlOf(context, 'a'), 3 * HOUR, 'the new time')
  },
  async 'a rate limit allows its burst, and says when to try again'(context) {
    const { driver, name: map } = context
    const demand = { intervalMicros: HOUR * 1000, burst: 5, cost: 2 }
    const verdicts = await Promise.all([1, 2, 3].map(() => driver.atomics.throttle(map, 'a', demand, {})))
    const facts = verdicts.map(({ allowed, remaining }) => `${allowed} ${remaining}`).sort()
    checkEqual(facts, ['false 1', 'true 1', 'true 3'], 'the verdicts')
    const refused = verdicts.find(({ allowed }) => !allowed)
    checkNear(refused?.retryAfter, HOUR, 'the time until the next try')
    checkNear(refused?.resetAfter, 4 * HOUR, 'the time until all units are back')
    const last = await driver.atomics.throttle(map, 'a', { ...demand, cost: 1 }, {})
    checkEqual([last.allowed, last.remaining, last.retryAfter], [true, 0, 0], 'the last unit')
  },
  async 'a rate limit gets its units back, and then leaves no key'(context) {
    const { driver, name: map } = context
    const demand = { intervalMicros: SHORT * 1000, burst: 1, cost: 1 }
    await driver.atomics.throttle(map, 'a', demand, {})
    await context.sleep(relaxed(context, SHORT + LATE))
    checkEqual(await scanKeys(context), [], 'the keys')
    check((await driver.atomics.throttle(map, 'a', demand, {})).allowed, 'the unit must be back')
  },
})

/** Makes cases that end at once on a driver without expiry, which would ignore `ttl`. */
function expiring(runs: Parameters<typeof casesOf>[0]): readonly Case[] {
  return casesIn((context) => {
    context.needs('expiry')
    return context
  }, runs)
}

async function ttlOf({ driver, name }: CaseContext, key: string): Promise<Millis | undefined> {
  const found = await driver.maps.get(name, key, {})
  check(found.value !== undefined, `the key '${key}' must be present`)
  return found.ttl
}

/** Checks a time that has begun to run out a moment ago. */
function checkNear(found: Millis | undefined, most: Millis, what: string): void {
  const isNear = found !== undefined && found <= most && found > most - HOUR / 2
  check(isNear, `${what}: wanted a little less than ${most} ms, found ${found}`)
}
