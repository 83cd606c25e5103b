import { once } from 'node:events'
import express from 'express'
import { type Options, rateLimit } from 'express-rate-limit'
import { expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { rateLimitStore, type StoreOptions } from '../../../src/entry/express-rate-limit.ts'
import { ODD_KEYS, pass, serve, twoPrograms } from './store-scene.ts'
import { Visitor } from './visitor.ts'

function limiterOf(troupe: Troupe, settings: Partial<Options> = {}, options: StoreOptions = {}) {
  const store = rateLimitStore(troupe, options)
  return { store, limit: rateLimit({ windowMs: 60_000, limit: 3, ...settings, store }) }
}

function site(...limiters: ReturnType<typeof limiterOf>[]): Promise<string> {
  const app = express().use(limiters.map(({ limit }) => limit))
  return serve(app.get('/', (_, response) => response.end()))
}

async function statusOf(address: string): Promise<number | undefined> {
  return (await new Visitor().visit(address)).status
}

test('two replicas together let exactly the limit through, also if the requests come at once', async () => {
  const sites = await Promise.all((await twoPrograms()).map((troupe) => site(limiterOf(troupe))))
  const statuses = await Promise.all([...sites, ...sites, ...sites, ...sites].map(statusOf))
  expect(statuses.toSorted((one = 0, other = 0) => one - other)).toEqual([200, 200, 200, 429, 429, 429, 429, 429])
})

test('a window ends `windowMs` after its first request, and refused requests do not extend it', async () => {
  const [troupe] = await twoPrograms()
  const address = await site(limiterOf(troupe, { limit: 1 }))
  await statusOf(address)
  await pass(45_000)
  expect(await new Visitor().visit(address)).toMatchObject({ status: 429, headers: { 'retry-after': '15' } })
  await pass(15_001)
  expect(await statusOf(address)).toBe(200)
})

test('limiters with another rule or name count by themselves, and express-rate-limit has no complaint', async () => {
  const [troupe] = await twoPrograms()
  const complaints: unknown[] = []
  const logger = { error: (error: unknown) => complaints.push(error), warn: (error: unknown) => complaints.push(error) }
  const limiters = [
    limiterOf(troupe, { logger }),
    limiterOf(troupe, { logger, limit: 30 }),
    limiterOf(troupe, { logger, windowMs: 6000 }),
    limiterOf(troupe, { logger }, { name: 'logins' }),
  ]
  await statusOf(await site(...limiters))
  await limiters[0]?.store.resetAll()
  const counts = await Promise.all(limiters.map(async ({ limit }) => (await limit.getKey('127.0.0.1'))?.totalHits))
  expect([counts, complaints]).toEqual([[undefined, 1, 1, 1], []])
})

test('a request that is taken back opens no window, and gives no credit', async () => {
  const { store } = limiterOf((await twoPrograms())[0])
  await store.decrement('ann')
  expect(await store.get('ann')).toBeUndefined()
  const { resetTime } = await store.increment('ann')
  await pass(1000)
  await Promise.all([store.decrement('ann'), store.decrement('ann')])
  expect(await store.increment('ann')).toEqual({ totalHits: 1, resetTime })
  await store.resetKey('ann')
  expect(await store.get('ann')).toBeUndefined()
})

test('each key counts by itself, however long or malformed it is', async () => {
  const { store } = limiterOf((await twoPrograms())[0])
  const keys = [...ODD_KEYS, '', 7 as never, undefined as never]
  for (const totalHits of [1, 2])
    for (const key of keys) expect(await store.increment(key)).toMatchObject({ totalHits })
})

test('without an engine a request fails, unless the limiter has `passOnStoreError`', async () => {
  const [troupe] = await twoPrograms()
  const logger = { error: () => {}, warn: () => {} }
  const sites = [await site(limiterOf(troupe)), await site(limiterOf(troupe, { passOnStoreError: true, logger }))]
  await troupe.close()
  expect(await Promise.all(sites.map(statusOf))).toEqual([500, 200])
})

test('a request that cannot be taken back causes a warning, and ends no process', async () => {
  const [troupe] = await twoPrograms()
  const { store } = limiterOf(troupe)
  await troupe.close()
  const warned = once(process, 'warning')
  await store.decrement('ann')
  expect((await warned)[0].message).toMatch(/^a skipped request may still count: /)
})

test('a store that no limiter has got says so', async () => {
  const store = rateLimitStore((await twoPrograms())[0])
  await expect(store.increment('ann')).rejects.toThrow('pass it to `rateLimit`')
})
