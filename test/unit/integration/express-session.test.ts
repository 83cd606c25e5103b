import { once } from 'node:events'
import express, { type ErrorRequestHandler } from 'express'
import session, { type CookieOptions } from 'express-session'
import { expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { type SessionStoreOptions, sessionStore } from '../../../src/entry/express-session.ts'
import { pass, Stop, serve, twoPrograms } from './store-scene.ts'
import { Visitor } from './visitor.ts'

const MINUTE = 60_000

/** Two replicas of an application. A request with `?slow` waits at the stop, after it has loaded its session. */
async function site(cookie: CookieOptions = { maxAge: MINUTE }, options: SessionStoreOptions = {}) {
  const stop = new Stop()
  const start = (troupe: Troupe): Promise<string> => {
    const store = sessionStore(troupe, options)
    const app = express().use(session({ store, secret: 'secret', resave: false, saveUninitialized: false, cookie }))
    app.use((request, _, next) => ('slow' in request.query ? stop.wait().then(next) : next()))
    app.get('/as/:user', ({ session, params, query }, response) => {
      if ('remember' in query) session.cookie.maxAge = 60 * MINUTE
      response.send(Object.assign(session, params).user)
    })
    app.get('/user', ({ session }, response) => response.send('user' in session ? session.user : 'nobody'))
    app.get('/save', ({ session }, response) => session.save(() => response.end()))
    app.get('/shorten', ({ session }, response) => response.json(Object.assign(session.cookie, { maxAge: MINUTE / 2 })))
    app.get('/twice', ({ session }, response) => {
      Object.assign(session, { user: 'first' }).save()
      Object.assign(session, { user: 'second' }).save(() => response.end())
    })
    app.get('/login', ({ session }, response) =>
      session.save(() => void stop.wait().then(() => response.send(Object.assign(session, { user: 'eve' }).user))),
    )
    app.get('/regenerate', ({ session }, response) => session.regenerate(() => response.end()))
    app.get('/logout', ({ session }, response) => session.destroy(() => response.end()))
    const fail: ErrorRequestHandler = (error, _request, response, _next) => response.status(503).send(error.code)
    return serve(app.use(fail))
  }
  const programs = await twoPrograms()
  const [a, b] = [await start(programs[0]), await start(programs[1])]
  const ann = new Visitor()
  await ann.visit(`${a}/as/ann`)
  return { a, b, ann, stop, programs, store: sessionStore(programs[1], options) }
}

test('a session that one replica has saved is known to the other, until the user logs out', async () => {
  const { a, b, ann } = await site()
  expect(await ann.read(`${b}/user`)).toBe('ann')
  await ann.visit(`${b}/logout`)
  expect(await ann.read(`${a}/user`)).toBe('nobody')
})

test('each request renews a session, which ends when it has been unused for the `maxAge` of its cookie', async () => {
  const { a, b, ann, store } = await site()
  for (const address of [`${a}/user`, `${b}/user`, `${a}/save`, `${b}/user`]) {
    await pass(MINUTE - 1000)
    await ann.visit(address)
  }
  expect(await ann.read(`${a}/user`)).toBe('ann')
  await pass(MINUTE + 1000)
  expect(await store.length()).toBe(0)
})

test('a session whose cookie has no end lives for the `ttl` of the store', async () => {
  const { store } = await site({}, { ttl: 5 * MINUTE })
  await pass(5 * MINUTE - 1000)
  expect(await store.length()).toBe(1)
  await pass(2000)
  expect(await store.length()).toBe(0)
})

test('a cookie may last longer than any time to live', async () => {
  const { b, ann } = await site({ maxAge: 100 * 365 * 1440 * MINUTE })
  expect(await ann.read(`${b}/user`)).toBe('ann')
})

test.each([
  ['reads', '/user', '/logout'],
  ['changes', '/as/eve', '/logout'],
  ['changes', '/as/eve', '/regenerate'],
])('a slow request that %s its session with %s does not bring it back after %s', async (_, slowPath, endPath) => {
  const { a, b, ann, stop } = await site()
  await pass(1000)
  const thief = Object.assign(new Visitor(), { cookie: ann.cookie })
  const slow = thief.visit(`${a}${slowPath}?slow`)
  await stop.reached.opened
  await ann.visit(b + endPath)
  stop.released.open()
  expect((await slow).status).toBe(200)
  expect(await thief.read(`${b}/user`)).toBe('nobody')
})

test('a slow request does not bring back a session that it has created and saved itself', async () => {
  const { a, stop, store } = await site()
  const slow = new Visitor().visit(`${a}/login`)
  await stop.reached.opened
  await store.clear()
  stop.released.open()
  await slow
  expect(await store.ids()).toEqual([])
})

test('the touch of a slow request keeps the data and the lifetime that another request has saved', async () => {
  const { a, b, ann, stop } = await site()
  await pass(1000)
  const slow = ann.visit(`${a}/user?slow`)
  await stop.reached.opened
  await ann.visit(`${b}/as/anna?remember`)
  stop.released.open()
  await slow
  await pass(30 * MINUTE)
  expect(await ann.read(`${a}/user`)).toBe('anna')
})

test('a slow request saves its change although another request has touched the session', async () => {
  const { a, b, ann, stop } = await site()
  await pass(1000)
  const slow = ann.visit(`${a}/as/anna?slow`)
  await stop.reached.opened
  await ann.visit(`${b}/user`)
  stop.released.open()
  await slow
  expect(await ann.read(`${b}/user`)).toBe('anna')
})

test('requests keep a session alive whose `maxAge` is less than a second', async () => {
  const { a, ann } = await site({ maxAge: 300 })
  for (let left = 12; left > 0; left--) {
    await pass(200)
    expect(await ann.read(`${a}/user`)).toBe('ann')
  }
})

test('a touch shortens the life of a session whose cookie has got a shorter `maxAge`', async () => {
  const { a, ann, store } = await site()
  await ann.visit(`${a}/shorten`)
  await pass(MINUTE / 2 + 1000)
  expect(await store.length()).toBe(0)
})

test('the later of two saves wins, although the first one has met the change of another request', async () => {
  const { a, b, ann, stop } = await site()
  const slow = ann.visit(`${a}/twice?slow`)
  await stop.reached.opened
  await ann.visit(`${b}/as/anna`)
  stop.released.open()
  await slow
  expect(await ann.read(`${b}/user`)).toBe('second')
})

test('the store lists and clears its sessions, and leaves those of a store with another name', async () => {
  const { store, programs } = await site()
  const other = sessionStore(programs[0], { name: 'admins' })
  const [ann] = await store.all()
  expect(ann).toMatchObject({ id: (await store.ids())[0], user: 'ann' })
  await other.set('bob', { cookie: { originalMaxAge: null } })
  await store.clear()
  expect([await store.ids(), await other.ids()]).toEqual([[], ['bob']])
})

test('saving a session whose cookie has expired deletes it', async () => {
  const { store } = await site()
  const [id = ''] = await store.ids()
  await store.set(id, { cookie: { originalMaxAge: 0, expires: new Date(0) } })
  expect(await store.get(id)).toBeNull()
})

test('without an engine a request fails, and does not look logged out', async () => {
  const { a, ann, programs } = await site()
  await programs[0].close()
  expect(await ann.visit(`${a}/user`)).toMatchObject({ status: 503, body: 'CLOSED' })
})

test('a call that fails and has no callback warns, and ends no process', async () => {
  const { store, programs } = await site()
  await programs[1].close()
  const warned = once(process, 'warning')
  void store.destroy('ann')
  expect((await warned)[0].message).toMatch(/^a call of the session store has failed: /)
})

test('a store refuses anything but an open Troupe, and wrong options', async () => {
  const [troupe] = await twoPrograms()
  expect(() => sessionStore(Promise.resolve(troupe) as never)).toThrow(/must be a Troupe.*pass `await open\(\)`/)
  expect(() => sessionStore(troupe, { prefix: 'sess:' } as never)).toThrow("sessionStore has no option 'prefix'")
  expect(() => sessionStore(troupe, { ttl: 0 })).toThrow('`ttl` must be a duration')
  expect(() => sessionStore(troupe, { timeout: -1 })).toThrow('`timeout` must be a duration')
  expect(() => sessionStore(troupe, { name: 'my sessions' })).toThrow('the name of a map must be')
})
