import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import type { Transaction } from '../../../../src/api/transaction/run.ts'
import { wrongRevision } from '../../../../src/contract/errors.ts'
import { openWithQueues, openWorld } from '../message/world.ts'

const accounts = defineMap<number>('accounts')
const events = defineMap<number>('events', { sharding: 'range' })
const sessions = defineMap<number>('sessions', { ttl: 5000 })
const recent = defineMap<number>('recent', { limit: { keys: 1 } })

async function move({ get, set }: Transaction, from: string, to: string): Promise<void> {
  set(accounts, from, ((await get(accounts, from)) ?? 0) - 1)
  set(accounts, to, ((await get(accounts, to)) ?? 0) + 1)
}

describe('a transaction over any keys', () => {
  test('a slow function commits in its second run, while increments of its key go on', async () => {
    const { troupe, pass } = openWorld()
    const increments: Promise<unknown>[] = []
    let runs = 0
    await troupe.transaction(async (t) => {
      runs++
      await move(t, 'ann', 'bob')
      increments.push(troupe.map(accounts).increment('bob'))
      await pass(100)
    })
    await Promise.all(increments)
    expect([runs, (await troupe.map(accounts).get('bob'))?.value]).toEqual([2, 3])
  })

  test('hundreds of transactions that take two keys in opposite orders all commit, each within three runs', async () => {
    const { troupe, pass } = openWorld()
    const transfer = async (_: unknown, at: number): Promise<number> => {
      let runs = 0
      await troupe.transaction((t) => {
        runs++
        return at % 3 === 0 ? move(t, 'ann', 'bob') : move(t, 'bob', 'ann')
      })
      return runs
    }
    const [runs] = await Promise.all([Promise.all(Array.from({ length: 300 }, transfer)), pass(100)])
    expect(Math.max(...runs)).toBeLessThanOrEqual(3)
    expect((await troupe.map(accounts).getMany(['ann', 'bob'])).map((each) => each?.value)).toEqual([100, -100])
  })

  test('a transaction that waits in line for one key keeps others from its second key for at most a second', async () => {
    const { troupe, pass } = openWorld()
    const stall = (): Promise<void> => {
      let runs = 0
      return troupe.transaction(
        async (t) => {
          if (++runs > 1) return new Promise<void>(() => {})
          await move(t, 'ann', 'sam')
          await troupe.map(accounts).increment('ann')
        },
        { timeout: 5000 },
      )
    }
    const stalled = Promise.allSettled([stall(), stall(), stall()])
    await pass(10)
    const waiting = troupe.transaction((t) => move(t, 'ann', 'bob'))
    await pass(100)
    const other = troupe.transaction((t) => move(t, 'bob', 'eve'))
    await pass(1000)
    expect((await troupe.map(accounts).get('eve'))?.value).toBe(1)
    await Promise.all([stalled, waiting, other, pass(5000)])
    expect((await troupe.map(accounts).get('bob'))?.value).toBe(0)
  })

  test('a transaction that only reads ends with its second run, although its keys change during each run', async () => {
    const { troupe } = openWorld()
    let runs = 0
    const total = await troupe.transaction(async ({ get }) => {
      runs++
      const ann = (await get(accounts, 'ann')) ?? 0
      await troupe.transaction((t) => move(t, 'ann', 'bob'))
      return ann + ((await get(accounts, 'bob')) ?? 0)
    })
    expect([total, runs]).toEqual([0, 2])
  })

  test('a second read of a key gives the first value, although the key has changed', async () => {
    const { troupe } = openWorld()
    await troupe.map(accounts).set('ann', 1)
    const seen = await troupe.transaction(async ({ get }) => {
      const first = await get(accounts, 'ann')
      await troupe.map(accounts).set('ann', 2)
      return [first, await get(accounts, 'ann')]
    })
    expect(seen).toEqual([1, 1])
  })

  test('a function that never ends does not delay other transactions on its keys', async () => {
    const { troupe, pass } = openWorld()
    const stuck = troupe.transaction((t) => move(t, 'ann', 'bob').then(() => new Promise(() => {})), { timeout: 50 })
    await troupe.transaction((t) => move(t, 'ann', 'bob'))
    await Promise.all([expect(stuck).rejects.toMatchObject({ code: 'TIMEOUT' }), pass(60)])
    expect((await troupe.map(accounts).get('bob'))?.value).toBe(1)
  })

  test('the call that names one key too many throws, and nothing changes', async () => {
    const { troupe } = openWorld()
    let count = 0
    const endless = troupe.transaction(({ set }) => {
      for (; ; count++) set(events, `${count}`, count)
    })
    await expect(endless).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect([count, await troupe.map(events).get('0')]).toEqual([1023, undefined])
  })

  test('a transaction checks keys and times to live as their map does, and refuses a map that is not strong', async () => {
    const { troupe } = openWorld()
    const carts = defineMap<number>('carts', { sharding: 'directory' })
    const likes = defineMap<number>('likes', { consistency: 'eventual', merge: 'last-writer-wins' })
    await expect(troupe.transaction((t) => t.get(carts, 'no-tenant'))).rejects.toThrow('a tenant, a slash')
    await expect(troupe.transaction((t) => t.set(accounts, 'k', 1, { ttl: 0 }))).rejects.toThrow('`ttl` must be')
    // @ts-expect-error: only strong maps have transactions
    await expect(troupe.transaction((t) => t.get(likes, 'k'))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(troupe.transaction(undefined as never)).rejects.toThrow('`use` must be a function')
  })

  test("a write takes its `ttl`, the map's default, or the key's own, and a map with a limit drops keys", async () => {
    const { troupe, pass } = openWorld()
    await troupe.map(sessions).set('kept', 1, { ttl: 700 })
    await troupe.transaction(({ set }) => {
      set(sessions, 'default', 1)
      set(sessions, 'own', 1, { ttl: 900 })
      set(sessions, 'kept', 2, { keepTtl: true })
      for (const key of ['a', 'b']) set(recent, key, 1)
    })
    const found = await troupe.map(sessions).getMany(['default', 'own', 'kept'])
    expect(found.map((each) => each?.ttl)).toEqual([5000, 900, 700])
    await pass(100)
    expect(await troupe.map(recent).get('a')).toBeUndefined()
  })

  test('`keepTtl` keeps the time that an earlier change of the same transaction has left', async () => {
    const { troupe } = openWorld()
    for (const key of ['deleted', 'endless', 'twice']) await troupe.map(sessions).set(key, 1, { ttl: 700 })
    await troupe.transaction((t) => {
      t.set(sessions, 'new', 1, { ttl: 900 })
      t.delete(sessions, 'deleted')
      t.set(sessions, 'endless', 1, { ttl: Number.POSITIVE_INFINITY })
      t.set(sessions, 'twice', 1, { keepTtl: true })
      for (const key of ['new', 'deleted', 'endless', 'twice']) t.set(sessions, key, 2, { keepTtl: true })
    })
    const found = await troupe.map(sessions).getMany(['new', 'deleted', 'endless', 'twice'])
    expect(found.map((each) => each?.ttl)).toEqual([900, 5000, undefined, 700])
    expect(found.map((each) => each?.value)).toEqual([2, 2, 2, 2])
  })

  test('a transaction comes after an earlier write of this program that waits for its schema', async () => {
    const { troupe, pass, time } = openWorld()
    const validate = (value: unknown): Promise<{ value: number }> =>
      new Promise((resolve) => time.at(time.now() + 10, () => resolve({ value: Number(value) })))
    const slow = defineMap('accounts', { schema: { '~standard': { version: 1, vendor: 'test', validate } } })
    const written = troupe.map(slow).set('ann', 7)
    const [seen] = await Promise.all([troupe.transaction((t) => t.get(accounts, 'ann')), written, pass(20)])
    expect(seen).toBe(7)
  })
})

test('a lease refuses a Paxos map, and a range map refuses the fence of a released lock', async () => {
  const { troupe } = openWorld()
  const lease = await troupe.lease()
  const flags = defineMap<number>('flags', { consensus: 'paxos' })
  // @ts-expect-error: only strong maps have leases
  await expect(lease.set(flags, 'k', 1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  const fence = await troupe.lock('billing')
  await troupe.map(events).set('k', 1, { fence })
  await fence.release()
  await expect(troupe.map(events).set('k', 2, { fence })).rejects.toMatchObject({ code: 'FENCED' })
})

test('a handler whose commit meets another transaction commits again, and loses no attempt', async () => {
  const world = openWorld()
  let conflicts = 2
  const troupe = openWithQueues(world, (queues) => ({
    async *consume(queue, options) {
      for await (const delivery of queues.consume(queue, options)) {
        const commit = delivery.commit.bind(delivery)
        const conflicting: typeof commit = (effects, call) =>
          conflicts-- > 0 ? Promise.reject(wrongRevision(0n, 1n)) : commit(effects, call)
        yield Object.assign(delivery, { commit: conflicting })
      }
    },
  }))
  const jobs = troupe.queue(defineQueue<number>('jobs', { maxAttempts: 1 }))
  jobs.work(({ value }, { set }) => set(events, 'k', value, { ttl: 60_000 }))
  await jobs.send(1)
  await world.pass(1000)
  expect(await troupe.map(events).get('k')).toMatchObject({ value: 1, ttl: expect.any(Number) })
})
