/** Seventeen situations that users of other workflow systems ran into. */

import { beforeEach, expect, test } from 'vitest'
import {
  defineWorkflow,
  fixedDelay,
  type RunSummary,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { aborted, all, DAY, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test('1: a deploy that keeps the steps continues old runs, and frees the place of their key', async () => {
  const options = { key: () => 'ann', runs: { perKey: { concurrency: 1 } } }
  const code = (greeting: string) => async (run: WorkflowRun) => {
    await run.step('greet', stage.effect(`${greeting} ${run.id}`))
    await run.signal('go')
  }
  const [former, next] = [defineWorkflow('w', code('hi'), options), defineWorkflow('w', code('hello'), options)]
  const first = stage.open(former)
  for (const id of ['a', 'b']) await stage.start(first, former, undefined, id)
  const runs = (await stage.replace(first, next)).workflow(next)
  await stage.tell(runs.run('a').signal('go'))
  expect(await statesOf(runs.run('a'), runs.run('b'))).toEqual(['completed', 'waiting'])
  expect(stage.done).toEqual(['hi a', 'hello b'])
})

test('1: a run that no program can take is listed, counted and warned about', async () => {
  const versioned = (version: number) => defineWorkflow('w', (run) => run.sleep(1000), { version })
  const first = stage.open(versioned(2))
  await stage.start(first, versioned(2))
  const older = await stage.replace(first, versioned(1))
  await stage.world.pass(2000)
  expect(await all(older.workflows.list({ state: 'paused' }))).toMatchObject([{ error: { code: 'VERSION_SKEW' } }])
  expect(stage.warnings).toMatchObject([{ code: 'RUN_PAUSED', message: expect.stringContaining("run 'a'") }])
  const tool = await stage.replace(older)
  expect(await stage.tell(tool.workflows.summary())).toMatchObject([{ programs: 0, runs: { paused: 1 } }])
})

test('1: children and messages that no program takes are counted as queued runs', async () => {
  const child = defineWorkflow('child', async () => {})
  const parent = defineWorkflow('w', (run) => run.child(child))
  const troupe = stage.open(parent)
  await stage.start(troupe, parent)
  await stage.tell(troupe.queue(child.queue).send(undefined))
  const summary = async () => (await stage.tell(troupe.workflows.summary()))[0]
  expect(await summary()).toMatchObject({ workflow: 'child', programs: 0, runs: { queued: 2 } })
  stage.open(child)
  await stage.world.pass(1000)
  expect(await summary()).toMatchObject({ workflow: 'child', programs: 1, runs: { queued: 0, completed: 2 } })
})

test('2: code that asks for another step pauses the run with both names, and a fix continues it', async () => {
  const named = (name: string) =>
    defineWorkflow('w', async (run) => [await run.step(name, stage.effect(name)), await run.sleep(1000)][0])
  const first = stage.open(named('charge'))
  await stage.start(first, named('charge'))
  const second = await stage.replace(first, named('pay'))
  await stage.world.pass(2000)
  expect(await second.workflow('w').run('a').status()).toMatchObject({
    state: 'paused',
    error: { code: 'DIVERGED', message: expect.stringMatching(/has step 'charge', but the code asks for step 'pay'/) },
  })
  expect(stage.warnings).toMatchObject([{ code: 'RUN_PAUSED' }])
  const fixed = await stage.replace(second, named('charge'))
  expect([await stage.result(fixed.workflow('w').run('a')), stage.done]).toEqual(['charge', ['charge']])
})

test('3: a step that the end of its program interrupts has not failed, and the next program makes it', async () => {
  const stepping = (work: Parameters<WorkflowRun['step']>[1]) =>
    defineWorkflow('w', (run) => run.step('call', work, { maxAttempts: 1 }))
  const first = stage.open(stepping(aborted))
  await stage.start(first, stepping(aborted))
  const second = await stage.replace(
    first,
    stepping(({ attempt }) => attempt),
  )
  expect(await stage.result(second.workflow('w').run('a'))).toBe(1)
})

test('3: an outage of the cluster is no result of a step', async () => {
  let calls = 0
  const work = (): number => {
    if (++calls < 5) throw new TroupeError('NO_QUORUM', 'there is no leader')
    return calls
  }
  const run = await stage.run(defineWorkflow('w', (run) => run.step('call', work, { maxAttempts: 1 })))
  expect(await stage.result(run)).toBe(5)
})

test('4: parallel steps are replayed by their names, in whichever order they begin', async () => {
  const ordered = (names: string[]) =>
    defineWorkflow('w', async (run) => {
      const pairs = names.map(async (name) => [name, await run.step(name, stage.effect(name, name.length))])
      const results = Object.fromEntries(await Promise.all(pairs))
      await run.sleep(1000)
      return results
    })
  const first = stage.open(ordered(['ccc', 'a', 'bb']))
  await stage.start(first, ordered([]))
  await stage.world.pass(100)
  const second = await stage.replace(first, ordered(['bb', 'ccc', 'a']))
  expect(await stage.result(second.workflow('w').run('a'))).toEqual({ a: 'a', bb: 'bb', ccc: 'ccc' })
  expect(stage.done).toEqual(['a', 'bb', 'ccc'])
})

test('5: a signal that has won a race wins it at each replay, although the sleep needs fewer microtasks', async () => {
  const racing = defineWorkflow('w', async (run) => {
    const slowly = async (): Promise<string> => {
      await run.signal('go')
      for (let left = 50; left > 0; left--) await Promise.resolve()
      return 'signal'
    }
    const winner = await Promise.race([run.sleep(100).then(() => 'sleep'), slowly()])
    await run.step(winner, stage.effect(winner))
    await run.sleep(1000)
    return winner
  })
  const first = stage.open(racing)
  await stage.tell((await stage.start(first, racing)).signal('go'))
  await stage.world.pass(500)
  const run = (await stage.replace(first, racing)).workflow(racing).run('a')
  expect([await stage.result(run), stage.done]).toEqual(['signal', ['signal']])
})

test('6: each call of a step in a loop has its own result and its own idempotency key', async () => {
  const looping = defineWorkflow('w', async (run) => {
    const keys: string[] = []
    for (const at of [0, 1, 2]) keys.push(await run.step('same', ({ idempotencyKey }) => `${at} ${idempotencyKey}`))
    return keys.map((key) => key.split(' '))
  })
  const results = await stage.result(await stage.run(looping))
  expect([results.map(([at]) => at), new Set(results.map(([, key]) => key)).size]).toEqual([['0', '1', '2'], 3])
})

test('7: the first run and a replay see the same error, with its class, name, code and fields', async () => {
  class PaymentError extends Error {}
  class Declined extends PaymentError {
    override readonly name = 'Declined'
    readonly code = 'E_CARD'
    readonly card = { last: '4242' }
  }
  const seen: unknown[] = []
  const decline = (): Promise<never> => Promise.reject(new Declined('no funds', { cause: new RangeError('limit') }))
  const code = async (run: WorkflowRun): Promise<void> => {
    const error: Declined = await run.step('pay', decline, { maxAttempts: 1 }).catch((thrown) => thrown)
    seen.push([error instanceof PaymentError, error.name, error.message, error.code, error.card, String(error.cause)])
    await run.sleep(1000)
  }
  const paying = defineWorkflow('w', code, { errors: [PaymentError] })
  const first = stage.open(paying)
  await stage.start(first, paying)
  await stage.result((await stage.replace(first, paying)).workflow(paying).run('a'))
  const expected = [true, 'Declined', 'no funds', 'E_CARD', { last: '4242' }, 'RangeError: limit']
  expect(seen).toEqual([expected, expected])
})

test('8: after an end between two attempts, a step goes on at its time with its remaining attempts', async () => {
  const attempts: number[][] = []
  const work = ({ attempt }: { attempt: number }): never => {
    attempts.push([attempt, Math.round(stage.world.time.now() / 1000)])
    throw new Error(`attempt ${attempt}`)
  }
  const trying = defineWorkflow('w', (run) => run.step('try', work, { maxAttempts: 3, retry: fixedDelay(10_000) }))
  const first = stage.open(trying)
  await stage.start(first, trying)
  await stage.world.pass(15_000)
  await expect(stage.result((await stage.replace(first, trying)).workflow(trying).run('a'))).rejects.toThrow(
    'attempt 3',
  )
  expect(attempts.map(String)).toEqual(['1,0', '2,10', '3,20'])
})

test('9: signals that come before the run waits for them are kept in their order', async () => {
  const late = defineWorkflow('w', async (run) => {
    await run.step('slow', stage.effect('slow', 1000))
    return [await run.signal('n', { timeout: 0 }), await run.signal('n', { timeout: 0 })]
  })
  const run = await stage.run(late)
  await stage.tell(Promise.all([run.signal('n', 1), run.signal('n', 2)]))
  expect(await stage.result(run)).toEqual([1, 2])
})

test.each(['the owner', 'another program'])(
  '10: a signal through %s wakes a run that is falling asleep',
  async (via) => {
    const waiting = defineWorkflow('w', async (run) => [await run.step('ask', () => 1), await run.signal('answer')][1])
    const runner = stage.open(waiting)
    stage.around = (commit) => stage.world.sleep(4).then(commit)
    const answers = Array.from({ length: 40 }, async (_, at) => {
      const { id } = await runner.workflow(waiting).start()
      await stage.world.sleep(at / 4)
      // A Troupe without the workflow has not met the owner yet, and so writes its first signals itself.
      const sender = via === 'the owner' ? runner : stage.open()
      await sender.workflow(waiting).run(id).signal('answer', at)
      return runner.workflow(waiting).run(id).result({ timeout: 1000 })
    })
    expect(await stage.world.until(Promise.all(answers))).toEqual([...answers.keys()])
  },
)

test('11: two calls that start and signal a run together start it once, and lose no signal', async () => {
  const hooked = defineWorkflow('w', async (run) => {
    await run.step('begin', stage.effect('begin'))
    return new Set([await run.signal('hook'), await run.signal('hook')])
  })
  const [one, other] = [stage.open(hooked).workflow(hooked), stage.open().workflow(hooked)]
  await stage.tell(Promise.all([one, other].map((each, at) => each.startAndSignal('a', undefined, 'hook', at))))
  expect([await stage.result(one.run('a')), stage.done]).toEqual([new Set([0, 1]), ['begin']])
})

test('12: a run warns at 12,500 steps and stops at 50,000, and each step costs the same', {
  tags: 'long',
}, async () => {
  const bytes: number[] = []
  stage.around = (commit, effects) => {
    bytes.push(effects.reduce((sum, effect) => sum + (effect.type === 'set' ? effect.value.length : 0), 0))
    return commit()
  }
  const endless = defineWorkflow('w', async (run) => {
    await run.step(...stage.undoable('first'))
    for (;;) await run.step('again', () => {})
  })
  const run = await stage.run(endless)
  while ((await run.status())?.state === 'running') await stage.world.pass(1)
  expect(await run.status()).toMatchObject({ state: 'stuck', steps: 50_000, error: { code: 'TOO_LARGE' } })
  expect(stage.warnings).toMatchObject([
    { code: 'RUN_LONG', message: expect.stringMatching(/12500 steps.*continueAsNew/) },
    { code: 'RUN_STUCK' },
  ])
  expect(Math.max(...bytes.slice(-1000))).toBeLessThan(Math.max(...bytes.slice(0, 1000)) + 500)
  await stage.tell(run.cancel())
  await expect(stage.result(run)).rejects.toMatchObject({ code: 'CANCELLED' })
  expect(stage.done).toEqual(['first', 'undo first'])
})

test('13: a cancelled run undoes its finished steps in reverse order, durably, and ends as cancelled', async () => {
  const moving = (undo: () => unknown) =>
    defineWorkflow('w', async (run) => {
      await run.step('debit', () => 7, { undo })
      await run.step('credit', () => 8, { undo: (amount) => stage.done.push(`undo credit of ${amount}`) })
      await run.sleep(DAY)
      await run.step(...stage.undoable('notify'))
    })
  const first = stage.open(moving(never))
  await stage.tell((await stage.start(first, moving(never))).cancel())
  const run = (await stage.replace(first, moving(stage.effect('undo debit')))).workflow('w').run('a')
  expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['undo credit of 8', 'undo debit']])
})

