import { describe, expect, test } from 'vitest'
import type { Change } from '../../../../src/contract/contract.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'

const value = new Uint8Array([1])
const WHOLE = { from: '', until: '' }

describe('the history of the memory driver', () => {
  test('a watch from a revision that is no longer kept ends with COMPACTED and the last forgotten revision', async () => {
    const { maps } = memoryDriver({ history: 4 })
    for (let at = 0; at < 20; at++) await maps.set('m', `key-${at}`, value, {})
    const watch = maps.watch('m', WHOLE, { from: 3n })[Symbol.asyncIterator]()
    await expect(watch.next()).rejects.toMatchObject({ code: 'COMPACTED', details: { forgotten: 16n } })
    await expect(watch.next()).resolves.toEqual({ done: true, value: undefined })
  })

  test('a watch that waits on one map does not end with COMPACTED when other maps change very often', async () => {
    const { maps } = memoryDriver({ history: 2 })
    const watch = maps.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    const next = watch.next()
    for (let at = 0; at < 50; at++) await maps.set('other', `key-${at}`, value, {})
    await maps.set('m', 'here', value, {})
    expect((await next).value?.key).toBe('here')
  })

  test('the memory driver keeps at least the newest `history` changes', async () => {
    const { maps } = memoryDriver({ history: 5 })
    for (let at = 0; at < 23; at++) await maps.set('m', `key-${at}`, value, {})
    const watch = maps.watch('m', WHOLE, { from: 18n })[Symbol.asyncIterator]()
    const keys: string[] = []
    while (keys.length < 5) keys.push(((await watch.next()).value as Change).key)
    expect(keys).toEqual(['key-18', 'key-19', 'key-20', 'key-21', 'key-22'])
  })
})

test('if a caller changes the bytes of a value after a write to the memory driver, the stored value stays the same', async () => {
  const { maps } = memoryDriver()
  const mine = new Uint8Array([1, 2, 3])
  await maps.set('m', 'a', mine, {})
  mine.fill(9)
  expect((await maps.get('m', 'a', {})).value).toEqual(new Uint8Array([1, 2, 3]))
})
