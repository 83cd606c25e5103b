/** The limits of runs and steps, and the limits that steps meet. */

import { beforeEach, expect, test } from 'vitest'
import {
  defineMap,
  defineQueue,
  defineWorkflow,
  fixedDelay,
  type WorkflowOptions,
} from '../../../../src/entry/index.ts'
import { all, DAY, failing, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

/** Runs a step of 100 ms for each id in two programs. Returns each id with the tenth of a second in which it began. */
async function beginnings(options: WorkflowOptions<string>, ids: readonly string[]): Promise<string[]> {
  const { time } = stage.world
  let first: number | undefined
  const work = async (): Promise<number> => {
    first ??= time.now()
    const began = Math.round((time.now() - first) / 100)
    await stage.world.sleep(100)
    return began
  }
  const timed = defineWorkflow<string, string>(
    'w',
    async (run, id: string) => `${id} ${await run.step('work', work)}`,
    options,
  )
  const [troupe] = [stage.open(timed), stage.open(timed)]
  await stage.world.pass(1000)
  const runs = []
  for (const id of ids) runs.push(await stage.start(troupe, timed, id, id))
  return stage.world.until(Promise.all(runs.map((run) => run.result())))
}

const key = (id: string): string => id.charAt(0)

test.each(['runs', 'steps'])('the concurrency of %s holds for all programs, in the order of arrival', async (kind) => {
  expect(await beginnings({ [kind]: { concurrency: 2 } }, 'abcde'.split(''))).toEqual([
    'a 0',
    'b 0',
    'c 1',
    'd 1',
    'e 2',
  ])
})

test.each(['runs', 'steps'])('the rate of %s holds for all programs', async (kind) => {
  const rate = { limit: 2, per: 1000 }
  expect(await beginnings({ [kind]: { rate } }, 'abcd'.split(''))).toEqual(['a 0', 'b 0', 'c 10', 'd 10'])
})

test('a rate with `burst` spreads the runs over its period', async () => {
  const rate = { limit: 2, per: 1000, burst: 1 }
  expect(await beginnings({ runs: { rate } }, 'abc'.split(''))).toEqual(['a 0', 'b 5', 'c 10'])
})

test.each(['runs', 'steps'])('%s that wait for their key hold no common place', async (kind) => {
  const options = { key, [kind]: { concurrency: 2, perKey: { concurrency: 1 } } }
  expect(await beginnings(options, ['a1', 'a2', 'a3', 'b1'])).toEqual(['a1 0', 'a2 1', 'a3 2', 'b1 0'])
})

test('each key has its own rate', async () => {
  const options = { key, runs: { perKey: { rate: { limit: 1, per: 1000 } } } }
  expect(await beginnings(options, ['a1', 'a2', 'b1'])).toEqual(['a1 0', 'a2 10', 'b1 0'])
})

test.each(['runs', 'steps'])(
  'a run that is cancelled in the line of %s ends at once, and takes no place',
  async (kind) => {
    const slow = defineWorkflow('w', (run) => run.step(...stage.undoable(run.id, 100)), { [kind]: { concurrency: 1 } })
    const troupe = stage.open(slow)
    for (const id of 'abc') await stage.start(troupe, slow, undefined, id)
    await stage.tell(troupe.workflow(slow).run('b').cancel())
    expect(await statesOf(troupe.workflow(slow).run('b'))).toEqual(['cancelled'])
    await stage.result(troupe.workflow(slow).run('c'))
    expect(stage.done).toEqual(['a', 'c'])
  },
)

test('a step holds no place between its attempts', async () => {
  const flaky = defineWorkflow(
    'w',
    (run) => run.step('a', run.id === 'a' ? failing('no') : () => 1, { retry: fixedDelay(DAY) }),
    {
      steps: { concurrency: 1 },
    },
  )
  const troupe = stage.open(flaky)
  await stage.start(troupe, flaky)
  expect(await statesOf(await stage.start(troupe, flaky, undefined, 'b'))).toEqual(['completed'])
})

test('a paused run holds no place for steps, and gets one again after the fix', async () => {
  const named = (name: string) =>
    defineWorkflow('w', (run) => run.step(name, () => {}).then(() => run.step('slow', stage.effect(run.id, 100))), {
      steps: { concurrency: 1 },
    })
  const first = stage.open(named('old'))
  await stage.start(first, named('old'))
  const second = await stage.replace(first, named('new'))
  expect(await stage.result(await stage.start(second, named('new'), undefined, 'b'))).toBe('b')
  expect(await stage.result((await stage.replace(second, named('old'))).workflow('w').run('a'))).toBe('a')
})

test.each<[string, WorkflowOptions<void>, number]>([
  ['raises', { runs: { concurrency: 3 } }, 3],
  ['removes', {}, 4],
])('the line moves when a deploy %s its limit, although no run ends', async (_, options, begun) => {
  const limited = (limits: WorkflowOptions<void>) => defineWorkflow('w', (run) => run.signal('never'), limits)
  const former = limited({ runs: { concurrency: 1 } })
  const first = stage.open(former)
  for (const id of 'abcd') await stage.start(first, former, undefined, id)
  const second = stage.open(limited(options))
  await stage.world.pass(1000)
  await stage.tell(first.close())
  await stage.world.pass(6000)
  expect(await all(second.workflows.list({ state: 'waiting' }))).toHaveLength(begun)
})

test('runs that began before a deploy has added limits go on', async () => {
  const limited = (limits: WorkflowOptions<void>) =>
    defineWorkflow('w', (run) => run.sleep(100).then(() => run.step('a', () => 1)), limits)
  const first = stage.open(limited({}))
  await stage.start(first, limited({}))
  const second = await stage.replace(first, limited({ runs: { concurrency: 1 }, steps: { concurrency: 1 } }))
  expect(await stage.result(second.workflow('w').run('a'))).toBe(1)
})

test('a `key` that throws fails only its own run', async () => {
  const keyed = defineWorkflow('w', async (_, id: string) => id, {
    key: (id) => id.slice(1),
    runs: { perKey: { concurrency: 1 } },
  })
  const troupe = stage.open(keyed)
  await expect(stage.result(await stage.start(troupe, keyed, 'a'))).rejects.toThrow(/`key` of a run/)
  expect(await stage.result(await stage.start(troupe, keyed, 'bb', 'b'))).toBe('bb')
})

test('steps of two programs that change one key lose no change, and use up no attempt', async () => {
  const counts = defineMap<number>('counts')
  const adding = defineWorkflow('w', (run) =>
    Promise.all(
      [1, 2].map(() =>
        run.step('add', async ({ get, set }) => set(counts, 'hot', ((await get(counts, 'hot')) ?? 0) + 1), {
          maxAttempts: 1,
        }),
      ),
    ),
  )
  const [troupe] = [stage.open(adding), stage.open(adding)]
  await stage.world.pass(1000)
  stage.around = (commit) => stage.world.sleep(1).then(commit)
  await stage.world.until(
    Promise.all(Array.from({ length: 20 }, async () => (await troupe.workflow(adding).start()).result())),
  )
  expect(await troupe.map(counts).get('hot')).toMatchObject({ value: 40 })
})

test.each(['room', 'a cancellation'])('a step whose queue is full executes once, and waits for %s', async (end) => {
  const small = defineQueue<string>('small', { limit: 1, single: true })
  const sending = defineWorkflow('w', (run) =>
    run.step('send', ({ emit }) => emit(small, `try ${stage.done.push('send')}`), { maxAttempts: 1 }),
  )
  const troupe = stage.open(sending)
  await troupe.queue(small).send('first')
  const run = await stage.start(troupe, sending)
  await stage.world.pass(2000)
  expect([await statesOf(run), stage.warnings]).toMatchObject([
    ['running'],
    [{ message: expect.stringMatching(/step 'send' waits/) }],
  ])
  await stage.tell<unknown>(end === 'room' ? troupe.queue(small).purge() : run.cancel())
  await stage.world.pass(1000)
  expect([await statesOf(run), stage.done]).toEqual([[end === 'room' ? 'completed' : 'cancelled'], ['send']])
})
