/** The only program of a workflow stores a command, and is gone before it answers. */

import { expect, test } from 'vitest'
import {
  defineUpdate,
  defineWorkflow,
  type RunHandle,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { DENIED_REPEAT, denied, lost, never, Stage } from './stage.ts'

const add = defineUpdate<void, number>('add')
const workflow = defineWorkflow('w', (run: WorkflowRun) => {
  run.handle(add, () => 1)
  return run.signal('end')
})
const CALL = { timeout: 1900 }
const CALLS = {
  signal: (run: RunHandle) => run.signal('add', undefined, CALL),
  update: (run: RunHandle) => run.update(add, undefined, CALL),
}

test.each([
  { type: 'signal', comes: 'before' },
  { type: 'signal', comes: 'during' },
  { type: 'update', comes: 'before' },
  { type: 'update', comes: 'during' },
] as const)('the outcome of a $type is unknown if the program came $comes the call', async ({ type, comes }) => {
  const stage = new Stage()
  let owner = stage.open(workflow)
  const run = stage.open().workflow('w').run('a')
  await stage.start(owner, workflow)
  if (comes === 'during') await stage.tell(owner.close())
  stage.afterCommit('a', () => {
    stage.around = () => Promise.reject(new TroupeError('UNREACHABLE', 'no node answers'))
    void owner.close()
    return never()
  })
  const outcome = CALLS[type](run).catch((error: unknown) => error)
  await stage.world.pass(1)
  if (comes === 'during') owner = stage.open(workflow)
  const error = await stage.tell(outcome)
  expect(await run.history()).toContainEqual(expect.objectContaining({ type, name: 'add' }))
  expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})

test.each(['signal', 'update'] as const)('a stored %s has not failed if its repeat finds no run', async (type) => {
  const stage = new Stage()
  const owner = stage.open(workflow)
  const run = stage.open().workflow('w').run('a')
  await stage.start(owner, workflow)
  stage.afterCommit('a', async () => {
    void owner.close()
    await stage.world.sleep(100)
    await run.kill()
    await run.delete()
    stage.open(workflow)
    return never()
  })
  await expect(stage.tell<unknown>(CALLS[type](run))).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'unknown' })
})

test.each(['signal', 'update'] as const)('a stored %s has not failed if its repeat is denied', async (type) => {
  const stage = new Stage()
  const owner = stage.open(workflow)
  const run = stage.open().workflow('w').run('a')
  await stage.start(owner, workflow)
  stage.afterCommit('a', () => {
    stage.beforeRead = denied
    return Promise.reject(lost())
  })
  await expect(stage.tell<unknown>(CALLS[type](run))).rejects.toMatchObject(DENIED_REPEAT)
})

test.each(['signal', 'update'] as const)('the %s has failed if its first commit is denied', async (type) => {
  const stage = new Stage()
  const run = await stage.run(workflow)
  stage.around = denied
  await expect(stage.tell<unknown>(CALLS[type](run))).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
    outcome: 'failed',
  })
})

test.each(['signal', 'update'] as const)('a %s for a run that has never existed has failed', async (type) => {
  const stage = new Stage()
  for (const troupe of [stage.open(workflow), stage.open()]) {
    const sent = CALLS[type](troupe.workflow('w').run('a'))
    await expect(stage.tell<unknown>(sent)).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'failed' })
  }
})

test('an unknown outcome says that no program is left', async () => {
  const stage = new Stage()
  const owner = stage.open(workflow)
  const run = stage.open().workflow('w').run('a')
  await stage.start(owner, workflow)
  await expect(stage.tell(owner.close().then(() => CALLS.signal(run)))).rejects.toMatchObject({
    code: 'OUTCOME_UNKNOWN',
    message: expect.stringContaining("lists workflow 'w'"),
  })
})
