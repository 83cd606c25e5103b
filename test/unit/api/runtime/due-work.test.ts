import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { WorkDueResult } from '../../../../src/api/runtime/due-work.ts'
import { dueWorkOf } from '../../../../src/api/runtime/open-troupe.ts'
import {
  defineEntity,
  defineQueue,
  defineWorkflow,
  type EntityDefinition,
  fixedDelay,
  memoryDriver,
  open,
  slowDown,
  type Troupe,
  type WorkflowDefinition,
  workDue,
} from '../../../../src/entry/index.ts'
import { type EntityWorld, openWorld } from '../entity/world.ts'
import { aborted, all, never } from '../workflow/stage.ts'
import { EnginePair } from './engine-pair.ts'

const HOUR = 3_600_000
const NOTHING = { jobs: 0, timers: 0, steps: 0, runs: 0, failures: 0, isDone: true }
const jobs = defineQueue<number>('jobs', { retry: fixedDelay('1h') })
const others = defineQueue<number>('others')

type Definitions = readonly (EntityDefinition | WorkflowDefinition)[]
type Begin = (troupe: Troupe) => unknown

/** Makes a call with a `timeout` of 100 s, in a program of its own. */
function call(world: EntityWorld, begin: Begin, ...definitions: Definitions): Promise<WorkDueResult> {
  const troupe = world.openWith({ isBrief: true }, ...definitions)
  return dueWorkOf(troupe).run(100_000, Promise.resolve(), () => begin(troupe))
}

async function timed<Result>(world: EntityWorld, promise: Promise<Result>): Promise<[Result, number]> {
  const began = world.time.now()
  return [await world.until(promise), world.time.now() - began]
}

