/** Conformance cases of maps: values, revisions and conditions of single keys. */

import type { StoredValue } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  casesOf,
  check,
  checkEqual,
  checkRejects,
  named,
  patiently,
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
    const grow = revisions.every((revision, at) => at === 0 || revision > (revisions[at - 1] ?? 0n))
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
    const calls = Array.from({ length: 50 }, (_, at) => driver.maps.set(map, 'a', bytes(`${at}`), patiently(context)))
    const revisions = (await Promise.all(calls)).map(({ revision }) => revision)
    checkEqual((await present(context, 'a')).value, bytes('49'), 'value')
    check(
      revisions.every((revision, at) => at === 0 || revision > (revisions[at - 1] ?? 0n)),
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
      const driver: CompleteDriver = Object.create(context.driver, { maps: { value: registers } })
      await run({ ...named(context, context.name), driver })
    },
  }))
