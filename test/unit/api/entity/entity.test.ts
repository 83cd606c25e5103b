import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { openWorld } from './world.ts'

const cart = defineEntity('cart', {
  state: () => ({ items: [] as string[] }),
  handlers: {
    add: (self, sku: string) => self.state.items.push(sku),
    fail: (self, sku: string) => {
      self.state.items.push(sku)
      throw new RangeError('sold out')
    },
    touch: () => 'touched',
  },
  queries: { items: (self) => self.state.items },
})

describe('an entity', () => {
  test('an entity keeps its state from call to call, and from program to program', async () => {
    const { open, until, driver } = openWorld()
    const troupe = open(cart)
    expect(await until(troupe.entity(cart, 'a').add('sku-1'))).toBe(1)
    expect(await until(troupe.entity(cart, 'a').add('sku-2'))).toBe(2)
    expect(await until(troupe.entity(cart, 'a').items())).toEqual(['sku-1', 'sku-2'])
    expect(await until(troupe.entity(cart, 'b').items())).toEqual([])
    expect((await driver.maps.get(cart.map, 'a', {})).value).toBeDefined()
  })

  test('if the handler of an entity throws, its changes are dropped, and the caller gets the error', async () => {
    const { open, until } = openWorld()
    const one = open(cart).entity(cart, 'a')
    await until(one.add('sku-1'))
    await expect(until(one.fail('sku-2'))).rejects.toThrow(new RangeError('sold out'))
    expect(await until(one.items())).toEqual(['sku-1'])
    expect(await until(one.add('sku-3'))).toBe(2)
  })

  test('an entity is stored only when a handler has changed it', async () => {
    const { open, until, driver } = openWorld()
    const troupe = open(cart)
    for (const id of ['a', 'b']) {
      expect(await until(troupe.entity(cart, id).items())).toEqual([])
      expect(await until(troupe.entity(cart, id).touch())).toBe('touched')
      expect((await driver.maps.get(cart.map, id, {})).value).toBeUndefined()
    }
  })

  test('the handlers of one entity run one after the other, and those of different entities at the same time', async () => {
    const { open, until, sleep, time } = openWorld()
    const slow = defineEntity('slow', {
      state: () => ({ n: 0 }),
      handlers: {
        add: async (self) => {
          const { n } = self.state
          await sleep(100)
          self.state.n = n + 1
          return self.state.n
        },
      },
    })
    const troupe = open(slow)
    const calls = ['a', 'a', 'a', 'b', 'c'].map((id) => troupe.entity(slow, id).add())
    expect(await until(Promise.all(calls))).toEqual([1, 2, 3, 1, 1])
    expect(time.now()).toBeLessThan(400)
  })

  test('an entity commits its state, a key of a map and a message together, or none of them', async () => {
    const totals = defineMap<number>('totals', { placement: 'shop' })
    const mails = defineQueue<string>('mails')
    const shop = defineEntity('shop', {
      placement: 'shop',
      state: () => ({ sold: 0 }),
      handlers: {
        sell: (self, isRefused: boolean) => {
          self.state.sold += 1
          self.set(totals, self.id, self.state.sold)
          self.emit(mails, `sold ${self.state.sold}`)
          if (isRefused) throw new Error('refused')
        },
      },
      queries: { sold: (self) => self.state.sold },
    })
    const { open, until, pass } = openWorld()
    const troupe = open(shop)
    const got: string[] = []
    troupe.queue(mails).work(({ value }) => got.push(value))
    await expect(until(troupe.entity(shop, 'a').sell(true))).rejects.toThrow('refused')
    await until(troupe.entity(shop, 'a').sell(false))
    await pass(100)
    expect(got).toEqual(['sold 1'])
    expect((await troupe.map(totals).get('a'))?.value).toBe(1)
  })
})
