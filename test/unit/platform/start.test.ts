import { expect, onTestFinished, test } from 'vitest'
import { defineEntity, defineMap, defineQueue, memoryDriver, openNow, TroupeError } from '../../../src/entry/index.ts'
import { storeMap } from '../../../src/integration/store/store-map.ts'

const [stock, jobs] = [defineMap('stock'), defineQueue<number>('jobs')]
const cart = defineEntity('cart', { state: () => ({}), handlers: { count: () => 7 } })

/** A Troupe whose driver connects when the test says so. */
function opening() {
  const engine = { answer: (): void => {}, refuse: (_error: Error): void => {} }
  const connected = new Promise<void>((answer, refuse) => Object.assign(engine, { answer, refuse }))
  const troupe = openNow({ driver: { ...memoryDriver(), connect: () => connected }, entities: [cart] })
  onTestFinished(() => troupe.close())
  return { troupe, map: troupe.map(stock), ...engine }
}

test('early calls keep their order and their values, and later ones do not overtake them', async () => {
  const { troupe, map, answer } = opening()
  const value = { count: 1 }
  const early = [map.set('a', value), map.get('a'), map.set('a', 2)]
  value.count = 9
  answer()
  await troupe.opened
  expect((await map.getAndSet('a', 3))?.value).toBe(2)
  expect(await early[1]).toMatchObject({ value: { count: 1 } })
})

test('workers, watches, entities and stores can be used before the opening', async () => {
  const { troupe, map, answer } = opening()
  troupe.queue(jobs).work(({ value }, { result }) => result(value + 1))
  const store = storeMap(troupe, {}, { maker: 'store', name: 'stock' })
  const change = map.watch()[Symbol.asyncIterator]().next()
  const calls = [troupe.queue(jobs).request(1), troupe.entity(cart, 'a').count(), change, store.map.set('a', 1)]
  answer()
  expect(await Promise.all(calls)).toMatchObject([2, 7, { value: { key: 'a' } }, {}])
})

test('a call that times out or aborts during the opening never happens', async () => {
  const { map, answer } = opening()
  const controller = new AbortController()
  const aborted = map.set('a', 1, { signal: controller.signal })
  controller.abort('enough')
  await expect(aborted).rejects.toBe('enough')
  await expect(map.set('a', 1, { timeout: 1 })).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'failed' })
  answer()
  expect(await map.get('a')).toBeUndefined()
})

test('a failed opening reaches each call, each loop and the signal', async () => {
  const { troupe, map, refuse } = opening()
  const calls = [
    troupe.opened,
    map.get('a'),
    troupe.lock('a'),
    map.watch()[Symbol.asyncIterator]().next(),
    troupe.entity(cart, 'a').count(),
  ]
  const reason = { code: 'UNREACHABLE' } as const
  refuse(new TroupeError(reason.code, 'nobody answers'))
  expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason })))
  expect(troupe.signal.reason).toMatchObject(reason)
  await expect(map.get('a')).rejects.toMatchObject({ code: 'CLOSED', cause: reason })
})

test('close does not wait for an engine that never answers', async () => {
  const { troupe, map } = opening()
  const worker = troupe.queue(jobs).work(() => {})
  expect(await troupe.health({ timeout: 1 })).toMatchObject({ isReady: false })
  const ends = await Promise.allSettled([map.set('a', 1), worker.ended, troupe.close()])
  expect(ends).toMatchObject([{ reason: { code: 'CLOSED' } }, { status: 'fulfilled' }, { status: 'fulfilled' }])
})

test('drain lets early writes finish', async () => {
  const { troupe, map, answer } = opening()
  const ends = Promise.all([map.set('a', 1), troupe.drain()])
  answer()
  await expect(ends).resolves.toHaveLength(2)
})

test('wrong options throw at once', () => {
  expect(() => openNow({ dataDir: '' })).toThrow(/dataDir/)
})
