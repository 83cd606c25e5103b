/** Conformance cases of eventually consistent maps: what a program sees that uses one node. */

import type { EventualItem, EventualStep } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, checkEqual, checkRejects, WHOLE } from './case.ts'

const NEWEST = { isNewest: true }
const ALL = { isNewest: false }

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
})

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
