import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { openWorld } from './world.ts'

describe('the state of an entity', () => {
  test('a handler can put objects of the application into the state, which stay changeable and independent', async () => {
    const { open, until } = openWorld()
    const tea = { price: 5, tags: ['green'] }
    const sizes = new Map([['small', { grams: 50 }]])
    const taken: { price: number }[] = []
    const cart = defineEntity('cart', {
      state: () => ({ items: [] as object[] }),
      handlers: {
        addTea: (self) => void self.state.items.push(tea),
        addSizes: (self) => void self.state.items.push(sizes),
        addTwice: (self) => void self.state.items.push(tea, tea),
        take: (self) => void taken.push(self.state.items.pop() as typeof tea),
      },
      queries: { items: (self) => self.state.items },
    })
    const troupe = open(cart)
    for (const handler of ['addTea', 'addSizes', 'addTwice'] as const)
      await until(troupe.entity(cart, handler)[handler]())
    await until(troupe.entity(cart, 'other').addTea())
    await until(troupe.entity(cart, 'other').take())
    tea.tags.push('cheap')
    Object.assign(sizes.get('small') ?? {}, { grams: 0 })
    Object.assign(taken[0] ?? {}, { price: 0 })
    expect(await until(troupe.entity(cart, 'addTea').items())).toEqual([{ price: 5, tags: ['green'] }])
    expect(await until(troupe.entity(cart, 'addSizes').items())).toEqual([new Map([['small', { grams: 50 }]])])
  })

  test('a state keeps its cycles and shared parts, and its objects may change their order', async () => {
    const { open, until } = openWorld()
    const list = defineEntity('list', {
      state: () => ({ items: Array.from({ length: 40 }, (_, n): { n: number; all?: object } => ({ n })) }),
      handlers: {
        turn: (self) => void self.state.items.reverse().unshift({ n: -1 }),
        tie: ({ state }) => void Object.assign(state.items[0] ?? {}, { all: state }),
        look: ({ state }) => [state.items[0]?.all === state, state.items.map(({ n }) => n).slice(0, 3)],
      },
    })
    const one = open(list).entity(list, 'a')
    await until(one.turn())
    await until(one.tie())
    expect(await until(one.look())).toEqual([true, [-1, 39, 38]])
  })

  test('`apply` can return objects of the application, which stay changeable and independent', async () => {
    const { open, until, pass } = openWorld()
    const prices = { tea: { price: 5 }, sizes: new Map([['small', 1]]), since: new Date(1) }
    const cart = defineEntity('cart', {
      state: () => ({ items: [] as object[] }),
      idle: 100,
      apply: (state, name: keyof typeof prices) => ({ items: [...state.items, prices[name]] }),
      handlers: { add: (self, name: keyof typeof prices) => self.apply(name) },
      queries: { items: (self) => self.state.items },
    })
    const one = open(cart).entity(cart, 'a')
    for (const name of ['tea', 'sizes', 'since'] as const) await until(one.add(name))
    for (const number of [6, 7]) {
      const before = structuredClone(Object.values(prices))
      prices.tea.price = number
      prices.sizes.set('small', number)
      prices.since.setTime(number)
      expect(await until(one.items())).toEqual(before)
      // Let the entity leave the memory, so that loading calls `apply`.
      await pass(1000)
      await until(one.items())
    }
  })

  test('a message that is emitted just after the handler has returned is refused, and not dropped', async () => {
    const { open, until } = openWorld()
    const mail = defineQueue<string>('mail')
    const late: Promise<void>[] = []
    const cart = defineEntity('cart', {
      state: () => 0,
      handlers: {
        order: (self) => {
          self.emit(mail, 'first')
          late.push(Promise.resolve().then(() => self.emit(mail, 'second')))
          late[0]?.catch(() => {})
        },
      },
    })
    await until(open(cart).entity(cart, 'a').order())
    await expect(late[0]).rejects.toMatchObject({ code: 'CLOSED', message: expect.stringContaining("cart 'a'") })
  })
})

describe('a handler that has destroyed its entity', () => {
  const game = defineEntity('game', {
    state: () => ({ players: [] as string[] }),
    handlers: {
      join: (self, name: string) => {
        self.state.players.push(name)
        self.setTimer('old', { delay: 1000, handler: 'join', input: ['old timer'] })
      },
      restart: (self) => {
        self.destroy()
        self.state = { players: ['bob'] }
      },
      restartLater: (self) => {
        self.destroy()
        self.setTimer('restart', { delay: 5000 })
      },
      change: (self) => {
        const { players } = self.state
        self.destroy()
        players.push('bob')
      },
      end: (self) => {
        self.destroy()
        return self.state.players
      },
    },
    queries: { players: (self) => self.state.players },
  })

  async function withAnn() {
    const world = openWorld()
    const troupe = world.open(game)
    const one = troupe.entity(game, 'g')
    await world.until(one.join('ann'))
    return { ...world, one, exists: () => world.until(troupe.entities(game).exists('g')) }
  }

  test('a state that is assigned after `destroy` is stored, without the earlier timers', async () => {
    const { until, pass, one } = await withAnn()
    await until(one.restart())
    await pass(2000)
    expect(await until(one.players())).toEqual(['bob'])
  })

  test('a timer that is set after `destroy` begins the entity anew, and fires', async () => {
    const { until, pass, one, exists } = await withAnn()
    await until(one.restartLater())
    expect([await exists(), await until(one.players())]).toEqual([true, []])
    await pass(6000)
    expect(await until(one.players())).toEqual(['bob'])
  })

  test('a destroyed state can be read, but a change of it fails the call', async () => {
    const { until, one, exists } = await withAnn()
    await expect(until(one.change())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect([await until(one.end()), await exists()]).toEqual([['ann'], false])
  })

  test('an event that is recorded after `destroy` applies to a first state', async () => {
    const { open, until } = openWorld()
    const sum = defineEntity('sum', {
      state: () => ({ n: 0 }),
      apply: ({ n }, by: number) => ({ n: n + by }),
      handlers: {
        add: (self, by: number, isNew: boolean) => {
          self.apply(100)
          if (isNew) self.destroy()
          self.apply(by)
        },
      },
    })
    const troupe = open(sum)
    await until(troupe.entity(sum, 'a').add(1, false))
    await until(troupe.entity(sum, 'a').add(2, true))
    expect((await until(troupe.entities(sum).inspect('a')))?.state).toEqual({ n: 2 })
  })
})
