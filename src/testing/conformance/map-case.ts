/** Conformance cases of maps and registers: single keys, conditions, scans, and how calls end. */

import { required } from '../../base/assert.ts'
import type { KeyRange, StoredValue } from '../../contract/contract.ts'
import { UNKNOWABLE_OPERATION } from '../../contract/convention/known-outcome.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  ConformanceError,
  casesOf,
  check,
  checkEqual,
  checkRejects,
  FORWARD,
  named,
  rejection,
  scanKeys,
  WHOLE,
} from './case.ts'

const VALUE_BYTES = 1024 * 1024
const KEY_BYTES = 4096

export const RECORD_CASES: readonly Case[] = casesOf({
  async 'reading a key that was never set returns no value'({ driver, name: map }) {
    const found = await driver.maps.get(map, 'nobody', {})
    checkEqual(found.value, undefined, 'value')
    checkEqual(found.receipt.guarantee, 'linearizable', 'guarantee')
  },
  async 'a read after an acknowledged write returns its value and its revision'(context) {
    const written = await context.driver.maps.set(context.name, 'a', bytes('1'), {})
    const found = await present(context, 'a')
    checkEqual(found.value, bytes('1'), 'value')
    checkEqual(found.revision, written.revision, 'revision')
    check(written.revision > 0n, 'revisions must be positive')
  },
  async 'the revision of a key grows with every change, also across a delete'({ driver, name: map }) {
    const revisions: bigint[] = []
    for (let round = 0; round < 5; round++) {
      revisions.push((await driver.maps.set(map, 'a', bytes(`${round}`), {})).revision)
      revisions.push((await driver.maps.delete(map, 'a', {})).revision)
    }
    const grow = revisions.every((revision, at) => at === 0 || revision > required(revisions[at - 1], 'a revision'))
    check(grow, `revisions must grow: ${revisions.join(' ')}`)
  },
  async 'a value can contain any byte, and an empty value is not an absent key'(context) {
    const every = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    await context.driver.maps.set(context.name, 'every', every, {})
    await context.driver.maps.set(context.name, 'none', new Uint8Array(0), {})
    checkEqual([...(await present(context, 'every')).value], [...every], 'bytes')
    checkEqual((await present(context, 'none')).value.length, 0, 'length of the empty value')
  },
  async 'a value of 1 MiB and a key of 4 KiB are stored whole'(context) {
    const value = Uint8Array.from({ length: VALUE_BYTES }, (_, at) => at * 31 + (at >> 8))
    const key = 'é'.repeat(KEY_BYTES / 2)
    await context.driver.maps.set(context.name, key, value, {})
    const found = (await present(context, key)).value
    checkEqual(found.length, value.length, 'length')
    check(
      found.every((byte, at) => byte === value[at]),
      'every byte of a large value must be as it was written',
    )
  },
  async 'changing the bytes that a read returned does not change the stored value'(context) {
    await context.driver.maps.set(context.name, 'a', bytes('safe'), {})
    const found = await present(context, 'a')
    found.value.fill(0)
    checkEqual((await present(context, 'a')).value, bytes('safe'), 'value')
  },
  async 'maps are separate, even where map name and key join to the same text'({ driver, name: map }) {
    await driver.maps.set(`${map}x`, 'y', bytes('1'), {})
    checkEqual((await driver.maps.get(map, 'xy', {})).value, undefined, 'value')
    checkEqual((await driver.maps.get(map, 'y', {})).value, undefined, 'value')
  },
  async 'a delete says whether the key existed, and leaves it absent'({ driver, name: map }) {
    await driver.maps.set(map, 'a', bytes('1'), {})
    checkEqual((await driver.maps.delete(map, 'a', {})).existed, true, 'existed at first')
    checkEqual((await driver.maps.delete(map, 'a', {})).existed, false, 'existed at last')
    checkEqual((await driver.maps.get(map, 'a', {})).value, undefined, 'value')
  },
})

