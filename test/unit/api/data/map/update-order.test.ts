import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { World } from '../../../native/client/world.ts'
import { openWith } from '../../message/open-with.ts'
import { openWorld } from '../../message/world.ts'

const texts = defineMap<string>('texts')
const append =
  (letter: string) =>
  (text = ''): string =>
    text + letter

function begin() {
  const { troupe, time, pass } = openWorld()
  const map = troupe.map(texts)
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => void time.at(time.now() + ms, resolve))
  const slowly = (letter: string, ms: number) => async (text?: string) => sleep(ms).then(() => append(letter)(text))
  return { troupe, map, pass, sleep, slowly, read: async () => (await map.get('k'))?.value }
}

describe('the order of updates and other writes', () => {
  test('writes that are not awaited apply in the order of their calls, and each function runs once', async () => {
    const { map, read } = begin()
    const seen: (string | undefined)[] = []
    const update = (letter: string) =>
      map.update('k', (text) => {
        seen.push(text)
        return append(letter)(text)
      })
    await Promise.all([update('a'), map.set('k', 'B'), update('c'), update('d'), map.delete('k'), update('e')])
    expect([seen, await read()]).toEqual([[undefined, 'B', 'Bc', undefined], 'e'])
  })

  test.each(['delete', 'clear'] as const)(
    'a later `%s` waits for an update with an asynchronous function',
    async (call) => {
      const { map, pass, slowly, read } = begin()
      const ends = [map.update('k', slowly('a', 500)), call === 'clear' ? map.clear() : map.delete('k')]
      await Promise.all([...ends, pass(2000)])
      expect(await read()).toBeUndefined()
    },
  )

  test('writes of other keys do not wait for an update', async () => {
    const { map, slowly } = begin()
    void map.update('k', slowly('a', 500))
    await expect(map.set('other', 'x')).resolves.toBeDefined()
  })

  test('a later write goes on after an update whose function throws', async () => {
    const { map, read } = begin()
    const failed = map.update('k', () => Promise.reject(new Error('no')))
    await Promise.all([expect(failed).rejects.toThrow('no'), map.set('k', 'B')])
    expect(await read()).toBe('B')
  })

  test('a function that awaits a write of its own key goes on after a second, and runs again', async () => {
    const { map, pass, read } = begin()
    const updated = map.update('k', async (text) => {
      if (text === undefined) await map.set('k', 'B')
      return append('a')(text)
    })
    await Promise.all([updated, pass(1100)])
    expect(await read()).toBe('Ba')
  })

  test('a transaction waits for an earlier update of a key that it writes', async () => {
    const { troupe, map, pass, slowly, read } = begin()
    const ends = [map.update('k', slowly('a', 100)), troupe.transaction((t) => t.set(texts, 'k', 'T'))]
    await Promise.all([...ends, pass(500)])
    expect(await read()).toBe('T')
  })

  test('a transaction that has its turn commits while a later update waits for that turn', async () => {
    const { troupe, map, pass, sleep, read } = begin()
    let runs = 0
    const transaction = troupe.transaction(async (t) => {
      t.set(texts, 'k', append('T')(await t.get(texts, 'k')))
      if (++runs === 1) await map.set('k', 'B')
      else await sleep(100)
    })
    await pass(50)
    const later = map.update('k', append('a'))
    await pass(100)
    expect([runs, await read()]).toEqual([2, 'BTa'])
    await Promise.all([transaction, later])
  })
})

describe('the order of `lease.set` and other writes', () => {
  test('it waits for an earlier update', async () => {
    const { troupe, map, pass, slowly, read } = begin()
    const lease = await troupe.lease()
    await Promise.all([map.update('k', slowly('a', 100)), lease.set(texts, 'k', 'L'), pass(200)])
    expect(await read()).toBe('L')
  })

  test('a later write waits for it, although the engine must first grant the lease in the shard', async () => {
    const world = new World({ shards: 1 })
    const troupe = openWith(world.driver())
    const [map, lease] = [troupe.map(texts), await world.time.until(troupe.lease())]
    await world.time.until(Promise.all([lease.set(texts, 'k', 'L'), map.set('k', 'B')]))
    expect((await world.time.until(map.get('k')))?.value).toBe('B')
  })
})
