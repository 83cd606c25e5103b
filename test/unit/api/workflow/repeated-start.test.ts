/** A start or a fork loses its answer, and comes again after its run has ended. */

import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { Commander } from '../../../../src/api/workflow/call/commander.ts'
import { UNKNOWABLE_OPERATION } from '../../../../src/contract/convention/known-outcome.ts'
import { defineWorkflow, TroupeError, type WorkflowRun } from '../../../../src/entry/index.ts'
import { Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const CASES = [0, 1, 3].flatMap((renewals) => [false, true].map((isDeleted) => ({ renewals, isDeleted })))
const lost = () => new TroupeError('OUTCOME_UNKNOWN', 'lost', { details: { operationId: UNKNOWABLE_OPERATION } })

/** Pays once, and then continues as new this often. */
function paying(renewals: number) {
  return defineWorkflow('w', async (run: WorkflowRun, round: number) => {
    if (round === 0) await run.step('pay', stage.effect(run.id))
    return round < renewals ? run.continueAsNew(round + 1) : round
  })
}

test.each(CASES)('a repeated message starts no second run: %o', async ({ renewals, isDeleted }) => {
  const starts = vi.spyOn(Commander.prototype, 'start')
  onTestFinished(() => starts.mockRestore())
  starts.mockImplementationOnce(async function (this: Commander, ...given) {
    // Only the first call comes here, so this one starts the run.
    await this.start(...given)
    await stage.world.sleep(3000)
    throw lost()
  })
  const workflow = paying(renewals)
  const troupe = stage.open(workflow)
  await stage.tell(troupe.queue(workflow.queue).send(0, { key: 'a' }))
  await stage.world.pass(1000)
  const run = troupe.workflow(workflow).run('a')
  if (isDeleted) await stage.tell(run.delete())
  await stage.world.pass(60_000)
  expect(starts).toHaveBeenCalledTimes(3)
  expect([await statesOf(run), stage.done]).toEqual([[isDeleted ? undefined : 'completed'], ['a']])
})

test.each(CASES)('a repeated commit makes no second fork: %o', async ({ renewals, isDeleted }) => {
  const troupe = stage.open(paying(0))
  await stage.start(troupe, paying(0), 0)
  const next = await stage.replace(troupe, paying(renewals))
  const [origin, run] = [next.workflow('w').run('a'), next.workflow('w').run('fork')]
  stage.around = async (commit, effects) => {
    if (!effects.some((effect) => effect.type === 'set' && effect.key === 'fork')) return commit()
    stage.around = (later) => later()
    await commit()
    await stage.world.sleep(2000)
    if (isDeleted) await run.delete()
    throw lost()
  }
  await stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  await stage.world.pass(60_000)
  expect([await statesOf(run), stage.done]).toEqual([[isDeleted ? undefined : 'completed'], ['a', 'fork']])
})

test('the id of a deleted fork takes a new fork', async () => {
  const origin = await stage.run(paying(0), 0)
  const fork = () => stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  await stage.tell((await fork()).delete())
  expect([await statesOf(await fork()), stage.done]).toEqual([['completed'], ['a', 'fork', 'fork']])
})
