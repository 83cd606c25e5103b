import { describe, expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor, type SupervisorCalls } from '../../../../src/api/actor/supervisor/definition.ts'
import { defineDynamicSupervisor } from '../../../../src/api/actor/supervisor/dynamic.ts'
import { openWorld, settle } from '../message/world.ts'

/** A promise that the test resolves. */
function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { opened, open }
}

describe('calls between actors', () => {
  test('two actors that call each other get an error that names both', async () => {
    const { troupe, pass } = openWorld()
    const asking = defineActor('asking', {
      state: () => undefined,
      handlers: {
        ask: (_, other: ActorRef<{ readonly get: () => number }>) => other.with({ timeout: 1000 }).call.get(),
        get: () => 1,
      },
    })
    const [one, two] = [await troupe.spawn(asking), await troupe.spawn(asking)]
    const calls = Promise.allSettled([one.call.ask(two), two.call.ask(one)])
    await pass(1100)
    const [first] = await calls
    expect(first).toMatchObject({ reason: { code: 'DEADLOCK', details: { cycle: [one.id, two.id, one.id] } } })
  })

  test('a slow actor skips the calls whose callers have given up', async () => {
    const { troupe, pass, time } = openWorld()
    let handled = 0
    const slow = defineActor('slow', {
      state: () => undefined,
      handlers: {
        work: async () => {
          handled += 1
          await new Promise<void>((done) => time.at(time.now() + 500, done))
        },
      },
    })
    const one = await troupe.spawn(slow)
    const calls = Array.from({ length: 100 }, () => one.with({ timeout: 1000 }).call.work())
    const settled = Promise.allSettled(calls)
    await pass(2000)
    expect((await settled).filter(({ status }) => status === 'fulfilled').length).toBeLessThanOrEqual(2)
    const last = one.with({ timeout: 1000 }).call.work()
    await pass(1000)
    await last
    expect(handled).toBeLessThanOrEqual(4)
  })

  test('an aborted call aborts the signal of its handler, and waiting calls with the same signal never start', async () => {
    const { troupe } = openWorld()
    const started: number[] = []
    const reasons: unknown[] = []
    const long = defineActor('long', {
      state: () => undefined,
      handlers: {
        run: (self, number: number) => {
          started.push(number)
          return new Promise<void>((done) => {
            self.signal.addEventListener('abort', () => {
              reasons.push(self.signal.reason)
              done()
            })
          })
        },
      },
    })
    const one = await troupe.spawn(long)
    const giveUp = new AbortController()
    const calls = [1, 2, 3, 4, 5].map((number) => one.with({ signal: giveUp.signal }).call.run(number))
    const settled = Promise.allSettled(calls)
    await settle()
    giveUp.abort('enough')
    expect(await settled).toEqual(calls.map(() => ({ status: 'rejected', reason: 'enough' })))
    await settle()
    expect([started, reasons]).toEqual([[1], ['enough']])
  })
})

describe('the start of an actor', () => {
  test('if an actor fails to start, its name becomes free, its waiting calls fail, and each monitor gets one notice', async () => {
    const { troupe } = openWorld()
    const { opened, open } = gate()
    const broken = defineActor('broken', {
      state: async () => {
        await opened
        throw new RangeError('no database')
      },
      handlers: { get: () => 1 },
    })
    const failed = troupe.spawn(broken, { name: 'db' }).catch((error: unknown) => error)
    const starting = troupe.whereis<typeof broken>('db')
    const ended = starting?.ended()
    const call = starting?.call.get().catch((error: unknown) => error)
    open()
    expect(await failed).toEqual(new RangeError('no database'))
    expect(await ended).toEqual(new RangeError('no database'))
    expect(await call).toMatchObject({ code: 'ACTOR_ENDED', outcome: 'failed' })
    expect(troupe.whereis('db')).toBeUndefined()
  })

  test('an actor ends when the actor that spawned it crashes', async () => {
    const { troupe } = openWorld()
    const helpers: ActorRef[] = []
    const parent = defineActor('parent', {
      state: async (_: undefined, self) => {
        helpers.push(
          await self.spawn(async (own: ProcessSelf) => {
            await own.receive()
          }),
        )
      },
      handlers: {
        crash: () => {
          throw new Error('crash')
        },
      },
    })
    for (let round = 0; round < 10; round++) {
      const one = await troupe.spawn(parent)
      await one.call.crash().catch(() => {})
    }
    expect(await Promise.all(helpers.map((helper) => helper.ended()))).toEqual(helpers.map(() => 'noproc'))
  })

  test('an actor that calls its own supervisor while it starts gets an error at once', async () => {
    const { troupe } = openWorld()
    const child = defineActor('child', {
      state: async (supervisor: ActorRef<SupervisorCalls>) => {
        await supervisor.call.children()
      },
      handlers: {},
    })
    const top = await troupe.spawn(defineSupervisor('top'))
    const error = await top.call.start({ run: child, input: top }).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'ACTOR_ENDED', details: { reason: { code: 'DEADLOCK' } } })
    expect(await top.call.children()).toEqual([])
  })
})

describe('supervisors', () => {
  test('the log names the child that used up the restarts of its supervisor', async () => {
    const { troupe, warnings } = openWorld()
    const customer = defineActor('customer', {
      state: () => undefined,
      handlers: {
        crash: () => {
          throw new Error('bad order')
        },
      },
    })
    const children = Array.from({ length: 100 }, (_, at) => ({ run: customer, id: `c${at}`, name: `c${at}` }))
    const top = await troupe.spawn(defineSupervisor('customers', { children }))
    const ended = top.ended()
    for (let crash = 0; crash < 4; crash++) {
      await troupe
        .whereis<typeof customer>('c7')
        ?.call.crash()
        .catch(() => {})
      if (crash < 3) await top.call.children()
    }
    expect(await ended).toBe('shutdown')
    expect(warnings.filter((line) => line.includes("'c7' crashed too often"))).toHaveLength(1)
  })

  test('with a back-off between restarts, a tree of supervisors survives a database that is away for a minute', async () => {
    const { troupe, pass, time } = openWorld()
    const client = defineActor('client', {
      state: () => {
        if (time.now() > 1000 && time.now() < 61_000) throw new Error('no connection')
      },
      handlers: { get: () => 'data' },
    })
    const backOff = (failures: number): number => Math.min(100 * 2 ** failures, 10_000)
    const top = defineSupervisor('top', { backOff, intensity: 10, children: [{ run: client, name: 'client' }] })
    await troupe.spawn(top)
    await pass(2000)
    troupe.whereis('client')?.exit('kill')
    await pass(90_000)
    expect(await troupe.whereis<typeof client>('client')?.call.get()).toBe('data')
  })

  test('a singleton task can be a child of a supervisor: it starts again after a crash, and ends with the supervisor', async () => {
    const { troupe } = openWorld()
    const starts: string[] = []
    const worker = async (self: ProcessSelf): Promise<void> => {
      starts.push('started')
      await troupe.singleton(
        'planner',
        (office) =>
          new Promise<void>((_, reject) => {
            office.signal.addEventListener('abort', () => reject(office.signal.reason))
          }),
        { signal: self.signal },
      )
    }
    const top = await troupe.spawn(defineDynamicSupervisor('workers'))
    const first = await top.call.start(worker)
    await settle()
    first?.exit('kill')
    await settle()
    expect(await top.call.children()).toHaveLength(1)
    await top.stop()
    expect(starts).toHaveLength(2)
  })
})
