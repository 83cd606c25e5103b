import { describe, expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import type { ActorSelf } from '../../../../src/api/actor/server/self.ts'
import { openWorld, settle } from '../message/world.ts'

describe('a handler', () => {
  test("if a handler returns a promise-like object that settles twice, the second result does not answer the actor's next call", async () => {
    const { troupe } = openWorld()
    let settleAgain: (value: number) => void = () => {}
    let answer: (value: number) => void = () => {}
    const twice = defineActor('twice', {
      state: () => 0,
      handlers: {
        foreign: () => {
          const promise = {}
          Reflect.set(promise, 'then', (resolve: (value: number) => void) => {
            settleAgain = resolve
            resolve(1)
          })
          return promise as PromiseLike<number>
        },
        native: () =>
          new Promise<number>((resolve) => {
            answer = resolve
          }),
      },
    })
    const one = await troupe.spawn(twice)
    expect(await one.call.foreign()).toBe(1)
    const next = one.call.native()
    await settle()
    settleAgain(3)
    await settle()
    answer(2)
    expect(await next).toBe(2)
  })

  test('if the clean-up of an actor throws, the last caller still gets its reply', async () => {
    const { troupe } = openWorld()
    const leaving = defineActor('leaving', {
      state: () => 0,
      handlers: {
        leave: (self) => {
          self.stop()
          return 'bye'
        },
      },
      terminate: () => {
        throw new Error('no clean-up')
      },
    })
    const one = await troupe.spawn(leaving)
    const ended = one.ended()
    expect(await one.call.leave()).toBe('bye')
    expect(await ended).toMatchObject({ message: 'no clean-up' })
  })

  test('if a handler reads `self.signal` only after its caller has given up, the signal is already aborted', async () => {
    const { troupe, pass, time } = openWorld()
    let isAborted = false
    const slow = defineActor('slow', {
      state: () => 0,
      handlers: {
        work: async (self) => {
          await new Promise<void>((done) => time.at(time.now() + 50, done))
          isAborted = self.signal.aborted
        },
      },
    })
    const one = await troupe.spawn(slow)
    const call = Promise.allSettled([one.with({ timeout: 10 }).call.work()])
    await pass(60)
    expect(await call).toMatchObject([{ reason: { code: 'TIMEOUT' } }])
    expect(isAborted).toBe(true)
  })
})

describe('`self.reject`', () => {
  test('`self.reject` rejects the call that an actor handles, even after `self.hold` has postponed the reply', async () => {
    const { troupe } = openWorld()
    const refusing = defineActor('refusing', {
      state: () => 0,
      handlers: {
        ask: (self) => {
          self.hold()
          self.reject(new RangeError('not now'))
        },
      },
    })
    const one = await troupe.spawn(refusing)
    await expect(one.with({ timeout: Number.POSITIVE_INFINITY }).call.ask()).rejects.toThrow(new RangeError('not now'))
  })

  test('`self.reject` during the start of an actor passes the error to the code that started the actor', async () => {
    const { troupe } = openWorld()
    const refusing = defineActor('refusing', {
      state: (_: undefined, self: ActorSelf) => self.reject(new RangeError('no room')),
      handlers: {},
    })
    await expect(troupe.spawn(refusing)).rejects.toThrow(new RangeError('no room'))
  })
})

test('an actor that is killed while it starts rejects its start with `ACTOR_ENDED`', async () => {
  const { troupe } = openWorld()
  const starting = defineActor('starting', { state: () => new Promise<never>(() => {}), handlers: {} })
  const start = troupe.spawn(starting, { name: 'one' })
  troupe.whereis('one')?.exit('kill')
  await expect(start).rejects.toMatchObject({ code: 'ACTOR_ENDED', details: { reason: 'killed' } })
})

describe('a timer of an actor', () => {
  test('if a timer has put its function into the mailbox of its actor and is then cancelled, the function does not run', async () => {
    const { troupe, pass, time } = openWorld()
    let ran = 0
    const timed = defineActor('timed', {
      state: () => 0,
      handlers: {
        work: async (self) => {
          const timer = self.after(5, () => {
            ran += 1
          })
          await new Promise<void>((done) => time.at(time.now() + 10, done))
          timer.cancel()
        },
      },
    })
    const one = await troupe.spawn(timed)
    one.cast.work()
    await pass(20)
    expect(ran).toBe(0)
  })

  test('the `idle` function of an actor does not run if a message arrives just before the idle time is over', async () => {
    const { troupe, time } = openWorld()
    const events: string[] = []
    const idling = defineActor('idling', {
      state: (_: undefined, self) => self.idleAfter(10),
      handlers: { hear: () => void events.push('heard') },
      idle: () => void events.push('idle'),
    })
    const one = await troupe.spawn(idling)
    one.cast.hear()
    time.step(time.now() + 10)
    await settle()
    expect(events).toEqual(['heard'])
  })
})
