import { expect, onTestFinished, test, vi } from 'vitest'
import { createProgram } from '../../../../src/api/actor/actors.ts'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { blueprintOf, spawn } from '../../../../src/api/actor/process/spawn.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { Deadlines } from '../../../../src/call/deadlines.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { openWorld, pass, settle } from '../message/world.ts'

/** A program with 5,000 waiting messages for an actor whose handler takes a millisecond. */
async function flooded() {
  const time = new EventQueue()
  const work = { handled: 0 }
  const clock = { now: () => time.now() + work.handled, wallTime: () => time.wallTime() }
  const scheduler = {
    at: (at: number, task: () => void) => time.at(at - work.handled, task),
    defer: (task: () => void) => time.defer(task),
  }
  const program = createProgram({ clock, scheduler, random: new SeededRandom(1) })
  const slow = defineActor('slow', {
    state: () => 0,
    handlers: {},
    message: () => {
      work.handled++
    },
  })
  const actor = await spawn(program, blueprintOf(program, slow), {}, undefined)
  const flood = (): void => {
    for (let sent = 0; sent < 5000; sent++) actor.send(sent)
  }
  return { time, work, program, flood }
}

test('while an actor works off many slow messages, the event loop gets a turn every few milliseconds', async () => {
  const { time, work, flood } = await flooded()
  flood()
  await settle()
  let longest = work.handled
  for (let before = work.handled; time.step(time.now()); before = work.handled) {
    await settle()
    longest = Math.max(longest, work.handled - before)
  }
  expect(work.handled).toBe(5000)
  expect(longest).toBeLessThan(20)
})

test('`receive` does not time out if its message has come in time while other actors were busy', async () => {
  const { time, program, flood } = await flooded()
  const reader = async (self: ProcessSelf): Promise<never> => self.exit(await self.receive(undefined, { timeout: 0 }))
  const process = await spawn(program, blueprintOf(program, reader), {}, undefined)
  const ended = process.ended()
  await settle()
  flood()
  process.send('in time')
  await pass(time, 10)
  expect(await ended).toBe('in time')
})

test('data within objects counts for the limit of the mailbox of an actor that is behind', async () => {
  const { troupe, pass, warnings } = openWorld()
  const stuck = defineActor('stuck', {
    state: () => 0,
    handlers: { take: (_self, _upload: unknown) => new Promise<void>(() => {}) },
    mailbox: { bytes: 100_000 },
  })
  const actor = await troupe.spawn(stuck)
  for (let sent = 0; sent < 10; sent++) {
    actor.cast.take({ file: { data: new Uint8Array(50_000) } })
    await pass(1)
  }
  const reached = expect.stringContaining("a limit was reached for 'stuck'")
  expect(warnings).toEqual([reached, '`take` for stuck is lost: its mailbox is full'])
})

test('when many calls of actors time out together, the search for deadlocks lists the waiting calls once', async () => {
  const { troupe, pass } = openWorld()
  const lists = vi.spyOn(Deadlines.prototype, 'items')
  onTestFinished(() => lists.mockRestore())
  const stuck = await troupe.spawn(
    defineActor('stuck', { state: () => 0, handlers: { wait: () => new Promise<void>(() => {}) } }),
  )
  const codes: unknown[] = []
  const caller = () => stuck.call.wait().catch(({ code }) => codes.push(code))
  for (let started = 0; started < 100; started++) await troupe.spawn(caller)
  await pass(10_000)
  expect(codes).toEqual(Array.from({ length: 100 }, () => 'TIMEOUT'))
  expect(lists).toHaveBeenCalledTimes(1)
})
