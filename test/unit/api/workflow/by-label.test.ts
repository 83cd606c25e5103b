/** Orders for all runs with a label, and the deletion of finished runs. */

import { beforeEach, expect, test } from 'vitest'
import { defineMap, defineQueue, defineWorkflow, type Troupe, TroupeError } from '../../../../src/entry/index.ts'
import { all, failing, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const labels = { user: 'ann' }
const waiting = defineWorkflow('w', (run) => run.signal('go'), { runs: { concurrency: 2 } })

function startAll(troupe: Troupe, ids: Iterable<string>, given: Record<string, string> = labels) {
  return stage.tell(Promise.all([...ids].map((id) => troupe.workflow(waiting).start(undefined, { id, labels: given }))))
}

async function storedKeys(troupe: Troupe): Promise<string[]> {
  const maps = ['run/w', 'index', 'label', 'page'].map((name) => `troupe/workflow/${name}`)
  const found = maps.map((name) => all(troupe.map(defineMap(name, { placement: 'troupe/workflow' })).scan()))
  return (await Promise.all(found)).flat().map(({ key }) => key)
}

test.each([
  ['kill', 'killed'],
  ['cancel', 'cancelled'],
] as const)('a %s by label ends the runs with all these labels, and no others', async (order, state) => {
  const troupe = stage.open(waiting)
  const chosen = await startAll(troupe, 'abc', { ...labels, plan: 'free' })
  const others = [...(await startAll(troupe, 'd')), ...(await startAll(troupe, 'e', { user: 'bob', plan: 'free' }))]
  expect(await stage.tell(stage.open().workflows[order]({ labels: { ...labels, plan: 'free' } }))).toBe(3)
  expect(await statesOf(...chosen, ...others)).toEqual([state, state, state, 'waiting', 'waiting'])
})

test('an order by label follows the filters by workflow, state and time', async () => {
  const troupe = stage.open(waiting)
  const runs = [...(await startAll(troupe, 'ab')), ...(await startAll(troupe, 'c'))]
  const from = stage.world.time.wallTime()
  runs.push(...(await startAll(troupe, 'd')))
  expect(await stage.tell(troupe.workflows.kill({ labels, workflow: 'other' }))).toBe(0)
  expect(await stage.tell(troupe.workflows.kill({ labels, from }))).toBe(1)
  expect(await stage.tell(troupe.workflows.kill({ labels, state: 'queued' }))).toBe(1)
  expect(await statesOf(...runs)).toEqual(['waiting', 'waiting', 'killed', 'killed'])
})

test('a kill by label reaches a run that gets the label during the call, and ends in a flood of starts', async () => {
  const late = defineWorkflow('w', async (run) => {
    await run.signal('go')
    run.label(labels)
    await run.signal('never')
  })
  const troupe = stage.open(late)
  const unlabelled = await stage.start(troupe, late, undefined, 'late')
  await startAll(troupe, 'a')
  let starts = 0
  stage.beforeRead = (map) =>
    map.includes('/run/') && stage.world.time.now() >= starts * 500
      ? Promise.all([
          troupe.workflow(late).start(undefined, { id: `r${starts++}`, labels }),
          starts === 1 && unlabelled.signal('go'),
          stage.world.sleep(500),
        ]).then(() => {})
      : undefined
  await stage.tell(troupe.workflows.kill({ labels }))
  stage.beforeRead = () => undefined
  expect([await statesOf(unlabelled), starts < 20]).toEqual([['killed'], true])
})

test('a kill by label ends a parent before its child, so the parent undoes nothing', async () => {
  const child = defineWorkflow('a-child', (run) => run.signal('never'))
  const parent = defineWorkflow('b-parent', async (run) => {
    await run.step(...stage.undoable('pay'))
    await run.child(child, undefined, { labels })
  })
  const troupe = stage.open(parent, child)
  const run = await stage.tell(troupe.workflow(parent).start(undefined, { labels }))
  stage.beforeRead = (map) => (map.includes('/run/b-parent') ? stage.world.sleep(100) : undefined)
  await stage.tell(troupe.workflows.kill({ labels }))
  stage.beforeRead = () => undefined
  expect([await statesOf(run), stage.done]).toEqual([['killed'], ['pay']])
})

test('a resume by label lets each stuck run try once', async () => {
  const undo = (): never => failing(`undo ${stage.done.push('undo')}`)()
  const stuck = defineWorkflow('w', (run) =>
    run.step('a', () => 1, { undo, retry: () => 'reject' }).then(failing('no')),
  )
  const troupe = stage.open(stuck)
  await startAll(troupe, 'ab')
  expect(await stage.tell(troupe.workflows.resume({ labels }))).toBe(2)
  expect(stage.done).toHaveLength(4)
})

test('a run that cannot be changed spares no other, and the call rejects with the number of the changed', async () => {
  const troupe = stage.open(waiting)
  const ids = Array.from({ length: 40 }, (_, at) => `r${at}`)
  const runs = await startAll(troupe, ids)
  stage.around = (commit, effects) =>
    effects.some((each) => 'key' in each && each.key === 'r2')
      ? Promise.reject(new TroupeError('FORBIDDEN', 'no'))
      : commit()
  await expect(stage.tell(troupe.workflows.kill({ labels, state: 'queued' }))).rejects.toMatchObject({
    code: 'FORBIDDEN',
    outcome: 'unknown',
    message: expect.stringContaining("run 'r2'"),
    details: { changed: 37 },
  })
  expect((await statesOf(...runs)).filter((state) => state === 'killed')).toHaveLength(37)
})

test('an outage ends an order by label with an error', async () => {
  const troupe = stage.open()
  await startAll(troupe, 'ab')
  stage.around = () => Promise.reject(new TroupeError('NO_QUORUM', 'down'))
  await expect(stage.tell(troupe.workflows.cancel({ labels, timeout: 100 }))).rejects.toThrow(/must be repeated/)
})

test.each([
  undefined,
  {},
  { labels: {} },
  { labels: { user: undefined } },
  { labels, limit: 1 },
  { labels, state: 'done' },
])('the selection %j is refused, and changes no run', async (selection) => {
  const troupe = stage.open()
  const runs = await startAll(troupe, 'a')
  await expect(troupe.workflows.kill(selection as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await statesOf(...runs)).toEqual(['queued'])
})

test('a deletion by label removes the finished runs, and counts the others', async () => {
  const troupe = stage.open(waiting)
  const runs = [...(await startAll(troupe, 'abc')), ...(await startAll(troupe, 'd', { user: 'bob' }))]
  await stage.tell(Promise.all(runs.slice(1).map((run) => run.kill())))
  expect(await stage.tell(troupe.workflows.delete({ labels }))).toEqual({ deleted: 2, remaining: 1 })
  expect(await statesOf(...runs)).toEqual(['waiting', undefined, undefined, 'killed'])
})

test('a deletion by label counts a run once, although a change of its state lets the scan meet it again', async () => {
  const troupe = stage.open(waiting)
  await startAll(troupe, 'abc')
  stage.scanned = async function* (entries) {
    for await (const entry of entries) yield* [entry, entry]
  }
  expect(await stage.tell(troupe.workflows.delete({ labels }))).toEqual({ deleted: 0, remaining: 3 })
})

test('a deleted run leaves no data, and its id starts a new run', async () => {
  const large = defineWorkflow('w', async (run) => {
    await run.step('pages', ({ write }) => [write('x'.repeat(9000)), 'y'.repeat(9000)])
    await run.step('large', () => new Uint8Array(1_100_000))
    return run.signal('go')
  })
  const troupe = stage.open(large)
  const run = await stage.tell(troupe.workflow(large).start(undefined, { id: 'a', labels }))
  const values = troupe.queue(defineQueue('troupe/workflow/large/w', { placement: 'troupe/workflow' }))
  await stage.world.pass(1000)
  expect([await stage.tell(run.delete()), (await values.stats()).waiting]).toEqual([false, 1])
  await stage.tell(run.signal('go'))
  expect(await stage.tell(run.delete())).toBe(true)
  expect([await storedKeys(troupe), (await values.stats()).waiting]).toEqual([[], 0])
  await expect(stage.tell(run.delete())).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await stage.start(troupe, large)
  await stage.world.pass(1000)
  expect(await statesOf(run)).toEqual(['waiting'])
})

test('a child that was killed and deleted does not begin when a program takes its start', async () => {
  const child = defineWorkflow('w', (run) => run.step('a', stage.effect('a')))
  const parent = defineWorkflow('parent', (run) =>
    run.child(child, undefined, { id: 'c' }).catch(() => run.signal('never')),
  )
  const troupe = stage.open(parent)
  await stage.start(troupe, parent)
  const run = troupe.workflow(child).run('c')
  expect([await stage.tell(run.kill()), await stage.tell(run.delete())]).toEqual([true, true])
  stage.open(child)
  await stage.world.pass(1000)
  expect([await statesOf(run), stage.done]).toEqual([[undefined], []])
  expect(await stage.result(await stage.start(troupe, child, undefined, 'c'))).toBe('a')
})

test('the marker of a deleted run from a queue expires', async () => {
  const quick = defineWorkflow('w', async () => 1)
  const troupe = stage.open(quick)
  await stage.tell(troupe.queue(quick.queue).send(undefined, { key: 'a' }))
  expect([await stage.tell(troupe.workflow(quick).run('a').delete()), await storedKeys(troupe)]).toEqual([true, ['a']])
  await stage.world.pass(600_000)
  expect(await storedKeys(troupe)).toEqual([])
})

test('a start reaches an owner that has not yet learned of the deletion of the former run', async () => {
  const owner = stage.open(waiting)
  const run = await stage.start(owner, waiting)
  const mail = owner.queue(defineQueue('troupe/workflow/mail/w', { placement: 'troupe/workflow' }))
  await stage.tell(mail.pause())
  // A program that has not met the owner writes the kill itself.
  await stage.tell(stage.open().workflow('w').run('a').kill())
  await stage.tell(run.delete())
  await stage.start(owner, waiting)
  expect(await statesOf(run)).toEqual(['queued'])
})
