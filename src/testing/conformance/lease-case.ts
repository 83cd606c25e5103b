/** Conformance cases of locks, elections and leases. */

import type { AcquireOptions, Hold, LockStatus } from '../../contract/contract.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  ConformanceError,
  casesOf,
  check,
  checkEqual,
  checkRejects,
  limitOf,
  relaxed,
} from './case.ts'
import { LEASE_DELETES } from './delete-case.ts'
import { LEASE_MS, MESSAGE, only, QueueScene, TopicScene } from './scene.ts'

const MUTEX: Omit<AcquireOptions, 'ttl'> = { permits: 1, of: 1, lockDelay: 0, wait: true, value: bytes('ann') }

/** Enough keys for several shards. */
const KEYS = ['a', 'b', 'c', 'd']

function acquire(context: CaseContext, options: Partial<AcquireOptions> = {}): Promise<Hold> {
  const ttl = relaxed(context, LEASE_MS)
  return context.driver.locks.acquire(context.name, { ...MUTEX, ttl, ...options })
}

/** Acquires and releases the lock. Returns the released lock, whose token is now outdated. */
async function passOn(context: CaseContext): Promise<Hold> {
  const hold = await acquire(context)
  await hold.release({})
  return hold
}

async function status(context: CaseContext, holds: (status: LockStatus) => boolean): Promise<LockStatus> {
  for await (const now of context.driver.elections.observe(context.name, {})) if (holds(now)) return now
  throw new ConformanceError('an observation must not end before its `return` is called')
}

const LOCKS: readonly Case[] = casesOf({
  async 'a lock has one holder at a time, and `acquire` without `wait` rejects with LOCKED while it is held'(context) {
    const hold = await acquire(context)
    await checkRejects(acquire(context, { wait: false }), 'LOCKED')
    await hold.release({})
    await (await acquire(context, { wait: false })).release({})
  },
  async 'each grant of a lock has a higher token than the one before'(context) {
    const tokens: bigint[] = []
    for (let round = 0; round < 4; round++) {
      const hold = await acquire(context)
      tokens.push(hold.token)
      await hold.release({})
    }
    check(
      tokens.every((token, at) => at === 0 || token > (tokens[at - 1] ?? token)),
      `tokens must grow: ${tokens.join(' ')}`,
    )
  },
  async 'callers that wait for a lock get it in the order in which they asked'(context) {
    const first = await acquire(context)
    const order: number[] = []
    const waiting = [1, 2, 3].map(async (number) => {
      await context.sleep(100 + (number - 1) * relaxed(context, 100))
      const hold = await acquire(context)
      order.push(number)
      await hold.release({})
    })
    await context.sleep(3 * relaxed(context, 200))
    await first.release({})
    await Promise.all(waiting)
    checkEqual(order, [1, 2, 3], 'order')
  },
  async 'a wait for a lock can end with TIMEOUT, and the caller then leaves the queue'(context) {
    const first = await acquire(context)
    const timeout = relaxed(context, 200)
    const refused = checkRejects(acquire(context, { timeout }), 'TIMEOUT')
    const [error] = await Promise.all([refused, context.sleep(timeout + 200)])
    check(error.code === 'TIMEOUT', 'the error must be TIMEOUT, which says that nothing was acquired')
    await first.release({})
    await (await acquire(context, { timeout: limitOf(context, 5000) })).release({})
  },
  async 'a wait for a lock whose signal aborts rejects with the reason, and the caller leaves the queue'(context) {
    const first = await acquire(context)
    const controller = new AbortController()
    const reason = new Error('enough')
    const waiting = acquire(context, { signal: controller.signal }).catch((error: unknown) => error)
    await context.sleep(100)
    controller.abort(reason)
    check((await waiting) === reason, 'the rejection must be the reason of the signal')
    await first.release({})
    await (await acquire(context)).release({})
  },
  async 'a semaphore grants as many permits as it has, and no more'(context) {
    const two = [await acquire(context, { of: 2 }), await acquire(context, { of: 2 })]
    await checkRejects(acquire(context, { of: 2, wait: false }), 'LOCKED')
    await only(two).release({})
    await acquire(context, { of: 2, wait: false })
  },
  async 'readers share a lock, a writer waits for them, and later readers do not overtake a waiting writer'(context) {
    const readers = [await acquire(context, { of: 100 }), await acquire(context, { of: 100 })]
    const writer = acquire(context, { permits: 100, of: 100 })
    await context.sleep(relaxed(context, 200))
    await checkRejects(acquire(context, { of: 100, wait: false }), 'LOCKED')
    await Promise.all(readers.map((reader) => reader.release({})))
    await (await writer).release({})
    await (await acquire(context, { of: 100, wait: false })).release({})
  },
  async 'acquiring a held lock with another total number of permits is a CONFLICT'(context) {
    const hold = await acquire(context, { of: 2 })
    await checkRejects(acquire(context, { of: 3 }), 'CONFLICT')
    await hold.release({})
    await (await acquire(context, { of: 3 })).release({})
  },
  async 'releasing a lock a second time does not release the next holder'(context) {
    const hold = await acquire(context)
    await hold.release({})
    const next = await acquire(context)
    await hold.release({})
    check(await context.driver.locks.verify(context.name, next.token, {}), 'the next holder must still have the lock')
  },
  async 'the driver renews a held lock, so that it lasts longer than its ttl'(context) {
    const hold = await acquire(context)
    await context.sleep(relaxed(context, LEASE_MS) * 2.5)
    check(!hold.lost.aborted, 'the hold must not be lost')
    check(await context.driver.locks.verify(context.name, hold.token, {}), 'the token must still be valid')
  },
  async '`release` with `to` gives the lock to that candidate before others'(context) {
    const first = await acquire(context)
    const order: string[] = []
    const candidates = ['bob', 'cyd'].map(async (name, at) => {
      await context.sleep(100 + at * relaxed(context, 100))
      const hold = await acquire(context, { value: bytes(name) })
      order.push(name)
      await hold.release({})
    })
    await context.sleep(2 * relaxed(context, 250))
    await first.release({ to: bytes('cyd') })
    await Promise.all(candidates)
    checkEqual(order, ['cyd', 'bob'], 'order')
  },
})

