import { describe, expect, test } from 'vitest'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { openWorld } from '../message/world.ts'

const counter = defineActor('counter', {
  state: (first: number | undefined) => ({ n: first ?? 0 }),
  handlers: {
    add: (self, by: number) => {
      self.state.n += by
      return self.state.n
    },
    get: (self) => self.state.n,
    fail: () => {
      throw new RangeError('too much')
    },
    refuse: (self) => self.reject(new RangeError('not now')),
    wait: async (self, until: Promise<unknown>) => {
      await until
      return self.state.n
    },
  },
})

describe('an actor', () => {
  test('calls and casts change the state of an actor in the order in which they were sent', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(counter, { input: 1 })
    one.cast.add(2)
    const sum = one.call.add(3)
    one.cast.add(4)
    expect([await sum, await one.call.get()]).toEqual([6, 10])
  })

  test('a handler that waits for a promise keeps later messages waiting', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(counter)
    let go: (value?: unknown) => void = () => {}
    const gate = new Promise((resolve) => {
      go = resolve
    })
    const waiting = one.call.wait(gate)
    const after = one.call.add(5)
    go()
    expect([await waiting, await after]).toEqual([0, 5])
  })

  test('a handler that throws ends the actor, and its caller gets the same error', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(counter)
    const failed = one.call.fail()
    const waiting = one.call.get()
    await expect(failed).rejects.toThrow(new RangeError('too much'))
    await expect(waiting).rejects.toMatchObject({ code: 'ACTOR_ENDED', outcome: 'failed' })
    await expect(one.call.get()).rejects.toMatchObject({ code: 'ACTOR_ENDED', details: { reason: 'noproc' } })
  })

  test('`self.reject` fails the call, and the actor goes on', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(counter, { input: 7 })
    await expect(one.call.refuse()).rejects.toThrow('not now')
    expect(await one.call.get()).toBe(7)
  })

  test('a call of an actor to itself fails at once', async () => {
    const { troupe } = openWorld()
    const lonely = defineActor('lonely', {
      state: () => undefined,
      handlers: { ask: (self) => (self.ref.call as Record<string, () => Promise<unknown>>).ask?.() },
    })
    const one = await troupe.spawn(lonely)
    await expect(one.call.ask()).rejects.toMatchObject({ code: 'DEADLOCK' })
  })

  test('an actor does not handle a waiting call whose caller has given up', async () => {
    const { troupe, pass } = openWorld()
    const one = await troupe.spawn(counter)
    let end: (value?: unknown) => void = () => {}
    const gate = new Promise((resolve) => {
      end = resolve
    })
    const busy = one.with({ timeout: 100 }).call.wait(gate)
    const late = one.with({ timeout: 100 }).call.add(1)
    const expired = Promise.allSettled([busy, late])
    await pass(200)
    expect(await expired).toMatchObject([{ reason: { code: 'TIMEOUT' } }, { reason: { code: 'TIMEOUT' } }])
    end()
    expect(await one.call.get()).toBe(0)
  })

  test('an actor answers quickly while another actor of the same program has thousands of waiting messages', async () => {
    const { troupe } = openWorld()
    let handled = 0
    const flooded = defineActor('flooded', {
      state: () => undefined,
      handlers: {
        take: () => {
          handled++
        },
      },
    })
    const watcher = defineActor('watcher', { state: () => undefined, handlers: { look: () => handled } })
    const [busy, other] = [await troupe.spawn(flooded), await troupe.spawn(watcher)]
    for (let message = 0; message < 5000; message++) busy.cast.take()
    expect(await other.call.look()).toBeLessThan(1000)
    await busy.stop()
    expect(handled).toBe(5000)
  })

  test('a call to an actor with a full mailbox is refused, and a cast to it is lost without an error', async () => {
    const { troupe } = openWorld()
    const small = defineActor('small', {
      state: () => ({ handled: 0 }),
      handlers: {
        count: (self) => {
          self.state.handled += 1
          return self.state.handled
        },
      },
      mailbox: { count: 2 },
    })
    const one = await troupe.spawn(small)
    for (let sent = 0; sent < 5; sent++) one.cast.count()
    await expect(one.call.count()).rejects.toMatchObject({ code: 'OVERLOADED' })
    expect(await one.call.count()).toBe(3)
  })

  test('only one actor can have a name, and the name is free again in the turn of the event loop in which the actor ends', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(counter, { name: 'visits' })
    expect(troupe.whereis('visits')).toBe(one)
    await expect(troupe.spawn(counter, { name: 'visits' })).rejects.toMatchObject({ code: 'CONFLICT' })
    one.exit('kill')
    expect(troupe.whereis('visits')).toBeUndefined()
    expect(await troupe.spawn(counter, { name: 'visits' })).not.toBe(one)
  })

  test("code of an actor that still runs after the actor's end can no longer use `self`", async () => {
    const { troupe } = openWorld()
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => {
      go = resolve
    })
    const result = new Promise((resolve) => {
      const late = defineActor('late', {
        state: () => 0,
        handlers: {
          run: async (self) => {
            await gate
            try {
              self.state = 1
            } catch (error) {
              resolve(error)
            }
          },
        },
      })
      void troupe.spawn(late).then((one) => {
        one.cast.run()
        one.cast.run()
        void one
          .with({ timeout: 1000 })
          .call.run()
          .catch(() => {})
        queueMicrotask(() => one.exit('kill'))
      })
    })
    await Promise.resolve()
    setImmediate(go)
    expect(await result).toMatchObject({ code: 'ACTOR_ENDED' })
  })
})

describe('a process without a definition', () => {
  test('an actor without a definition reads its own mailbox, and can take a later message first', async () => {
    const { troupe } = openWorld()
    const read: unknown[] = []
    const process = await troupe.spawn(async (self: ProcessSelf<string>) => {
      read.push(await self.receive((message) => message === 'c'))
      for await (const message of self.mailbox) {
        read.push(message)
        if (message === 'end') return
      }
    })
    for (const message of ['a', 'b', 'c', 'end']) process.send(message)
    expect(await process.ended()).toBe('normal')
    expect(read).toEqual(['c', 'a', 'b', 'end'])
  })
})
