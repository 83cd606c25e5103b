import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import type { Transaction } from '../../../../src/api/transaction/run.ts'
import { openWorld } from '../message/world.ts'

const credits = defineMap<number>('credits', { placement: 'shop' })
const debts = defineMap<number>('debts', { placement: 'shop' })
const parcels = defineQueue<string>('parcels')

describe('a transaction', () => {
  test('a transaction changes all keys and sends all messages, or none if its function throws', async () => {
    const { troupe } = openWorld()
    const buy = async ({ get, set, emit }: Transaction): Promise<number> => {
      const credit = (await get(credits, 'ann')) ?? 0
      set(debts, 'ann', 1)
      emit(parcels, 'book')
      if (credit < 10) throw new Error('too little credit')
      set(credits, 'ann', credit - 10)
      return credit - 10
    }
    await expect(troupe.transaction('shop', 'ann', buy)).rejects.toThrow('too little credit')
    expect([await troupe.map(debts).get('ann'), (await troupe.queue(parcels).stats()).waiting]).toEqual([undefined, 0])
    await troupe.map(credits).set('ann', 25)
    expect(await troupe.transaction('shop', 'ann', buy)).toBe(15)
    expect((await troupe.map(credits).get('ann'))?.value).toBe(15)
    expect((await troupe.map(debts).get('ann'))?.value).toBe(1)
    expect((await troupe.queue(parcels).stats()).waiting).toBe(1)
  })

  test('a transaction that publishes to a topic with another number of partitions fails at once, and says so', async () => {
    const { troupe } = openWorld()
    await troupe.topic(defineTopic('sales', { partitions: 2 })).publish('book')
    let runs = 0
    const sale = troupe.transaction('shop', 'ann', async ({ get, publish }) => {
      runs++
      await get(credits, 'ann')
      publish(defineTopic('sales', { partitions: 3 }), 'book')
    })
    await expect(sale).rejects.toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('partitions') })
    expect(runs).toBe(1)
  })

  test('a transaction runs again if somebody changes a key that it has only read', async () => {
    const { troupe } = openWorld()
    await troupe.map(credits).set('ann', 1)
    const seen: (number | undefined)[] = []
    await troupe.transaction('shop', 'ann', async ({ get, set }) => {
      const credit = await get(credits, 'ann')
      seen.push(credit)
      if (seen.length === 1) await troupe.map(credits).set('ann', 2)
      set(debts, 'ann', credit ?? 0)
    })
    expect(seen).toEqual([1, 2])
    expect((await troupe.map(debts).get('ann'))?.value).toBe(2)
  })

  test('a transaction whose function throws runs again instead of failing, if the function had read values of different times', async () => {
    const { troupe } = openWorld()
    const move = async (credit: number): Promise<void> => {
      await troupe.map(credits).set('ann', credit)
      await troupe.map(debts).set('ann', 10 - credit)
    }
    await move(3)
    let runs = 0
    const sum = troupe.transaction('shop', 'ann', async ({ get }) => {
      const credit = (await get(credits, 'ann')) ?? 0
      if (++runs === 1) await move(7)
      const debt = (await get(debts, 'ann')) ?? 0
      if (credit + debt !== 10) throw new Error(`impossible: ${credit} and ${debt}`)
      return credit + debt
    })
    await expect(sum).resolves.toBe(10)
    expect(runs).toBe(2)
  })

  test('a transaction reads the values that it has set, and reads a key that it has deleted as absent', async () => {
    const { troupe } = openWorld()
    await troupe.map(debts).set('ann', 5)
    const found = await troupe.transaction('shop', 'ann', async ({ get, set, delete: remove }) => {
      set(credits, 'ann', 3)
      remove(debts, 'ann')
      return [await get(credits, 'ann'), await get(debts, 'ann')]
    })
    expect(found).toEqual([3, undefined])
    expect(await troupe.map(debts).get('ann')).toBeUndefined()
  })

  test('a sum stays exact when a hundred transactions change the same keys at once', async () => {
    const { troupe } = openWorld()
    const add = ({ get, set }: Transaction): Promise<void> =>
      Promise.all([get(credits, 'ann'), get(debts, 'ann')]).then(([credit = 0, debt = 0]) => {
        set(credits, 'ann', credit + 1)
        set(debts, 'ann', debt - 1)
      })
    await Promise.all(Array.from({ length: 100 }, () => troupe.transaction('shop', 'ann', add)))
    const values = [await troupe.map(credits).get('ann'), await troupe.map(debts).get('ann')]
    expect(values.map((each) => each?.value)).toEqual([100, -100])
  })

  test('a transaction refuses calls that its function did not await', async () => {
    const { troupe } = openWorld()
    let late: Transaction | undefined
    await troupe.transaction('shop', 'ann', (transaction) => {
      late = transaction
    })
    expect(() => late?.set(credits, 'ann', 1)).toThrow('this transaction is over')
    await expect(late?.get(credits, 'ann')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('a transaction ends at its timeout with TIMEOUT, and changes nothing', async () => {
    const { troupe, pass } = openWorld()
    const stuck = troupe.transaction(
      'shop',
      'ann',
      ({ set }) => {
        set(credits, 'ann', 1)
        return new Promise<void>(() => {})
      },
      { timeout: 500 },
    )
    const [ended] = await Promise.allSettled([stuck, pass(600)])
    expect(ended).toMatchObject({ status: 'rejected', reason: { code: 'TIMEOUT' } })
    expect(await troupe.map(credits).get('ann')).toBeUndefined()
  })

  test('a transaction refuses an eventually consistent or Paxos map, and a wrong argument', async () => {
    const { troupe } = openWorld()
    const flags = defineMap('flags', { consensus: 'paxos' })
    const weak = troupe.transaction('shop', 'ann', ({ set }) => set(flags as never, 'ann', 1))
    await expect(weak).rejects.toThrow('define it without `consistency` and `consensus`')
    await expect(troupe.transaction('', 'ann', () => 1)).rejects.toThrow('`placement` must be')
    await expect(troupe.transaction('shop', 'ann', undefined as never)).rejects.toThrow('`use` must be a function')
  })
})
