import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Logger, Troupe } from '../../src/entry/index.ts'
import { findHidden, trapper, worker } from './isolated-actors.mjs'

/** Use the built package, because the threads of the actors do so, too. */
const { defineActor, defineSupervisor, open }: typeof import('../../src/entry/index.ts') = await import(
  new URL('../../bundle/index.js', import.meta.url).href
)

/** A logger that writes nothing, because the tests crash actors on purpose. */
const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} }

let troupe: Troupe
beforeEach(async () => {
  troupe = await open({ logger: SILENT })
})
afterEach(() => troupe.close())

test('an isolated actor, which runs in a thread of its own, answers calls, and can call actors of its program', async () => {
  const local = defineActor('local', {
    state: () => ({ sum: 10 }),
    handlers: {
      add: (self, by: number) => {
        self.state.sum += by
        return self.state.sum
      },
    },
  })
  const one = await troupe.spawn(worker, { input: 1, name: 'one' })
  expect(troupe.whereis('one')).toBe(one)
  expect(await one.call.add(2)).toBe(3)
  expect(await one.call.self()).toBe(one)
  expect(await one.call.ask(await troupe.spawn(local), 5)).toBe(15)
  expect(await one.call.ask(await troupe.spawn(worker, { input: 100 }), 5)).toBe(105)
})

test('an isolated actor accepts larger messages than an actor in another program does', async () => {
  const one = await troupe.spawn(worker, { input: 1 })
  expect(await one.call.give(new Uint8Array(3_000_000))).toHaveLength(3_000_000)
})

test('while an isolated actor runs a handler that never returns, the program responds, and can kill the actor', async () => {
  const one = await troupe.spawn(worker, { input: 1 })
  const computing = one.call.compute()
  const ended = one.ended()
  await expect(one.with({ timeout: 50 }).call.add(1)).rejects.toMatchObject({ code: 'TIMEOUT' })
  one.exit('kill')
  await expect(computing).rejects.toMatchObject({ code: 'ACTOR_ENDED', details: { reason: 'killed', actor: one.id } })
  expect(await ended).toBe('killed')
})

test('the caller of an isolated actor gets the error that its handler threw', async () => {
  const one = await troupe.spawn(worker, { input: 1 })
  const ended = one.ended()
  const declined = { name: 'PaymentError', message: 'declined', code: 'E_CARD', amount: 12 }
  await expect(one.call.decline()).rejects.toMatchObject({ ...declined, cause: { name: 'RangeError' } })
  expect(await ended).toMatchObject(declined)
})

test.each([
  ['exitProcess', 'the thread of worker has ended with code 3: call `self.exit` instead of `process.exit`'],
  ['forget', 'forgotten'],
  ['throwLater', 'from a timer'],
] as const)('after `%s` in an isolated actor, only this actor ends, and not its program', async (handler, message) => {
  const one = await troupe.spawn(worker, { input: 1 })
  const ended = one.ended()
  one.cast[handler]()
  expect(await ended).toMatchObject({ message })
})

test('a supervisor starts an isolated actor again', async () => {
  const children = [
    { run: worker, name: 'worker', input: 1 },
    { run: trapper, name: 'trapper' },
  ]
  const top = await troupe.spawn(defineSupervisor('top', { children }))
  const first = troupe.whereis<typeof worker>('worker')
  first?.exit('kill')
  await top.call.children()
  expect(troupe.whereis('worker')).not.toBe(first)
  expect(await troupe.whereis<typeof worker>('worker')?.call.add(1)).toBe(2)
  const trapped = troupe.whereis<typeof trapper>('trapper')
  trapped?.exit('first')
  expect(await trapped?.call.reasons()).toEqual(['first'])
  const ended = trapped?.ended()
  await top.stop()
  expect(await ended).toMatchObject({ message: 'cleaned up after shutdown' })
})

test('the start of an isolated actor fails with the error of its thread', async () => {
  await expect(troupe.spawn(worker, { input: 'fail' })).rejects.toMatchObject({ name: 'TypeError' })
  await expect(troupe.spawn(worker, { input: 'ignore' })).rejects.toMatchObject({ details: { reason: 'ignore' } })
  await expect(troupe.spawn(findHidden())).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(/isolated-actors.mjs must export the actor 'hidden'/),
  })
  const opening = `data:text/javascript,import { open } from '${new URL('../../bundle/index.js', import.meta.url)}'; await open()`
  const application = defineActor('application', { isolate: opening, state: () => 0, handlers: {} })
  await expect(troupe.spawn(application)).rejects.toMatchObject({ code: 'CONFLICT' })
})

test('an isolated actor gets its input and each message as they were when they were sent, also while it starts', async () => {
  const reused = [1]
  const starting = troupe.spawn(worker, { input: reused as never, name: 'one' })
  const give = (value: number): unknown => {
    reused[0] = value
    return troupe.whereis<typeof worker>('one')?.call.give(reused)
  }
  const early = [give(2), give(3)]
  const one = await starting
  expect(await Promise.all([...early, give(4), give(5)])).toEqual([[2], [3], [4], [5]])
  expect(await one.call.add(0)).toBe('10')
})
