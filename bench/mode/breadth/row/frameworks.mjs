/** The plug-ins for web servers, as clients of a node in another process, beside their twins for Redis. */

import { createServer } from 'node:http'
import { built, library } from '../../../harness/built.mjs'
import { openRedis } from '../../../system/redis.mjs'
import { HttpClient } from '../http-client.mjs'
import { Arrivals, CALLERS, calling, check, order, times } from '../load.mjs'
import { connectTo, listen } from '../stage.mjs'

/** @typedef {import('../stage.mjs').Stage} Stage */
/** @typedef {{ address: string } | { redisPort: number }} Store */
/** @typedef {Store & { name?: string }} Place */
/** @typedef {(stage: Stage, store: Store, n: number) => Promise<import('../row.d.ts').Turn>} Load */

const SESSION = { secret: 'the secret with which cookies are signed', saveUninitialized: false }
const MAX_AGE = 1_800_000
const WINDOW = 60_000
const LIMIT = 1e6
const REPLACE = `local stored = cjson.decode(redis.call('get', KEYS[1]))
if stored.__fastifySessionMetadata.generation ~= ARGV[1] then return redis.error_reply('the session has ended') end
return redis.call('set', KEYS[1], ARGV[2], 'PX', ARGV[3])`

export const FRAMEWORKS = [
  row('express', ['request', 50, 'users', 'connect-redis, rate-limit-redis'], (...all) => visits(serveExpress, ...all)),
  row('fastify', ['request', 50, 'users', 'connect-redis, its own limit'], (...all) => visits(serveFastify, ...all)),
  row('nestjs', ['request', 50, 'users', 'Redis: a sorted set of hits'], async (stage, store, n) => {
    const port = await stage.serve(import.meta.url, serveNest, store)
    const clients = times(CALLERS, () => new HttpClient(port))
    return calling(CALLERS, async (at, caller) => {
      const user = `${n}-${at % n}`
      check((await clients[caller]?.send(`GET /?user=${user}`))?.body, user)
    })
  }),
  row('socket-io', ['broadcast', 3, 'broadcasts under way', 'its adapter for Redis'], broadcasts),
]

/**
 * @param {string} name
 * @param {[unit: string, n: number, what: string, beside: string]} words
 * @param {Load} load
 * @returns {import('../row.d.ts').Row}
 */
function row(name, [unit, n, what, beside], load) {
  return {
    name: `plugin.${name}`,
    unit,
    size: [n, what],
    beside,
    ours: async (stage, size) => load(stage, { address: await stage.node() }, size),
    plain: async (stage, size) => load(stage, { redisPort: await stage.redisPort() }, size),
  }
}

/**
 * Users log in, and then ask for a page that shows the name in their session.
 * @param {(store: Store) => Promise<number>} server
 * @param {Parameters<Load>} load
 */
async function visits(server, ...[stage, store, n]) {
  const port = await stage.serve(import.meta.url, server, store)
  const clients = times(CALLERS, () => new HttpClient(port))
  /** @type {string[]} */
  const cookies = []
  for (let user = 0; user < n; user++) {
    const answer = await clients[0]?.send(`GET /login?user=${user}`)
    cookies.push(`cookie: ${/^set-cookie: *([^;]+)/im.exec(answer?.head ?? '')?.[1]}`)
  }
  return calling(CALLERS, async (at, caller) => {
    const user = at % n
    check((await clients[caller]?.send(`GET /?user=${user}`, { headers: [cookies[user] ?? ''] }))?.body, `${user}`)
  })
}

/** @type {Load} */
async function broadcasts(stage, store, n) {
  const [{ io }, arrivals] = [await library('socket.io-client'), new Arrivals()]
  const join = async (/** @type {string} */ name) => {
    const port = await stage.serve(import.meta.url, serveSockets, { ...store, name })
    return io(`http://127.0.0.1:${port}`, { transports: ['websocket'], forceNew: true })
  }
  const [speaker, listener] = await Promise.all([join('first'), join('second')])
  listener.on('order', (/** @type {{ id: number }} */ { id }) => arrivals.note(id))
  await listener.emitWithAck('join', `room${n}`)
  return calling(n, (at) => arrivals.of(at, () => speaker.emit('tell', `room${n}`, order(at))))
}

/** @param {{ redisPort: number }} store */
async function nodeRedis({ redisPort }) {
  const { createClient } = await library('redis')
  await (await openRedis(redisPort)).quit()
  return createClient({ url: `redis://127.0.0.1:${redisPort}` }).connect()
}

/** @param {Store} store */
export async function serveExpress(store) {
  const names = ['express', 'express-session', 'express-rate-limit', 'connect-redis', 'rate-limit-redis']
  const [express, session, { rateLimit }, redisSessions, redisLimits] = await Promise.all(names.map(library))
  const client = await ('address' in store ? connectTo(store.address) : nodeRedis(store))
  const sendCommand = (/** @type {string[]} */ ...words) => client.sendCommand(words)
  const [sessions, limits] =
    'address' in store
      ? [
          (await built('express-session')).sessionStore(client),
          (await built('express-rate-limit')).rateLimitStore(client),
        ]
      : [new redisSessions.RedisStore({ client }), new redisLimits.RedisStore({ sendCommand })]
  const app = express.default()
  app.use(rateLimit({ windowMs: WINDOW, limit: LIMIT, store: limits, keyGenerator: userOf }))
  app.use(session.default({ ...SESSION, store: sessions, resave: false, cookie: { maxAge: MAX_AGE } }))
  app.get('/login', (/** @type {any} */ request, /** @type {any} */ response) => response.send(logIn(request)))
  app.get('/', (/** @type {any} */ request, /** @type {any} */ response) => response.send(request.session.user))
  return listen(createServer(app))
}