export const CONDITION_CASES: readonly Case[] = casesOf({
  async '`ifRevision: 0n` creates a key once; the second time is a CONFLICT that tells the current revision'({
    driver,
    name: map,
  }) {
    const { revision } = await driver.maps.set(map, 'a', bytes('1'), { ifRevision: 0n })
    const conflict = await checkRejects(driver.maps.set(map, 'a', bytes('2'), { ifRevision: 0n }), 'CONFLICT')
    checkEqual(conflict.details.revision, revision, 'details.revision')
    checkEqual((await driver.maps.get(map, 'a', {})).value, bytes('1'), 'value')
  },
  async 'a set with `ifRevision` succeeds only if the key has exactly that revision'({ driver, name: map }) {
    const first = await driver.maps.set(map, 'a', bytes('1'), {})
    const second = await driver.maps.set(map, 'a', bytes('2'), { ifRevision: first.revision })
    check(second.revision > first.revision, 'a conditional write must have a higher revision')
    await checkRejects(driver.maps.set(map, 'a', bytes('3'), { ifRevision: first.revision }), 'CONFLICT')
    checkEqual((await driver.maps.get(map, 'a', {})).value, bytes('2'), 'value')
  },
  async '`ifRevision` on a deleted key is a CONFLICT that tells revision 0n'({ driver, name: map }) {
    const { revision } = await driver.maps.set(map, 'a', bytes('1'), {})
    await driver.maps.delete(map, 'a', {})
    const conflict = await checkRejects(driver.maps.set(map, 'a', bytes('2'), { ifRevision: revision }), 'CONFLICT')
    checkEqual(conflict.details.revision, 0n, 'details.revision')
  },
  async 'a delete with `ifRevision` succeeds only if the key has exactly that revision'({ driver, name: map }) {
    const first = await driver.maps.set(map, 'a', bytes('1'), {})
    const second = await driver.maps.set(map, 'a', bytes('2'), {})
    await checkRejects(driver.maps.delete(map, 'a', { ifRevision: first.revision }), 'CONFLICT')
    checkEqual((await driver.maps.delete(map, 'a', { ifRevision: second.revision })).existed, true, 'existed')
  },
  async 'of concurrent writes with the same `ifRevision` exactly one succeeds'(context) {
    const { driver, name: map } = context
    const { revision } = await driver.maps.set(map, 'a', bytes('start'), {})
    const rivals = Array.from({ length: 16 }, (_, at) => bytes(`rival ${at}`))
    const ends = await Promise.allSettled(
      rivals.map((rival) => driver.maps.set(map, 'a', rival, { ifRevision: revision })),
    )
    const winners = rivals.filter((_, at) => ends[at]?.status === 'fulfilled')
    checkEqual(winners.length, 1, 'winners')
    checkEqual((await present(context, 'a')).value, winners[0], 'value')
  },
  async 'writes of one caller to one key take effect in the order of their calls'(context) {
    const { driver, name: map } = context
    const calls = Array.from({ length: 50 }, (_, at) => driver.maps.set(map, 'a', bytes(`${at}`), {}))
    const revisions = (await Promise.all(calls)).map(({ revision }) => revision)
    checkEqual((await present(context, 'a')).value, bytes('49'), 'value')
    check(
      revisions.every((revision, at) => at === 0 || revision > required(revisions[at - 1], 'a revision')),
      'revisions must grow in the order of the calls',
    )
  },
})

async function present({ driver, name: map }: CaseContext, key: string): Promise<StoredValue> {
  const found = await driver.maps.get(map, key, {})
  check(found.value !== undefined, 'an acknowledged write must be readable')
  return found
}

/** Registers keep the promises that single keys of maps keep. */
export const REGISTER_CASES: readonly Case[] = [...RECORD_CASES, ...CONDITION_CASES]
  // Values of registers have at most 64 KiB.
  .filter(({ name }) => !name.includes('1 MiB'))
  .map(({ name, run }) => ({
    name: `a register keeps the promise of maps that ${name}`,
    run: async (context) => {
      const { registers } = context.driver
      const driver: CaseContext['driver'] = Object.create(context.driver, { maps: { value: registers } })
      await run({ ...named(context, context.name), driver })
    },
  }))

/**
 * Keys in the order of their UTF-8 bytes; UTF-16 would place the surrogate pair of U+10000 before U+E000 and U+FFFD.
 */
