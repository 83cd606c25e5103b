/** Conformance cases of eventually consistent maps: what a program sees that uses one node. */

import type { Millis } from '../../base/time.ts'
import { standing } from '../../call/standing.ts'
import type { EventualItem, EventualKeyChange, EventualStep, EventualWritten } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual, checkRejects, relaxed, WHOLE } from './case.ts'

const NEWEST = { isNewest: true }
const ALL = { isNewest: false }
const SCAN = { ...ALL, limit: Number.POSITIVE_INFINITY, isContested: false }
const ONE: EventualStep = { type: 'newest', value: bytes('one') }
const HOUR: Millis = 3_600_000
const SHORT: Millis = 1000

export const EVENTUAL_CASES: readonly Case[] = casesOf({
  async 'a read after a write returns the newest value, and nothing after a deletion'(context) {
    await write(context, { type: 'newest', value: bytes('one') })
    const { hasFound } = await write(context, { type: 'newest', value: bytes('two') })
    checkEqual([hasFound, valuesOf(await read(context, true))], [true, [bytes('two')]], 'value')
    await write(context, { type: 'newest', value: undefined })
    checkEqual(await read(context, true), [], 'value after the deletion')
  },
  async 'a value that is written beside others replaces only what its context names'(context) {
    await write(context, { type: 'beside', value: bytes('one') })
    const seen = await read(context, false)
    await write(context, { type: 'beside', value: bytes('two') })
    const { driver, name } = context
    await driver.eventualMaps.write(name, 'k', { steps: [{ type: 'beside', value: bytes('new') }], context: seen }, {})
    checkEqual(valuesOf(await read(context, false)), [bytes('new'), bytes('two')], 'values')
  },
  async 'a scan returns the keys with a value in their order, or only those in conflict'({ driver, name }) {
    const { eventualMaps } = driver
    for (const [at, key] of ['b', 'a', 'a', 'c'].entries())
      await eventualMaps.write(name, key, { steps: [{ type: 'beside', value: bytes(`${at}`) }], context: [] }, {})
    await eventualMaps.write(name, 'c', { steps: [{ type: 'remove', path: '' }], context: [] }, {})
    const keysOf = async (isContested: boolean): Promise<readonly string[]> => {
      const keys: string[] = []
      const options = { ...ALL, limit: Number.POSITIVE_INFINITY, isContested }
      for await (const { key } of eventualMaps.scan(name, WHOLE, options)) keys.push(key)
      return keys
    }
    checkEqual([await keysOf(false), await keysOf(true)], [['a', 'b'], ['a']], 'keys')
  },
  async 'a counter is the sum of all that was added, and refuses what it cannot hold'(context) {
    await write(context, { type: 'count', path: '', by: 5 })
    await write(context, { type: 'count', path: '', by: -2 })
    await checkRejects(write(context, { type: 'count', path: '', by: 2 ** 50 }), 'TOO_LARGE')
    const sum = (await read(context, false)).reduce((total, { count }) => total + (count?.sum ?? 0), 0)
    checkEqual(sum, 3, 'sum')
  },
  async 'an eventually consistent key tells its remaining time, until a write without one ends it'(context) {
    const { driver, name } = context
    context.needs('eventualMaps.writeTimed')
    const ttlOf = async (): Promise<Millis | undefined> => (await driver.eventualMaps.read(name, 'k', ALL)).ttl
    const isNear = (ttl = 0): boolean => ttl <= HOUR && ttl > HOUR / 2
    checkEqual((await writeTimed(context, [], HOUR)).hasFound, false, 'a touch of an absent key')
    await writeTimed(context, [{ type: 'newest', value: bytes('one') }], HOUR, true)
    await writeTimed(context, [{ type: 'newest', value: bytes('two') }], 3 * HOUR, true)
    const [entry] = await Array.fromAsync(driver.eventualMaps.scan(name, WHOLE, SCAN))
    check(isNear(await ttlOf()) && isNear(entry?.ttl), 'reads and scans must tell the time that `keepTtl` has kept')
    checkEqual(valuesOf(entry?.items ?? []), [bytes('two')], 'the items of the scan')
    await write(context, { type: 'newest', value: bytes('three') })
    checkEqual(await ttlOf(), undefined, 'the time after a plain write')
    checkEqual((await writeTimed(context, [], HOUR)).hasFound, true, 'a touch of a present key')
    check(isNear(await ttlOf()), 'a touch must give the key its time')
  },
  async 'an expired eventually consistent key is absent, and its counter begins again at 0'(context) {
    const { driver, name } = context
    context.needs('eventualMaps.writeTimed')
    await write(context, { type: 'count', path: '', by: 5 })
    await writeTimed(context, [{ type: 'count', path: '', by: 1 }], SHORT)
    await context.sleep(relaxed(context, 2 * SHORT))
    checkEqual(await read(context, false), [], 'a read')
    checkEqual(await Array.fromAsync(driver.eventualMaps.scan(name, WHOLE, SCAN)), [], 'a scan')
    checkEqual((await writeTimed(context, [], HOUR)).hasFound, false, 'a touch')
    await write(context, { type: 'count', path: '', by: 2 })
    const sums = (await read(context, false)).map(({ count }) => count?.sum)
    checkEqual(sums, [2], 'the parts of the counter')
  },
  async 'a watch of an eventually consistent map yields each change of its keys'(context) {
    const { driver, name } = context
    const shown = await watched(context, 2, async () => {
      await driver.eventualMaps.write(name, 'other', { steps: [ONE], context: [] }, {})
      for (const value of [bytes('one'), undefined]) await write(context, { type: 'newest', value })
    })
    checkEqual(shown, [[bytes('one')], 'delete'], 'the changes')
  },
  async 'a watch of an eventually consistent map tells whether a key was deleted or has expired'(context) {
    context.needs('eventualMaps.writeTimed')
    const shown = await watched(context, 4, async () => {
      for (const value of [bytes('one'), undefined, undefined]) await write(context, { type: 'newest', value })
      await writeTimed(context, [ONE], relaxed(context, SHORT))
    })
    checkEqual(shown, [[bytes('one')], 'delete', [bytes('one')], 'expired'], 'the changes')
  },
})

