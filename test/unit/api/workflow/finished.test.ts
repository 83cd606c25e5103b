/** Queries of finished runs, whose code stays in memory. */

import { beforeEach, expect, test } from 'vitest'
import { PLACEMENT } from '../../../../src/api/workflow/history/mail.ts'
import { defineQuery, defineWorkflow, type RunHandle, type Troupe, TroupeError } from '../../../../src/entry/index.ts'
import { HOUR, Stage } from './stage.ts'

const seen = defineQuery<void, unknown>('seen')
let stage: Stage
let troupe: Troupe
/** The result or the error of the next step. */
let next: unknown
let executions: number
beforeEach(() => {
  stage = new Stage()
  troupe = stage.open(flow)
  next = 'first'
  executions = 0
})

const flow = defineWorkflow(
  'w',
  async (run) => {
    let result: unknown = 'nothing'
    executions++
    run.handle(seen, () => (result instanceof Uint8Array ? result.length : result))
    result = await run.step('a', () => (next instanceof Error ? Promise.reject(next) : next), { maxAttempts: 1 })
  },
  { retention: HOUR },
)

const ask = (run: RunHandle): Promise<unknown> => stage.world.until(run.query(seen))

async function finished(id = 'a'): Promise<RunHandle> {
  const run = await stage.start(troupe, flow, undefined, id)
  await stage.result(run).catch(() => {})
  return run
}

test('a finished run is replayed once for all queries, which each read only its head', async () => {
  const run = await finished()
  expect(await stage.tell(Promise.all([run.query(seen), run.query(seen)]))).toEqual(['first', 'first'])
  const reads: string[] = []
  stage.beforeRead = (map) => void reads.push(map)
  expect(await ask(run)).toBe('first')
  expect([executions, reads]).toEqual([2, [expect.stringContaining('workflow/run/w')]])
})

test.for(['deleted', 'expired'])(
  'a run that has %s answers no query, and its successor answers for itself',
  async (way) => {
    const run = await finished()
    await ask(run)
    await (way === 'deleted' ? stage.tell(stage.open().workflow(flow).run('a').delete()) : stage.world.pass(2 * HOUR))
    await expect(ask(run)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    next = 'second'
    expect(await ask(await finished())).toBe('second')
  },
)

test('a run that was replaced between two queries answers for itself', async () => {
  const run = await finished()
  await ask(run)
  await stage.tell(run.delete())
  next = 'other'
  expect(await ask(await finished())).toBe('other')
})

test('a run that has the same nonce after a restore answers for itself', async () => {
  const map = `troupe/workflow/run/w@${PLACEMENT}`
  const { maps } = stage.world.driver
  const parent = defineWorkflow('parent', (run) => run.signal('go').then(() => run.child(flow, undefined, { id: 'a' })))
  const above = await stage.start(stage.open(parent), parent)
  const [parents, run] = [map.replace('/w@', '/parent@'), troupe.workflow(flow).run('a')]
  const { value: waiting = new Uint8Array() } = await maps.get(parents, 'a', {})
  for (const result of ['first', 'other']) {
    next = result
    await stage.tell(above.signal('go', undefined, { deduplicate: 'go' }))
    expect(await ask(run)).toBe(result)
    await stage.tell(Promise.all([maps.delete(map, 'a', {}), maps.set(parents, 'a', waiting, {})]))
  }
})

test('a retried run and a fork answer for themselves', async () => {
  next = new Error('down')
  const run = await finished()
  expect(await ask(run)).toBe('nothing')
  next = 'forked'
  const fork = await stage.tell(run.fork({ from: 'a' }))
  expect([await ask(run), await ask(fork)]).toEqual(['nothing', 'forked'])
  next = 'retried'
  await stage.tell(troupe.workflows.retry({ workflow: 'w', state: 'failed' }))
  expect([await ask(run), await ask(fork)]).toEqual(['retried', 'forked'])
})

test('a program that gets its shards back does not answer for a run that was replaced meanwhile', async () => {
  const ids = 'a b c d e f g h'.split(' ')
  for (const id of ids) await ask(await finished(id))
  const other = stage.open(flow)
  await stage.world.pass(10_000)
  next = 'other'
  for (const id of ids) await stage.tell(other.workflow(flow).run(id).delete())
  for (const id of ids) await stage.start(other, flow, undefined, id)
  await stage.tell(other.close())
  for (const id of ids) expect(await ask(troupe.workflow(flow).run(id))).toBe('other')
})

test('a program keeps the 200 finished runs that were queried last', { tags: 'long' }, async () => {
  const [oldest, second] = [await finished('oldest'), await finished('second')]
  for (const run of [oldest, second, oldest]) await ask(run)
  for (let count = 0; count < 199; count++) await ask(await finished(`${count}`))
  executions = 0
  await ask(oldest)
  expect(executions).toBe(0)
  await ask(second)
  expect(executions).toBe(1)
})

test('a program keeps finished runs with at most 32 MiB of results', { tags: 'long' }, async () => {
  const replays = async (...runs: RunHandle[]): Promise<number> => {
    executions = 0
    for (const run of runs) await ask(run)
    return executions
  }
  next = new Uint8Array(17 * 1024 * 1024)
  const [one, other] = [await finished('one'), await finished('other')]
  expect(await replays(one, one, other, other, one)).toBe(3)
  next = new Uint8Array(33 * 1024 * 1024)
  const huge = await finished('huge')
  expect(await replays(huge, huge, one)).toBe(2)
})

test('a query fails while the head cannot be read, although the code is in memory', async () => {
  const run = await finished()
  await ask(run)
  stage.beforeRead = () => Promise.reject(new TroupeError('NO_QUORUM', 'down'))
  await expect(stage.world.until(run.query(seen, undefined, { timeout: 1000 }))).rejects.toBeInstanceOf(TroupeError)
})
