import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { type CreditHolder, CreditPool } from '../../../../../src/native/client/queue/credit-pool.ts'

class Shard implements CreditHolder {
  credit: number
  unsettled: number
  readonly #pool: CreditPool

  constructor(pool: CreditPool, credit: number, unsettled: number) {
    this.#pool = pool
    this.credit = credit
    this.unsettled = unsettled
    pool.join(this)
  }

  grant(credit: number): void {
    this.credit += credit
    this.#pool.credit += credit
  }
}

const shard = fc.record({ credit: fc.nat(20), unsettled: fc.nat(20) })

test('when a client takes back all or half of the unused credit of a node, the shards of this node may send fewer messages', async () => {
  await fc.assert(
    fc.property(fc.array(shard, { maxLength: 6 }), fc.constantFrom('all', 'half'), (sizes, part) => {
      const pool = new CreditPool(0)
      const shards = sizes.map(({ credit, unsettled }) => new Shard(pool, credit, unsettled))
      const { credit, idle } = pool
      const given = pool.giveIdle(part)
      expect(given).toBe(Math.max(0, part === 'all' ? idle : Math.ceil(idle / 2)))
      expect(pool.credit).toBe(credit - given)
      expect(shards.reduce((sum, each) => sum + each.credit, 0)).toBe(credit - given)
      expect(shards.every((each) => each.credit >= 0)).toBe(true)
    }),
  )
})

test('if a node has no unused credit, a client takes back one unit of its credit for each message that is settled', () => {
  const pool = new CreditPool(0)
  const [first] = [new Shard(pool, 5, 3), new Shard(pool, 5, 1)]
  expect(pool.owe(9)).toBe(4)
  expect(pool.owe(1)).toBe(0)
  expect([pool.credit, pool.pay(), pool.hasOverpromised]).toEqual([6, true, false])
  pool.leave(first)
  expect([pool.unsettled, pool.hasOverpromised]).toEqual([1, true])
  expect(Array.from({ length: 4 }, () => pool.pay())).toEqual([true, true, true, false])
})