describe('a call of workDue', () => {
  test('handles the jobs that its handlers send, and leaves a delayed one', async () => {
    const world = openWorld()
    const begin: Begin = async (troupe) => {
      await troupe.queue(jobs).send(3)
      await troupe.queue(jobs).send(9, { delay: '1h' })
      troupe.queue(others).work(({ value }, { emit }) => emit(jobs, value - 1))
      troupe.queue(jobs).work(async ({ value }, { emit }) => {
        await world.sleep(5000)
        if (value > 0) emit(others, value)
      })
    }
    const [result, took] = await timed(world, call(world, begin))
    expect(result).toEqual({ ...NOTHING, jobs: 7 })
    expect(took).toBeLessThan(21_000)
    expect(await world.open().queue(jobs).stats()).toMatchObject({ delayed: 1, leased: 0, consumers: [] })
  })

  test('continues a run after its sleep and its retry, and runs its child', async () => {
    const world = openWorld()
    const child = defineWorkflow('child', (run) => run.step('count', () => 7))
    const parent = defineWorkflow('parent', async (run) => {
      await run.sleep('1h')
      const flaky = ({ attempt }: { readonly attempt: number }): void => {
        if (attempt === 1) throw new Error('down')
      }
      await run.step('flaky', flaky, { retry: fixedDelay('1h') })
      return await run.spawn(child)
    })
    const run = await world.until(world.open().workflow(parent).start(undefined))
    const results: WorkDueResult[] = []
    for (let calls = 0; calls < 3; calls++) {
      results.push(await world.until(call(world, () => {}, parent, child)))
      await world.pass(HOUR)
    }
    expect(results).toEqual([NOTHING, { ...NOTHING, failures: 1 }, { ...NOTHING, steps: 2, runs: 2 }])
    expect(await world.until(run.result())).toBe(7)
  })

  test('fires a timer and a schedule that have become due since the call before', async () => {
    const world = openWorld()
    const alarm = defineEntity('alarm', {
      state: () => ({}),
      handlers: {
        set: (self) => self.setTimer('ring', { delay: '1h' }),
        ring: (self) => self.emit(jobs, 1),
      },
    })
    const work: Begin = (troupe) => troupe.queue(jobs).work(() => {})
    const set: Begin = async (troupe) => {
      await troupe.entity(alarm, 'a').set()
      await troupe.schedule(jobs, 'hourly', { every: '1h' }, { value: 2 })
    }
    expect(await world.until(call(world, set, alarm))).toEqual(NOTHING)
    await world.pass(HOUR)
    expect(await world.until(call(world, work, alarm))).toEqual({ ...NOTHING, timers: 1, jobs: 2 })
  })

  test('does not wait for a paused queue, or for messages behind the retry of their key', async () => {
    const world = openWorld()
    const begin: Begin = async (troupe) => {
      await troupe.queue(others).pause()
      await troupe.queue(others).send(1)
      await troupe.queue(jobs).sendAll([1, 2, 3], { key: 'ann' })
      troupe.queue(others).work(() => {})
      troupe.queue(jobs).work(() => Promise.reject(new Error('down')))
    }
    const [result, took] = await timed(world, call(world, begin))
    expect(result).toEqual({ ...NOTHING, failures: 1 })
    expect(took).toBeLessThan(1000)
  })

  test('calls the hook of a message that dies', async () => {
    const world = openWorld()
    const frail = defineQueue<number>('frail', { maxAttempts: 1 })
    const dead: unknown[] = []
    const begin: Begin = async (troupe) => {
      troupe.queue(frail).onDeadLetter(({ value }) => world.sleep(1000).then(() => void dead.push(value)))
      await troupe.queue(frail).send(1)
      troupe.queue(frail).work(() => Promise.reject(new Error('down')))
    }
    expect(await world.until(call(world, begin))).toEqual({ ...NOTHING, failures: 1 })
    expect(dead).toEqual([1])
  })

  test('begins no job in the last fifth of its time', async () => {
    const world = openWorld()
    const begin: Begin = async (troupe) => {
      await troupe.queue(jobs).sendAll([1, 2, 3, 4, 5])
      troupe.queue(jobs).work(() => world.sleep(28_000))
    }
    expect(await timed(world, call(world, begin))).toEqual([{ ...NOTHING, jobs: 3, isDone: false }, 84_000])
  })

  test('does not wait for a held queue, a held or paused key, or a held timer or step', async () => {
    const world = openWorld()
    const refuse = (): never => {
      throw slowDown('1h')
    }
    const alarm = defineEntity('alarm', {
      state: () => ({}),
      timerAttempts: 1,
      handlers: { set: (self) => self.setTimer('ring', { delay: 0 }), ring: refuse },
    })
    const asking = defineWorkflow('asking', (run) => run.step('ask', refuse), { steps: { concurrency: 1 } })
    const begin: Begin = async (troupe) => {
      await troupe.queue(jobs).pause({ key: 'paused' })
      await troupe.queue(jobs).send(1, { key: 'paused' })
      await troupe.queue(jobs).sendAll(Array(1500).keys(), { key: 'held' })
      await troupe.queue(others).sendAll([1, 2])
      await troupe.entity(alarm, 'a').set()
      for (const id of ['a', 'b']) await troupe.workflow(asking).start(undefined, { id })
      for (const queue of [jobs, others]) troupe.queue(queue).work(refuse)
    }
    const [{ isDone }, took] = await timed(world, call(world, begin, alarm, asking))
    expect([isDone, took < 1000]).toEqual([true, true])
    expect(await world.open().queue(alarm.timers).stats()).toMatchObject({ dead: 0, holds: [{ key: 'a' }] })
  })

  test.for([
    ['first tenth', 10_000, 2],
    ['second tenth', 10_001, 1],
  ] as const)(
    'counts the attempt of a job or step that outlasts it only if that began early: %s',
    async ([, ms, next]) => {
      const world = openWorld()
      const seen: string[] = []
      let isSlow = true
      const handle = async (what: string, context: { attempt: number; signal: AbortSignal }): Promise<void> => {
        seen.push(`${what} ${context.attempt}`)
        if (isSlow) await aborted(context).finally(() => seen.push(`${what} aborted`))
      }
      const slow = defineWorkflow('slow', (run) => run.step('wait', (step) => handle('step', step)))
      const begin: Begin = (troupe) => troupe.queue(jobs).work((_, context) => handle('job', context))
      const sendLater: Begin = async (troupe) => {
        await world.sleep(ms)
        await Promise.all([begin(troupe), troupe.queue(jobs).send(1), troupe.workflow(slow).start(undefined)])
      }
      const [first, took] = await timed(world, call(world, sendLater, slow))
      expect(first).toEqual({ ...NOTHING, failures: 2 * (next - 1), isDone: false })
      expect(took).toBeLessThanOrEqual(100_000)
      isSlow = false
      await world.pass(HOUR)
      expect(await world.until(call(world, begin, slow))).toEqual({ ...NOTHING, jobs: 1, steps: 1, runs: 1 })
      expect(seen.sort()).toEqual(['job 1', `job ${next}`, 'job aborted', 'step 1', `step ${next}`, 'step aborted'])
    },
  )

  test('lets other jobs pass one that outlasts it, which becomes a dead letter that says why', async () => {
    const world = openWorld()
    const twice = defineQueue<number>('twice', { maxAttempts: 2 })
    const queue = world.open().queue(twice)
    await world.until(queue.sendAll([0, 1, 2]))
    const begin: Begin = (troupe) => troupe.queue(twice).work(({ value }) => (value === 0 ? never() : undefined))
    expect(await world.until(call(world, begin))).toMatchObject({ jobs: 0, failures: 1 })
    await world.pass(HOUR)
    expect(await world.until(call(world, begin))).toMatchObject({ jobs: 2, failures: 1 })
    expect(await all(queue.deadLetters())).toMatchObject([
      { lastError: { code: 'TIMEOUT', message: expect.stringContaining('a whole call of `workDue`') } },
    ])
  })

  test('counts the attempt of a timer that outlasts it', async () => {
    const world = openWorld()
    const alarm = defineEntity('alarm', {
      state: () => ({}),
      handlers: { set: (self) => self.setTimer('ring', { delay: 0 }), ring: () => never() },
    })
    await world.until(call(world, (troupe) => troupe.entity(alarm, 'a').set(), alarm))
    const timers = world.open().queue(alarm.timers)
    expect([...(await all(timers.peek())), ...(await all(timers.peek({ state: 'delayed' })))]).toMatchObject([
      { attempts: 1, lastError: { code: 'TIMEOUT' } },
    ])
  })

  test.each(['call', 'program that stays'])('does not wait for the job and the step of another %s', async (other) => {
    const world = openWorld()
    const slow = defineWorkflow('slow', (run, ms: number) => run.step('wait', () => world.sleep(ms)))
    const beginWith =
      (ms: number): Begin =>
      async (troupe) => {
        troupe.queue(jobs).work(({ value }) => world.sleep(value))
        await troupe.queue(jobs).send(ms)
        for (let at = 0; at < 8; at++) await troupe.workflow(slow).start(ms, { id: `${ms} ${at}` })
      }
    const first = other === 'call' ? call(world, beginWith(60_000), slow) : beginWith(60_000)(world.open(slow))
    await world.pass(10_000)
    const [second, took] = await timed(world, call(world, beginWith(2000), slow))
    expect(second).toMatchObject({ jobs: 1, isDone: true })
    expect(took).toBeLessThan(5000)
    const summary = () => world.until(world.open().workflows.summary({ workflow: 'slow' }))
    expect(await summary()).toMatchObject([{ runs: { completed: 8, running: 8 } }])
    await world.pass(60_000)
    expect(Object(await first)).toMatchObject(other === 'call' ? { jobs: 1, isDone: true } : {})
    expect(await summary()).toMatchObject([{ runs: { completed: 16 } }])
  })

  test('leaves no run unfinished while calls come and go', async () => {
    const world = openWorld()
    const long = defineWorkflow('long', async (run) => {
      for (let step = 0; step < 10; step++) await run.step(`step ${step}`, () => world.sleep(700))
    })
    const sender = world.open()
    for (let at = 0; at < 8; at++) await world.until(sender.workflow(long).start(undefined))
    const calls = [0, 0, 300, 2500, 5100, 6900].map((at) => world.sleep(at).then(() => call(world, () => {}, long)))
    const results = await world.until(Promise.all(calls))
    expect(results.map(({ isDone }) => isDone)).not.toContain(false)
    expect(results.reduce((sum, { steps }) => sum + steps, 0)).toBe(80)
    expect(await world.until(sender.workflows.summary())).toMatchObject([{ runs: { completed: 8 } }])
  })

  test('waits for the messages in the outbox to another engine', async () => {
    const pair = new EnginePair()
    pair.before = () => new Promise((resolve) => void pair.time.at(pair.time.now() + 3000, () => resolve(0)))
    const troupe = pair.open({ isBrief: true })
    const begin = async (): Promise<void> => {
      troupe.queue(jobs).work(() => {})
      await troupe.transaction(({ emit }) => emit(jobs, 1))
    }
    expect(await pair.during(dueWorkOf(troupe).run(100_000, Promise.resolve(), begin))).toEqual({ ...NOTHING, jobs: 1 })
  })

  test('works for its whole time on a driver that cannot count messages', async () => {
    const world = openWorld()
    const driver = { name: 'broker', queues: world.driver.queues, close: async () => {} }
    const troupe = world.openWith({ driver, isBrief: true })
    troupe.queue(jobs).work(() => {})
    await troupe.queue(jobs).send(1, { delay: '70s' })
    await expect(world.until(troupe.idle())).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    const result = dueWorkOf(troupe).run(100_000, Promise.resolve(), () => {})
    expect(await timed(world, result)).toEqual([{ ...NOTHING, jobs: 1, isDone: false }, 80_000])
  })

  test('closes its Troupe if `begin` throws, or does not end', async () => {
    const world = openWorld()
    const signals: AbortSignal[] = []
    const failing = call(world, ({ signal }) => Promise.reject(new Error(`broken ${signals.push(signal)}`)))
    await expect(world.until(failing)).rejects.toThrow('broken')
    const stuck = call(world, ({ signal }) => signals.push(signal) && never())
    await expect(world.until(stuck)).rejects.toMatchObject({ code: 'TIMEOUT' })
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true])
  })

  test.each([
    [() => {}, { timeout: 'soon' }, /`timeout` must be .*soon/],
    [() => {}, { timeout: 0 }, /`timeout` must be .*0/],
    [() => {}, { timout: 5 }, /timout/],
    [{ timeout: 5 }, undefined, /`begin` must be a function/],
  ])('refuses wrong arguments before it opens anything', async (begin, limits, message) => {
    const driver = { ...memoryDriver(), connect: vi.fn<() => Promise<void>>() }
    onTestFinished(() => driver.close())
    const refused = workDue({ driver }, begin as never, limits as never)
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringMatching(message) })
    expect(driver.connect).not.toHaveBeenCalled()
  })
})

