import { describe, expect, test, vi } from 'vitest'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { Millis } from '../../../../../src/base/time.ts'
import type { CallOptions } from '../../../../../src/contract/contract.ts'
import { NativeLeases } from '../../../../../src/native/client/lease/lease.ts'
import { LeaseBeat } from '../../../../../src/native/client/lease/lease-beat.ts'
import { SessionLease } from '../../../../../src/native/client/lease/session-lease.ts'
import { Bodies } from '../../../../../src/native/client/route/body.ts'
import type { Operation } from '../../../../../src/native/client/route/operation.ts'
import { Router } from '../../../../../src/native/client/route/router.ts'
import { VirtualTime } from '../world.ts'

/** A router whose shard answers each call after `delay`, if that is within the call's timeout, with `exists`. */
function routerOf(time: VirtualTime, delay: Millis, exists = true): Router {
  const submit = (_: unknown, { timeout = Number.POSITIVE_INFINITY }: { timeout?: Millis }): Promise<unknown> =>
    new Promise((resolve, reject) => {
      if (delay <= timeout) time.at(time.now() + delay, () => resolve({ includes: () => !exists }))
      else time.at(time.now() + timeout, () => reject(new Error('too late')))
    })
  const ports = { bodies: new Bodies(), clock: time, scheduler: time, random: new SeededRandom(1) }
  const parts = { ...ports, options: {}, submit, subscribers: new Set(), whenReady: async () => {}, shardOf: () => 0 }
  const ask = (...call: Parameters<Router['ask']>): Promise<unknown> => Router.prototype.ask.apply(router, call)
  const router = { ...parts, ask } as unknown as Router
  return router
}

describe('a session lease', () => {
  for (const delay of [1, 200, 400, 450]) {
    test(`a process keeps a lease of 1,000 ms if the leader replies after ${delay} ms`, async () => {
      const time = new VirtualTime()
      const { lease } = SessionLease.begin(routerOf(time, delay), 0, 1000, {})
      await time.advance(60_000)
      expect(lease.lost.aborted).toBe(false)
    })
  }

  test('leases with one beat share their keep-alives, although they began at different times', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const beat = new LeaseBeat(router)
    const leases: SessionLease[] = []
    for (const ttl of [1000, 1000, 2000, 10_000]) {
      leases.push(Object.assign(SessionLease.begin(router, 0, ttl, {}).lease, { beat }))
      await time.advance(70)
    }
    await time.advance(1000)
    const ask = vi.spyOn(router, 'ask')
    await time.advance(10_000)
    expect(ask).toHaveBeenCalledTimes(30)
    expect(leases.filter(({ lost }) => lost.aborted)).toEqual([])
  })

  test('a lease with a beat announces its loss on time, although nobody asks for it', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const lease = Object.assign(SessionLease.begin(router, 0, 1000, {}).lease, { beat: new LeaseBeat(router) })
    const { lost } = lease
    await time.advance(1)
    vi.spyOn(router, 'ask').mockImplementation(() => new Promise(() => {}))
    await time.advance(935)
    expect(lost.aborted).toBe(false)
    await time.advance(2)
    expect(lost.aborted).toBe(true)
  })

  test.each([0, 100, 200, 300])(
    'a lease whose grant was slow announces its loss on time, in phase %i of the beat',
    async (phase) => {
      const time = new VirtualTime()
      await time.advance(phase)
      const router = routerOf(time, 800)
      const { lost } = Object.assign(SessionLease.begin(router, 0, 1000, {}).lease, { beat: new LeaseBeat(router) })
      vi.spyOn(router, 'ask').mockImplementation(() => new Promise(() => {}))
      await time.advance(940)
      expect(lost.aborted).toBe(true)
    },
  )

  test('a process that gets no replies considers its lease lost before the cluster gives the lock to others', async () => {
    const time = new VirtualTime()
    const { lease } = SessionLease.begin(routerOf(time, 1100), 0, 1000, {})
    await time.advance(936)
    expect(lease.lost.aborted).toBe(false)
    await time.advance(2)
    expect(lease.lost.reason).toMatchObject({ code: 'LEASE_LOST' })
  })

  test('when a process ends a lease that it considers lost, it still tells the cluster to end it', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const { lease } = SessionLease.begin(router, 0, 1000, {})
    await time.advance(10)
    time.sleep(1000)
    expect(lease.lost.aborted).toBe(true)
    const submit = vi.spyOn(router, 'submit')
    await time.until(lease.end({}))
    expect(submit).toHaveBeenCalledTimes(1)
    await time.until(lease.end({}))
    expect(submit).toHaveBeenCalledTimes(1)
  })

  test('when a process ends a lease that the cluster has already ended, it does not send another request', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1, false)
    const { lease } = SessionLease.begin(router, 0, 1000, {})
    await time.advance(500)
    expect(lease.lost.aborted).toBe(true)
    const submit = vi.spyOn(router, 'submit')
    await time.until(lease.end({}))
    expect(submit).not.toHaveBeenCalled()
  })
})

describe('a lease with keys', () => {
  test('setting a key fails with `LEASE_LOST` if granting the lease took longer than its time to live', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1100)
    const hold = await new NativeLeases(router).lease({ ttl: 1000 })
    const lost = { code: 'LEASE_LOST' }
    await expect(time.until(hold.set('m', 'k', new Uint8Array(1), {}))).rejects.toMatchObject(lost)
    expect(hold.lost.reason).toMatchObject(lost)
  })

  test('setting a key fails with `LEASE_LOST` if the lease has ended in the cluster unnoticed', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const hold = await new NativeLeases(router).lease({ ttl: 1000 })
    await time.until(hold.set('m', 'k', new Uint8Array(1), {}))
    Object.assign(router, { submit: () => Promise.reject(new TroupeError('FENCED', 'there is no such lease')) })
    const lost = { code: 'LEASE_LOST' }
    await expect(hold.set('m', 'k', new Uint8Array(1), {})).rejects.toMatchObject(lost)
    expect(hold.lost.reason).toMatchObject(lost)
  })

  test('a lease ends in each shard that has granted it, even if another shard refused it', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const submit = router.submit.bind(router)
    const refusal = new TroupeError('NO_QUORUM', 'nobody leads')
    const revoked: number[] = []
    Object.assign(router, {
      shardOf: (_map: string, key: string) => Number(key),
      submit: async (operation: Operation<unknown>, options: CallOptions) => {
        if (operation.verb.isRelease === true) revoked.push(operation.shard)
        await submit(operation, options)
        if (operation.shard === 1) throw refusal
      },
    })
    const hold = await new NativeLeases(router).lease({ ttl: 1000 })
    await time.until(hold.set('m', '0', new Uint8Array(1), {}))
    const refused = hold.set('m', '1', new Uint8Array(1), {}).catch((error: unknown) => error)
    await time.until(hold.end({}))
    expect(await refused).toBe(refusal)
    expect(revoked).toEqual([0])
  })

  test('if a process pauses for longer than the `ttl` of its lease, the lease counts as lost as soon as the process runs again', async () => {
    const time = new VirtualTime()
    const router = routerOf(time, 1)
    const hold = await new NativeLeases(router).lease({ ttl: 1000 })
    await time.until(hold.set('m', 'k', new Uint8Array(1), {}))
    time.sleep(4000)
    expect(hold.lost.reason).toMatchObject({ code: 'LEASE_LOST' })
  })
})