const ORDERED = [
  '\u0000',
  '\u0001a',
  ' ',
  '0',
  'A',
  'a',
  'a\u0000',
  'aa',
  'b',
  '\u007f',
  'é',
  '水',
  '\ud7ff',
  '\ue000',
  '\ufffd',
  '\u{10000}',
  '\u{1f600}',
  '\u{1f600}a',
  '\u{10ffff}',
]

export const SCAN_CASES: readonly Case[] = casesOf({
  async 'an engine that lists maps names those that have keys, with their number'(context) {
    const { driver, name } = context
    const sizeOf = async (): Promise<number | undefined> =>
      (await driver.maps.list({})).find((map) => map.name === name)?.keys
    checkEqual(await sizeOf(), undefined, 'the size of a map without keys')
    await fill(context, ['a', 'b', 'c'])
    checkEqual(await sizeOf(), 3, 'the size')
    for (const key of ['a', 'b', 'c']) await driver.maps.delete(name, key, {})
    checkEqual(await sizeOf(), undefined, 'the size after the last key is gone')
  },
  async 'a scan of an empty map yields nothing'(context) {
    checkEqual(await scanKeys(context), [], 'keys')
  },
  async 'a scan yields keys in the order of their UTF-8 bytes, forwards or in reverse'(context) {
    await fill(context, [...ORDERED].reverse())
    checkEqual(await scanKeys(context), ORDERED, 'keys')
    checkEqual(await scanKeys(context, WHOLE, { reverse: true }), [...ORDERED].reverse(), 'keys in reverse')
  },
  async 'a range includes `from` and excludes `until`, whether or not these keys exist'(context) {
    await fill(context, ['a', 'b', 'c', 'd', 'e'])
    const wanted: [KeyRange, string[]][] = [
      [{ from: 'b', until: 'd' }, ['b', 'c']],
      [{ from: 'aa', until: 'dd' }, ['b', 'c', 'd']],
      [{ from: 'd', until: '' }, ['d', 'e']],
      [{ from: '', until: 'b' }, ['a']],
      [{ from: 'c', until: 'c' }, []],
      [{ from: 'd', until: 'b' }, []],
      [{ from: 'x', until: '' }, []],
    ]
    for (const [range, keys] of wanted) {
      checkEqual(await scanKeys(context, range), keys, `keys of ${JSON.stringify(range)}`)
      const reversed = await scanKeys(context, range, { reverse: true })
      checkEqual(reversed, [...keys].reverse(), `keys of ${JSON.stringify(range)} in reverse`)
    }
  },
  async 'the `limit` of a scan counts from where the scan starts, also in reverse'(context) {
    await fill(context, ['a', 'b', 'c', 'd'])
    checkEqual(await scanKeys(context, WHOLE, { limit: 2 }), ['a', 'b'], 'keys')
    checkEqual(await scanKeys(context, WHOLE, { limit: 2, reverse: true }), ['d', 'c'], 'keys in reverse')
    checkEqual(await scanKeys(context, WHOLE, { limit: 9 }), ['a', 'b', 'c', 'd'], 'keys under a larger limit')
  },
  async 'a scan yields all of 2,500 keys, in both directions'(context) {
    const keys = Array.from({ length: 2500 }, (_, at) => `key-${String(at).padStart(5, '0')}`)
    await fill(context, keys)
    checkEqual(await scanKeys(context), keys, 'keys')
    checkEqual(await scanKeys(context, WHOLE, { reverse: true }), [...keys].reverse(), 'keys in reverse')
    checkEqual(await scanKeys(context, WHOLE, { limit: 1500 }), keys.slice(0, 1500), 'keys under a limit')
  },
  async 'a scan yields 6 MiB of large values whole'(context) {
    const value = new Uint8Array(256 * 1024).fill(7)
    const keys = Array.from({ length: 24 }, (_, at) => `large-${String(at).padStart(2, '0')}`)
    await Promise.all(keys.map((key) => context.driver.maps.set(context.name, key, value, {})))
    const entries = await Array.fromAsync(context.driver.maps.scan(context.name, WHOLE, FORWARD))
    checkEqual(
      entries.map(({ key }) => key),
      keys,
      'keys',
    )
    check(
      entries.every((entry) => entry.value.length === value.length),
      'every value must be whole',
    )
  },
  async 'a scanned entry has the value and the revision that a read returns'({ driver, name: map }) {
    await driver.maps.set(map, 'a', bytes('old'), {})
    const { revision } = await driver.maps.set(map, 'a', bytes('new'), {})
    const entries = await Array.fromAsync(driver.maps.scan(map, WHOLE, FORWARD))
    checkEqual(entries, [{ key: 'a', value: bytes('new'), revision }], 'entries')
  },
  async 'a scan during changes yields each unchanged key once, in order, and no key twice'(context) {
    const { driver, name: map } = context
    const steady = Array.from({ length: 600 }, (_, at) => `key-${String(at * 2).padStart(5, '0')}`)
    await fill(context, steady)
    const seen: string[] = []
    for await (const { key } of driver.maps.scan(map, WHOLE, FORWARD)) {
      const round = seen.push(key)
      if (round % 50 !== 0) continue
      const passing = `key-${String(round * 2 + 1).padStart(5, '0')}`
      await driver.maps.set(map, passing, bytes('passing'), {})
      await driver.maps.delete(map, `key-${String(round * 2 - 49).padStart(5, '0')}`, {})
    }
    checkEqual(seen, [...new Set(seen)].sort(), 'keys in order without repetition')
    checkEqual(
      steady.filter((key) => !seen.includes(key)),
      [],
      'steady keys that were missed',
    )
  },
  async 'a scan can be left early and started again'(context) {
    await fill(context, ['a', 'b', 'c'])
    const scan = context.driver.maps.scan(context.name, WHOLE, FORWARD)
    for await (const { key } of scan) if (key === 'a') break
    checkEqual(await scanKeys(context), ['a', 'b', 'c'], 'keys')
  },
  async 'a scan whose signal aborts rejects with the reason'(context) {
    await fill(context, ['a', 'b', 'c'])
    const controller = new AbortController()
    const reason = new Error('enough')
    const options = { ...FORWARD, signal: controller.signal }
    const scan = context.driver.maps.scan(context.name, WHOLE, options)[Symbol.asyncIterator]()
    checkEqual((await scan.next()).done, false, 'done')
    controller.abort(reason)
    check((await rejection(scan.next())) === reason, 'the rejection must be the reason of the signal')
  },
})

