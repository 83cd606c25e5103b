/** Runs whose waits, messages and programs come late. */

import { beforeEach, expect, test } from 'vitest'
import { SeededRandom } from '../../../../src/base/random.ts'
import { defineQuery, defineWorkflow } from '../../../../src/entry/index.ts'
import { DAY, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})
const child = defineWorkflow('child', (run) => run.sleep(2000).then(() => 'child'))

test('a loop whose sleep is already over sees the result of a step', async () => {
  const flow = defineWorkflow('w', async (run) => {
    let isDone = false
    void run.step('work', stage.effect('work', 150)).then(() => (isDone = true))
    const expected = new Date(run.now() + 100)
    // Without this bound, the loop takes all memory.
    for (let round = 0; !isDone && round < 2000; round++) await run.sleep(expected)
    return isDone
  })
  stage.around = (commit) => stage.world.sleep(2).then(commit)
  expect(await stage.result(await stage.run(flow))).toBe(true)
})

test('a loop that waits until `run.now()` is after a date ends', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const end = run.now() + 100
    let rounds = 0
    while (run.now() <= end && ++rounds < 2000) await run.sleep(0)
    return rounds
  })
  stage.around = (commit) => stage.world.sleep(2).then(commit)
  expect(await stage.result(await stage.run(flow))).toBeLessThan(2000)
})

test('a signal is given once although two `Promise.all` share a step', async () => {
  const flow = defineWorkflow('w', async (run, round: number) => {
    if (round > 0) return run.signal('paid', { timeout: 100, otherwise: 'once' })
    const order = run.step('load', stage.effect('load', 10))
    const paid = Promise.all([order, run.signal('paid')])
    const packed = Promise.all([order, run.signal('packed')])
    await paid
    await run.step('book', () => {})
    await packed
    return run.continueAsNew(1)
  })
  const run = await stage.run(flow, 0)
  await stage.world.pass(50)
  await stage.tell(run.signal('paid', 'twice'))
  await stage.tell(run.signal('packed'))
  expect(await stage.result(run)).toBe('once')
})

test('a signal is given once although the code awaits a `Promise.all` again after its race', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const both = Promise.all([run.signal('approved'), run.signal('paid')])
    await Promise.race([both, run.sleep(100)])
    const second = await run.signal('approved')
    return [(await both)[0], second]
  })
  const run = await stage.run(flow)
  await stage.tell(run.signal('approved', 'ann'))
  await stage.world.pass(200)
  await stage.tell(run.signal('approved', 'bob'))
  await stage.tell(run.signal('paid'))
  expect(await stage.result(run)).toEqual(['ann', 'bob'])
})