const TOKENS: readonly Case[] = casesOf({
  async '`verify` is true only for the token of the current holder'(context) {
    const { locks } = context.driver
    const hold = await acquire(context)
    checkEqual(await locks.verify(context.name, hold.token, {}), true, 'while held')
    checkEqual(await locks.verify(context.name, hold.token - 1n, {}), false, 'an older token')
    await hold.release({})
    checkEqual(await locks.verify(context.name, hold.token, {}), false, 'once released')
  },
  async 'a write with the token of a former holder is FENCED wherever its key lies, and nothing is written'(context) {
    const { maps } = context.driver
    const { name } = context
    const old = await acquire(context)
    const fence = { name, token: old.token }
    for (const key of KEYS) await maps.set(name, key, bytes('old'), { fence })
    await old.release({})
    for (const key of KEYS) await checkRejects(maps.set(name, key, bytes('late'), { fence }), 'FENCED')
    await acquire(context)
    for (const key of KEYS) {
      await checkRejects(maps.delete(name, key, { fence }), 'FENCED')
      checkEqual((await maps.get(name, key, {})).value, bytes('old'), 'value')
    }
  },
  async 'each holder of a semaphore can write with its token, in any order'(context) {
    const { name } = context
    const holds = [await acquire(context, { of: 2 }), await acquire(context, { of: 2 })]
    for (const { token } of holds.reverse())
      for (const key of KEYS) await context.driver.maps.set(name, key, bytes('1'), { fence: { name, token } })
  },
  async 'sending or publishing with the token of a former holder is FENCED, and nothing is added'(context) {
    const { name } = context
    const [queue, topic] = [new QueueScene(context), new TopicScene(context)]
    const old = { fence: { name, token: (await passOn(context)).token } }
    const fence = { name, token: (await acquire(context)).token }
    for (const key of KEYS)
      await checkRejects(queue.driver.queues.send(queue.queue, { ...MESSAGE, key }, old), 'FENCED')
    await queue.driver.queues.send(queue.queue, { ...MESSAGE, payload: bytes('next') }, { fence })
    await queue.checkDrained(['next'], 'messages')
    const record = { key: '', payload: bytes('next'), headers: {} }
    await checkRejects(topic.driver.topics.publish(topic.topic, record, old), 'FENCED')
    checkEqual((await topic.driver.topics.publish(topic.topic, record, { fence })).offset, 0n, 'offset')
  },
  async 'a fenced write to a key whose lock is in the same shard needs the token of the current holder'(context) {
    const { maps } = context.driver
    const { name: map } = context
    const beside = { ...context, name: `${map}@${map}#k` }
    const old = await passOn(beside)
    const write = (token: bigint): Promise<unknown> =>
      maps.set(map, 'k', bytes(`${token}`), { fence: { name: beside.name, token } })
    await checkRejects(write(old.token), 'FENCED')
    const hold = await acquire(beside)
    await checkRejects(write(old.token), 'FENCED')
    await write(hold.token)
    check(await context.driver.locks.verify(beside.name, hold.token, {}), 'the lock must be found by its whole name')
    checkEqual(only((await status(beside, ({ holders }) => holders.length > 0)).holders).token, hold.token, 'holder')
  },
  async 'observing a lock shows its current holder and every later change'(context) {
    const hold = await acquire(context)
    const seen = await status(context, ({ holders }) => holders.length === 1)
    checkEqual([only(seen.holders).token, only(seen.holders).value], [hold.token, bytes('ann')], 'holder')
    const empty = status(context, ({ holders }) => holders.length === 0)
    await context.sleep(100)
    await hold.release({})
    await empty
  },
  async 'observing an election can be ended while it waits for the next change'(context) {
    const states = context.driver.elections.observe(context.name, {})[Symbol.asyncIterator]()
    check((await states.next()).done !== true, 'the current state must come first')
    const next = states.next()
    await states.return?.()
    check((await next).done === true, 'the `next` that waits must be done')
  },
  async '`locks` lists a held lock with its holders'(context) {
    const hold = await acquire(context)
    const listed = (await context.driver.locks.locks({})).find(({ name }) => name === context.name)
    checkEqual(
      listed?.holders.map(({ token }) => token),
      [hold.token],
      'tokens',
    )
  },
})

