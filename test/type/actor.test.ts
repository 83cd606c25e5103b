import { describe, expectTypeOf, test } from 'vitest'
import type { ActorRef, HandlersOf } from '../../src/entry/index.ts'
import { defineActor, defineMachine } from '../../src/entry/index.ts'

const counter = defineActor('counter', {
  state: (first: number) => ({ n: first }),
  handlers: {
    add: (self, by: number) => self.state.n + by,
    load: async () => ['a'],
  },
})
const door = defineMachine('door', {
  data: () => ({ opened: 0 }),
  initial: 'locked',
  states: {
    locked: { unlock: (_, code: string) => code === '1234' },
    open: { enter: () => {}, lock: () => 1 },
  },
})

type Counter = ActorRef<HandlersOf<typeof counter>>

/** Only compiled, never called. */
function wrongMessages(one: Counter, front: ActorRef<HandlersOf<typeof door>>): readonly unknown[] {
  return [
    // @ts-expect-error the argument has another type
    one.call.add('2'),
    // @ts-expect-error the actor has no such handler
    one.call.subtract(2),
    // @ts-expect-error an argument is missing
    one.cast.add(),
    // @ts-expect-error no state has this event
    front.call.close(),
    // @ts-expect-error `enter` runs by itself
    front.call.enter(),
  ]
}

describe('the types of actors', () => {
  test('sending an actor a message of the wrong type does not compile, and a reply has the type of its handler', () => {
    expectTypeOf(wrongMessages).toBeFunction()
    expectTypeOf<Counter['call']['add']>().toEqualTypeOf<(by: number) => Promise<number>>()
    expectTypeOf<Counter['call']['load']>().returns.resolves.toEqualTypeOf<string[]>()
    expectTypeOf<Counter['cast']['add']>().toEqualTypeOf<(by: number) => void>()
  })

  test('the type of a state machine allows calls for the events of all its states', () => {
    expectTypeOf<keyof HandlersOf<typeof door>>().toEqualTypeOf<'unlock' | 'lock'>()
  })
})
