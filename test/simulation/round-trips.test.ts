/** Counts the round trips of each call in virtual time, on the replica that leads all shards and on one that does not. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { Millis } from '../../src/base/time.ts'
import { defineEntity, defineMap, defineQueue, defineWorkflow, type Troupe } from '../../src/entry/index.ts'
import { Replica } from './replica.ts'
import { Scene } from './scene.ts'

const ROUND_TRIP_MS: Millis = 200
const SIDES = ['leader', 'follower'] as const
type Side = (typeof SIDES)[number]

const accounts = defineMap<number>('accounts')
const cart = defineEntity('cart', { state: () => ({ n: 0 }), handlers: { add: (self) => ++self.state.n } })
const order = defineWorkflow('order', async (run) => {
  for (const name of 'abc') await run.step(name, () => 1)
})

let scene: Scene
const programs = new Map<Side, Troupe>()

beforeAll(async () => {
  scene = await Scene.begin({ shards: 16 })
  for (const [at, node] of [scene.leader, ...scene.followers].entries()) {
    const troupe = new Replica(scene, `program-${node}`, node).open({ entities: [cart], workflows: [order] })
    if (at < SIDES.length) programs.set(SIDES[at] as Side, troupe)
  }
  await scene.pass(3000)
  delayAll(scene)
})
afterAll(() => scene.close())

function delayAll({ cluster: { nodes, network } }: Scene): void {
  for (const from of nodes) for (const to of nodes) if (from !== to) network.delay(from, to, ROUND_TRIP_MS / 2)
}

/** Makes five calls, each with an id of its own, and returns the median of their round trips. */
async function count(side: Side, call: (id: string) => Promise<unknown>): Promise<number> {
  const times: Millis[] = []
  for (let at = 0; at < 5; at++) {
    const began = scene.now
    await scene.settled(call(`${side}-${at}`).then(() => times.push(scene.now - began)))
    await scene.pass(300)
  }
  return Math.round((2 * (times.sort((one, other) => one - other)[2] as Millis)) / ROUND_TRIP_MS) / 2
}

describe.each(SIDES)('on the %s', (side) => {
  const troupe = (): Troupe => programs.get(side) as Troupe
  const map = () => troupe().map(accounts)
  const jobs = () => troupe().queue(defineQueue<number, number>(`jobs-${side}`))
  const recorded = () => troupe().queue(defineQueue<number, number>(`recorded-${side}`, { history: true }))
  let handled = (): void => {}

  /** The calls run in the order of their rows, and use the keys and entities of earlier ones. */
  const row = (name: string, trips: Record<Side, number>, call: (id: string) => Promise<unknown>): void =>
    test(`${name} takes at most ${trips[side]} round trips`, async () => {
      expect(await count(side, call)).toBeLessThanOrEqual(trips[side])
    })

  beforeAll(async () => {
    recorded().work(() => 1)
    jobs().work((_, context) => {
      handled()
      context.result(1)
    })
    await scene.pass(1000)
  })

  row('`get`', { leader: 1, follower: 1 }, (id) => map().get(id))

  row('`getMany` of 5,000 keys', { leader: 1, follower: 1 }, (id) =>
    map().getMany(Array.from({ length: 5000 }, (_, at) => `${id}/${at}`)),
  )

  row('`set`', { leader: 1, follower: 2 }, (id) => Promise.all([map().set(`a${id}`, 1), map().set(`b${id}`, 1)]))

  row('`update`', { leader: 2, follower: 3 }, (id) => map().update(`a${id}`, (value = 0) => value + 1))

  row('a transaction that reads two keys', { leader: 1, follower: 2 }, (id) =>
    troupe().transaction((tx) => Promise.all([tx.get(accounts, `a${id}`), tx.get(accounts, `b${id}`)])),
  )

  row('a transaction that reads two absent keys', { leader: 1, follower: 2 }, (id) =>
    troupe().transaction((tx) => Promise.all([tx.get(accounts, `x${id}`), tx.get(accounts, `y${id}`)])),
  )

  row('a transfer', { leader: 3, follower: 4 }, (id) =>
    troupe().transaction(async (tx) => {
      const [from = 0, to = 0] = await Promise.all([tx.get(accounts, `a${id}`), tx.get(accounts, `b${id}`)])
      tx.set(accounts, `a${id}`, from - 1)
      tx.set(accounts, `b${id}`, to + 1)
    }),
  )

  row('`withLock`', { leader: 2, follower: 4 }, (id) => troupe().withLock(id, () => {}))

  test('a lock passes to the next in line with the write that releases it', async () => {
    const first = await scene.settled(troupe().lock(`line-${side}`))
    const granted = troupe()
      .lock(`line-${side}`)
      .then((lock) => ({ lock, at: scene.now }))
    await scene.pass(2000)
    const releasedAt = await scene.settled(first.release().then(() => scene.now))
    const { lock, at } = await scene.settled(granted)
    expect(at - releasedAt).toBeLessThan(ROUND_TRIP_MS / 2)
    expect(await scene.settled(troupe().verify(lock))).toBe(true)
    await scene.settled(lock.release())
  })

  row('a message to its handler', { leader: 1, follower: 2 }, () => {
    const arrival = new Promise<void>((resolve) => {
      handled = resolve
    })
    return Promise.race([
      arrival,
      jobs()
        .send(1)
        .then(() => arrival),
    ])
  })

  row('`request`', { leader: 2, follower: 4 }, () => jobs().request(1))

  row('`request` with a history', { leader: 2, follower: 4 }, () => recorded().request(1))

  row('the list of locks', { leader: 1, follower: 1 }, () => troupe().cluster.locks())

  row('the list of schedules', { leader: 1, follower: 1 }, () => troupe().schedules.list())

  // The next three rows also depend on which program owns the shard of each id.
  row('the first call of an entity', { leader: 4, follower: 4 }, (id) => troupe().entity(cart, id).add())

  row('the next call of an entity', { leader: 3, follower: 3 }, (id) => troupe().entity(cart, id).add())

  row('a workflow of three steps', { leader: 7, follower: 8 }, async (id) =>
    (await troupe().workflow(order).start(undefined, { id })).result(),
  )

  test('one handler with `prefetch: 100` takes at least 150 jobs a second', async () => {
    const backlog = troupe().queue(defineQueue<number>(`backlog-${side}`))
    await scene.settled(Promise.all(Array.from({ length: 600 }, (_, at) => backlog.send(at))))
    let done = 0
    backlog.work(
      () => {
        done++
      },
      { prefetch: 100 },
    )
    await scene.pass(3000)
    expect(done / 3).toBeGreaterThanOrEqual(150)
  })
})

test('an entity loads while its program compares the clocks, which it does once a minute', async () => {
  const alone = await Scene.begin()
  onTestFinished(() => alone.close())
  const troupe = new Replica(alone, 'program', alone.leader).open({ entities: [cart] })
  await alone.settled(troupe.entity(cart, 'first').add())
  await alone.pass(61_000)
  delayAll(alone)
  const began = alone.now
  const endedAt = await alone.settled(
    troupe
      .entity(cart, 'second')
      .add()
      .then(() => alone.now),
  )
  expect(Math.round((endedAt - began) / ROUND_TRIP_MS)).toBe(2)
})
