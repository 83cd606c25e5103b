import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { CreditWindow, type Member } from '../../../../../../src/native/engine/cluster/stream/credit-window.ts'

const SHARDS = 4
const MIB = 2 ** 20

/** A shard with messages of one size. */
class Shard implements Member {
  waiting = 0
  unsettled = 0
  hasToldLast: boolean | undefined
  readonly #creditWindow: CreditWindow
  readonly #bytes: number

  constructor(creditWindow: CreditWindow, credit: number, bytes = 1) {
    this.#creditWindow = creditWindow
    this.#bytes = bytes
    creditWindow.join(credit)
  }

  arrive(count: number): void {
    this.waiting += count
    this.serve()
  }

  settle(count: number): void {
    const settled = Math.min(count, this.unsettled)
    this.unsettled -= settled
    this.#creditWindow.end(settled, settled * this.#bytes)
    this.serve()
    this.#creditWindow.offerRoom()
  }

  serve(): void {
    for (; this.waiting > 0 && this.#creditWindow.hasRoomFor(this); this.waiting--) {
      this.unsettled++
      this.#creditWindow.begin(this.#bytes)
    }
    if (this.waiting > 0) this.#creditWindow.wait(this)
  }

  tellMoreWait(): void {
    this.hasToldLast = true
  }

  tellNoneWaits(): void {
    this.hasToldLast = false
  }
}

const step = fc.record({
  what: fc.constantFrom('arrive', 'settle', 'credit'),
  shard: fc.nat(SHARDS - 1),
  count: fc.integer({ min: 1, max: 9 }),
})

test('a consumer never has more unsettled messages than its credit allows, and no message waits while credit is left', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const creditWindow = new CreditWindow()
      const shards = Array.from({ length: SHARDS }, () => new Shard(creditWindow, 2))
      let credit = 2 * SHARDS
      for (const { what, shard, count } of steps) {
        if (what === 'arrive') shards[shard]?.arrive(count)
        else if (what === 'settle') shards[shard]?.settle(count)
        else {
          credit += count
          creditWindow.add(count)
          creditWindow.offerRoom()
        }
        const unsettled = shards.reduce((sum, each) => sum + each.unsettled, 0)
        const waiting = shards.reduce((sum, each) => sum + each.waiting, 0)
        expect(unsettled).toBeLessThanOrEqual(credit)
        expect(unsettled === credit || waiting === 0).toBe(true)
      }
    }),
  )
})

test('shards that always have messages get equal parts of the credit of a consumer', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(SHARDS - 1), { minLength: 40, maxLength: 80 }), (order) => {
      const creditWindow = new CreditWindow()
      const shards = Array.from({ length: SHARDS }, (_, at) => new Shard(creditWindow, at === 0 ? 3 : 0))
      for (const shard of shards) shard.arrive(1000)
      for (const _ of order) {
        const busy = shards.find(({ unsettled }) => unsettled > 0)
        busy?.settle(1)
      }
      const got = shards.map(({ waiting }) => 1000 - waiting)
      expect(Math.max(...got) - Math.min(...got)).toBeLessThanOrEqual(4)
    }),
  )
})

test('a consumer with 16 MiB of unsettled payloads gets no more messages', () => {
  const creditWindow = new CreditWindow()
  const shard = new Shard(creditWindow, 100, 10 * MIB)
  shard.arrive(5)
  expect(shard.unsettled).toBe(2)
  expect(shard.hasToldLast).toBe(undefined)
  shard.settle(1)
  expect(shard.unsettled).toBe(2)
})

test('if the stream that should tell a consumer of waiting messages ends, another stream of the same consumer does so', () => {
  const creditWindow = new CreditWindow()
  const [first, second] = [new Shard(creditWindow, 1), new Shard(creditWindow, 0)]
  first.arrive(2)
  second.arrive(1)
  expect([first.hasToldLast, second.hasToldLast]).toEqual([true, undefined])
  creditWindow.leave(first, 0)
  expect(second.hasToldLast).toBe(true)
})

test('the last word to a client is that no message waits, also if its credit crosses a request for more', async () => {
  const lastWords: boolean[] = []
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const creditWindow = new CreditWindow()
      const shard = new Shard(creditWindow, 2)
      for (const { what, count } of steps) {
        if (what === 'arrive') shard.arrive(count)
        else if (what === 'settle') shard.settle(count)
        else {
          creditWindow.add(count)
          creditWindow.offerRoom()
        }
      }
      while (shard.unsettled > 0) shard.settle(1)
      if (shard.hasToldLast !== undefined) lastWords.push(shard.hasToldLast)
      expect(shard.hasToldLast).not.toBe(true)
    }),
  )
  expect(lastWords).toContain(false)
})
