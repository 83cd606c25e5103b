import rateLimit, { type RateLimitPluginOptions } from '@fastify/rate-limit'
import fastify, { type FastifyInstance } from 'fastify'
import { expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { rateLimitStore } from '../../../src/entry/fastify-rate-limit.ts'
import { pass, twoPrograms } from './store-scene.ts'

/** Without a Troupe, the application has the plugin's own store. */
async function site(troupe: Troupe | undefined, settings: RateLimitPluginOptions = {}): Promise<FastifyInstance> {
  const app = fastify()
  const store = troupe && { store: rateLimitStore(troupe) }
  await app.register(rateLimit, { max: 2, timeWindow: 10_000, ...settings, ...store })
  // The versions for Fastify 4 lack this call.
  const attempts = app.createRateLimit?.({ max: 5 })
  app.get('/', () => '')
  for (const path of ['/login', '/search']) app.get(path, { config: { rateLimit: { max: 1 } } }, () => '')
  for (const path of ['/send', '/resend']) app.get(path, { config: { rateLimit: { groupId: 'otp' } } }, () => '')
  app.get('/count', { config: { rateLimit: false } }, (request) => attempts(request))
  app.get('/read', { config: { rateLimit: false } }, (request) => attempts(request, { increment: false }))
  app.get('/refund', { config: { rateLimit: false } }, (request) => attempts(request, { refund: true }))
  return app
}

/** A path to request, or milliseconds to wait. */
type Step = string | number

const STORIES: [string, RateLimitPluginOptions, Step[]][] = [
  ['windows', {}, ['/', 4000, '/', '/', 4000, '/', 2001, '/']],
  ['the limits of routes', {}, ['/login', '/search', '/', '/login', '/', '/search', '/']],
  ['bans', { ban: 1 }, ['/', '/', '/', '/', '/', 10_001, '/']],
  ['`continueExceeding`', { continueExceeding: true }, ['/', 4000, '/', '/', 9000, '/', 9000, '/', 10_001, '/']],
  ['`exponentialBackoff`', { exponentialBackoff: true }, ['/', '/', '/', '/', '/', 40_001, '/']],
  ['reads and refunds', {}, ['/read', '/refund', '/count', 3000, '/count', '/read', '/refund', '/read', '/']],
  ['a limit that equals the window', { max: 3, timeWindow: 3, ban: 1, continueExceeding: true }, ['/', 2, '/', 2, '/']],
  ['a limit from a function', { max: () => 2, continueExceeding: true }, ['/', 4000, '/', '/', 9000, '/']],
  ['a long key', { keyGenerator: () => 'x'.repeat(5000) }, ['/', '/', '/']],
]

test.each(STORIES)("two replicas answer like one with the plugin's own store: %s", async (_, settings, steps) => {
  const replicas = await Promise.all((await twoPrograms()).map((troupe) => site(troupe, settings)))
  const single = await site(undefined, settings)
  const answerOf = async (app: FastifyInstance | undefined, path: string) => {
    const { statusCode, headers, body } = (await app?.inject(path)) ?? {}
    return { statusCode, headers: { ...headers, date: '' }, body }
  }
  const answers = []
  for (const [at, step] of steps.entries()) {
    if (typeof step === 'number') await pass(step)
    else answers.push([await answerOf(replicas[at % 2], step), await answerOf(single, step)])
  }
  expect(answers.map(([ours]) => ours)).toEqual(answers.map(([, own]) => own))
})

test('requests that come at once get the longest wait of `exponentialBackoff`', async () => {
  const programs = await twoPrograms()
  const replicas = await Promise.all(programs.map((troupe) => site(troupe, { exponentialBackoff: true })))
  const answers = await Promise.all([...replicas, ...replicas, ...replicas].map((app) => app.inject('/')))
  expect(answers.filter(({ statusCode }) => statusCode === 429)).toHaveLength(4)
  await pass(79_000)
  expect((await replicas[0]?.inject('/'))?.statusCode).toBe(429)
})

test('the wait of `exponentialBackoff` ends at ten years', async () => {
  const app = await site((await twoPrograms())[0], { exponentialBackoff: true })
  for (let sent = 0; sent < 40; sent++) await app.inject('/')
  expect((await app.inject('/')).headers['retry-after']).toBe('315576000')
})

test('a function that shortens the window ends a running one within the new length', async () => {
  let length = 86_400_000
  const app = await site((await twoPrograms())[0], { timeWindow: () => length })
  for (let sent = 0; sent < 3; sent++) await app.inject('/')
  length = 5000
  expect((await app.inject('/')).headers['retry-after']).toBe('5')
  await pass(5001)
  expect((await app.inject('/')).statusCode).toBe(200)
})

test('routes with the same `groupId` count together', async () => {
  const app = await site((await twoPrograms())[0])
  const statuses = []
  for (const path of ['/send', '/resend', '/send', '/']) statuses.push((await app.inject(path)).statusCode)
  expect(statuses).toEqual([200, 200, 429, 200])
})

test('without an engine a request fails, unless the plugin has `skipOnError`', async () => {
  const [troupe] = await twoPrograms()
  const [strict, lenient] = [await site(troupe), await site(troupe, { skipOnError: true })]
  await troupe.close()
  expect([(await strict.inject('/')).statusCode, (await lenient.inject('/')).statusCode]).toEqual([500, 200])
})