const LEASES: readonly Case[] = casesOf({
  async 'keys of a lease exist while the lease is renewed, and are deleted when it ends'(context) {
    const { maps } = context.driver
    const lease = await context.driver.leases.lease({ ttl: relaxed(context, LEASE_MS) })
    await lease.set(context.name, 'k', bytes('1'), {})
    await context.sleep(relaxed(context, LEASE_MS) * 2)
    checkEqual((await maps.get(context.name, 'k', {})).value, bytes('1'), 'value')
    await lease.end({})
    checkEqual((await maps.get(context.name, 'k', {})).value, undefined, 'value at the end')
    await checkRejects(lease.set(context.name, 'k', bytes('2'), {}), 'FENCED', 'LEASE_LOST')
    const unused = await context.driver.leases.lease({ ttl: relaxed(context, LEASE_MS) })
    await unused.end({})
    await checkRejects(unused.set(context.name, 'k', bytes('3'), {}), 'FENCED', 'LEASE_LOST')
  },
  async 'ending a lease leaves keys that were written since, or that another lease has set'(context) {
    const { maps } = context.driver
    const { name: map } = context
    const lease = await context.driver.leases.lease({ ttl: relaxed(context, LEASE_MS) })
    const other = await context.driver.leases.lease({ ttl: relaxed(context, LEASE_MS) })
    for (const key of ['written', 'deleted', 'other', 'own']) await lease.set(map, key, bytes('1'), {})
    await maps.set(map, 'written', bytes('2'), {})
    await maps.delete(map, 'deleted', {})
    await maps.set(map, 'deleted', bytes('2'), {})
    await other.set(map, 'other', bytes('2'), {})
    await lease.set(map, 'own', bytes('2'), {})
    const values = async (): Promise<unknown> => {
      const found = ['written', 'deleted', 'other', 'own'].map((key) => maps.get(map, key, {}))
      return (await Promise.all(found)).map(({ value }) => value)
    }
    await lease.end({})
    checkEqual(await values(), [bytes('2'), bytes('2'), bytes('2'), undefined], 'values after the first')
    await other.end({})
    checkEqual(await values(), [bytes('2'), bytes('2'), undefined, undefined], 'values after the other')
  },
  async 'closing a driver loses its locks, and rejects its waiting calls with CLOSED'(context) {
    const driver = await context.connect()
    const own = { ...context, driver }
    const hold = await acquire(own)
    const waiting = checkRejects(acquire(own), 'CLOSED')
    await driver.close()
    await waiting
    check(hold.lost.aborted, 'the hold must be lost')
  },
})

export const LOCK_CASES: readonly Case[] = [...LOCKS, ...TOKENS, ...LEASES, ...LEASE_DELETES]
