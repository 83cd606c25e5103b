import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { OtherProgram } from '../../../../src/api/entity/peer/program.ts'
import { ReceivedCall } from '../../../../src/api/entity/peer/received-call.ts'
import type { PeerHandler, Peers } from '../../../../src/contract/contract.ts'
import { openWorld, replacing } from './world.ts'

const HOUR = 3_600_000
const LONG_TIMEOUT = { timeout: Number.POSITIVE_INFINITY }

const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: {
    add: (self) => ++self.state.n,
    addWithText: (self) => `${++self.state.n}`.padEnd(4000),
    hang: () => new Promise(() => {}),
  },
  queries: { get: (self) => self.state.n },
})

/** A program that runs the counter, and a caller. `line` drops what the caller receives, or delays all news. */
async function withCaller() {
  let first: PeerHandler | undefined
  const line = { isDeaf: false, delayed: undefined as (() => void)[] | undefined }
  const hear = (event: () => void): void => {
    if (line.delayed === undefined) event()
    else line.delayed.push(event)
  }
  const world = openWorld(({ peers }) => ({
    peers: {
      join: (name, info, handler) => {
        first ??= handler
        const faulty = replacing(handler, {
          received: (peer, bytes) => {
            if (!(line.isDeaf && handler === first)) hear(() => handler.received(peer, bytes))
          },
          joined: (peer) => hear(() => handler.joined(peer)),
          left: (peer) => hear(() => handler.left(peer)),
        })
        return (peers as Peers).join(name, info, faulty)
      },
    },
  }))
  const caller = world.open()
  const one = caller.entity(counter, 'one').with(LONG_TIMEOUT)
  const runner = world.open(counter)
  await world.until(one.get())
  return { ...world, line, caller, runner, one }
}

test('an entity answers 300 calls of another program at once, although their replies exceed 1 MiB together', {
  tags: 'long',
}, async () => {
  const { until, driver, one } = await withCaller()
  const replies = await until(Promise.all(Array.from({ length: 300 }, () => one.addWithText())))
  expect(replies.map(Number)).toEqual(replies.map((_, at) => at + 1))
  expect((await driver.maps.get(counter.map, 'one', {})).value?.length).toBeLessThan(100_000)
})

test('an entity stores a limited number of calls, and runs none of them twice when they are sent again', {
  tags: 'long',
}, async () => {
  const { open, until, pass, driver, line, runner, one } = await withCaller()
  line.isDeaf = true
  const calls = Promise.allSettled(Array.from({ length: 800 }, () => one.add()))
  while ((await until(runner.entity(counter, 'one').get())) < 800) await pass(1)
  expect((await driver.maps.get(counter.map, 'one', {})).value?.length).toBeLessThan(16_000)
  await until(runner.close())
  line.isDeaf = false
  open(counter)
  const ends = await until(calls)
  expect(ends[0]).toMatchObject({ reason: { code: 'OUTCOME_UNKNOWN' } })
  expect(ends.at(-1)).toMatchObject({ value: 800 })
  expect(await until(one.get())).toBe(800)
})

test('a caller that was suspended for an hour does not repeat a call that the entity has forgotten', async () => {
  const { open, until, pass, line, runner, one } = await withCaller()
  line.isDeaf = true
  const added = one.add()
  await pass(100)
  Object.assign(line, { isDeaf: false, delayed: [] })
  await until(runner.close())
  const next = open(counter)
  await until(next.entity(counter, 'one').add())
  await pass(HOUR)
  await until(next.entity(counter, 'one').add())
  const { delayed = [] } = line
  line.delayed = undefined
  for (const event of delayed) event()
  await expect(until(added)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await until(one.get())).toBe(3)
})

test('when a program closes, its calls that another program has received end with OUTCOME_UNKNOWN', async () => {
  const { until, pass, line, caller, one } = await withCaller()
  line.isDeaf = true
  const ends = Promise.allSettled([one.add(), one.get()])
  await pass(100)
  await until(caller.close())
  expect(await until(ends)).toMatchObject([{ reason: { code: 'OUTCOME_UNKNOWN' } }, { reason: { code: 'CLOSED' } }])
})

test('a call that a lost program may have committed never ends with an error that says it had no effect', async () => {
  const { until, pass, line, caller, runner, one } = await withCaller()
  line.isDeaf = true
  const ends = Promise.allSettled([one.add()])
  await pass(100)
  await until(runner.close())
  await pass(100)
  await until(caller.close())
  expect(await until(ends)).toMatchObject([{ reason: { code: 'OUTCOME_UNKNOWN' } }])
})

test('a handler that never settles is abandoned after the program of its caller has ended', async () => {
  const { until, pass, caller, runner, one } = await withCaller()
  one.hang().catch(() => {})
  await pass(100)
  await until(caller.close())
  expect(await until(runner.entity(counter, 'one').with({ timeout: 60_000 }).add())).toBe(1)
})

test('a program forgets a call of another program when the caller gives up, although it sends no answer', () => {
  const { time } = openWorld()
  const from = new OtherProgram({ send: () => true } as never, { id: 'caller', offers: [] })
  const signal = { number: 1, left: 1000, encodedInput: new Uint8Array(0) }
  const call = new ReceivedCall(from, signal as never, { clock: time } as never)
  from.received.set(1, call)
  call.abort(new Error('the caller has given up'))
  expect(from.received.size).toBe(0)
})
