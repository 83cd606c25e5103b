import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard, ThrottlerModule, ThrottlerStorageService } from '@nestjs/throttler'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap, memoryDriver, openNow, type Troupe } from '../../../src/entry/index.ts'
import { throttlerStorage } from '../../../src/entry/nestjs-throttler.ts'
import { ODD_KEYS, pass, twoPrograms } from './store-scene.ts'

async function site(troupe: Troupe): Promise<string> {
  class Home {
    show(): void {}
  }
  Controller()(Home)
  Get()(Home.prototype, 'show', Object.getOwnPropertyDescriptor(Home.prototype, 'show') ?? {})
  const root = class {}
  const storage = throttlerStorage(troupe)
  const imports = [ThrottlerModule.forRoot({ throttlers: [{ ttl: 60_000, limit: 2 }], storage })]
  Module({ imports, controllers: [Home], providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }] })(root)
  const app = await NestFactory.create(root, { logger: false, abortOnError: false })
  onTestFinished(() => app.close())
  await app.listen(0, '127.0.0.1')
  return app.getUrl()
}

test('the guards of two replicas share a limit', { tags: 'long' }, async () => {
  const [a = '', b = ''] = await Promise.all((await twoPrograms()).map(site))
  const ask = (url: string) =>
    fetch(url).then(
      ({ status, headers }) => `${status} ${headers.get('retry-after') ?? headers.get('x-ratelimit-remaining')}`,
    )
  expect([await ask(a), await ask(b), await ask(a)]).toEqual(['200 1', '200 0', '429 60'])
  await pass(60_000)
  expect(await ask(b)).toBe('200 1')
})

describe('with version 6', () => {
  test.each([
    [3, 10_000],
    [3, 2000],
    [3, 25_000],
    [3, 0],
    [0, 4000],
    [0, 0],
  ])(
    "two replicas answer like the library's own storage, for a limit of %i and blocks of %i ms",
    async (limit, block) => {
      const replicas = (await twoPrograms()).map((troupe) => throttlerStorage(troupe))
      const own = new ThrottlerStorageService()
      onTestFinished(() => own.onApplicationShutdown())
      for (let step = 0; step < 60; step++) {
        const request = [step % 5 ? 'ann' : 'bob', 10_000, limit, block, 'default'] as const
        const expected = await own.increment(...request)
        // Without a block, the library returns an arbitrary time.
        if (!expected.isBlocked) expected.timeToBlockExpire = 0
        expect(await replicas[step % 2]?.increment(...request)).toEqual(expected)
        await pass((step ** 2 % 17) * 250)
      }
    },
  )
})

test('a burst on two replicas gets exactly the limit, and the blocked client causes no writes', async () => {
  const programs = await twoPrograms()
  const storages = programs.map((troupe) => throttlerStorage(troupe))
  const burst = () =>
    storages.flatMap((each) => Array.from({ length: 200 }, () => each.increment('ann', 9000, 250, 9000, 'a')))
  const stored = () => programs[0].map(defineMap('nestjs-throttler')).get('a|ann')
  const [answers] = await Promise.all([Promise.all(burst()), pass(1000)])
  expect(answers.filter(({ isBlocked }) => !isBlocked)).toHaveLength(250)
  const before = await stored()
  await Promise.all(burst())
  expect((await stored())?.revision).toBe(before?.revision ?? 'a revision')
})

test('the record of a busy client stays small, loses no hit, and expires', { tags: 'long' }, async () => {
  const [troupe] = await twoPrograms()
  const storage = throttlerStorage(troupe)
  for (let hit = 1; hit <= 600; hit++, await pass(10))
    expect((await storage.increment('ann', 6000, 1000, 0, 'a')).totalHits).toBe(hit)
  expect((await troupe.map(defineMap<string>('nestjs-throttler')).get('a|ann'))?.value.length).toBeLessThan(4000)
  await pass(12_200)
  expect(await troupe.cluster.maps()).toEqual([])
})

test('a replica whose clock is ahead ends no window and no block', async () => {
  const storage = throttlerStorage((await twoPrograms())[0])
  const [now, clock] = [Date.now(), vi.spyOn(Date, 'now')]
  onTestFinished(() => clock.mockRestore())
  const blocked = []
  for (const ahead of [0, 90_000, 0, 90_000]) {
    clock.mockReturnValue(now + ahead)
    blocked.push((await storage.increment('ann', 60_000, 2, 60_000, 'a')).isBlocked)
  }
  expect(blocked).toEqual([false, false, true, true])
})

test('each key and each named throttler counts by itself', async () => {
  const storage = throttlerStorage((await twoPrograms())[0])
  for (const key of ODD_KEYS)
    for (const name of ['short', 'long']) expect((await storage.increment(key, 1000, 1, 0, name)).totalHits).toBe(1)
})

test('a number may be a text, and a missing `ttl` is refused', async () => {
  const storage = throttlerStorage((await twoPrograms())[0])
  expect((await storage.increment('ann', '5000' as never, 1, 0, 'a')).timeToExpire).toBe(5)
  await expect(storage.increment('ann', undefined as never, 1, 0, 'a')).rejects.toThrow('`ttl` must be a number')
})

test('the storage counts on the result of `openNow`, and refuses a promise with that remedy', async () => {
  const troupe = openNow({ driver: memoryDriver() })
  onTestFinished(() => troupe.close())
  expect((await throttlerStorage(troupe).increment('ann', 1000, 1, 0, 'a')).totalHits).toBe(1)
  expect(() => throttlerStorage(Promise.resolve(troupe) as never)).toThrow('`openNow()`')
})
