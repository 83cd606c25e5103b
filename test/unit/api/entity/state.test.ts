import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { differences } from '../../../../src/api/entity/state/difference.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import type { Maps } from '../../../../src/contract/contract.ts'
import { openWorld, replacing } from './world.ts'

const cartOf = (version: number) =>
  defineEntity('cart', {
    version,
    state: () => ({ items: [] as string[], currency: 'EUR' }),
    upgrade: (state: { items: string[] }, from) => {
      if (state.items.includes('broken')) throw new Error('no price')
      return { ...state, currency: `EUR since ${from}` }
    },
    handlers: {
      add: (self, sku: string) => self.state.items.push(sku),
      ...(version > 1 ? { pay: (self: { state: { currency: string } }) => self.state.currency } : {}),
    },
    queries: { items: (self) => self.state.items },
  })

/** Calls the handler that only version 2 has. */
function pay(troupe: Troupe, cart: ReturnType<typeof cartOf>, id: string): Promise<unknown> {
  return (troupe.entity(cart, id) as unknown as { pay(): Promise<unknown> }).pay()
}

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}

describe('a collection of entities', () => {
  test('the entities that exist can be listed, inspected and deleted', async () => {
    const { open, until } = openWorld()
    const cart = cartOf(1)
    const troupe = open(cart)
    const carts = troupe.entities(cart)
    for (const id of ['b', 'a', 'other']) await until(troupe.entity(cart, id).add('sku'))
    await until(troupe.entity(cart, 'unused').items())
    expect(await until(allOf(carts.ids()))).toEqual(['a', 'b', 'other'])
    expect(await until(allOf(carts.ids({ prefix: 'o' })))).toEqual(['other'])
    expect(await until(allOf(carts.ids({ limit: 1 })))).toEqual(['a'])
    expect(await until(carts.inspect('a'))).toMatchObject({
      id: 'a',
      version: 1,
      state: { items: ['sku'] },
      timers: [],
    })
    expect([await until(carts.delete('a')), await until(carts.delete('a'))]).toEqual([true, false])
    expect([await until(carts.exists('a')), await until(carts.exists('b'))]).toEqual([false, true])
    expect(await until(troupe.entity(cart, 'a').items())).toEqual([])
  })
})

describe('a stored state', () => {
  test('a stored state that cannot be read affects only its own entity, until it is repaired or deleted', async () => {
    let loads = 0
    const { open, until, pass, driver } = openWorld(({ maps }) => ({
      maps: replacing(maps, {
        get: (...given: Parameters<Maps['get']>) => {
          if (given[1] === 'bad') loads++
          return maps.get(...given)
        },
      }),
    }))
    const cart = cartOf(1)
    for (const id of ['bad', 'worse']) await driver.maps.set(cart.map, id, Uint8Array.of(99, 1), {})
    const troupe = open(cart)
    const bad = troupe.entity(cart, 'bad')
    const damaged = { code: 'DATA_DAMAGED', details: { entity: 'cart', id: 'bad' } }
    await expect(until(bad.items())).rejects.toMatchObject(damaged)
    for (let second = 0; second < 60; second++) {
      await expect(until(bad.add('sku'))).rejects.toMatchObject(damaged)
      await pass(1000)
    }
    expect(loads).toBeLessThan(20)
    expect(await until(troupe.entity(cart, 'good').add('sku'))).toBe(1)
    await until(troupe.entities(cart).repair('bad', { items: ['repaired'], currency: 'EUR' }))
    expect(await until(bad.add('sku'))).toBe(2)
    expect(await until(troupe.entities(cart).delete('worse'))).toBe(true)
    expect(await until(troupe.entity(cart, 'worse').items())).toEqual([])
  })

  test('a state of an older version is upgraded when it is loaded, and stored with the next change', async () => {
    const { open, until, driver } = openWorld()
    const old = cartOf(1)
    const first = open(old)
    await until(first.entity(old, 'a').add('sku'))
    await until(first.entity(old, 'b').add('broken'))
    await until(first.drain())
    const cart = cartOf(2)
    const troupe = open(cart)
    const before = await driver.maps.get(cart.map, 'a', {})
    expect(await until(troupe.entity(cart, 'a').items())).toEqual(['sku'])
    expect(await driver.maps.get(cart.map, 'a', {})).toEqual(before)
    await until(troupe.entity(cart, 'a').add('more'))
    expect(await until(troupe.entities(cart).inspect('a'))).toMatchObject({
      version: 2,
      state: { items: ['sku', 'more'], currency: 'EUR since 1' },
    })
    await expect(until(troupe.entity(cart, 'b').items())).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  })

  test('if a newer program has changed an entity, programs that know this version run it; if there is none, the caller gets VERSION_SKEW', async () => {
    const { open, until, pass } = openWorld()
    const [old, cart] = [cartOf(1), cartOf(2)]
    const callers = { old: open(), now: open() }
    open(old)
    await pass(1000)
    const ids = Array.from({ length: 20 }, (_, at) => `id-${at}`)
    for (const id of ids) await until(callers.old.entity(old, id).add('sku'))
    const upgraded = open(cart)
    for (const id of ids) expect(await until(pay(callers.now, cart, id))).toContain('EUR')
    for (const id of ids) await until(callers.now.entity(cart, id).add('more'))
    expect(await until(callers.old.entity(old, 'id-1').items())).toEqual(['sku', 'more'])
    await until(upgraded.drain())
    await pass(1000)
    for (const call of [callers.old.entity(old, 'id-1').items(), pay(callers.now, cart, 'id-1')])
      await expect(until<unknown>(call)).rejects.toMatchObject({ code: 'VERSION_SKEW' })
    expect(await until(callers.old.entity(old, 'new').add('sku'))).toBe(1)
  })
})

