/** Runs that versions 0.3.0 and 0.4.0 have begun keep the rules of these versions. */

import { beforeEach, describe, expect, test } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { begunBy, writeAs } from './former.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

describe.each(['0.3.0', '0.4.0'])('in a run of %s', (version) => {
  const cart = defineWorkflow('cart', async (run: WorkflowRun<{ add: string; pay: undefined }>, items: string[]) => {
    for (;;) {
      const item = await Promise.race([run.signal('pay').then(() => undefined), run.signal('add')])
      if (item === undefined) return items
      items.push(await run.step('add', () => item))
      if (item === 'renew') return run.continueAsNew(items)
    }
  })

  test('a wait whose `then` has lost a race takes no signal, also in a fresh history and in a fork', async () => {
    const run = await begunBy(stage, version, cart, [])
    for (const item of ['tea', 'renew', 'jam', 'oil']) await stage.tell(run.signal('add', item))
    const fork = await stage.tell(run.fork({ from: 'add', count: 2 }))
    for (const each of [run, fork]) await stage.tell(each.signal('pay'))
    expect([await stage.result(run), await stage.result(fork)]).toEqual(Array(2).fill(['tea', 'renew', 'jam', 'oil']))
  })

  test('a fresh history has the rules of today if the code has a higher version', async () => {
    const code = async (run: WorkflowRun, isFresh: boolean) =>
      isFresh ? run.signal('go', { timeout: -1, otherwise: 'now' }) : run.continueAsNew(true)
    writeAs(stage, version)
    const flow = defineWorkflow('w', code, { version: 2 })
    const run = await stage.start(stage.open(), flow, false)
    stage.open(flow)
    expect(await stage.result(run)).toBe('now')
  })

  test('a deadline that has passed is refused, because the code may have caught that error', async () => {
    const run = await begunBy(
      stage,
      version,
      defineWorkflow('w', (run) => run.signal('go', { timeout: -1 })),
    )
    await expect(stage.result(run)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test('`run.race` puts back the signals of its losers', async () => {
    const exact = defineWorkflow('w', async (run) => {
      await run.race({ both: (run) => Promise.all([run.signal('a'), run.signal('b')]), late: run.sleep(100) })
      return run.race({ a: run.signal('a'), b: run.signal('b') })
    })
    const run = await begunBy(stage, version, exact)
    await stage.tell(run.signal('a', 1))
    expect(await stage.result(run)).toEqual({ name: 'a', value: 1 })
  })
})

test.each([
  ['0.3.0', 'escalated'],
  ['0.4.0', 'signed'],
])('approvals from two rounds end a run of %s as %s, also in a replay', async (version, end) => {
  const contract = defineWorkflow('w', async (run) => {
    for (const _ of [1, 2]) {
      const both = Promise.all(['legal', 'finance'].map((name) => run.signal(name, { timeout: 100 })))
      if (await both.catch(() => run.step('remind', () => false))) return run.signal('end').then(() => 'signed')
    }
    await run.step('escalate', () => {})
    return run.signal('end').then(() => 'escalated')
  })
  writeAs(stage, version)
  const run = await stage.start(stage.open(), contract)
  const first = stage.open(contract)
  for (const name of ['legal', 'finance']) {
    await stage.tell(run.signal(name))
    await stage.world.pass(150)
  }
  await stage.replace(first, contract)
  await stage.tell(run.signal('end'))
  expect(await stage.result(run)).toBe(end)
})

test('a late signal that version 0.3.0 has stored still wins its wait in a replay', async () => {
  const offer = defineWorkflow('w', (run) => run.signal('go', { timeout: 100 }))
  const first = stage.open(offer)
  await stage.start(first, offer)
  const run = (await stage.replace(first)).workflow(offer).run('a')
  await stage.world.pass(500)
  writeAs(stage, '0.3.0')
  await stage.tell(run.signal('go', 'late'))
  stage.open(offer)
  expect(await stage.result(run)).toBe('late')
})

describe('in a run of 0.4.0', () => {
  const both = (run: WorkflowRun) => [run.signal('legal'), run.signal('finance')]

  test.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
    ['`Promise.allSettled`', (run) => Promise.allSettled(both(run))],
    ['`Promise.race`', (run) => Promise.race(both(run))],
    ['a wait that an async function returns', async (run) => run.signal('legal')],
  ])('%s that has lost a race leaves its signals to the next one', async (_, wait) => {
    const reminding = defineWorkflow('w', async (run) => {
      for (let round = 0; round < 5; round++) {
        if (await Promise.race([wait(run), run.sleep(100)])) return round
        await run.step('remind', stage.effect('remind', 100))
      }
      return 'expired'
    })
    const run = await begunBy(stage, '0.4.0', reminding)
    await stage.world.pass(350)
    for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, true))
    expect(await stage.result(run)).toBe(2)
  })

  test.each([
    ['yes', 'nobody', { yes: 1 }],
    ['no', 'nobody', { no: 1 }],
  ])(
    'of two async functions that have lost a race, the one for %s takes its signal, which counts as unread',
    async (sent, result, unread) => {
      const vote = defineWorkflow('w', async (run) => {
        const wait = async (name: string) => await run.signal(name)
        for (let round = 0; round < 3; round++) {
          const decision = await Promise.race([wait('yes'), wait('no'), run.sleep(100)])
          if (decision !== undefined) return decision
          await run.step('remind', stage.effect('remind', 100))
        }
        return 'nobody'
      })
      const run = await begunBy(stage, '0.4.0', vote)
      await stage.world.pass(150)
      await stage.tell(run.signal(sent, sent))
      expect([await stage.result(run), (await run.status())?.unread]).toEqual([result, unread])
    },
  )

  test('a wait that a newer one has replaced takes no signal after a scope is cancelled', async () => {
    const flow = defineWorkflow('w', async (run) => {
      const wait = async () => run.signal('go')
      await Promise.race([wait(), run.sleep(10)])
      await run.signal('go', { timeout: 10, otherwise: undefined })
      const part = run.scope((inner) => inner.sleep(1000))
      part.cancel()
      await part.catch(() => {})
      await run.step('work', stage.effect('work', 100))
      return run.signal('go', { timeout: 100, otherwise: 'lost' })
    })
    const run = await begunBy(stage, '0.4.0', flow)
    await stage.world.pass(50)
    await stage.tell(run.signal('go', 'got'))
    expect(await stage.result(run)).toBe('got')
  })

  test('a fresh history shows a signal that the loser of a race has taken, and gives it to no call', async () => {
    const flow = defineWorkflow('w', async (run, isFresh: boolean) => {
      if (isFresh) return run.signal('go', { timeout: 10, otherwise: 'once' })
      await Promise.race([(async () => await run.signal('go'))(), run.sleep(10)])
      await run.sleep(100)
      return run.continueAsNew(true)
    })
    const run = await begunBy(stage, '0.4.0', flow, false)
    await stage.world.pass(50)
    await stage.tell(run.signal('go', 'late'))
    expect([await stage.result(run), (await run.status())?.unread]).toEqual(['once', { go: 1 }])
    expect((await run.history())[1]).toMatchObject({ type: 'signal', name: 'go', value: 'late' })
  })

  test('a wait that has lost a race through `finally` takes no signal', async () => {
    const racing = defineWorkflow('w', async (run) => {
      await Promise.race([run.signal('answer').finally(() => {}), run.sleep(10)])
      await run.sleep(100)
      return run.signal('answer', { timeout: 10 }).finally(() => stage.done.push('end'))
    })
    const run = await begunBy(stage, '0.4.0', racing)
    await stage.world.pass(50)
    await stage.tell(run.signal('answer', 'yes'))
    expect([await stage.result(run), stage.done]).toEqual(['yes', ['end']])
  })
})
