/** Runs over time: how they start, are listed, outlast deploys, and expire. */

import { beforeEach, expect, test } from 'vitest'
import type { Predecessor } from '../../../../src/api/data/hot-reload.ts'
import { mailOf, PLACEMENT } from '../../../../src/api/workflow/history/mail.ts'
import {
  defineMap,
  defineWorkflow,
  type RunListOptions,
  type RunSummary,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { all, DAY, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test('a schedule starts a run each time, whose id names the schedule', async () => {
  const report = defineWorkflow('report', (run, title: string) => run.step('write', stage.effect(`${title} ${run.id}`)))
  await stage.open(report).schedule(report.queue, 'often', { every: 1000 }, { value: 'sales' })
  await stage.world.pass(3500)
  expect(stage.done).toEqual(Array(3).fill(expect.stringMatching(/^sales .*often/)))
})

test('a message whose key is the id of a run with another input becomes a dead letter', async () => {
  const echo = defineWorkflow('echo', async (_, word: string) => word)
  const starts = stage.open(echo).queue(echo.queue)
  for (const word of ['one', 'one', 'two']) await stage.tell(starts.send(word, { key: 'a' }))
  expect(await all(starts.deadLetters())).toMatchObject([{ value: 'two' }])
})

test('an id is free again after its run has expired, and the new run gets nothing of the former one', async () => {
  const code = async (run: WorkflowRun, wait: number) => [
    await run.step('key', ({ idempotencyKey }) => idempotencyKey),
    await run.signal('word', { timeout: wait }),
  ]
  const brief = defineWorkflow('w', code, { retention: 100 })
  const troupe = stage.open(brief)
  const run = await stage.start(troupe, brief, 1000)
  await stage.tell(run.signal('word', 'one', { deduplicate: 'same' }))
  const [key] = await stage.result(run)
  await stage.world.pass(200)
  await expect(stage.result(run)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await stage.start(troupe, brief, 5000)
  await stage.world.pass(2000)
  await stage.tell(run.signal('word', 'two', { deduplicate: 'same' }))
  expect(await stage.result(run)).toEqual([expect.not.stringContaining(String(key)), 'two'])
})

test('nothing is left of finished runs after `retention`: no page, index, gate or alarm', async () => {
  const limit = { concurrency: 1, perKey: { concurrency: 1 } }
  const code = async (run: WorkflowRun, round: number) => {
    await run.step('large', () => 'x'.repeat(5000))
    await run.step('last', () => {})
    return round === 0 ? run.continueAsNew(1) : run.signal('end', { timeout: 1000 * DAY })
  }
  const brief = defineWorkflow('w', code, { retention: 1000, key: () => 'k', runs: limit, steps: limit })
  const troupe = stage.open(brief)
  const [a, b, c] = [
    await stage.start(troupe, brief, 0),
    await stage.start(troupe, brief, 0, 'b'),
    await stage.start(troupe, brief, 0, 'c'),
  ]
  const fork = await stage.tell(a.fork({ from: 'last' }))
  await stage.tell(Promise.all([c.cancel(), a.signal('end')]))
  await stage.tell(Promise.all([b.kill(), fork.signal('end')]))
  const tool = await stage.replace(troupe)
  await stage.world.pass(DAY)
  await stage.replace(stage.open(), brief)
  const maps = ['run/w', 'page', 'index', 'gate', 'line'].map((name) =>
    defineMap(`troupe/workflow/${name}`, { placement: PLACEMENT }),
  )
  expect((await Promise.all(maps.map((map) => all(tool.map(map).scan())))).flat()).toEqual([])
  expect(await tool.queue(mailOf('w')).stats()).toMatchObject({ waiting: 0, delayed: 0, leased: 0, dead: 0 })
})

test('a sleep that is longer than `retention` ends at its time, and its run is not woken before', async () => {
  let replays = 0
  const long = defineWorkflow(
    'w',
    (run) => {
      replays++
      return run.sleep(DAY + 5000)
    },
    { retention: 10_000 },
  )
  const first = stage.open(long)
  await stage.start(first, long)
  const tool = await stage.replace(first)
  await stage.world.pass(DAY)
  const run = (await stage.replace(tool, long)).workflow(long).run('a')
  await stage.world.pass(4000)
  expect([await statesOf(run), replays]).toEqual([['waiting'], 1])
  await stage.world.pass(1100)
  expect(await statesOf(run)).toEqual(['completed'])
})

test('more waiting runs than stay in memory all go on', { tags: 'long' }, async () => {
  const waiting = defineWorkflow('w', async (run) => [await run.step('a', () => 1), await run.signal('go')].length)
  const runs = stage.open(waiting).workflow(waiting)
  const started = await stage.tell(Promise.all(Array.from({ length: 2100 }, () => runs.start())))
  await stage.tell(Promise.all(started.map((run) => run.signal('go'))))
  expect(new Set(await statesOf(...started))).toEqual(new Set(['completed']))
})

const IDS = ['a', 'a b', 'ab', 'b/c', 'é', '😀']

test('lists select by workflow, state and time, and their pages yield each run once', async () => {
  const flows = ['w', 'w.x'].map((name) => defineWorkflow(name, async (run) => run.id < 'b' && run.signal('never')))
  const troupe = stage.open(...flows)
  const startAll = (ids: string[]) =>
    stage.tell(Promise.all(flows.flatMap((each) => ids.map((id) => troupe.workflow(each).start(undefined, { id })))))
  await startAll(IDS)
  const time = Math.floor(stage.world.time.wallTime())
  await startAll(['later'])
  const listed = async (options: RunListOptions) => (await all(troupe.workflows.list(options))).map(({ id }) => id)
  expect(await listed({ workflow: 'w' })).toEqual(['later', ...IDS.toReversed()])
  expect(await listed({ workflow: 'w', state: ['waiting', 'paused'] })).toEqual(['ab', 'a b', 'a'])
  expect([await listed({ from: time }), (await listed({ until: time })).length]).toEqual([['later', 'later'], 12])
  expect([await listed({ from: time, until: time }), await listed({ limit: 0 }), await listed({ state: [] })]).toEqual([
    [],
    [],
    [],
  ])
  const paged: RunSummary[] = []
  for (let known = -1; known < paged.length;) {
    known = paged.length
    const after = paged.at(-1)
    paged.push(...(await all(troupe.workflows.list({ limit: 3, ...(after && { after }) }))))
  }
  expect(paged).toEqual(await all(troupe.workflows.list()))
})

test('a watch yields only its workflow and its states, and no expiry', async () => {
  const flows = ['w', 'w.x'].map((name) => defineWorkflow(name, (run) => run.sleep(10), { retention: 10 }))
  const [troupe, watcher] = [stage.open(...flows), stage.open()]
  const changes = watcher.workflows.watch({ workflow: 'w', state: 'completed' })[Symbol.asyncIterator]()
  const watched = Promise.all([changes.next(), changes.next()])
  for (const flow of flows) await stage.start(troupe, flow)
  await stage.world.pass(1000)
  await stage.tell(troupe.workflow('w').start(undefined, { id: 'b' }))
  expect(await stage.world.until(watched)).toMatchObject(
    ['a', 'b'].map((id) => ({ value: { workflow: 'w', id, state: 'completed' } })),
  )
})

const versioned = (version: number) =>
  defineWorkflow(
    'w',
    async (run) => {
      await run.step(run.version === 1 ? 'old' : 'new', () => {})
      await run.signal('go')
      return `${run.version} in ${version}`
    },
    { version },
  )

test('old and new programs side by side end all runs, and none of a newer version in an older program', async () => {
  const older = stage.open(versioned(1))
  const startSome = (name: string) =>
    Promise.all('abcdefgh'.split('').map((id) => older.workflow('w').start(undefined, { id: name + id })))
  const runs = await stage.tell(startSome('early '))
  stage.open(versioned(2))
  await stage.world.pass(8000)
  runs.push(...(await stage.tell(startSome('late '))))
  await stage.tell(Promise.all(runs.map((run) => run.signal('go'))))
  const results = await stage.world.until(Promise.all(runs.map((run) => run.result())))
  expect(new Set(results)).toEqual(new Set(['1 in 1', '1 in 2', '2 in 2']))
})

test('runs that an older program has paused go on when a newer one starts beside it', async () => {
  const newer = stage.open(versioned(2))
  for (const id of 'abcdefgh') await stage.start(newer, versioned(2), undefined, id)
  const older = await stage.replace(newer, versioned(1))
  const runs = 'abcdefgh'.split('').map((id) => older.workflow('w').run(id))
  await stage.tell(Promise.all(runs.map((run) => run.signal('go'))))
  expect(new Set(await statesOf(...runs))).toEqual(new Set(['paused']))
  stage.open(versioned(2))
  await stage.world.pass(10_000)
  expect(new Set(await statesOf(...runs))).toEqual(new Set(['completed']))
})

const twoSteps = (program: string) =>
  defineWorkflow('w', async (run) => {
    for (const name of ['a', 'b']) await run.step(name, stage.effect(`${name} in ${program}`, 2000))
  })

test.each(['beside it', 'after it'])(
  'a drain finishes the step under way, and leaves the next to a program %s',
  async (when) => {
    const first = stage.open(twoSteps('first'))
    await stage.start(first, twoSteps('first'))
    const beside = when === 'beside it' ? stage.open(twoSteps('second')) : undefined
    await stage.tell(first.drain())
    await stage.result((beside ?? stage.open(twoSteps('second'))).workflow('w').run('a'))
    expect(stage.done).toEqual(['a in first', 'b in second'])
  },
)

test('a drain that runs out of time aborts the step with a reason that names its run', async () => {
  const reasons: unknown[] = []
  const hanging = defineWorkflow('w', (run) =>
    run.step('hang', ({ signal }) => {
      signal.addEventListener('abort', () => reasons.push(signal.reason))
      return never()
    }),
  )
  const troupe = stage.open(hanging)
  await stage.start(troupe, hanging)
  await stage.tell(troupe.drain({ timeout: 100 }))
  expect(reasons[0]).toMatchObject({ code: 'LEASE_LOST', message: expect.stringContaining("run 'a' of workflow 'w'") })
})

test('after a hot reload, a run goes on with the new code, also for the handles of the former module', async () => {
  const troupes = new Set<Predecessor>()
  const run = await stage.start(stage.world.openWith({ troupes }, twoSteps('first')), twoSteps('first'))
  stage.world.openWith({ troupes }, twoSteps('second'))
  await stage.result(run)
  expect(stage.done).toEqual(['a in first', 'b in second'])
})

test('namespaces share no run, child or limit', async () => {
  const child = defineWorkflow('child', (run) => run.signal('word'), { runs: { concurrency: 1 } })
  const parent = defineWorkflow('w', (run) => run.child(child, undefined, { id: 'c' }))
  const programs = ['one', 'two'].map((namespace) => stage.world.openWith({ namespace }, parent, child))
  const runs = []
  for (const troupe of programs) runs.push(await stage.start(troupe, parent))
  for (const [at, troupe] of [...programs.entries()].toReversed())
    await stage.tell(troupe.workflow(child).run('c').signal('word', at))
  expect(await stage.world.until(Promise.all(runs.map((run) => run.result())))).toEqual([0, 1])
  expect(await all(stage.open().workflows.list())).toEqual([])
})
