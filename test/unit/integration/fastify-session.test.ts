import { promisify } from 'node:util'
import cookie from '@fastify/cookie'
import session from '@fastify/session'
import fastify from 'fastify'
import { expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { sessionStore } from '../../../src/entry/fastify-session.ts'
import { pass, Stop, serve, twoPrograms } from './store-scene.ts'
import { Visitor } from './visitor.ts'

const MINUTE = 60_000

/** Two replicas of an application. A request with `?slow` waits at the stop, after it has loaded its session. */
async function site() {
  const stop = new Stop()
  const start = async (troupe: Troupe): Promise<string> => {
    const app = fastify().register(cookie)
    const settings = { secret: 's'.repeat(32), saveUninitialized: false, cookie: { secure: false, maxAge: MINUTE } }
    await app.register(session, { ...settings, store: sessionStore(troupe) })
    app.addHook('preHandler', async ({ url }) => (url.endsWith('?slow') ? stop.wait() : undefined))
    app.get<{ Params: { user: string } }>('/as/:user', ({ session, params }) => Object.assign(session, params).user)
    app.get('/user', ({ session }) => ('user' in session ? session.user : 'nobody'))
    app.get('/regenerate', ({ session }) => session.regenerate(['user']).then(() => ''))
    app.get('/logout', ({ session }) => session.destroy().then(() => ''))
    await app.ready()
    return serve((request, response) => app.routing(request, response))
  }
  const programs = await twoPrograms()
  const [a, b] = [await start(programs[0]), await start(programs[1])]
  const ann = new Visitor()
  await ann.visit(`${a}/as/ann`)
  return { a, b, ann, stop, programs }
}

test('both replicas know a session, which ends when it has been unused for the `maxAge` of its cookie', async () => {
  const { a, b, ann, programs } = await site()
  for (const address of [b, a, b]) {
    await pass(MINUTE - 1000)
    expect(await ann.read(`${address}/user`)).toBe('ann')
  }
  await pass(MINUTE + 1000)
  expect(await programs[0].cluster.maps()).toEqual([])
})

test('requests of one session that come at once all succeed', async () => {
  const { a, b, ann } = await site()
  const users = await Promise.all([a, b, a, b, a, b].map((address) => ann.read(`${address}/user`)))
  expect(new Set(users)).toEqual(new Set(['ann']))
})

test.each([
  ['/logout', 'nobody'],
  ['/regenerate', 'ann'],
])('a slow request does not undo %s', async (path, user) => {
  const { a, b, ann, stop } = await site()
  const thief = Object.assign(new Visitor(), { cookie: ann.cookie })
  const stolen = ann.cookie
  const slow = thief.visit(`${a}/as/eve?slow`)
  await stop.reached.opened
  await ann.visit(b + path)
  stop.released.open()
  expect([(await slow).status, thief.cookie]).toEqual([200, 'sessionId='])
  thief.cookie = stolen
  expect([await ann.read(`${a}/user`), await thief.read(`${a}/user`)]).toEqual([user, 'nobody'])
})

test('a save in the callback of an earlier one does not overtake the save between them', async () => {
  const [troupe] = await twoPrograms()
  const store = sessionStore(troupe)
  const read = promisify(store.get.bind(store))
  const save = (user: string, done = (): void => {}) => store.compareAndSet?.('id', 'id', { user } as never, done)
  await promisify(store.set.bind(store))('id', {} as never)
  await read('id')
  await new Promise<void>((resolve) => {
    save('first', () => save('third', resolve))
    save('second')
  })
  await pass(1000)
  expect(await read('id')).toEqual({ user: 'third' })
})

test('without an engine a request fails, and does not look logged out', async () => {
  const { a, ann, programs } = await site()
  await programs[0].close()
  expect(await ann.visit(`${a}/user`)).toMatchObject({ status: 500, body: expect.stringContaining('CLOSED') })
})
