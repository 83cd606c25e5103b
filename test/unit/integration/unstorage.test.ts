import { once } from 'node:events'
import { createStorage, type Storage } from 'unstorage'
import { expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { TroupeError } from '../../../src/base/error.ts'
import { type UnstorageOptions, unstorageDriver } from '../../../src/entry/unstorage.ts'
import { pass, twoPrograms } from './store-scene.ts'

function storageOf(troupe: Troupe, options: UnstorageOptions = {}): Storage {
  return createStorage({ driver: unstorageDriver(troupe, options) })
}

async function changesOf(storage: Storage): Promise<string[]> {
  const changes: string[] = []
  await storage.watch((event, key) => changes.push(`${event} ${key}`))
  return changes
}

test("a program reads the items of another as it would read those of unstorage's own driver", async () => {
  const [a, b] = await twoPrograms()
  const tell = async (writer: Storage, reader: Storage): Promise<unknown[]> => {
    const values = { 'a:text': 'tea', 'a:b:json': { n: [1] }, 'ab:zero': 0, no: false, empty: '', null: null }
    await writer.setItems(Object.entries(values).map(([key, value]) => ({ key, value })))
    await writer.setItemRaw('raw/bytes', Uint8Array.of(0, 255))
    await writer.setItemRaw('raw/object', { at: new Date(5) })
    await writer.setMeta('a:text', { author: 'ann' })
    await writer.removeItem('no')
    const keys = [...Object.keys(values), 'absent']
    const lists = [reader.getKeys(), reader.getKeys('a'), reader.getKeys('', { maxDepth: 1 })]
    return Promise.all([
      reader.getItems(keys),
      ...keys.flatMap((key) => [reader.getItem(key), reader.hasItem(key), reader.getMeta(key)]),
      ...['raw:bytes', 'raw:object', 'a:text'].map((key) => reader.getItemRaw(key)),
      ...lists.map(async (list) => (await list).toSorted()),
    ])
  }
  const own = createStorage()
  expect(await tell(storageOf(a), storageOf(b))).toEqual(await tell(own, own))
})

test('an item expires after the seconds of its write, or else those of the driver', async () => {
  const storage = storageOf((await twoPrograms())[0], { ttl: 60 })
  await storage.setItem('default', 1)
  await storage.setItemRaw('raw', Buffer.of(1), { ttl: 5 })
  await storage.setItems(
    [
      { key: 'always', value: 1, options: { ttl: 0 } },
      { key: 'list', value: 1 },
    ],
    { ttl: 5 },
  )
  await pass(5001)
  expect([await storage.getKeys(), await storage.getMeta('default')]).toEqual([['always', 'default'], { ttl: 55 }])
  await pass(55_000)
  expect(await storage.getKeys()).toEqual(['always'])
  await expect(storage.setItem('a', 1, { ttl: '5' })).rejects.toThrow('`ttl` must be a number of seconds')
})

test('a watch sees the writes, removals and expiries of all programs under its mount, until it ends', async () => {
  const [a, b] = await twoPrograms()
  const [writer, reader] = [storageOf(a), createStorage().mount('cache', unstorageDriver(b))]
  const changes = await changesOf(reader)
  await writer.setItem('brief', 1, { ttl: 1 })
  await pass(3000)
  await reader.setItem('cache:own', 1)
  await writer.clear()
  await pass(100)
  await reader.dispose()
  await writer.setItem('late', 1)
  await pass(100)
  expect(changes).toEqual(['update cache:brief', 'remove cache:brief', 'update cache:own', 'remove cache:own'])
})

test('a watch that has fallen behind warns, reports the present keys, and goes on', async () => {
  const [troupe] = await twoPrograms()
  const driver = unstorageDriver(troupe)
  const storage = createStorage({ driver })
  await storage.setItem('missed', 1)
  const map = driver.getInstance?.()
  map.watch = ({ onStanding }: { onStanding: () => Promise<void> }) => {
    delete map.watch
    const next = () => onStanding().then(() => Promise.reject(new TroupeError('COMPACTED', 'too far behind')))
    return { [Symbol.asyncIterator]: () => ({ next }) }
  }
  const warned = once(process, 'warning')
  const changes = await changesOf(storage)
  expect((await warned)[0].message).toContain('may miss removals')
  await pass(100)
  await storage.setItem('later', 1)
  await pass(100)
  expect(changes).toEqual(['update missed', 'update later'])
})

test('`clear` of one mount spares a mount with another name', async () => {
  const [troupe] = await twoPrograms()
  const storage = storageOf(troupe).mount('cache', unstorageDriver(troupe, { name: 'cache' }))
  await storage.setItems(['cache:a', 'kept'].map((key) => ({ key, value: 1 })))
  await storage.clear('cache')
  expect(await storage.getKeys()).toEqual(['kept'])
})

test.each([
  ['too long', 'x'.repeat(4097), 'TOO_LARGE'],
  ['malformed', '\ud800', 'INVALID_ARGUMENT'],
])('a key that is %s cannot be written, and is absent for reads', async (_, key, code) => {
  const storage = storageOf((await twoPrograms())[0])
  await expect(storage.setItem(key, 1)).rejects.toMatchObject({ code })
  await storage.removeItem(key)
  expect([await storage.getItem(key), await storage.hasItem(key), await storage.getKeys(key)]).toEqual([
    null,
    false,
    [],
  ])
})

test('without an engine a read fails, and does not look like an absent item', async () => {
  const [troupe] = await twoPrograms()
  const storage = storageOf(troupe)
  await troupe.close()
  for (const read of [() => storage.getItem('a'), () => storage.getKeys()])
    await expect(read()).rejects.toMatchObject({ code: 'CLOSED' })
})