describe('a commit of an entity', () => {
  const counter = defineEntity('counter', {
    state: () => ({ n: 0 }),
    handlers: { add: (self) => ++self.state.n },
    queries: { get: (self) => self.state.n },
  })

  /** A driver whose next commits end as the test says. */
  function faulty() {
    const faults: ((commit: () => Promise<unknown>) => Promise<never>)[] = []
    const outcomes = new Map<string, 'committed' | 'not-committed'>()
    const world = openWorld(({ transactions }) => {
      if (transactions === undefined) throw new Error('the memory driver has transactions')
      const commit: typeof transactions.commit = async (...given) => {
        const happen = () => transactions.commit(...given)
        return faults.shift()?.(happen) ?? happen()
      }
      return { outcome: async (id) => outcomes.get(id) ?? 'unknown', transactions: replacing(transactions, { commit }) }
    })
    const lose = (happens: boolean) => {
      const operationId = `${outcomes.size}`
      outcomes.set(operationId, happens ? 'committed' : 'not-committed')
      faults.push(async (commit) => {
        if (happens) await commit()
        throw new TroupeError('OUTCOME_UNKNOWN', 'no answer', { details: { operationId } })
      })
    }
    return { ...world, faults, lose }
  }

  test('if the answer to a commit of an entity is lost, the program asks for the outcome, and continues with the stored state', async () => {
    const { open, until, lose } = faulty()
    const one = open(counter).entity(counter, 'a')
    expect(await until(one.add())).toBe(1)
    lose(true)
    expect(await until(one.add())).toBe(2)
    lose(false)
    await expect(until(one.add())).rejects.toMatchObject({ code: 'NO_QUORUM' })
    expect([await until(one.get()), await until(one.add())]).toEqual([2, 3])
  })

  test('if another program has taken over an entity during a call, the commit of the call is refused, and the call runs again in that program', async () => {
    const { open, until, faults } = faulty()
    const one = open(counter).entity(counter, 'a')
    await until(one.add())
    faults.push(() => Promise.reject(new TroupeError('FENCED', 'there is a newer owner')))
    expect(await until(one.add())).toBe(2)
    expect(await until(one.get())).toBe(2)
  })
})

describe('the differences of two encodings', () => {
  const codec = new ValueCodec()
  const state = {
    first: 1,
    items: Array.from({ length: 2000 }, (_, at) => ({ sku: `sku-${at}`, amount: (at * 7919) % 1000 })),
    last: 1,
  }

  test('the differences between two encoded values are about as small as the change, and turn one value into the other', {
    tags: 'long',
  }, () => {
    const former = codec.encode(state)
    const items = [...state.items, { sku: 'new', amount: 1 }]
    const changes = [
      { ...state, last: 2 },
      { ...state, first: 2, items, last: 2 },
      { ...state, items: items.slice(1) },
      { ...state, first: 2, items: state.items.with(1000, { sku: 'longer than before', amount: 5 }), last: 300 },
    ]
    for (const change of changes) {
      const next = codec.encode(change)
      const hunks = differences(former, next) ?? []
      const size = hunks.reduce((sum, { inserted }) => sum + inserted.length, 0)
      expect(size).toBeLessThan(300)
      const parts: number[] = []
      let at = 0
      for (const hunk of hunks) {
        parts.push(...former.subarray(at, hunk.at), ...hunk.inserted)
        at = hunk.at + hunk.removed
      }
      expect(Uint8Array.from([...parts, ...former.subarray(at)])).toEqual(new Uint8Array(next))
    }
  })

  test('`differences` returns undefined for small values, and for values that have little in common', () => {
    expect(differences(codec.encode({ a: 1 }), codec.encode({ a: 2 }))).toBeUndefined()
    expect(differences(codec.encode('a'.repeat(5000)), codec.encode('b'.repeat(5000)))).toBeUndefined()
  })
})