test('14: a cancellation outlasts a replay and a `catch`, and no fresh history follows it', async () => {
  const stubborn = (pause: () => unknown) =>
    defineWorkflow('w', async (run) => {
      await run.step('begin', stage.effect('begin'))
      await run.sleep(DAY).catch(() => run.step('clean up', pause, { uncancellable: true }))
      return run.continueAsNew(undefined)
    })
  const first = stage.open(stubborn(never))
  await stage.tell((await stage.start(first, stubborn(never))).cancel())
  const run = (await stage.replace(first, stubborn(stage.effect('clean up')))).workflow('w').run('a')
  expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['begin', 'clean up']])
  expect((await run.history()).filter(({ type }) => type === 'failed')).toEqual([])
})

test('15: each way in which a child ends tells its parent once', async () => {
  const input = { '~standard': { version: 1, vendor: 'test', validate: checkWay } } as const
  function checkWay(value: unknown): { value: string } | { issues: { message: string }[] } {
    return value === 'invalid' ? { issues: [{ message: 'no such way' }] } : { value: String(value) }
  }
  const code = async (run: WorkflowRun, way: unknown) => (way === 'throws' ? failing('bad')() : run.sleep(DAY))
  const child = defineWorkflow('child', code, { timeout: 1000, runs: { concurrency: 1 }, input })
  const ways = ['throws', 'late', 'late in line', 'cancelled', 'killed', 'invalid']
  const parent = defineWorkflow('parent', (run) =>
    Promise.all(ways.map((id) => run.child(child, id, { id }).catch((error) => error.code ?? error.message))),
  )
  const troupe = stage.open(parent, child)
  const run = await stage.start(troupe, parent)
  await stage.tell(troupe.workflow(child).run('cancelled').cancel())
  await stage.tell(troupe.workflow(child).run('killed').kill())
  expect(await stage.result(run)).toEqual(['bad', 'TIMEOUT', 'TIMEOUT', 'CANCELLED', 'CANCELLED', 'VALIDATION'])
  expect((await run.history()).filter(({ type }) => type === 'failed')).toHaveLength(ways.length)
})

