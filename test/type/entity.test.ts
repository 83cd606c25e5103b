import { expectTypeOf, test } from 'vitest'
import { defineEntity, type EntityCalls, type EntitySelf, type TimerOptions } from '../../src/entry/index.ts'

type Self = EntitySelf<{ n: number }>

test('the compiler checks the handler that a timer names, and the input of a handler that declares its `self`', () => {
  const cart = defineEntity('cart', {
    state: () => ({ n: 0 }),
    handlers: {
      plan: (self, delay: number) => {
        self.setTimer('remind', { delay })
        self.setTimer('any name', { delay, handler: 'add', input: [7] })
        self.setTimer('add', { delay, input: [7, ['tea']] })
        // @ts-expect-error no handler has this name
        self.setTimer('remnid', { delay })
        // @ts-expect-error no handler has this name
        self.setTimer('remind', { delay, handler: 'remnid' })
        // @ts-expect-error the handler takes a number
        self.setTimer('add', { delay, input: ['seven'] })
        // @ts-expect-error the handler needs an argument
        self.setTimer('add', { delay })
        return self.attempt
      },
      add: (self: Self, by: number, _tags?: string[]) => self.state.n + by,
      remind: (self) => self.state.n,
    },
    onTimerFailed: (self, { timer }) => {
      self.setTimer(timer, { delay: self.state.n })
      // @ts-expect-error no handler has this name
      self.setTimer('remnid', { delay: 1 })
    },
  })
  expectTypeOf<EntityCalls<typeof cart.handlers, object>['plan']>().toEqualTypeOf<(delay: number) => Promise<number>>()
})

test('timers whose names, options or inputs are computed still compile, and so do helpers that take `self`', () => {
  const helper = (self: Self): void => self.setTimer('remind', { delay: 1 })
  const { name } = defineEntity('cart', {
    state: () => ({ n: 0 }),
    handlers: {
      plan: (self, timer: string, options: TimerOptions, input: unknown[]) => {
        helper(self)
        self.setTimer(timer, { delay: 1 })
        self.setTimer('any name', options)
        self.setTimer('any name', { ...options, delay: 1 })
        self.setTimer(`remind-${timer}`, { delay: 1 })
        self.setTimer('any name', { delay: 1, handler: timer, input: [1] })
        self.setTimer('add', { delay: 1, input })
        self.setTimer('add', { delay: 1, input: [input[0]] })
        self.setTimer('note', { delay: 1, input: [{ kind: 'a', tags: ['tea'], at: new Date(), by: new Map() }, 1] })
        self.setTimer(timer === '' ? 'remind' : 'plan', { delay: 1, input: [1, 'more'] })
      },
      add: (self: Self, by: number) => self.state.n + by,
      note: (_self: Self, _note: { kind: 'a'; tags: string[]; at: Date; by: Map<string, number> }) => {},
      remind: () => {},
    },
  })
  const all: Record<string, (self: Self) => void> = { helper }
  defineEntity('spread', { state: () => ({ n: 0 }), handlers: { ...all, plan: (self) => self.setTimer('plan', {}) } })
  defineEntity<{ n: number }, { helper: typeof helper }>('explicit', { state: () => ({ n: 0 }), handlers: { helper } })
  expectTypeOf(name).toBeString()
})