describe('troupe.idle', () => {
  afterEach(() => void vi.useRealTimers())

  test('waits for the handlers of other programs, names them after its timeout, and leaves the Troupe open', async () => {
    const world = openWorld()
    const [troupe, other] = [world.open(), world.open()]
    other.queue(jobs).work(() => world.sleep(15_000))
    await troupe.queue(jobs).send(1)
    await world.pass(1)
    troupe.queue(jobs).work(() => {})
    const late = { code: 'TIMEOUT', message: expect.stringContaining("queue 'jobs'") }
    await expect(world.until(troupe.idle())).rejects.toMatchObject(late)
    await world.until(troupe.idle())
    expect(await troupe.queue(jobs).stats()).toMatchObject({ leased: 0, waiting: 0 })
  })

  test('ends with the reason of its signal, or when the Troupe closes', async () => {
    const world = openWorld()
    const troupe = world.open()
    troupe.queue(jobs).work(never)
    await troupe.queue(jobs).send(1)
    await expect(troupe.idle({ signal: AbortSignal.abort('enough') })).rejects.toBe('enough')
    await expect(world.until(Promise.all([troupe.idle(), troupe.close()]))).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('needs no time to pass under fake timers', async () => {
    vi.useFakeTimers()
    const steps: string[] = []
    const nap = defineWorkflow('nap', async (run) => {
      await run.step('before', () => void steps.push('before'))
      await run.sleep('1h')
      await run.step('after', () => void steps.push('after'))
    })
    await using troupe = await open({ driver: memoryDriver(), workflows: [nap] })
    await troupe.workflow(nap).start(undefined)
    await troupe.idle()
    expect(steps).toEqual(['before'])
    vi.advanceTimersByTime(HOUR)
    await troupe.idle()
    expect(steps).toEqual(['before', 'after'])
  })
})
