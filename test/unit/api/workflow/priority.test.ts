/** The priority of starts behind the limits of a workflow. */

import { beforeEach, expect, test } from 'vitest'
import { defineMap, defineWorkflow, type WorkflowOptions } from '../../../../src/entry/index.ts'
import { all, Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

/** The input of a run is its id, which ends with its priority. */
const IDS = ['first0', 'a0', 'b5', 'c9', 'd0', 'e5']
const IN_ORDER = ['first0', 'c9', 'b5', 'e5', 'a0', 'd0']
const priorityOf = (id: string): number => Number(id.at(-1))
const limited = (options: WorkflowOptions<string>) =>
  defineWorkflow<string, string>('w', (run, id) => run.step('work', stage.effect(id, 1000)), options)

test.each<WorkflowOptions<string>>([
  { runs: { concurrency: 1 } },
  { steps: { concurrency: 1 } },
  { runs: { rate: { limit: 1, per: 2000 } } },
  { runs: { concurrency: 5, perKey: { concurrency: 1 } }, key: () => 'all' },
])('higher priorities pass the limits %j first, and leave nothing in the line', async (options) => {
  const workflow = limited(options)
  const troupe = stage.open(workflow)
  for (const id of IDS) await stage.tell(troupe.workflow(workflow).start(id, { id, priority: priorityOf(id) }))
  await stage.world.pass(20_000)
  expect(stage.done).toEqual(IN_ORDER)
  const lines = defineMap('troupe/workflow/line', { placement: 'troupe/workflow' })
  expect(await all(troupe.map(lines).scan())).toEqual([])
})

test('a run has the priority of the message that starts it', async () => {
  const workflow = limited({ runs: { concurrency: 1 } })
  const troupe = stage.open(workflow)
  for (const id of IDS) await stage.tell(troupe.queue(workflow.queue).send(id, { priority: priorityOf(id) }))
  await stage.world.pass(20_000)
  expect(stage.done).toEqual(IN_ORDER)
})

test('a child has the priority that its parent gives it', async () => {
  const workflow = limited({ runs: { concurrency: 1 } })
  const parent = defineWorkflow('parent', async (run) => {
    for (const id of IDS) {
      await run.detach(workflow, id, { priority: priorityOf(id) })
      await run.sleep(10)
    }
  })
  await stage.start(stage.open(workflow, parent), parent)
  await stage.world.pass(20_000)
  expect(stage.done).toEqual(IN_ORDER)
})

test('the steps of a run keep its priority in another program, and after `continueAsNew`', async () => {
  const workflow = defineWorkflow<string>(
    'w',
    async (run, id) => {
      if (id === 'later') return run.signal('go').then(() => run.continueAsNew('urgent'))
      return run.step('work', stage.effect(id, 1000))
    },
    { steps: { concurrency: 1 } },
  )
  const former = stage.open(workflow)
  await stage.tell(former.workflow(workflow).start('later', { id: 'later', priority: 1 }))
  const troupe = await stage.replace(former, workflow)
  for (const id of ['a', 'b']) await stage.start(troupe, workflow, id, id)
  await stage.tell(troupe.workflow(workflow).run('later').signal('go'))
  await stage.world.pass(20_000)
  expect(stage.done).toEqual(['a', 'urgent', 'b'])
})

test('a line that one commit cannot admit keeps its order, and admits each ticket once', { tags: 'long' }, async () => {
  const workflow = limited({ runs: { rate: { limit: 300, per: 60_000 } } })
  const troupe = stage.open(workflow)
  const ids = Array.from({ length: 900 }, (_, at) => `${at}-${at < 300 ? 0 : at % 2}`)
  for (const id of ids) await stage.tell(troupe.workflow(workflow).start(id, { id, priority: priorityOf(id) }))
  await stage.world.pass(90_000)
  expect(stage.done.slice(300).map(priorityOf)).toEqual(Array(300).fill(1))
  await stage.world.pass(60_000)
  expect(stage.done.toSorted()).toEqual(ids.toSorted())
})

test.each([-1, 10, 0.5, '1'])('a start refuses the priority %j', async (priority) => {
  const workflow = limited({})
  const started = stage
    .open(workflow)
    .workflow(workflow)
    .start('a', { priority: priority as number })
  await expect(started).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})
