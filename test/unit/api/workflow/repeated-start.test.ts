/** A start or a fork loses its answer, and comes again after its run has ended. */

import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { Commander } from '../../../../src/api/workflow/call/commander.ts'
import { defineWorkflow, TroupeError, type WorkflowRun } from '../../../../src/entry/index.ts'
import { DAY, HOUR, lost, Stage, statesOf, writes } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const CASES = [0, 1, 3].flatMap((renewals) => [false, true].map((isDeleted) => ({ renewals, isDeleted })))

/** Pays once, and then continues as new this often. */
function paying(renewals: number, options = {}) {
  const pay = async (run: WorkflowRun, round: number) => {
    if (round === 0) await run.step('pay', stage.effect(run.id))
    return round < renewals ? run.continueAsNew(round + 1) : round
  }
  return defineWorkflow('w', pay, options)
}

/** The commit that makes the run `fork` fails with an unknown outcome after `delayed`, which may make it. */
function loseAnswer(delayed: (commit: () => Promise<unknown>) => Promise<unknown>): void {
  stage.around = async (commit, effects) => {
    if (!writes(effects, 'fork')) return commit()
    stage.around = (later) => later()
    await delayed(commit)
    throw lost()
  }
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
  loseAnswer(async (commit) => {
    await commit()
    await stage.world.sleep(2000)
    if (isDeleted) await run.delete()
  })
  await stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  await stage.world.pass(60_000)
  expect([await statesOf(run), stage.done]).toEqual([[isDeleted ? undefined : 'completed'], ['a', 'fork']])
})

test.each([
  { gone: 'a fork has expired', retention: 1000, isDeleted: false, delay: 4000 },
  { gone: 'the marker of a deleted fork has expired', retention: DAY, isDeleted: true, delay: 660_000 },
])('a repeated commit has an unknown outcome after $gone', async ({ retention, isDeleted, delay }) => {
  const troupe = stage.open(paying(0, { retention }))
  const [origin, run] = [await stage.start(troupe, paying(0), 0), troupe.workflow('w').run('fork')]
  loseAnswer(async (commit) => {
    await commit()
    await stage.world.sleep(500)
    if (isDeleted) await run.delete()
    await stage.world.sleep(delay)
  })
  const forking = origin.fork({ id: 'fork', from: 'pay', timeout: HOUR })
  await expect(stage.tell(forking)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect([await statesOf(run), stage.done]).toEqual([[undefined], ['a', 'fork']])
})

test('a repeated commit makes the fork if the first one was lost', async () => {
  const origin = await stage.run(paying(0), 0)
  loseAnswer(() => stage.world.sleep(2000))
  const run = await stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['a', 'fork']])
})

test('refused commits leave no doubt about a fork, even if they outlast its retention', async () => {
  const origin = await stage.run(paying(0, { retention: 1000 }), 0)
  const until = stage.world.time.now() + 2000
  stage.around = (commit, effects) =>
    stage.world.time.now() < until && writes(effects, 'fork')
      ? Promise.reject(new TroupeError('NO_QUORUM', 'refused'))
      : commit()
  await stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  await stage.world.pass(500)
  expect(stage.done).toEqual(['a', 'fork'])
})

test('the id of a deleted fork takes a new fork', async () => {
  const origin = await stage.run(paying(0), 0)
  const fork = () => stage.tell(origin.fork({ id: 'fork', from: 'pay' }))
  await stage.tell((await fork()).delete())
  expect([await statesOf(await fork()), stage.done]).toEqual([['completed'], ['a', 'fork', 'fork']])
})