test('15: the cancellation of a parent reaches its children unless they are detached', async () => {
  const child = defineWorkflow('child', (run) => run.step(...stage.undoable(run.id)).then(() => run.sleep(DAY)))
  const parent = defineWorkflow('parent', async (run) => {
    await run.step(...stage.undoable('parent'))
    await run.detach(child, undefined, { id: 'free' })
    await run.child(child, undefined, { id: 'bound' })
  })
  const troupe = stage.open(parent, child)
  const run = await stage.start(troupe, parent)
  await stage.tell(run.cancel())
  const children = ['bound', 'free'].map((id) => troupe.workflow(child).run(id))
  expect(await statesOf(run, ...children)).toEqual(['cancelled', 'cancelled', 'waiting'])
  expect(stage.done.slice(3)).toEqual(['undo bound', 'undo parent'])
})

test('16: a parent that waits for its children holds no place for steps', async () => {
  const code = async (run: WorkflowRun, depth: number): Promise<number> => {
    await run.step('work', stage.effect('work', 10))
    if (depth === 0) return 1
    const sizes = await Promise.all([run.child(tree, depth - 1), run.child(tree, depth - 1)])
    return 1 + sizes[0] + sizes[1]
  }
  const tree = defineWorkflow<number, number>('tree', code, { steps: { concurrency: 1 } })
  expect(await stage.result(await stage.run(tree, 2))).toBe(7)
})

