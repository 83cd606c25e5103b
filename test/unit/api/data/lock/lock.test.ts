import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { readSequencer } from '../../../../../src/api/data/lock/lock.ts'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'
import { openWorld, settle } from '../../message/world.ts'

describe('a lock', () => {
  test('the holder of a lock without a value has the value null, and the name of its program', async () => {
    const { driver, time } = openWorld()
    const ports = { clock: time, scheduler: time, random: new SeededRandom(7) }
    const troupe = createTroupe({ driver, ...ports, program: { name: 'billing@n1' } })
    await troupe.lock('plain')
    await troupe.lock('valued', { value: 'mine' })
    const holders = (await troupe.cluster.locks()).flatMap((lock) => lock.holders)
    expect(holders.map(({ value, program }) => [value, program])).toEqual([
      [null, 'billing@n1'],
      ['mine', undefined],
    ])
  })

  test('a write of the former holder of a lock is refused', async () => {
    const { troupe } = openWorld()
    const map = troupe.map(defineMap<string>('m'))
    const old = await troupe.lock('l')
    await map.set('k', 'old', { fence: old })
    await old.release()
    const next = await troupe.lock('l')
    expect(next.token > old.token).toBe(true)
    // The key lies in another shard than the lock, which first has to see the newer token.
    await map.update('k', (value) => `${value}, next`, { fence: next })
    await expect(map.set('k', 'late', { fence: old })).rejects.toMatchObject({ code: 'FENCED' })
    await expect(map.update('k', () => 'late', { fence: old })).rejects.toMatchObject({ code: 'FENCED' })
    expect((await map.get('k'))?.value).toBe('old, next')
    expect([await troupe.verify(old), await troupe.verify(next)]).toEqual([false, true])
  })

  test('readers share a lock, and a writer that does not wait is refused', async () => {
    const { troupe } = openWorld()
    await troupe.lock('l', { shared: true })
    await troupe.lock('l', { shared: true })
    await expect(troupe.lock('l', { wait: false })).rejects.toMatchObject({ code: 'LOCKED' })
  })

  test('withLock releases the lock when its callback returns and when it throws', async () => {
    const { troupe } = openWorld()
    await expect(troupe.withLock('l', () => Promise.reject(new Error('broken')))).rejects.toThrow('broken')
    expect(await troupe.withLock('l', () => 7, { wait: false })).toBe(7)
  })

  test('a lock `with` a key lives in the shard of the key, and can be observed and verified there', async () => {
    const { troupe } = openWorld()
    const accounts = defineMap<number>('accounts', { placement: 'tenant' })
    const place = { map: accounts, key: 'de/ann' }
    const lock = await troupe.lock('billing', { with: place })
    expect(lock.name).toBe('billing@tenant#de/ann')
    const other = await troupe.lock('billing', { with: { map: accounts, key: 'de/bob' }, wait: false })
    expect(await troupe.verify(lock)).toBe(true)
    for await (const { name, holders } of troupe.observe('billing', { with: place })) {
      expect([name, holders.map(({ token }) => token)]).toEqual([lock.name, [lock.token]])
      break
    }
    await troupe.map(accounts).set('de/ann', 1, { fence: lock })
    await expect(troupe.map(accounts).set('de/ann', 2, { fence: { ...other, token: 0n } })).rejects.toMatchObject({
      code: 'FENCED',
    })
    const office = await troupe.campaign('teller', { with: place })
    expect(office.name).toBe('teller@tenant#de/ann')
    await expect(troupe.lock('a@b', { with: place })).rejects.toThrow('@')
    await expect(troupe.lock('a', { with: 'k' as never })).rejects.toThrow('with')
  })

  test('readSequencer reads the name and token of a lock from its sequencer', async () => {
    const { troupe } = openWorld()
    const lock = await troupe.lock('Rechnungen über 100 €')
    expect(lock.sequencer).toMatch(/^[!-~]+$/)
    expect(readSequencer(lock.sequencer)).toEqual({ name: lock.name, token: lock.token })
    expect(await troupe.verify(lock.sequencer)).toBe(true)
    await troupe.map(defineMap('m')).set('k', 1, { fence: readSequencer(lock.sequencer) })
    await lock.release()
    expect(await troupe.verify(lock.sequencer)).toBe(false)
    for (const text of [
      '',
      'nightly',
      '7',
      '7.',
      '0.nightly',
      '-1.nightly',
      '7.%',
      'undefined',
      '7.a b',
      '12345678901234567.n',
    ]) {
      expect(() => readSequencer(text)).toThrow('must be the text of `lock.sequencer`')
      await expect(troupe.verify(text)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
  })

  test('a record that is published with the fencing token of a former lock holder is refused', async () => {
    const { troupe } = openWorld()
    const topic = troupe.topic(defineTopic<number>('t', { partitions: 1 }))
    const old = await troupe.lock('l')
    await old.release()
    await topic.publishAll([1, 2], { fence: await troupe.lock('l') })
    await expect(topic.publish(3, { fence: old })).rejects.toMatchObject({ code: 'FENCED' })
    expect((await topic.publish(4)).offset).toBe(2n)
  })

  test('an unknown option of a lock is named in the error', async () => {
    const { troupe } = openWorld()
    await expect(troupe.lock('l', { ttl: 5 })).rejects.toThrow('ttl')
    await expect(troupe.lock('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(troupe.semaphore('s', 0)).rejects.toThrow('permits')
    await expect(troupe.map(defineMap('m')).set('k', 1, { fence: {} as never })).rejects.toThrow('fence')
  })
})

describe('an office', () => {
  test('an elected leader can hand its office over to a chosen candidate, and programs that observe the election see it', async () => {
    const { troupe } = openWorld()
    const first = await troupe.campaign('o', { candidate: 'ann' })
    const order: string[] = []
    for (const candidate of ['bob', 'cyd']) {
      void troupe.campaign('o', { candidate }).then(async (office) => {
        order.push(candidate)
        await office.resign()
      })
    }
    await settle()
    for await (const { holders, waiting } of troupe.observe('o')) {
      expect([holders.map(({ value }) => value), waiting]).toEqual([['ann'], 2])
      break
    }
    await first.handover('cyd')
    await settle()
    expect(order).toEqual(['cyd', 'bob'])
  })

  test('a `singleton` runs one task at a time in the whole cluster, and gives up its leadership when the task returns', async () => {
    const { troupe } = openWorld()
    let running = 0
    const task = async (): Promise<number> => {
      running += 1
      await settle()
      return running--
    }
    expect(await Promise.all([1, 2, 3].map(() => troupe.singleton('s', task)))).toEqual([1, 1, 1])
  })
})

describe('latches, barriers and once', () => {
  test('a latch opens when its count reaches zero', async () => {
    const { troupe } = openWorld()
    const latch = troupe.latch('l', 2)
    let isOpen = false
    const waiting = latch.wait().then(() => {
      isOpen = true
    })
    expect(await latch.countDown()).toBe(1)
    await settle()
    expect(isOpen).toBe(false)
    await latch.countDown()
    await waiting
  })

  test('in each round, a barrier lets the waiting processes continue when all of them have arrived', async () => {
    const { troupe } = openWorld()
    const barrier = troupe.barrier('b', 2)
    for (let round = 0; round < 3; round++) {
      let arrived = false
      const first = barrier.arrive().then(() => {
        arrived = true
      })
      await settle()
      expect(arrived).toBe(false)
      await Promise.all([first, barrier.arrive()])
    }
  })

  test('a process that has waited too long at a latch or a barrier gets TIMEOUT and no longer counts as waiting', async () => {
    const { troupe, pass } = openWorld()
    const waits = [troupe.latch('l', 1).wait({ timeout: 300 }), troupe.barrier('b', 2).arrive({ timeout: 300 })]
    const ends = Promise.allSettled(waits)
    await pass(300)
    const codes = (await ends).map((end) => end.status === 'rejected' && (end.reason as { code: string }).code)
    expect(codes).toEqual(['TIMEOUT', 'TIMEOUT'])
    let arrived = false
    void troupe
      .barrier('b', 2)
      .arrive()
      .then(() => {
        arrived = true
      })
    await pass(0)
    expect(arrived).toBe(false)
  })

  test('callers of `once` wait for the running task without a limit, or until their own timeout', async () => {
    const { troupe, time, pass } = openWorld()
    const task = (): Promise<string> =>
      new Promise((resolve) => void time.at(time.now() + 60_000, () => resolve('done')))
    const results = [troupe.once('o', task), troupe.once('o', task)]
    const hasty = troupe.once('o', task, { timeout: 5000 }).catch((error: unknown) => error)
    await pass(70_000)
    expect(await hasty).toMatchObject({ code: 'TIMEOUT' })
    expect(await Promise.all(results)).toEqual(['done', 'done'])
  })

  test('every caller of `once` gets the result of the task, even if it is undefined', async () => {
    const { troupe } = openWorld()
    const task = (): unknown => undefined
    expect([await troupe.once('o', task), await troupe.once('o', task)]).toEqual([undefined, undefined])
  })

  test.each([
    ['a function', () => {}],
    ['too large', new Uint8Array(2 ** 21)],
  ])('later callers of `once` get an error if the result is %s, and the task does not run again', async (_, result) => {
    const { troupe } = openWorld()
    expect(await troupe.once('o', () => result)).toBe(result)
    await expect(troupe.once('o', () => 1)).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
  })

  test('an entry of `once` that version 0.5.0 has left without a result still counts as done', async () => {
    const { troupe, driver } = openWorld()
    await driver.maps.set('troupe/once', 'o', new ValueCodec().encode({}), {})
    expect(await troupe.once('o', () => 'again')).toBeUndefined()
  })

  test('`once` runs its task again only after the task has failed', async () => {
    const { troupe } = openWorld()
    let runs = 0
    await expect(troupe.once('o', () => Promise.reject(new Error('no')))).rejects.toThrow('no')
    const results = await Promise.all([1, 2, 3].map(() => troupe.once('o', () => ++runs)))
    expect([results, runs]).toEqual([[1, 1, 1], 1])
  })

  test('a map validates values that are written for a lease by its schema, too', async () => {
    const { troupe } = openWorld()
    const map = defineMap('online', { schema: z.object({ port: z.number().default(80) }) })
    const lease = await troupe.lease()
    await lease.set(map, 'ann', {})
    expect((await troupe.map(map).get('ann'))?.value).toEqual({ port: 80 })
    const wrong = lease.set(map, 'ann', { port: 'none' as never })
    await expect(wrong).rejects.toMatchObject({ code: 'VALIDATION' })
    const unknown = { tiemout: 5 } as object
    await expect(lease.set(map, 'ann', {}, unknown)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(lease.end(unknown)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test('a name that is in use as a lock cannot be acquired as a semaphore, and the error says so', async () => {
    const { troupe } = openWorld()
    const held = [await troupe.lock('l'), await troupe.campaign('o'), await troupe.semaphore('s', 4)]
    await expect(troupe.semaphore('l', 4)).rejects.toThrow("'l' is in use as a lock")
    await expect(troupe.lock('o')).rejects.toThrow("'o' is in use as a leader election")
    await expect(troupe.semaphore('s', 5)).rejects.toThrow("'s' is in use as a semaphore with 4 permits")
    for (const each of held) await each.release()
  })

  test('the keys of a lease are deleted when it ends', async () => {
    const { troupe } = openWorld()
    const map = defineMap<string>('online')
    const lease = await troupe.lease()
    await lease.set(map, 'ann', 'here')
    expect((await troupe.map(map).get('ann'))?.value).toBe('here')
    await lease.end()
    expect(await troupe.map(map).get('ann')).toBeUndefined()
  })
})
