/** The only program of a workflow stores a command, and is gone before it answers. */

import { expect, test } from 'vitest'
import {
  defineUpdate,
  defineWorkflow,
  type RunHandle,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { never, Stage } from './stage.ts'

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
  stage.around = async (commit, effects) => {
    if (!effects.some((effect) => effect.type === 'set' && effect.key === 'a')) return commit()
    stage.around = () => Promise.reject(new TroupeError('UNREACHABLE', 'no node answers'))
    await commit()
    void owner.close()
    return never()
  }
  const outcome = CALLS[type](run).catch((error: unknown) => error)
  await stage.world.pass(1)
  if (comes === 'during') owner = stage.open(workflow)
  const error = await stage.tell(outcome)
  expect(await run.history()).toContainEqual(expect.objectContaining({ type, name: 'add' }))
  expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})
