/** Pins the calls that the plug-ins make to the driver. A call that begins while another is open needs no round trip. */

import fastifyCookie from '@fastify/cookie'
import fastifyRateLimit from '@fastify/rate-limit'
import fastifySession from '@fastify/session'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import expressSession from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { expect, onTestFinished, test, vi } from 'vitest'
import { rateLimitStore as expressLimits } from '../../../src/entry/express-rate-limit.ts'
import { sessionStore as expressSessions } from '../../../src/entry/express-session.ts'
import { rateLimitStore as fastifyLimits } from '../../../src/entry/fastify-rate-limit.ts'
import { sessionStore as fastifySessions } from '../../../src/entry/fastify-session.ts'
import { memoryDriver, open, type Troupe } from '../../../src/entry/index.ts'
import { keyvStore } from '../../../src/entry/keyv.ts'
import { throttlerStorage } from '../../../src/entry/nestjs-throttler.ts'
import { rateLimiter } from '../../../src/entry/rate-limiter-flexible.ts'
import { unstorageDriver } from '../../../src/entry/unstorage.ts'
import { Client, serverOn } from './socket.io/servers.ts'
import { serve } from './store-scene.ts'
import { Visitor } from './visitor.ts'

const MINUTE = 60_000
const SESSION = { secret: 's'.repeat(32), saveUninitialized: false, cookie: { maxAge: 30 * MINUTE, secure: false } }
const CALLS = { maps: ['get', 'set', 'delete'], expiry: ['touch'], atomics: ['increment'], topics: ['publish'] }

type Method = (...args: unknown[]) => Promise<unknown>

/** Opens a program whose clocks stand still. `tripsOf` returns the calls of each round trip of a task. */
async function counted() {
  vi.useFakeTimers({ toFake: ['Date', 'performance'], now: 1_900_000_000_000 })
  const driver = memoryDriver()
  let trips: string[][] = []
  let unanswered = 0
  for (const [name, methods] of Object.entries(CALLS)) {
    const facet: Record<string, Method> = Reflect.get(driver, name)
    for (const method of methods) {
      const call = (facet[method] as Method).bind(facet)
      facet[method] = (...args) => {
        if (unanswered++ === 0) trips.push([])
        trips.at(-1)?.push(method)
        return call(...args).finally(() => unanswered--)
      }
    }
  }
  const troupe = await open({ driver })
  onTestFinished(() => troupe.close().finally(() => vi.useRealTimers()))
  const tripsOf = async (task: () => Promise<unknown>): Promise<string[]> => {
    trips = []
    await task()
    return trips.map((calls) =>
      calls.length === 1 ? `${calls[0]}` : `${calls.length} × ${[...new Set(calls)].join()}`,
    )
  }
  return { troupe, tripsOf }
}

function expressSite(troupe: Troupe): Promise<string> {
  const app = express()
    .use(rateLimit({ windowMs: MINUTE, limit: 100, store: expressLimits(troupe) }))
    .use(expressSession({ ...SESSION, resave: false, store: expressSessions(troupe) }))
  // Without a length, the response ends only when the store has answered.
  app.get('/', ({ session, query }, response) => {
    response.write(JSON.stringify(Object.assign(session, query)))
    response.end()
  })
  return serve(app)
}

async function fastifySite(troupe: Troupe, rolling: boolean): Promise<string> {
  const app = fastify().register(fastifyCookie)
  await app.register(fastifyRateLimit, { max: 100, timeWindow: MINUTE, store: fastifyLimits(troupe) })
  await app.register(fastifySession, { ...SESSION, rolling, store: fastifySessions(troupe) })
  await app.get('/', ({ session, query }) => JSON.stringify(Object.assign(session, query))).ready()
  return serve((request, response) => app.routing(request, response))
}

test('a request to Express counts once, reads its session once, and renews it at most once a second', async () => {
  const { troupe, tripsOf } = await counted()
  const [site, ann] = [await expressSite(troupe), new Visitor()]
  await ann.visit(`${site}/?user=ann`)
  vi.advanceTimersByTime(999)
  expect(await tripsOf(() => ann.visit(site))).toEqual(['increment', 'get'])
  vi.advanceTimersByTime(1)
  expect(await tripsOf(() => ann.visit(site))).toEqual(['increment', 'get', 'touch'])
  expect(await tripsOf(() => ann.visit(site))).toEqual(['increment', 'get'])
  expect(await tripsOf(() => ann.visit(`${site}/?user=anna`))).toEqual(['increment', 'get', 'set'])
})

test.each([
  [true, ['get', 'increment', 'set']],
  [false, ['get', 'increment']],
])(
  'a request to Fastify with `rolling: %s` makes the calls %j, and saves a change with one write',
  async (rolling, calls) => {
    const { troupe, tripsOf } = await counted()
    const [site, ann] = [await fastifySite(troupe, rolling), new Visitor()]
    await ann.visit(`${site}/?user=ann`)
    expect(await tripsOf(() => ann.visit(site))).toEqual(calls)
    expect(await tripsOf(() => ann.visit(`${site}/?user=anna`))).toEqual(['get', 'increment', 'set'])
  },
)

test('`consume` is one write, and the calls of a burst share a round trip', async () => {
  const { troupe, tripsOf } = await counted()
  const limiter = rateLimiter(troupe, { points: 100, duration: 60 })
  await limiter.consume('ann')
  expect(await tripsOf(() => limiter.consume('ann'))).toEqual(['increment'])
  const burst = () => Promise.all(['ann', 'ann', 'bob'].map((key) => limiter.consume(key)))
  expect(await tripsOf(burst)).toEqual(['3 × increment'])
})

test('the throttler of NestJS reads and writes once for the requests of a burst', async () => {
  const { troupe, tripsOf } = await counted()
  const storage = throttlerStorage(troupe)
  const hit = () => storage.increment('ann', MINUTE, 100, 0, 'default')
  await hit()
  expect(await tripsOf(() => Promise.all([hit(), hit(), hit()]))).toEqual(['get', 'set'])
})

test('Keyv and unstorage read many keys in one round trip', async () => {
  const { troupe, tripsOf } = await counted()
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)
  const [keyv, storage] = [new Keyv({ store: keyvStore(troupe) }), createStorage({ driver: unstorageDriver(troupe) })]
  await Promise.all([keyv.set('k0', 0), storage.setItem('k0', 0)])
  expect(await tripsOf(() => keyv.getMany(keys))).toEqual(['200 × get'])
  expect(await tripsOf(() => storage.getItems(keys))).toEqual(['200 × get'])
})

test('the broadcasts of one turn are one record, and the other server writes nothing for them', async () => {
  const { troupe, tripsOf } = await counted()
  const quiet = { heartbeatInterval: '1h' } as const
  const [speaker, other] = [await serverOn(troupe, {}, quiet), await serverOn(troupe, {}, quiet)]
  const [listener] = await Client.of(other)
  const tell = (...notes: number[]) => {
    for (const note of notes) speaker.emit('note', note)
    return listener.until(notes.at(-1))
  }
  expect(await tripsOf(() => tell(1))).toEqual(['publish'])
  expect(await tripsOf(() => tell(2, 3, 4))).toEqual(['publish'])
})