/** Writes a hundred keys at a time, so that the calls of other cases do not wait long behind them. */
async function fill(context: CaseContext, keys: readonly string[]): Promise<void> {
  const set = (key: string): Promise<unknown> =>
    context.driver.maps.set(context.name, key, bytes(`value of ${key}`), {})
  for (let at = 0; at < keys.length; at += 100) await Promise.all(keys.slice(at, at + 100).map(set))
}

export const CALL_CASES: readonly Case[] = casesOf({
  async 'a call whose signal has already aborted rejects with the reason and does nothing'({ driver, name: map }) {
    const reason = new Error('too late')
    const signal = AbortSignal.abort(reason)
    const rejections = await Promise.all(everyCall(driver, map, { signal }).map(rejection))
    check(
      rejections.every((error) => error === reason),
      'every rejection must be the reason of the signal',
    )
    checkEqual((await driver.maps.get(map, 'a', {})).value, undefined, 'value')
  },
  async 'a write whose signal aborts under way says truthfully whether it happened, or rejects with OUTCOME_UNKNOWN'({
    driver,
    name: map,
  }) {
    const controller = new AbortController()
    const reason = new Error('changed my mind')
    const call = driver.maps.set(map, 'a', bytes('1'), { signal: controller.signal })
    controller.abort(reason)
    const happened = await settle(driver, call, reason)
    for (let round = 0; round < 3; round++) {
      const found = await driver.maps.get(map, 'a', {})
      if (happened !== undefined) checkEqual(found.value !== undefined, happened, 'the write is there')
    }
  },
  async 'a read whose signal aborts under way returns its value or rejects with the reason'({ driver, name: map }) {
    const controller = new AbortController()
    const reason = new Error('changed my mind')
    const call = driver.maps.get(map, 'a', { signal: controller.signal })
    controller.abort(reason)
    const error: unknown = await call.then(
      () => reason,
      (rejected: unknown) => rejected,
    )
    check(error === reason, 'a read under way must end with a value or with the reason of its signal')
  },
  async 'a write with a timeout of 1 ms says truthfully whether it happened, or rejects with OUTCOME_UNKNOWN'({
    driver,
    name: map,
  }) {
    const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
    const ends = await Promise.all(
      keys.map((key) => settle(driver, driver.maps.set(map, key, bytes('1'), { timeout: 1 }))),
    )
    for (const [at, key] of keys.entries()) {
      const found = await driver.maps.get(map, key, {})
      const end = ends[at]
      if (end !== undefined) checkEqual(found.value !== undefined, end, `${key} is there`)
    }
  },
  async 'a local read reports its guarantee and its age, and a bounded read is no older than its bound'({
    driver,
    name: map,
  }) {
    await driver.maps.set(map, 'a', bytes('1'), {})
    const { receipt } = await driver.maps.get(map, 'a', { read: 'local' })
    checkEqual(receipt.guarantee, 'local', 'guarantee')
    check(receipt.ageMs >= 0, 'an age must not be negative')
    const bounded = await driver.maps.get(map, 'a', { read: { maxStalenessMs: 60_000 } })
    check(bounded.receipt.ageMs <= 60_000, 'a bounded read must not be older than its bound')
  },
  async 'a linearizable read reports an age of 0'({ driver, name: map }) {
    const { receipt } = await driver.maps.get(map, 'a', { read: 'linearizable' })
    checkEqual([receipt.guarantee, receipt.ageMs], ['linearizable', 0], 'receipt')
  },
  async '`outcome` of an operation that never existed is `unknown`, or rejects with INVALID_ARGUMENT'({ driver }) {
    const asked = driver.outcome('no such operation', {}).catch(async (error: unknown) => {
      await checkRejects(Promise.reject(error), 'INVALID_ARGUMENT')
      return 'unknown'
    })
    checkEqual(await asked, 'unknown', 'outcome')
  },
  async '`status` names the cluster and lists its members and groups'({ driver }) {
    const status = await driver.status({})
    check(typeof status.cluster === 'string' && status.cluster !== '', 'the cluster must have a name')
    check(Array.isArray(status.members) && Array.isArray(status.groups), 'members and groups must be lists')
  },
  async 'a closed driver refuses every call with CLOSED, and can be closed again'({ connect, name: map }) {
    const driver = await connect()
    await driver.close()
    await Promise.all(everyCall(driver, map, {}).map((call) => checkRejects(call, 'CLOSED')))
    await driver.close()
  },
})

