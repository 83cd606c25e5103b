/** Conformance cases of scans: order, bounds, pages and concurrent changes. */

import type { KeyRange } from '../../contract/contract.ts'
import type { Case, CaseContext } from './case.ts'
import { bytes, casesOf, check, checkEqual, collect, FORWARD, patiently, rejection, scanKeys, WHOLE } from './case.ts'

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
    if (driver.maps.list === undefined) return
    const sizeOf = async (): Promise<number | undefined> =>
      (await driver.maps.list?.({}))?.find((map) => map.name === name)?.keys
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
    await Promise.all(keys.map((key) => context.driver.maps.set(context.name, key, value, patiently(context))))
    const entries = await collect(context.driver.maps.scan(context.name, WHOLE, FORWARD))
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
    const entries = await collect(driver.maps.scan(map, WHOLE, FORWARD))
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
    context.driver.maps.set(context.name, key, bytes(`value of ${key}`), patiently(context))
  for (let at = 0; at < keys.length; at += 100) await Promise.all(keys.slice(at, at + 100).map(set))
}
