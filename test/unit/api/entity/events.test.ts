import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { openWorld, replacing } from './world.ts'

type Booking = { readonly by: number } | { readonly closed: true }

interface Account {
  readonly balance: number
  readonly history: string
  readonly isClosed: boolean
}

/** Counts how often `apply` runs. */
function accounts(version = 1) {
  const runs = { apply: 0 }
  const account = defineEntity('account', {
    version,
    state: (): Account => ({ balance: 0, history: 'x'.repeat(10_000), isClosed: false }),
    apply: (state, event: Booking) => {
      runs.apply++
      return 'by' in event ? { ...state, balance: state.balance + event.by } : { ...state, isClosed: true }
    },
    upgrade: (state: Account) => ({ ...state, balance: state.balance * 100 }),
    handlers: {
      book: (self, by: number) => {
        self.apply({ by })
        if (self.state.balance < 0) throw new Error('there is not enough money')
        return self.state.balance
      },
      close: (self) => self.apply({ closed: true }),
      steal: (self) => {
        self.state = { balance: 0, history: '', isClosed: false }
      },
      change: (self) => Object.assign(self.state, { balance: 0 }),
    },
    queries: { balance: (self) => self.state.balance, isClosed: (self) => self.state.isClosed },
  })
  return { account, runs }
}

test('from a snapshot of an entity and the events after it, another program computes the same state', async () => {
  const { open, until } = openWorld()
  const { account, runs } = accounts()
  const first = open(account)
  for (const by of [5, 7, -2]) await until(first.entity(account, 'a').book(by))
  await until(first.entity(account, 'a').close())
  await until(first.drain())
  await until(first.close())
  runs.apply = 0
  const second = open(account)
  expect(await until(second.entity(account, 'a').balance())).toBe(10)
  expect(await until(second.entity(account, 'a').isClosed())).toBe(true)
  expect(runs.apply).toBe(4)
  expect(await until(second.entities(account).inspect('a'))).toMatchObject({ state: { balance: 10, isClosed: true } })
})

test('if a handler throws, none of its events are stored', async () => {
  const { open, until } = openWorld()
  const { account } = accounts()
  const entity = open(account).entity(account, 'a')
  await until(entity.book(5))
  await expect(until(entity.book(-6))).rejects.toThrow('there is not enough money')
  expect(await until(entity.balance())).toBe(5)
  expect(await until(entity.book(1))).toBe(6)
})

test('an entity that stores events writes only the new events of a call, and now and then replaces many events by a snapshot', {
  tags: 'long',
}, async () => {
  const sizes: number[] = []
  const { open, until } = openWorld(({ transactions }) => {
    if (transactions === undefined) throw new Error('the memory driver has transactions')
    const commit: typeof transactions.commit = (place, effects, options) => {
      for (const effect of effects)
        if (effect.type === 'set')
          sizes.push(effect.hunks?.reduce((sum, { inserted }) => sum + inserted.length, 0) ?? effect.value.length)
      return transactions.commit(place, effects, options)
    }
    return { transactions: replacing(transactions, { commit }) }
  })
  const { account, runs } = accounts()
  const first = open(account)
  const entity = first.entity(account, 'a')
  for (let call = 0; call < 1500; call++) await until(entity.book(1))
  const [beginning = 0, ...later] = sizes
  expect(beginning).toBeGreaterThan(10_000)
  expect(later.filter((size) => size > 100)).toEqual([])
  await until(first.drain())
  await until(first.close())
  runs.apply = 0
  expect(await until(open(account).entity(account, 'a').balance())).toBe(1500)
  expect(runs.apply).toBeLessThan(1500)
})

test('the state of an entity that stores events can be changed only by an event', async () => {
  const { open, until } = openWorld()
  const { account } = accounts()
  const plain = defineEntity('plain', {
    state: () => ({ n: 0 }),
    handlers: { apply: (self) => (self as unknown as { apply(event: unknown): void }).apply(1) },
  })
  const troupe = open(account, plain)
  const entity = troupe.entity(account, 'a')
  await until(entity.book(5))
  await expect(until(entity.steal())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(until(entity.change())).rejects.toThrow(TypeError)
  await expect(until(troupe.entity(plain, 'a').apply())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await until(entity.balance())).toBe(5)
  await until(troupe.entities(account).repair('a', { balance: 1, history: '', isClosed: false }))
  expect(await until(entity.book(2))).toBe(3)
})

test('after a change of its version, an entity upgrades the stored snapshot, and applies the events that followed it', async () => {
  const { open, until } = openWorld()
  const old = accounts().account
  const first = open(old)
  await until(first.entity(old, 'a').book(5))
  await until(first.drain())
  await until(first.close())
  const { account } = accounts(2)
  const troupe = open(account)
  expect(await until(troupe.entity(account, 'a').balance())).toBe(5)
  expect(await until(troupe.entity(account, 'a').book(1))).toBe(6)
  expect(await until(troupe.entities(account).inspect('a'))).toMatchObject({ version: 2, state: { balance: 6 } })
})
