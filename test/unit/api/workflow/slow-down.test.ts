/** Steps that hold their key or their workflow with `slowDown`. */

import { beforeEach, expect, test } from 'vitest'
import { defineWorkflow, fixedDelay, slowDown, type WorkflowOptions } from '../../../../src/entry/index.ts'
import { Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const key = (id: string): string => id.charAt(0)

/** Each step takes 100 ms, and the first attempt of some throws. Returns the second in which each has begun at last. */
async function beginnings(options: WorkflowOptions<string>, ids: string, thrown: Record<string, Error>) {
  const { time } = stage.world
  const errors = new Map(Object.entries(thrown))
  const work = async (id: string): Promise<string> => {
    const [second, error] = [Math.floor(time.now() / 1000) - 1, errors.get(id)]
    await stage.world.sleep(100)
    if (errors.delete(id)) throw error
    return `${id}:${second}`
  }
  const asking = defineWorkflow<string, string>(
    'w',
    (run, id) => run.step('ask', () => work(id), { maxAttempts: 1 }),
    options,
  )
  const [troupe] = [stage.open(asking), stage.open(asking)]
  await stage.world.pass(1000 - time.now())
  const runs = []
  for (const id of ids.split(' '))
    if (id === '-') await stage.world.pass(200)
    else runs.push(await stage.start(troupe, asking, id, id))
  return (await stage.world.until(Promise.all(runs.map((run) => run.result())))).join(' ')
}

const LIMITS: [string, NonNullable<WorkflowOptions<string>['steps']>][] = [
  ['a common limit', { concurrency: 1 }],
  ['a limit for each key', { perKey: { concurrency: 1 } }],
  ['both limits', { concurrency: 1, perKey: { concurrency: 5 } }],
  ['a rate', { rate: { limit: 1, per: 150 } }],
]

test.each(LIMITS)('with %s, a step holds the waiting and the new steps of its key, and no others', async (_, steps) => {
  expect(await beginnings({ key, steps }, 'a1 a2 - a3 b1', { a1: slowDown('5s') })).toBe('a1:5 a2:5 a3:5 b1:0')
})

test.each(LIMITS)('with %s, a step can hold the steps of all keys', async (_, steps) => {
  const thrown = { a1: slowDown('5s', { scope: 'all' }) }
  expect(await beginnings({ key, steps }, 'a1 a2 - b1', thrown)).toBe('a1:5 a2:5 b1:5')
})

test.each(LIMITS)('with %s, a retry lets a step that has slowed down try now, and frees its key', async (_, steps) => {
  for (const scope of ['key', 'all'] as const) {
    const seen: string[] = []
    const ask = (id: string): unknown => seen.push(id) === 1 && Promise.reject(slowDown('20h', { scope }))
    const asking = defineWorkflow<string, unknown>(scope, (run, id) => run.step('ask', () => ask(id)), { key, steps })
    const troupe = stage.open(asking)
    await stage.start(troupe, asking, 'a1', 'a1')
    await stage.world.pass(5000)
    await stage.world.until(troupe.workflows.retry({ workflow: scope, state: 'waiting' }))
    await stage.world.pass(5000)
    await stage.start(troupe, asking, 'a2', 'a2')
    await stage.world.pass(5000)
    expect(seen).toEqual(['a1', 'a1', 'a2'])
  }
})

test('a step without a key holds all steps, and a shorter hold does not end a longer one', async () => {
  const thrown = { a: slowDown('7s'), b: slowDown('2s') }
  expect(await beginnings({ steps: { concurrency: 2 } }, 'a b c', thrown)).toBe('a:7 b:7 c:7')
})

test('without a limit for steps, only the step itself waits, and the log says so', async () => {
  expect(await beginnings({}, 'a - b', { a: slowDown('5s') })).toBe('a:5 b:0')
  expect(stage.warnings).toMatchObject([{ message: expect.stringContaining('a limit in `steps`') }])
})

test('a step uses up its attempts only by other errors, also after many holds and a restart', async () => {
  const seen: number[] = []
  const ask = ({ attempt }: { attempt: number }): never => {
    throw seen.push(attempt) % 8 === 0 ? new Error('broken') : slowDown('1s')
  }
  const asking = defineWorkflow('w', (run) => run.step('ask', ask, { maxAttempts: 3, retry: fixedDelay('1s') }), {
    steps: { concurrency: 1 },
  })
  const first = stage.open(asking)
  await stage.start(first, asking)
  await stage.world.pass(12_500)
  const run = (await stage.replace(first, asking)).workflow(asking).run('a')
  await expect(stage.result(run)).rejects.toThrow('broken')
  expect(seen).toEqual([1, 2, 3].flatMap((attempt) => Array.from({ length: 8 }, () => attempt)))
})

test('a hold survives a restart, and a held run can be cancelled at once', async () => {
  const ask = (id: string): unknown => (id === 'a' ? Promise.reject(slowDown('1h')) : stage.done.push(id))
  const asking = defineWorkflow('w', (run) => run.step('ask', () => ask(run.id)), { steps: { concurrency: 1 } })
  const first = stage.open(asking)
  await stage.start(first, asking)
  await stage.start(first, asking, undefined, 'b')
  const troupe = await stage.replace(first, asking)
  const [a, b] = [troupe.workflow(asking).run('a'), troupe.workflow(asking).run('b')]
  await stage.tell(a.cancel())
  await stage.world.pass(3_590_000)
  expect(await statesOf(a, b)).toEqual(['cancelled', 'waiting'])
  await stage.world.pass(10_000)
  expect(stage.done).toEqual(['b'])
})
