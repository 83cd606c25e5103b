import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { openWorld } from './world.ts'

const MEBIBYTE = 2 ** 20

const THROWN: Readonly<Record<string, () => unknown>> = {
  'a promise that never settles': () => new Promise(() => {}),
  'an error with a message of 2 MiB': () => new Error('x'.repeat(2 * MEBIBYTE)),
  'an object that can be neither copied nor printed': () => Object.assign(Object.create(null), { call: () => {} }),
}

test.each(Object.keys(THROWN))('if a handler throws %s, the call fails and the entity goes on', async (what) => {
  const { open, until } = openWorld()
  const thrower = defineEntity('thrower', {
    state: () => ({}),
    handlers: {
      fail: () => {
        throw THROWN[what]?.()
      },
      fine: () => 'fine',
    },
  })
  open(thrower)
  const one = open().entity(thrower, 'a')
  await expect(until(one.fail())).rejects.toMatchObject({ name: 'Error' })
  expect(await until(one.fine())).toBe('fine')
})

test('an asynchronous query, `state` or `apply` is refused, and its rejection does not end the process', async () => {
  const { open, until } = openWorld()
  const failing = (): never => Promise.reject(new Error('too late')) as never
  const asking = defineEntity('asking', { state: () => ({}), handlers: {}, queries: { get: failing } })
  const making = defineEntity('making', { state: failing, handlers: { get: (self) => self.state } })
  const applying = defineEntity('applying', {
    state: () => ({}),
    apply: (_state, _event: number) => failing(),
    handlers: { get: (self) => self.apply(1) },
  })
  const troupe = open(asking, making, applying)
  for (const one of [troupe.entity(asking, 'a'), troupe.entity(making, 'a'), troupe.entity(applying, 'a')])
    await expect(until<unknown>(one.get())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

test('an `upgrade` that returns nothing does not replace the stored state', async () => {
  const { open, until } = openWorld()
  const cartOf = (version: number) =>
    defineEntity('cart', {
      version,
      state: () => ({ items: 0 }),
      upgrade: () => undefined as never,
      handlers: { add: (self) => ++self.state.items, plan: (self) => self.setTimer('add', { delay: 1000 }) },
    })
  const [old, cart] = [cartOf(1), cartOf(2)]
  const first = open(old)
  await until(first.entity(old, 'a').add())
  await until(first.close())
  const troupe = open(cart)
  await expect(until(troupe.entity(cart, 'a').plan())).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  expect(await until(troupe.entities(cart).inspect('a'))).toMatchObject({ state: { items: 1 } })
})

test('a call fails with TOO_LARGE if the state and the timers of its entity exceed 1 MiB together', async () => {
  const { open, until } = openWorld()
  const half = 'x'.repeat(MEBIBYTE / 2)
  const store = defineEntity('store', {
    state: () => ({ text: '' }),
    handlers: {
      fill: (self) => {
        self.state.text = half
      },
      plan: (self) => self.setTimer('fill', { delay: 1000, input: [half] }),
    },
  })
  const one = open(store).entity(store, 'a')
  await until(one.fill())
  await expect(until(one.plan())).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

test('a timer that was refused is not stored, even if the handler catches the error', async () => {
  const { open, until } = openWorld()
  const alarm = defineEntity('alarm', {
    state: () => ({}),
    handlers: {
      set: (self, name: string, input: unknown) => {
        try {
          self.setTimer(name, { delay: 1000, handler: 'set', input: input as never })
          return { timers: self.timers }
        } catch (error) {
          return { timers: self.timers, code: (error as { code?: string }).code }
        }
      },
    },
  })
  const one = open(alarm).entity(alarm, 'a')
  for (const [name, input] of [['\ud800', []] as const, ['tea', 'text'] as const, ['tea', 5] as const])
    expect(await until(one.set(name, input))).toEqual({ timers: [], code: 'INVALID_ARGUMENT' })
})