/** Returns the first changes of the key `k` that `act` causes: the values of each write, or the way in which the key ended. */
async function watched(context: CaseContext, count: number, act: () => Promise<void>): Promise<readonly unknown[]> {
  const { driver, name } = context
  context.needs('eventualMaps.watch')
  const { changes, first } = await standing((onStanding) =>
    driver.eventualMaps.watch(name, { from: 'k', until: 'l' }, { ...NEWEST, onStanding }),
  )
  await act()
  const found: EventualKeyChange[] = [(await first).value]
  while (found.length < count) found.push((await changes.next()).value)
  await changes.return?.()
  return found.map((change) => (change.type === 'set' ? valuesOf(change.items) : change.type))
}

function writeTimed(
  { driver, name }: CaseContext,
  steps: readonly EventualStep[],
  ttl: Millis,
  keepTtl = false,
): Promise<EventualWritten> {
  return driver.eventualMaps.writeTimed(name, 'k', { steps, context: [], ttl, keepTtl }, {})
}

function write({ driver, name }: CaseContext, step: EventualStep): ReturnType<typeof driver.eventualMaps.write> {
  return driver.eventualMaps.write(name, 'k', { steps: [step], context: [] }, {})
}

async function read({ driver, name }: CaseContext, isNewest: boolean): Promise<readonly EventualItem[]> {
  const { items, receipt } = await driver.eventualMaps.read(name, 'k', isNewest ? NEWEST : ALL)
  checkEqual(receipt.guarantee, 'eventual', 'guarantee of the read')
  return items
}

function valuesOf(items: readonly EventualItem[]): readonly Uint8Array[] {
  return items.map(({ value }) => value).sort((a, b) => (a[0] ?? 0) - (b[0] ?? 0))
}
