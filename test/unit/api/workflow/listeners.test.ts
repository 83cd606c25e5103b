/** Waits follow JavaScript: a listener gets its signal, and its timer fires. */

import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const approvals = (run: WorkflowRun) => Promise.all([run.signal('legal'), run.signal('finance')])

test('the listeners of a signal and a timer run although their promises have lost a race', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const seen: string[] = []
    const listeners = [run.signal('stop').then(() => seen.push('stop')), run.sleep(300).then(() => seen.push('time'))]
    await Promise.race([...listeners, run.sleep(100)])
    await run.step('work', stage.effect('work', 1000))
    return seen
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  await stage.tell(run.signal('stop'))
  expect(await stage.result(run)).toEqual(['stop', 'time'])
})

test('a `Promise.all` that has lost a race gets its signals while it races an async function', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const both = approvals(run)
    await Promise.race([both, run.sleep(100)])
    return Promise.race([both, run.step('tell', () => {}).then(async () => await run.sleep(5000))])
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, name))
  expect([await stage.result(run), (await run.status())?.unread]).toEqual([['legal', 'finance'], {}])
})

test('the oldest wait gets a signal, also after it has lost a race, and the history names it', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const [first, second] = [run.signal('go'), run.signal('go')]
    await Promise.race([first, run.sleep(10)])
    const third = run.signal('go')
    await run.sleep(100)
    return [await first, await second, await third]
  })
  const run = await stage.run(flow)
  for (const value of 'abc') {
    await stage.world.pass(70)
    await stage.tell(run.signal('go', value))
  }
  expect(await stage.result(run)).toEqual(['b', 'a', 'c'])
  expect((await run.history()).flatMap(({ type, count }) => (type === 'signal' ? count : []))).toEqual([2, 1, 3])
})

test('a replay gives a signal to the wait that the history names, although the code has changed', async () => {
  const version = (listens: boolean) =>
    defineWorkflow('w', async (run) => {
      const first = run.signal('go')
      if (listens) void first.then(() => stage.done.push('first'))
      await Promise.race([first, run.sleep(10)])
      return [await run.scope((own) => own.signal('go')), await run.signal('end')]
    })
  const first = stage.open(version(false))
  const run = await stage.start(stage.open(), version(false))
  await stage.world.pass(50)
  await stage.tell(run.signal('go', 1))
  await stage.replace(first, version(true))
  await stage.tell(run.signal('end', 2))
  expect([await stage.result(run), stage.done]).toEqual([[1, 2], []])
})

test.each(['race', 'any'] as const)(
  'a wait that has lost `Promise.%s` to an async function takes no signal',
  async (name) => {
    const flow = defineWorkflow('w', async (run) => {
      const pause = async () => await run.sleep(100)
      for (let round = 0; ; round++) if (await Promise[name as 'race']([run.signal('go'), pause()])) return round
    })
    // Applications change these settings, which must not change a replay.
    const settings = ['stackTraceLimit', 'prepareStackTrace'].map((name) => [name, Reflect.get(Error, name)])
    onTestFinished(() => void Object.assign(Error, Object.fromEntries(settings)))
    Object.assign(Error, { stackTraceLimit: 0, prepareStackTrace: () => 'hidden' })
    const run = await stage.run(flow)
    await stage.world.pass(250)
    await stage.tell(run.signal('go', true))
    expect([await stage.result(run), Error.stackTraceLimit]).toEqual([2, 0])
  },
)

test('a timer that has lost a race is over when the code looks again after its time', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const late = run.sleep(100)
    await Promise.race([late, run.sleep(10)])
    await run.sleep(200)
    return Promise.race([late, run.signal('go')])
  })
  const run = await stage.run(flow)
  await stage.tell(run.signal('go', 'signal'))
  expect(await stage.result(run)).toBeUndefined()
})

test('a `Promise.all` that the code has awaited after its race gives no signal to the next one', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const both = approvals(run)
    await Promise.race([both, run.sleep(100)])
    return [await both, await approvals(run)]
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  for (const round of [1, 2]) for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, round))
  expect(await stage.result(run)).toEqual([
    [1, 1],
    [2, 2],
  ])
})

test('a cancellation that reaches the end of a chain is no unhandled rejection', async () => {
  const flow = defineWorkflow('w', async (run) => {
    void run.sleep(1000).then(() => {})
    void run
      .sleep(1)
      .then(() => run.signal('never'))
      .finally(() => {})
    void run.race({ never: run.signal('never') })
    await run.signal('never')
  })
  const reasons: unknown[] = []
  const listen = (reason: unknown) => reasons.push(reason)
  process.on('unhandledRejection', listen)
  onTestFinished(() => void process.off('unhandledRejection', listen))
  const run = await stage.run(flow)
  await stage.world.pass(10)
  await stage.tell(run.cancel())
  expect([(await run.status())?.state, reasons]).toEqual(['cancelled', []])
})

const nap = async (run: WorkflowRun): Promise<void> => {
  await run.sleep(100)
}

test('a wait that has lost to an async function takes its signal as late in a replay as at first', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const approve = run.signal('approve')
    await Promise.race([approve, nap(run)])
    await run.sleep(1000)
    return [await Promise.race([approve, run.signal('reject')]), await approve, await run.signal('end')]
  })
  const first = stage.open(flow)
  const run = await stage.start(stage.open(), flow)
  await stage.world.pass(500)
  for (const name of ['reject', 'approve']) await stage.tell(run.signal(name, name))
  await stage.world.pass(1000)
  await stage.replace(first, flow)
  await stage.tell(run.signal('end', 'end'))
  expect(await stage.result(run)).toEqual(['reject', 'approve', 'end'])
})
