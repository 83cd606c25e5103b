import { createRequire } from 'node:module'
import express, { type ErrorRequestHandler } from 'express'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { expect, onTestFinished, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { rateLimitStore } from '../../src/entry/express-rate-limit.ts'
import { sessionStore } from '../../src/entry/express-session.ts'
import { keyvStore } from '../../src/entry/keyv.ts'
import { unstorageDriver } from '../../src/entry/unstorage.ts'
import { serve } from '../unit/integration/store-scene.ts'
import { Visitor } from '../unit/integration/visitor.ts'
import { ProcessCluster } from './cluster.ts'

function site(troupe: Troupe, timeout: number): Promise<string> {
  const fail: ErrorRequestHandler = (error, _request, response, _next) => response.status(503).send(error.code)
  const app = express()
    .use(session({ store: sessionStore(troupe, { timeout }), secret: 's', resave: false, saveUninitialized: false }))
    .use(rateLimit({ windowMs: 3_600_000, limit: 100, store: rateLimitStore(troupe, { timeout }) }))
    .get('/login', ({ session }, response) => response.send(Object.assign(session, { user: 'ann' }).user))
    .get('/user', ({ session }, response) => response.send('user' in session ? session.user : 'nobody'))
  return serve(app.use(fail))
}

test('the stores lose nothing and count exactly while a node dies, and fail without a majority', async () => {
  const cluster = await ProcessCluster.start()
  onTestFinished(() => cluster.close())
  const [a, b] = [await cluster.client(), await cluster.client()]
  const timeout = 120_000
  const sites = [await site(a, timeout), await site(b, timeout)]
  const ann = new Visitor()
  await ann.visit(`${sites[0]}/login`)
  await new Keyv(keyvStore(a, { timeout })).set('price', 90)
  const changed = new Set<string>()
  await createStorage({ driver: unstorageDriver(b) }).watch((_, key) => changed.add(key))
  const storage = createStorage({ driver: unstorageDriver(a, { timeout }) })

  const remaining: number[] = []
  const browse = async (address: string): Promise<void> => {
    for (let visits = 0; visits < 10; visits++) {
      const { body, headers } = await ann.visit(`${address}/user`)
      expect(body).toBe('ann')
      const count = remaining.push(Number(headers['x-ratelimit-remaining']))
      if (count === 20) cluster.process('n1').kill('SIGKILL')
      await storage.setItem(`visit:${count}`, address)
    }
  }
  await Promise.all([...sites, ...sites, ...sites].map(browse))
  expect(remaining.toSorted((one, other) => other - one)).toEqual(Array.from({ length: 60 }, (_, at) => 98 - at))
  expect(await new Keyv(keyvStore(b, { timeout })).get('price')).toBe(90)
  await expect.poll(() => changed.size).toBe(60)

  await cluster.process('n2').end()
  const refused = await ann.visit(`${await site(a, 300)}/user`)
  expect(refused).toMatchObject({ status: 503, body: expect.stringMatching(/^(NO_QUORUM|TIMEOUT|UNREACHABLE)$/) })
})

test.each([
  ['keyv', 'keyvStore'],
  ['unstorage', 'unstorageDriver'],
  ['express-session', 'sessionStore'],
  ['fastify-session', 'sessionStore'],
  ['express-rate-limit', 'rateLimitStore'],
  ['fastify-rate-limit', 'rateLimitStore'],
])('the entry troupe/%s makes its store as an ES module and as CommonJS', async (entry, maker) => {
  const require = createRequire(import.meta.url)
  const { open, memoryDriver } = require('../../bundle/index.cjs')
  await using troupe: Troupe = await open({ driver: memoryDriver() })
  for (const file of [`${entry}.cjs`, `${entry}.js`])
    expect(require(`../../bundle/${file}`)[maker](troupe)).toBeInstanceOf(Object)
})
