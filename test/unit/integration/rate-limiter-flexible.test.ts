import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type RateLimiterAbstract, RateLimiterMemory, RateLimiterRes, RateLimiterUnion } from 'rate-limiter-flexible'
import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../../src/entry/index.ts'
import { rateLimiter } from '../../../src/entry/rate-limiter-flexible.ts'
import { ODD_KEYS, pass, twoPrograms } from './store-scene.ts'

const RULE = { points: 3, duration: 10 }

type Call = (limiter: RateLimiterAbstract) => Promise<RateLimiterRes | boolean | null>
const consume: Call = (limiter) => limiter.consume('ann')
const get: Call = (limiter) => limiter.get('ann')
const remove: Call = (limiter) => limiter.delete('ann')
const exceed: Call = (limiter) => limiter.consume('ann', 4)

/** A step is a call, or milliseconds to wait. */
const STORIES: [string, object, (Call | number)[]][] = [
  ['windows', {}, [get, consume, 4000, consume, consume, consume, get, 6001, get, consume]],
  ['points that never expire', { duration: 0 }, [consume, 100_000, exceed, get, remove, remove, consume]],
  ['a part of a second', { duration: 0.25 }, [consume, 200, consume, 51, consume]],
  ['`blockDuration`', { blockDuration: 30 }, [consume, exceed, 20_000, consume, 10_001, consume]],
  [
    'blocks',
    {},
    [(each) => each.block('ann', 2), consume, 2001, consume, (each) => each.block('ann', 0), 20_000, consume],
  ],
  ['penalties', {}, [(each) => each.penalty('ann', 2), 1000, (each) => each.penalty('ann', 5), consume]],
  ['rewards', {}, [(each) => each.reward('ann', 2), exceed, exceed, (each) => each.reward('ann', 4), consume]],
  ['no points', {}, [consume, (each) => each.consume('ann', 0), (each) => each.reward('ann', 0)]],
  ['set points', {}, [consume, (each) => each.set('ann', 2, 60), 30_000, consume, consume]],
  ['`customDuration`', {}, [(each) => each.consume('ann', 1, { customDuration: 1 }), 1001, consume]],
]

test.each(STORIES)("two replicas answer like the library's own limiter: %s", async (_, settings, steps) => {
  const options = { ...RULE, ...settings }
  const [a, b] = await twoPrograms()
  const [first, second, own] = [rateLimiter(a, options), rateLimiter(b, options), new RateLimiterMemory(options)]
  // Only the library's limiter in memory calls the start of a block a first request.
  const refusal = (refused: RateLimiterRes) => ({ ...refused.toJSON(), isFirstInDuration: undefined })
  const answers = []
  for (const [at, step] of steps.entries()) {
    if (typeof step === 'number') await pass(step)
    else answers.push([await step(at % 2 ? first : second).catch(refusal), await step(own).catch(refusal)])
  }
  expect(answers.map(([ours]) => ours)).toEqual(answers.map(([, theirs]) => theirs))
})

test('a burst on two replicas that are still opening gets exactly the points', async () => {
  const limiters = (await twoPrograms()).map((troupe) => rateLimiter(troupe, { ...RULE, blockDuration: 60 }))
  const results = await Promise.allSettled(limiters.flatMap((each) => Array.from({ length: 20 }, () => consume(each))))
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(3)
  expect((await limiters[0]?.get('ann'))?.msBeforeNext).toBe(60_000)
})

test('without an engine a call fails, unless an insurance or a block in memory answers', async () => {
  const [troupe] = await twoPrograms()
  const blocking = rateLimiter(troupe, { ...RULE, inMemoryBlockOnConsumed: 4 })
  const insured = rateLimiter(troupe, { ...RULE, insuranceLimiter: new RateLimiterMemory(RULE) })
  await expect(exceed(blocking)).rejects.toBeInstanceOf(RateLimiterRes)
  await troupe.close()
  await expect(consume(blocking)).rejects.toBeInstanceOf(RateLimiterRes)
  await expect(blocking.consume('bob')).rejects.toMatchObject({ code: 'CLOSED' })
  expect([await consume(insured), await get(insured)]).toMatchObject([{ consumedPoints: 1 }, { consumedPoints: 1 }])
})

test('a read on a node sees a penalty that nobody has awaited', { tags: 'long' }, async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'troupe-'))
  const troupe = await open({ dataDir })
  onTestFinished(() => troupe.close().then(() => rmSync(dataDir, { recursive: true })))
  const limiter = rateLimiter(troupe, { points: 3, duration: 0, timeout: 120_000 })
  const [, read] = await Promise.all([limiter.penalty('ann', 2), get(limiter)])
  expect(read).toMatchObject({ consumedPoints: 2 })
})

test('each key and each `keyPrefix` of a union counts by itself', async () => {
  const [troupe] = await twoPrograms()
  const union = new RateLimiterUnion(...['', 'b'].map((keyPrefix) => rateLimiter(troupe, { ...RULE, keyPrefix })))
  for (const key of [...ODD_KEYS, '', 7])
    expect(await union.consume(key)).toMatchObject({ '': { consumedPoints: 1 }, b: { consumedPoints: 1 } })
})

test('wrong arguments are refused by name', async () => {
  const [troupe] = await twoPrograms()
  expect(() => rateLimiter(RULE as never, RULE)).toThrow('must be a Troupe')
  expect(() => rateLimiter(troupe, { ...RULE, keyPrefx: 'a' } as never)).toThrow('keyPrefix')
  await expect(rateLimiter(troupe, RULE).consume('ann', 0.5)).rejects.toThrow('`points` must be an integer')
})