test('16: a run that waits for a signal keeps its place among the runs', async () => {
  const hooked = defineWorkflow('w', (run) => run.signal('hook'), { runs: { concurrency: 1 } })
  const troupe = stage.open(hooked)
  const [one, other] = [await stage.start(troupe, hooked), await stage.start(troupe, hooked, undefined, 'b')]
  await stage.tell(other.signal('hook'))
  expect(await statesOf(one, other)).toEqual(['waiting', 'queued'])
  await stage.tell(one.signal('hook'))
  expect(await statesOf(one, other)).toEqual(['completed', 'completed'])
})

test('17: a watch shows each change of state, with the last error', async () => {
  const saga = defineWorkflow('w', async (run) => {
    await run.step('hold', () => {}, { undo: failing('cannot release'), retry: () => 'reject' })
    await run.step('pay', ({ attempt }) => failing(`declined ${attempt}`)(), { maxAttempts: 2 })
  })
  const troupe = stage.open(saga)
  const seen: RunSummary[] = []
  const watch = async (): Promise<void> => {
    for await (const run of troupe.workflows.watch({ workflow: 'w' }))
      if (seen.push(run) && run.state === 'stuck') return
  }
  const watching = watch()
  await stage.start(troupe, saga)
  await stage.world.until(watching)
  expect(seen.map(({ state, error }) => `${state} ${error?.message}`)).toEqual([
    'running undefined',
    'waiting declined 1',
    'running declined 1',
    'running declined 2',
    'stuck cannot release',
  ])
})
