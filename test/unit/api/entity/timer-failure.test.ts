import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import type { EntityDefinition, TimerFailure, TimerOptions } from '../../../../src/api/entity/definition/entity.ts'
import { fixedDelay, type RetryPolicy } from '../../../../src/api/message/retry.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { openWorld, replacing } from './world.ts'

const MINUTE = 60_000
const EACH_MINUTE = { cron: '* * * * *' }

interface Behaviour {
  readonly ring?: (attempt: number) => unknown
  readonly hook?: () => void
  readonly upgrade?: (state: State) => State
  readonly version?: number
  readonly timerRetry?: RetryPolicy
}

interface State {
  rings: number
  failures: TimerFailure[]
}

function alarmWith({ ring, hook, ...options }: Behaviour) {
  return defineEntity('alarm', {
    state: (): State => ({ rings: 0, failures: [] }),
    timerAttempts: 2,
    timerRetry: fixedDelay(1000),
    ...options,
    handlers: {
      set: (self, name: string, time: TimerOptions) => self.setTimer(name, { ...time, handler: 'ring', input: [name] }),
      ring: async (self, _name: string) => {
        self.state.rings++
        await ring?.(self.attempt)
      },
      timers: (self) => self.timers,
    },
    onTimerFailed: (self, failure) => {
      self.state.failures.push(failure)
      hook?.()
    },
    queries: { get: (self) => self.state },
  })
}

function fail(): never {
  throw new Error('no battery')
}

async function deadLetters(troupe: Troupe, { timers }: EntityDefinition): Promise<object[]> {
  const all: object[] = []
  for await (const letter of troupe.queue(timers).deadLetters()) all.push(letter)
  return all
}

test('a handler learns its attempt, a hook follows the last one once, and the dead letter can be redriven', async () => {
  const { open, until, pass } = openWorld()
  const attempts: number[] = []
  const alarm = alarmWith({ ring: (attempt) => attempts.push(attempt) > 2 || fail() })
  const troupe = open(alarm)
  const one = troupe.entity(alarm, 'a')
  await until(one.set('tea', { delay: 1 }))
  await pass(MINUTE)
  const error = { message: 'no battery' }
  const failure = { timer: 'tea', handler: 'ring', input: ['tea'], attempts: 2, error }
  expect(await until(one.get())).toMatchObject({ rings: 0, failures: [failure] })
  expect(await deadLetters(troupe, alarm)).toMatchObject([{ attempts: 2, death: 'attempts', lastError: error }])
  await until(troupe.queue(alarm.timers).redrive())
  await pass(MINUTE)
  expect([attempts, await until(one.get())]).toMatchObject([[1, 2, 1], { rings: 1, failures: [failure] }])
})

test('the hook of a timer also follows an attempt that the retry policy has made the last one', async () => {
  const { open, until, pass } = openWorld()
  const alarm = alarmWith({ ring: fail, timerRetry: () => 'reject' })
  const troupe = open(alarm)
  await until(troupe.entity(alarm, 'a').set('tea', { delay: 1 }))
  await pass(MINUTE)
  expect(await until(troupe.entity(alarm, 'a').get())).toMatchObject({ failures: [{ attempts: 1 }] })
  expect(await deadLetters(troupe, alarm)).toMatchObject([{ attempts: 1, death: 'rejected' }])
})

test('a hook that fails does not repeat a handler whose retry policy has given up', async () => {
  const { open, until, pass } = openWorld()
  const runs: string[] = []
  const failing = (name: string) => () => runs.push(name) && fail()
  const alarm = alarmWith({ ring: failing('ring'), hook: failing('hook'), timerRetry: () => 'reject' })
  const troupe = open(alarm)
  await until(troupe.entity(alarm, 'a').set('tea', { delay: 1 }))
  await pass(MINUTE)
  expect(runs).toEqual(['ring', 'hook', 'hook', 'hook', 'hook'])
  expect(await deadLetters(troupe, alarm)).toMatchObject([{ attempts: 1, death: 'rejected' }])
})

test('a cron timer goes on although its hook fails', async () => {
  const { open, until, pass } = openWorld()
  let runs = 0
  const alarm = alarmWith({ ring: () => ++runs > 2 || fail(), hook: fail })
  const troupe = open(alarm)
  await until(troupe.entity(alarm, 'a').set('tick', EACH_MINUTE))
  await pass(3.5 * MINUTE)
  expect(await until(troupe.entity(alarm, 'a').get())).toEqual({ rings: 2, failures: [] })
  expect(await deadLetters(troupe, alarm)).toHaveLength(1)
})

test('a cron timer goes on, and calls its hook, although its program has ended in each attempt', async () => {
  let lost = 0
  // Let the leases of the messages end, as they do when a program is killed.
  const { open, until, pass } = openWorld(({ queues }) => {
    const consume = async function* (...given: Parameters<typeof queues.consume>) {
      for await (const delivery of queues.consume(...given))
        if (++lost > 5) yield delivery
        else delivery.begin?.(() => {})
    }
    return { queues: replacing(queues, { consume }) }
  })
  const alarm = alarmWith({})
  const troupe = open(alarm)
  await until(troupe.entity(alarm, 'a').set('tick', EACH_MINUTE))
  await pass(5 * MINUTE)
  const { rings, failures } = await until(troupe.entity(alarm, 'a').get())
  expect(rings).toBeGreaterThan(0)
  expect(failures).toMatchObject([{ attempts: 2, error: { name: 'WorkerLost' } }])
  expect(await deadLetters(troupe, alarm)).toHaveLength(1)
})

test.for([
  ['a faulty `upgrade`', { version: 3, upgrade: fail }],
  ['an older version', { version: 1 }],
] as const)('timers wait while a deploy has %s, and go on after its correction', async ([, faulty]) => {
  const { open, until, pass } = openWorld()
  const alarm = alarmWith({ version: 2 })
  const first = open(alarm)
  await until(first.entity(alarm, 'a').set('tick', EACH_MINUTE))
  await until(first.entity(alarm, 'b').set('tea', { delay: MINUTE }))
  await until(first.close())
  const second = open(alarmWith(faulty))
  await pass(3 * MINUTE)
  await until(second.close())
  const third = open(alarm)
  await pass(1.5 * MINUTE)
  expect(await until(third.entity(alarm, 'a').get())).toEqual({ rings: 2, failures: [] })
  expect(await until(third.entity(alarm, 'b').get())).toEqual({ rings: 1, failures: [] })
})

test('a cron timer fires at its first and its last time, and an expression without a further time is refused', async () => {
  const { open, until, pass, time } = openWorld()
  const alarm = alarmWith({})
  const one = open(alarm).entity(alarm, 'a')
  const day = new Date(time.wallTime() + 24 * 60 * MINUTE)
  const cron = `0 0,1 0 ${day.getUTCDate()} ${day.getUTCMonth() + 1} * ${day.getUTCFullYear()}`
  await until(one.set('twice', { cron }))
  await pass(25 * 60 * MINUTE)
  expect([await until(one.get()), await until(one.timers())]).toEqual([{ rings: 2, failures: [] }, []])
  await expect(until(one.set('never', { cron }))).rejects.toThrow('a time in the future')
})