/** @param {Store} store */
export async function serveFastify(store) {
  const names = ['fastify', '@fastify/cookie', '@fastify/session', '@fastify/rate-limit', 'connect-redis']
  const [fastify, cookie, session, rateLimit, { RedisStore }] = await Promise.all(names.map(library))
  const client = await ('address' in store ? connectTo(store.address) : nodeRedis(store))
  const [sessions, limits] =
    'address' in store
      ? [
          (await built('fastify-session')).sessionStore(client),
          { store: (await built('fastify-rate-limit')).rateLimitStore(client) },
        ]
      : [withComparison(new RedisStore({ client })), { redis: await openRedis(store.redisPort) }]
  const app = fastify.default()
  await app.register(rateLimit.default, { ...limits, max: LIMIT, timeWindow: WINDOW, keyGenerator: userOf })
  await app.register(cookie.default)
  await app.register(session.default, { ...SESSION, store: sessions, cookie: { maxAge: MAX_AGE, secure: false } })
  app.get('/login', async (/** @type {any} */ request) => logIn(request))
  app.get('/', async (/** @type {any} */ request) => request.session.user)
  await app.ready()
  return listen(app.server)
}

/**
 * Adds the method that `@fastify/session` needs to the store of connect-redis.
 * @param {any} store
 */
function withComparison(store) {
  /** @type {(id: string, generation: string, session: object, done: (error?: unknown) => void) => void} */
  const compareAndSet = (id, generation, session, done) => {
    const words = { keys: [store.prefix + id], arguments: [generation, JSON.stringify(session), `${MAX_AGE}`] }
    store.client.eval(REPLACE, words).then(() => done(), done)
  }
  return Object.assign(store, { compareAndSet })
}

/** @param {Store} store */
export async function serveNest(store) {
  const names = ['@nestjs/common', '@nestjs/core', '@nestjs/throttler']
  const [{ Controller, Get, Module, Query }, { APP_GUARD, NestFactory }, throttler] = await Promise.all(
    names.map(library),
  )
  const storage =
    'address' in store
      ? (await built('nestjs-throttler')).throttlerStorage(await connectTo(store.address))
      : slidingWindows(await openRedis(store.redisPort))
  class Pages {
    show(/** @type {string} */ user) {
      return user
    }
  }
  Query('user')(Pages.prototype, 'show', 0)
  Get()(Pages.prototype, 'show', Object.getOwnPropertyDescriptor(Pages.prototype, 'show'))
  Controller()(Pages)
  const limits = throttler.ThrottlerModule.forRoot({
    throttlers: [{ ttl: WINDOW, limit: LIMIT }],
    storage,
    getTracker: userOf,
  })
  class App {}
  Module({
    imports: [limits],
    controllers: [Pages],
    providers: [{ provide: APP_GUARD, useClass: throttler.ThrottlerGuard }],
  })(App)
  const app = await NestFactory.create(App, { logger: ['error'] })
  await app.init()
  return listen(app.getHttpServer())
}

/** @param {import('../stage.mjs').Redis} redis */
function slidingWindows(redis) {
  let hits = 0
  return {
    async increment(/** @type {string} */ key, /** @type {number} */ ttl, /** @type {number} */ limit) {
      const now = Date.now()
      const hit = redis
        .multi()
        .zremrangebyscore(key, 0, now - ttl)
        .zadd(key, now, hits++)
      const totalHits = Number((await hit.pexpire(key, ttl).zcard(key).exec())?.[3]?.[1])
      return { totalHits, timeToExpire: ttl / 1000, isBlocked: totalHits > limit, timeToBlockExpire: 0 }
    },
  }
}

/** @param {Place} store */
export async function serveSockets(store) {
  const [{ Server }, forRedis] = await Promise.all(['socket.io', '@socket.io/redis-adapter'].map(library))
  const adapter =
    'address' in store
      ? (await built('socket.io')).createAdapter(await connectTo(store.address))
      : forRedis.createAdapter(await nodeRedis(store), await nodeRedis(store))
  const server = createServer()
  const io = new Server(server, { adapter })
  io.on('connection', (/** @type {import('socket.io').Socket} */ socket) => {
    socket.on('tell', (room, value) => io.to(room).emit('order', value))
    socket.on('join', (room, done) => done(socket.join(room)))
  })
  await io.of('/').adapter.init()
  return listen(server)
}

/** @param {{ query: { user: string } }} request */
function userOf({ query }) {
  return query.user
}

/** @param {{ query: { user: string }, session: { user: string } }} request */
function logIn(request) {
  request.session.user = userOf(request)
  return request.session.user
}