test('an async listener that has raced a sleep gets its signal during the next steps', async () => {
  const flow = defineWorkflow('w', async (run) => {
    let isWithdrawn = false
    const listen = async () => {
      await run.signal('withdraw')
      isWithdrawn = true
    }
    await Promise.race([listen(), run.sleep(100)])
    await run.step('pack', stage.effect('pack', 1000))
    return isWithdrawn ? 'withdrawn' : run.step('ship', () => 'shipped')
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  await stage.tell(run.signal('withdraw'))
  expect(await stage.result(run)).toBe('withdrawn')
})

test('a step after a child has its whole time, although the result of the child has waited for a program', async () => {
  const parent = defineWorkflow('w', async (run) => {
    await run.child(child)
    return Promise.race([run.step('ask', stage.effect('ask', 100)), run.sleep(5000).then(() => 'late')])
  })
  const [other, first] = [stage.open(child), stage.open(parent)]
  const run = await stage.start(other, parent)
  await stage.world.pass(100)
  await stage.tell(first.close())
  await stage.world.pass(10_000)
  stage.open(parent)
  expect(await stage.result(run)).toBe('ask')
})

test.each(['nothing else', 'another signal', 'an earlier sleep', 'a step under way'])(
  'children that have ended in time win after a time without a program, with %s',
  async (extra) => {
    const parent = defineWorkflow('w', (run) => {
      if (extra === 'an earlier sleep') void run.sleep(1000).then(() => run.progress('slow'))
      if (extra === 'a step under way') void run.step('tell', stage.effect('tell', 500))
      const children = Promise.all(Array.from({ length: 5 }, () => run.child(child)))
      return Promise.race([children.then(() => 'child'), run.sleep(5000).then(() => 'late')])
    })
    stage.around = (commit) => stage.world.sleep(2).then(commit)
    const [other, first] = [stage.open(child), stage.open(parent)]
    const run = await stage.start(other, parent)
    await stage.world.pass(100)
    await stage.tell(first.close())
    await stage.world.pass(10_000)
    if (extra === 'another signal') await stage.tell(run.signal('note'))
    stage.open(parent)
    expect(await stage.result(run)).toBe('child')
  },
)

test('a fork from a step that races a sleep gives the step its time', async () => {
  const quote = defineWorkflow('w', (run) =>
    Promise.race([run.step('ask', stage.effect('ask', 100)), run.sleep(5000).then(() => 'late')]),
  )
  const run = await stage.run(quote)
  await stage.world.pass(10_000)
  expect(await stage.result(await stage.tell(run.fork({ from: 'ask', id: 'b' })))).toBe('ask')
})

test('a step that races a sleep has its time, although the start has waited for a program', async () => {
  const quote = defineWorkflow('w', (run) =>
    Promise.race([run.step('ask', stage.effect('ask', 100)), run.sleep(5000).then(() => 'late')]),
  )
  const run = await stage.start(stage.open(), quote)
  await stage.world.pass(10_000)
  stage.open(quote)
  expect(await stage.result(run)).toBe('ask')
})

test('a detached run that was killed without a program does not come back after it has expired', async () => {
  const payment = defineWorkflow('payment', (run) => run.step('pay', stage.effect('pay')))
  const parent = defineWorkflow('w', (run) => run.detach(payment, undefined, { id: 'c' }))
  const troupe = stage.open(parent)
  await stage.start(troupe, parent)
  expect(await stage.tell(troupe.workflow(payment).run('c').kill())).toBe(true)
  await stage.tell(troupe.close())
  await stage.world.pass(8 * DAY)
  stage.open(payment)
  await stage.world.pass(5000)
  expect(stage.done).toEqual([])
})

test('a child without a program never begins after its parent is cancelled', async () => {
  const payment = defineWorkflow('payment', (run) => run.step('pay', stage.effect('pay')))
  const run = await stage.run(defineWorkflow('w', (run) => run.child(payment)))
  await stage.tell(run.cancel())
  await stage.world.pass(10_000)
  stage.around = (commit) => stage.world.sleep(2).then(commit)
  stage.open(payment)
  await stage.world.pass(5000)
  expect(stage.done).toEqual([])
})

test('a lost alarm of a finished wait stops neither later sleeps nor the `timeout`', async () => {
  const flow = defineWorkflow(
    'w',
    async (run) => {
      await run.signal('go', { timeout: 1000 })
      await run.step('work', stage.effect('work', 5000))
      await run.sleep(100)
    },
    { timeout: 20_000 },
  )
  stage.around = (commit, effects) => {
    const at = effects.findIndex(({ type }) => type === 'send')
    if (at >= 0) (effects as unknown[]).splice(at, 1)
    return commit()
  }
  const run = await stage.run(flow)
  stage.around = (commit) => commit()
  await stage.tell(run.signal('go'))
  await stage.world.pass(60_000)
  expect(await statesOf(run)).toEqual(['completed'])
})

test.each([1, 2, 3])('each step executes once while programs come and drain, with seed %i', async (seed) => {
  const random = new SeededRandom(seed)
  const flow = defineWorkflow('w', async (run) => {
    const lane = async (name: string) => {
      for (let at = 0; at < 4; at++) {
        await run.step(name, stage.effect(`${run.id} ${name} ${at}`, Math.ceil(random.next() * 8000)))
        await run.sleep(at * 100)
      }
    }
    await Promise.all([lane('x'), lane('y'), run.signal('go')])
  })
  stage.around = (commit) => stage.world.sleep(Math.ceil(random.next() * 20)).then(commit)
  const [client, programs] = [stage.open(), [stage.open(flow)]]
  const starts = Array.from({ length: 40 }, (_, at) => client.workflow(flow).start(undefined, { id: `r${at}` }))
  const runs = await stage.tell(Promise.all(starts))
  for (let round = 0; round < 10; round++) {
    programs.push(stage.open(flow))
    await stage.world.pass(Math.ceil(random.next() * 4000))
    for (const run of runs.slice(4 * round, 4 * round + 4)) void run.signal('go')
    if (programs.length < 3) continue
    const [leaving] = programs.splice(Math.floor(random.next() * 3), 1)
    void leaving?.drain().then(() => leaving.close())
  }
  await stage.world.pass(30_000)
  expect([new Set(await statesOf(...runs)), stage.done.length]).toEqual([new Set(['completed']), 320])
})

test('a run whose sleeps are shorter than a commit takes queries and signals', async () => {
  const flow = defineWorkflow('w', async (run) => {
    let isStopped = false
    run.handle(defineQuery('stopped'), () => isStopped)
    void run.signal('stop').then(() => (isStopped = true))
    for (let round = 0; !isStopped && round < 200; round++) await run.sleep(1)
    return isStopped
  })
  stage.around = (commit) => stage.world.sleep(2).then(commit)
  const run = await stage.run(flow)
  expect(await stage.tell(run.query('stopped'))).toBe(false)
  await stage.tell(run.signal('stop'))
  expect(await stage.result(run)).toBe(true)
})