function everyCall(
  driver: CompleteDriver,
  map: string,
  options: { readonly signal?: AbortSignal },
): Promise<unknown>[] {
  const scan = driver.maps.scan(map, WHOLE, { ...FORWARD, ...options })[Symbol.asyncIterator]()
  return [
    driver.maps.set(map, 'a', bytes('1'), options),
    driver.maps.get(map, 'a', options),
    driver.maps.delete(map, 'a', options),
    scan.next(),
    driver.outcome('no such operation', options),
    driver.status(options),
  ]
}

/**
 * Finds out whether the write happened; undefined when `outcome` does not know either.
 *
 * @param reason of the call's signal, with which it rejects if the write was not sent
 */
async function settle(driver: CompleteDriver, call: Promise<unknown>, reason?: Error): Promise<boolean | undefined> {
  const error: unknown = await call.then(
    () => undefined,
    (rejected: unknown) => rejected,
  )
  if (error === undefined) return true
  if (error === reason) return false
  const coded = await checkRejects(Promise.reject(error), 'TIMEOUT', 'OUTCOME_UNKNOWN')
  if (coded.code === 'TIMEOUT') return false
  const { operationId } = coded.details
  if (typeof operationId !== 'string' || operationId === UNKNOWABLE_OPERATION)
    throw new ConformanceError('OUTCOME_UNKNOWN must carry details.operationId')
  const outcome = await driver.outcome(operationId, {})
  return outcome === 'unknown' ? undefined : outcome === 'committed'
}
