/** The places where the features of runs meet each other. */

import { beforeEach, expect, test } from 'vitest'
import {
  defineQuery,
  defineUpdate,
  defineWorkflow,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { all, DAY, failing, HOUR, never, Stage, statesOf, writes } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test.each([1, 2])('a listener gets its signal after a `Promise.all` of %i steps', async (length) => {
  const order = defineWorkflow('w', async (run) => {
    let isWithdrawn = false
    void run.signal('withdraw').then(() => (isWithdrawn = true))
    await Promise.all(Array.from({ length }, () => run.step('reserve', () => {})))
    await run.sleep(1000)
    return isWithdrawn ? 'withdrawn' : run.step('ship', () => 'shipped')
  })
  const run = await stage.run(order)
  await stage.tell(run.signal('withdraw'))
  expect(await stage.result(run)).toBe('withdrawn')
})

test('a listener gets its signal although an async function has started it before a race', async () => {
  const order = defineWorkflow('w', async (run) => {
    let isWithdrawn = false
    const prepare = async () => {
      await run.step('reserve', () => {})
      void run.signal('withdraw').then(() => (isWithdrawn = true))
    }
    const late = run.sleep(100)
    await Promise.race([prepare(), late])
    await late
    await run.sleep(1000)
    return isWithdrawn
  })
  const run = await stage.run(order)
  await stage.world.pass(200)
  await stage.tell(run.signal('withdraw'))
  expect(await stage.result(run)).toBe(true)
})

test('a child that has ended in time wins its race, although its parent had no program', async () => {
  const child = defineWorkflow('child', (run) => run.sleep(1000).then(() => 'child'))
  const parent = defineWorkflow('w', (run) =>
    Promise.race([
      Promise.all([run.child(child), run.child(child)]).then(([first]) => first),
      run.sleep(5000).then(() => 'late'),
    ]),
  )
  const [other, first] = [stage.open(child), stage.open(parent)]
  const run = await stage.start(other, parent)
  await stage.world.pass(100)
  await stage.tell(first.close())
  await stage.world.pass(10_000)
  stage.open(parent)
  expect(await stage.result(run)).toBe('child')
})

test('a signal that another run has sent in time wins, although its receiver had no program', async () => {
  const receiver = defineWorkflow('w', (run) => run.signal('go', { timeout: 5000, otherwise: 'late' }))
  const sender = defineWorkflow('sender', (run) => run.send({ workflow: 'w', id: 'a' }, 'go', 'sent'))
  const [other, first] = [stage.open(sender), stage.open(receiver)]
  const run = await stage.start(other, receiver)
  await stage.world.pass(100)
  await stage.tell(first.close())
  await stage.start(other, sender)
  await stage.world.pass(10_000)
  stage.open(receiver)
  expect(await stage.result(run)).toBe('sent')
})

test('a late signal loses against a wait that has begun while no program ran', async () => {
  const offer = defineWorkflow('w', async (run) => {
    await run.signal('offered')
    return run.signal('accepted', { timeout: 1000, otherwise: 'late' })
  })
  const first = stage.open(offer)
  const run = await stage.start(stage.open(), offer)
  await stage.tell(first.close())
  await stage.tell(run.signal('offered'))
  await stage.world.pass(10_000)
  await stage.tell(run.signal('accepted', 'accepted'))
  stage.open(offer)
  expect(await stage.result(run)).toBe('late')
})

test('a wait without a `timeout` gets none from a deploy, so a query does not end it', async () => {
  const look = defineQuery('look')
  const waiting = (options: { timeout?: number }) =>
    defineWorkflow('w', (run) => {
      run.handle(look, () => 1)
      return run.signal('go', options)
    })
  const first = stage.open(waiting({}))
  const run = await stage.start(stage.open(), waiting({}))
  await stage.world.pass(5000)
  await stage.replace(first, waiting({ timeout: 1000 }))
  await stage.world.pass(5000)
  expect(await statesOf(run)).toEqual(['waiting'])
  await stage.tell(run.query(look))
  expect(await statesOf(run)).toEqual(['waiting'])
})

test('a cancelled run is undone although an uncancellable scope has left a wait behind', async () => {
  const order = defineWorkflow('w', async (run) => {
    await run.step(...stage.undoable('reserve'))
    const audit = async (part: WorkflowRun<Record<string, unknown>, never>) => {
      void part.signal('hurry').then(() => {})
      await part.sleep(100)
    }
    await Promise.all([run.scope(audit, { uncancellable: true }), run.signal('never')])
  })
  const run = await stage.run(order)
  await stage.tell(run.cancel())
  await stage.world.pass(60_000)
  expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['reserve', 'undo reserve']])
})

test('a fork waits for a child whose input has the id of its parent', async () => {
  const child = defineWorkflow('child', (run, order: string) => run.sleep(1000).then(() => order))
  const parent = defineWorkflow('w', async (run) => {
    const shipping = run.child(child, run.id)
    await run.step('bill', stage.effect('bill', 10))
    return shipping
  })
  const run = await stage.start(stage.open(parent, child), parent)
  await stage.world.pass(100)
  expect(await stage.result(await stage.tell(run.fork({ from: 'bill', id: 'b' })))).toBe('a')
})

test('a fork does not repeat an `undo` that its origin has under way', async () => {
  const keys = new Set<string>()
  const order = defineWorkflow('w', async (run) => {
    const part = run.scope(async (inner) => {
      await inner.step('pay', () => {}, {
        undo: (_, { idempotencyKey }) => stage.world.sleep(1000).then(() => keys.add(idempotencyKey)),
      })
      await inner.signal('never')
    })
    await run.sleep(10)
    part.cancel()
    await run.step('tell', () => {})
  })
  const run = await stage.run(order)
  await stage.world.pass(100)
  await stage.tell(run.fork({ from: 'tell', id: 'b' }).catch(() => {}))
  await stage.world.pass(5000)
  expect(keys.size).toBe(1)
})

