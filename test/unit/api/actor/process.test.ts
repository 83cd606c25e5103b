import { describe, expect, test } from 'vitest'
import { createProgram } from '../../../../src/api/actor/actors.ts'
import { ActorCall } from '../../../../src/api/actor/process/call.ts'
import type { ProcessContext } from '../../../../src/api/actor/process/program.ts'
import { blueprintOf, spawn } from '../../../../src/api/actor/process/spawn.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { Timer } from '../../../../src/base/time.ts'
import { Deadlines } from '../../../../src/call/deadlines.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { openWorld, settle } from '../message/world.ts'

const quiet = defineActor('quiet', { state: () => 0, handlers: { get: () => 1 } })

/** Values that throw when somebody looks at them. */
function unreadable(): readonly (readonly [string, unknown])[] {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  const refuse = (): never => {
    throw new Error('nobody may look')
  }
  return [
    ['nothing', undefined],
    ['a frozen object', Object.freeze({})],
    ['a revoked proxy', proxy],
    ['an array with a revoked proxy', [proxy]],
    ['a proxy that throws', new Proxy({}, { getPrototypeOf: refuse })],
    ['an error whose message throws', Object.defineProperty(new Error(), 'message', { get: refuse })],
  ]
}

describe('an actor that throws an unusual value', () => {
  test.each(unreadable())(
    'if an actor throws %s, only this actor ends, and its caller gets an error',
    async (_, thrown) => {
      const { troupe } = openWorld()
      const throwing = defineActor('throwing', {
        state: () => 0,
        handlers: {
          now: () => {
            throw thrown
          },
          later: async () => {
            await Promise.resolve()
            throw thrown
          },
        },
      })
      const [now, later, other] = [
        await troupe.spawn(throwing),
        await troupe.spawn(throwing),
        await troupe.spawn(quiet),
      ]
      const settled = await Promise.allSettled([now.call.now(), later.call.later(), other.call.get()])
      expect(settled.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled'])
      const ended = other.ended()
      other.exit(thrown)
      await ended
      expect(await (await troupe.spawn(quiet)).call.get()).toBe(1)
    },
  )

  test('`send` to an actor does not throw if reading the message throws', async () => {
    const { troupe } = openWorld()
    const { proxy, revoke } = Proxy.revocable([], {})
    revoke()
    const one = await troupe.spawn(quiet)
    one.send(proxy)
    expect(await one.call.get()).toBe(1)
  })
})

test("code that a handler has started but not awaited can call the handler's own actor", async () => {
  const time = new EventQueue()
  const context: ProcessContext = { current: undefined }
  const program = createProgram({
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    trackProcesses: () => context,
  })
  const one = await spawn(program, blueprintOf(program, quiet), {}, undefined)
  await settle()
  context.current = [...program.processes][0]
  expect(await (one.call as unknown as Record<'get', () => Promise<number>>).get()).toBe(1)
})

test('once calls with many different timeouts are answered, none of their timers remains', () => {
  const timers = new Set<Timer>()
  const at = (): Timer => {
    const timer = { cancel: () => void timers.delete(timer) }
    timers.add(timer)
    return timer
  }
  const ignore = (): void => {}
  const deadlines = new Deadlines<ActorCall>({ clock: new EventQueue(), scheduler: { at, defer: ignore } }, ignore)
  const calls = Array.from({ length: 100 }, () => new ActorCall('get', [], ignore, ignore))
  for (const [after, call] of calls.entries()) call.waitIn(deadlines, 1000 + after)
  expect(deadlines.size).toBe(100)
  for (const call of calls) call.reply(1)
  for (let timeout = 1; timeout < 100; timeout++) {
    const call = new ActorCall('get', [], ignore, ignore)
    call.waitIn(deadlines, timeout)
    call.reply(1)
  }
  // One timer stays for the next call.
  expect([deadlines.size, timers.size]).toEqual([0, 1])
})

describe('a full mailbox', () => {
  test('when a large message arrives in a full mailbox that drops old messages, as many of them are dropped as the large one needs', {
    tags: 'long',
  }, async () => {
    const { troupe } = openWorld()
    const sizes: number[] = []
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => {
      go = resolve
    })
    const small = defineActor('small', {
      state: () => 0,
      handlers: {
        wait: () => gate,
        take: (_, data: Uint8Array) => void sizes.push(data.length),
      },
      mailbox: { bytes: 100_000, overflow: 'drop-oldest' },
    })
    const one = await troupe.spawn(small)
    one.cast.wait()
    await settle()
    for (let sent = 0; sent < 500; sent++) one.cast.take(new Uint8Array(1))
    for (let sent = 0; sent < 500; sent++) one.cast.take(new Uint8Array(50_000))
    go()
    await settle()
    expect(sizes).toEqual([50_000, 50_000])
  })
})

describe('the end of a program', () => {
  test('when a Troupe drains, `terminate` also runs for an actor whose parent has already ended', async () => {
    const { troupe } = openWorld()
    let cleaned = 0
    const child = defineActor('child', {
      state: () => 0,
      handlers: {},
      terminate: async () => {
        await Promise.resolve()
        cleaned += 1
      },
    })
    const parent = defineActor('parent', {
      state: () => 0,
      handlers: {
        begin: async (self) => {
          await self.spawn(child)
        },
      },
    })
    const one = await troupe.spawn(parent)
    await one.call.begin()
    await one.stop()
    await troupe.drain()
    expect(cleaned).toBe(1)
  })
})
