/** A loser has no effect, and the history says what became of it. */

import { beforeEach, describe, expect, test } from 'vitest'
import {
  defineMap,
  defineQueue,
  defineWorkflow,
  fixedDelay,
  type RunHandle,
  type StepContext,
  type Troupe,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { replayRuns } from '../../../../src/entry/simulation.ts'
import { aborted, all, DAY, failing, never, Stage, statesOf, writes } from './stage.ts'

const stock = defineMap<number>('stock')
const parcels = defineQueue<string>('parcels')
let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const ship =
  (name: string, duration: number) =>
  async ({ set, emit }: StepContext): Promise<string> => {
    await stage.world.sleep(duration)
    set(stock, name, 1)
    emit(parcels, name)
    return name
  }

async function effectsOf(troupe: Troupe): Promise<unknown[]> {
  const [keys, messages] = [await all(troupe.map(stock).scan()), await all(troupe.queue(parcels).peek())]
  return [keys.map(({ key }) => key), messages.map(({ value }) => value)]
}

async function linesOf(run: Pick<RunHandle, 'history'>): Promise<string[]> {
  const events = (await run.history()).filter(({ type }) => type !== 'start' && type !== 'end')
  return events.map(({ type, kind, name, attempt, losers }) =>
    [type, kind, name, attempt, losers?.join('+')].filter((part) => part !== undefined).join(' '),
  )
}

describe('a cancelled step without an `undo` commits nothing', () => {
  const parts: Record<string, (run: WorkflowRun) => Promise<unknown>> = {
    'a race': (run) => run.race({ north: run.step('north', ship('north', 500)), late: run.sleep(100) }),
    'a function in a race': (run) =>
      run.race({ north: (run) => run.step('north', ship('north', 500)), late: run.sleep(100) }),
    'a scope': (run) => {
      const scope = run.scope((run) => run.step('north', ship('north', 500)))
      return run.sleep(100).then(scope.cancel)
    },
  }

  test.each(Object.keys(parts))('in %s', async (name) => {
    const flow = defineWorkflow('w', async (run) => [await parts[name]?.(run), await run.sleep(1000)].length)
    const troupe = stage.open(flow)
    await stage.result(await stage.start(troupe, flow))
    expect(await effectsOf(troupe)).toEqual([[], []])
  })

  test('in a cancelled run, whereas an uncancellable one commits', async () => {
    const flow = defineWorkflow('w', (run) =>
      Promise.all([run.step('a', ship('a', 500)), run.step('b', ship('b', 500), { uncancellable: true })]),
    )
    const troupe = stage.open(flow)
    await stage.tell((await stage.start(troupe, flow)).cancel())
    await stage.world.pass(1000)
    expect(await effectsOf(troupe)).toEqual([['b'], ['b']])
  })

  test('if it ends at the same moment as the winner', async () => {
    const flow = defineWorkflow('w', async (run) => {
      const { name } = await run.race({ a: run.step('a', ship('a', 50)), b: run.step('b', ship('b', 50)) })
      return run.sleep(1000).then(() => name)
    })
    const troupe = stage.open(flow)
    const winner = await stage.result(await stage.start(troupe, flow))
    expect(await effectsOf(troupe)).toEqual([[winner], [winner]])
  })

  test.each([90, 99, 100, 101, 110])('if it ends after %i ms, and commits are slow, unless it wins', async (time) => {
    const flow = defineWorkflow('w', async (run) => {
      const { name } = await run.race({ a: run.step('a', ship('a', time - 30)), late: run.sleep(100) })
      return run.sleep(1000).then(() => name)
    })
    const troupe = stage.open(flow)
    stage.around = (commit) => stage.world.sleep(30).then(commit)
    const run = await stage.start(troupe, flow)
    void run.signal('noise')
    await stage.world.pass(55)
    void run.signal('noise')
    const due = (await stage.result(run)) === 'a' ? ['a'] : []
    expect(await effectsOf(troupe)).toEqual([due, due])
  })

  test('and does not run again after a crash', async () => {
    const flow = defineWorkflow('w', async (run) => {
      await run.race({ deaf: run.step('deaf', () => stage.effect('began')().then(never)), late: run.sleep(100) })
      await run.signal('end')
    })
    const first = stage.open(flow)
    await stage.start(first, flow)
    await stage.world.pass(200)
    const next = await stage.replace(first, flow)
    await stage.world.pass(30_000)
    expect(stage.done).toEqual(['began'])
    expect(await linesOf(next.workflow(flow).run('a'))).toContain('cancelled step deaf 1')
  })
})

test('a loop of short sleeps does not keep a step from its commit', async () => {
  const flow = defineWorkflow('w', async (run) => {
    let isDone = false
    void run.step('a', ship('a', 50)).then(() => (isDone = true))
    while (!isDone) await run.sleep(1)
  })
  stage.around = (commit) => stage.world.sleep(5).then(commit)
  expect(await stage.result(await stage.run(flow))).toBeUndefined()
})

describe('a step with an `undo` that finishes late', () => {
  let mayUndo = false
  const book = (run: WorkflowRun<Record<string, unknown>, never>, result: unknown = 'seat') =>
    run.step('book', (context) => ship('seat', 30_000)(context).then(() => result), {
      undo: async (value, context) => {
        if (!mayUndo) await never()
        context.delete(stock, 'seat')
        stage.done.push(`undo ${String(value).slice(0, 4)} of ${run.id}`)
      },
    })
  const lose = (run: WorkflowRun<Record<string, unknown>, number>, result?: unknown) =>
    run.race({ book: (run) => book(run, result), late: run.sleep(100) })
  const codes: Record<string, (run: WorkflowRun<Record<string, unknown>, number>, round: number) => Promise<unknown>> =
    {
      'has ended': (run) => lose(run),
      'goes on': (run) => {
        const own = run.sleep(25_000).then(() => run.step('own', stage.effect('own')))
        return Promise.all([lose(run), own, run.signal('end')])
      },
      'has continued as new': (run, round) =>
        round === 0 ? lose(run).then(() => run.continueAsNew(1)) : run.signal('end'),
      'has a large result': (run) => lose(run, 'seat'.repeat(300_000)),
    }

  test.each(Object.keys(codes))('is undone after a crash if its run %s', async (name) => {
    mayUndo = false
    const flow = defineWorkflow('w', async (run: WorkflowRun<Record<string, unknown>, number>, round: number) =>
      codes[name]?.(run, round),
    )
    const first = stage.open(flow)
    const run = await stage.start(first, flow, 0)
    await stage.world.pass(25_500)
    if (name === 'has ended') await stage.tell(run.delete())
    await stage.world.pass(10_000)
    expect(await effectsOf(first)).toEqual([['seat'], ['seat']])
    mayUndo = true
    const next = await stage.replace(first, flow)
    await stage.world.pass(30_000)
    expect(stage.done).toEqual([...(name === 'goes on' ? ['own'] : []), 'undo seat of a'])
    expect(await effectsOf(next)).toEqual([[], ['seat']])
  })

  test('commits its writes in the commit of its debt, which repeats nothing else of its run', async () => {
    mayUndo = true
    const child = defineWorkflow('child', (run) => run.step('child', stage.effect('child')).then(() => run.sleep(DAY)))
    const flow = defineWorkflow(
      'w',
      async (run) => {
        await run.step(...stage.undoable('first'))
        void run.child(child)
        await book(run).catch(() => run.step('tidy', stage.effect('tidy'), { uncancellable: true }))
      },
      { runs: { concurrency: 1 }, steps: { concurrency: 2 }, timeout: 5000 },
    )
    const troupe = stage.open(flow, child)
    const commits: boolean[] = []
    stage.around = (commit, effects) => {
      if (writes(effects, 'seat')) commits.push(effects.some((each) => 'key' in each && each.key.startsWith('a/undo-')))
      return commit()
    }
    await stage.tell(troupe.workflow(flow).start(undefined, { id: 'a', labels: { customer: 'ann' } }))
    await stage.world.pass(40_000)
    expect([commits, stage.done]).toEqual([[true], ['first', 'child', 'tidy', 'undo first', 'undo seat of a']])
    const runs = await all(troupe.workflows.list({ workflow: 'w', labels: { customer: 'ann' } }))
    expect(runs.map(({ state }) => state).sort()).toEqual(['cancelled', 'failed'])
    expect(await replayRuns(troupe, [flow])).toMatchObject({ ok: true, replayed: 2 })
  })
})

describe('a race waits', () => {
  const offer = defineWorkflow('offer', async (run) => {
    await run.step('hold', stage.effect('hold'), { undo: stage.effect('release', 1500) })
    await run.signal('paid')
  })
  const sale = defineWorkflow('sale', async (run) => {
    await run.race({ paid: run.child(offer), late: run.signal('late') })
    await run.step('book', stage.effect('book'))
  })

  test('until a losing child is undone', async () => {
    const run = await stage.start(stage.open(sale, offer), sale)
    await stage.tell(run.signal('late'))
    await stage.result(run)
    expect(stage.done).toEqual(['hold', 'release', 'book'])
    expect(await linesOf(run)).toContain('cancelled child offer')
  })

  test('also while no program executes that child', async () => {
    const worker = stage.open(offer)
    const run = await stage.start(stage.open(sale), sale)
    await stage.world.pass(1000)
    await stage.world.until(worker.close())
    await stage.tell(run.signal('late'))
    await stage.world.pass(60_000)
    stage.open(offer)
    await stage.result(run)
    expect(stage.done).toEqual(['hold', 'release', 'book'])
  })

  test('until a step is undone that had finished before the race', async () => {
    const flow = defineWorkflow('w', async (run) => {
      const [a, b] = [run.step(...stage.undoable('a')), run.step(...stage.undoable('b'))]
      await run.sleep(100)
      await run.race({ a, b })
      await run.step('next', stage.effect('next'))
    })
    await stage.result(await stage.run(flow))
    expect(stage.done).toEqual(['a', 'b', 'undo b', 'next'])
  })

  test('until the loser of an inner race is undone', async () => {
    const flow = defineWorkflow('w', async (run) => {
      const hold = (run: WorkflowRun<Record<string, unknown>, never>) =>
        run.step('hold', () => {}, { undo: stage.effect('release', 500) }).then(() => run.signal('paid'))
      await run.race({ inner: (run) => run.race({ hold, late: run.sleep(100) }), late: run.sleep(200) })
      await run.step('next', stage.effect('next'))
    })
    await stage.result(await stage.run(flow))
    expect(stage.done).toEqual(['release', 'next'])
  })
})

test.each([0, 1000])('the history marks a race, and the attempts of its losers, %i ms before its end', async (rest) => {
  const flow = defineWorkflow('w', async (run) => {
    await run.race({
      polite: run.step('polite', aborted),
      deaf: run.step('deaf', stage.effect('deaf', 500)),
      resting: run.step('resting', failing('no'), { retry: fixedDelay(DAY) }),
      late: run.sleep(100),
    })
    await run.race({ unborn: run.step('unborn', stage.effect('unborn')), now: () => 1 })
    if (rest > 0) await run.sleep(rest)
  })
  const run = await stage.run(flow)
  await stage.result(run)
  expect((await linesOf(run)).filter((line) => !line.includes('sleep')).sort()).toEqual([
    'cancelled step deaf 1',
    'cancelled step polite 1',
    'cancelled step resting 1',
    'cancelled step unborn',
    'race late polite+deaf+resting',
    'race now unborn',
    'retry step resting 1',
  ])
})

test('a loser that has only waited for its slot has no attempt, also after a crash', async () => {
  const flow = defineWorkflow(
    'w',
    async (run) => {
      void run.step('busy', never)
      await run.race({ queued: run.step('queued', stage.effect('queued')), late: run.signal('late') })
    },
    { steps: { concurrency: 1 } },
  )
  const first = stage.open(flow)
  await stage.start(first, flow)
  const run = (await stage.replace(first, flow)).workflow(flow).run('a')
  await stage.world.pass(30_000)
  await stage.tell(run.signal('late'))
  await stage.result(run)
  expect(await linesOf(run)).toContain('cancelled step queued')
})

test('a step that fails with the cancellation of another run has failed', async () => {
  const troupe = stage.open(
    defineWorkflow('other', (run) => run.sleep(DAY)),
    defineWorkflow('w', (run) => run.step('wait', () => other.result(), { maxAttempts: 1 })),
  )
  const other: RunHandle = await stage.tell(troupe.workflow('other').start(undefined))
  const run = await stage.tell(troupe.workflow('w').start(undefined))
  await stage.tell(other.cancel())
  expect([await statesOf(run), await linesOf(run)]).toEqual([['failed'], ['failed step wait 1']])
})