test('a fork does not repeat a signal that its origin has on its way', async () => {
  const receiver = defineWorkflow('receiver', (run) => run.signal('end'))
  const sender = defineWorkflow('w', async (run) => {
    await Promise.all([run.send({ workflow: 'receiver', id: 'a' }, 'pay'), run.step('tell', stage.effect('tell', 10))])
  })
  const troupe = stage.open(sender)
  const target = await stage.start(troupe, receiver)
  const run = await stage.start(troupe, sender)
  await stage.world.pass(100)
  await stage.tell(run.fork({ from: 'tell', id: 'b' }))
  stage.open(receiver)
  await stage.world.pass(5000)
  expect((await target.status())?.unread).toEqual({ pay: 1 })
})

test.each(['is killed', 'returns'])('a child without a program never begins after its parent %s', async (end) => {
  const child = defineWorkflow('child', (run) => run.step('pay', stage.effect('pay')))
  const parent = defineWorkflow('w', (run) => Promise.race([run.child(child), run.sleep(1000)]))
  const run = await stage.run(parent)
  if (end === 'is killed') await stage.tell(run.kill())
  await stage.world.pass(60_000)
  stage.around = (commit) => stage.world.sleep(2).then(commit)
  stage.open(child)
  await stage.world.pass(5000)
  expect(stage.done).toEqual([])
})

test('a child that was killed without a program does not come back after it has expired', async () => {
  const child = defineWorkflow('child', (run) => run.step('pay', stage.effect('pay')))
  const parent = defineWorkflow('w', (run) => run.child(child, undefined, { id: 'c' }))
  const troupe = stage.open(parent)
  await stage.start(troupe, parent)
  expect(await stage.tell(troupe.workflow(child).run('c').kill())).toBe(true)
  await stage.tell(troupe.close())
  await stage.world.pass(8 * DAY)
  stage.open(child)
  await stage.world.pass(5000)
  expect(stage.done).toEqual([])
})

test('the next attempt gets the latest checkpoint, although the answer to its commit was lost', async () => {
  const copy = defineWorkflow('w', (run) =>
    run.step('copy', ({ attempt, checkpoint, heartbeat }) => {
      if (attempt > 1) return checkpoint
      stage.around = async (commit) => {
        stage.around = (next) => next()
        await commit()
        throw new TroupeError('OUTCOME_UNKNOWN', 'lost')
      }
      heartbeat(1)
      heartbeat(2)
      return failing('no')()
    }),
  )
  expect(await stage.result(await stage.run(copy))).toBe(2)
})

test('a fresh history recognises the repeats of 600 updates', async () => {
  const add = defineUpdate<void, number>('add')
  const counter = defineWorkflow('w', async (run, from: number) => {
    let sum = from
    run.handle(add, () => ++sum)
    await run.until(() => sum >= from + 600)
    return run.continueAsNew(sum)
  })
  const run = await stage.run(counter, 0)
  for (let at = 0; at < 600; at++) await stage.tell(run.update(add, undefined, { deduplicate: `u${at}` }))
  expect(await stage.tell(run.update(add, undefined, { deduplicate: 'u0' }))).toBe(1)
})

test.each(['send', 'child'])(
  '40 calls of `run.%s` with large values stay within the size of a commit',
  async (kind) => {
    const other = defineWorkflow('other', async (_, bytes: Uint8Array) => bytes.length)
    const large = new Uint8Array(500_000)
    const fan = defineWorkflow('w', async (run) => {
      const call = (_: unknown, at: number) =>
        kind === 'send' ? run.send({ workflow: 'other', id: `${at}` }, 'go', large) : run.child(other, large)
      await Promise.allSettled(Array.from({ length: 40 }, call))
    })
    let most = 0
    stage.around = (commit, effects) => {
      const bytes = effects.reduce((sum, each) => sum + (each.type === 'send' ? each.message.payload.length : 0), 0)
      most = Math.max(most, bytes)
      return commit()
    }
    const run = await stage.start(stage.open(fan, other), fan)
    await stage.world.pass(2500)
    expect([await statesOf(run), stage.warnings.map(({ message }) => message)]).toEqual([['completed'], []])
    expect(most).toBeLessThan(8 * 1024 * 1024)
  },
)

test('a scope that is cancelled by itself gives up a hanging step', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const part = run.scope((inner) => inner.step('hang', never))
    void run.sleep(10).then(part.cancel)
    return part.catch(({ code }) => code)
  })
  expect(await stage.result(await stage.run(flow))).toBe('CANCELLED')
})

test('a fork whose commit fails leaves no pages, and another fork keeps its own', async () => {
  const run = await stage.run(defineWorkflow('w', (run) => run.step('mail', () => {}).then(() => run.signal('end'))))
  const kept = await stage.tell(run.fork({ from: 'mail' }))
  stage.around = (commit, effects) => (writes(effects, 'b') ? Promise.reject(new Error('broken')) : commit())
  await expect(stage.tell(run.fork({ from: 'mail', id: 'b' }))).rejects.toThrow('broken')
  await stage.world.pass(2 * HOUR)
  const pages = stage.world.driver.maps.scan(
    'troupe/workflow/page@troupe/workflow',
    { from: '', until: '' },
    { reverse: false, limit: 10 },
  )
  expect([(await all(pages)).length, (await kept.history()).length]).toEqual([1, 3])
})
