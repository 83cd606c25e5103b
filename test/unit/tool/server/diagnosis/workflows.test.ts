import { beforeEach, expect, test } from 'vitest'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { defineEntity, defineWorkflow } from '../../../../../src/entry/index.ts'
import { diagnose } from '../../../../../src/tool/server/diagnosis/diagnosis.ts'
import { findRunProblems } from '../../../../../src/tool/server/diagnosis/workflows.ts'
import { type EntityWorld, openWorld, replacing } from '../../../api/entity/world.ts'
import { changedOrder, order, refunding } from '../../workflows.ts'
import { TestApi } from '../api.ts'

let world: EntityWorld
let tool: Troupe
/** How many scans the programs have begun, and how many entries these have yielded. */
let read: { scans: number; entries: number }
beforeEach(() => {
  read = { scans: 0, entries: 0 }
  world = openWorld(({ maps }) => ({
    maps: replacing(maps, {
      async *scan(...given: Parameters<typeof maps.scan>) {
        read.scans++
        for await (const entry of maps.scan(...given)) {
          read.entries++
          yield entry
        }
      },
    }),
  }))
  tool = world.open()
})

/** The problems as `troupe doctor` finds them, after messages have had the time to become old. */
async function problems(): Promise<string[]> {
  await world.pass(11_000)
  const { cluster, workflows } = tool
  const asked = Promise.all([cluster.status(), cluster.queueStats(), cluster.locks(), findRunProblems(workflows, {})])
  const [status, queues, locks, runs] = await world.until(asked)
  const found = diagnose({ status, nodes: [], reachable: new Set(), queues, locks: [locks, locks], events: [], runs })
  return found.map(({ code, message }) => `${code} ${message.split(/[.:,] /, 1)[0]}`)
}

test('waiting runs, and programs that stand by for their shards, are no problem', async () => {
  world.open(order)
  await world.until(world.open(order).workflow(order).start(1))
  expect(await problems()).toEqual([])
  expect((await tool.cluster.locks()).some(({ waiting }) => waiting > 0)).toBe(true)
})

test('the queues and locks of a workflow are recognised by their full names too', async () => {
  world.open(order)
  await world.until(world.open(order).workflow(order).start(1))
  await world.until(tool.queue(order.queue).pause())
  await world.pass(11_000)
  const { cluster } = tool
  const [status, own, held] = await world.until(Promise.all([cluster.status(), cluster.queueStats(), cluster.locks()]))
  const queues = own.map((queue) => ({ ...queue, name: `shop~${queue.name}` }))
  const locks = held.map((lock) => ({ ...lock, name: `~shop~${lock.name}` }))
  expect(diagnose({ status, nodes: [], reachable: new Set(), queues, locks: [locks, locks], events: [] })).toEqual([
    expect.objectContaining({ code: 'WORKFLOW_QUEUE_PAUSED', message: expect.stringContaining("'shop~order'") }),
  ])
})

test('paused and stuck runs are problems until they are killed', async () => {
  const refund = refunding(() => true)
  const first = world.open(order, refund)
  const runs = await world.until(
    Promise.all([first.workflow(order).start(1), first.workflow(refund).start(), first.workflow(refund).start()]),
  )
  await world.pass(100)
  await first.close()
  world.open(changedOrder, refund)
  await world.until(tool.workflow('order').run(runs[0].id).signal('confirmed'))
  expect(await problems()).toEqual([
    "RUNS_PAUSED the workflow 'order' has 1 paused run",
    "RUNS_STUCK the workflow 'refund' has 2 stuck runs",
  ])
  for await (const { workflow, id } of tool.workflows.list()) await world.until(tool.workflow(workflow).run(id).kill())
  expect(await problems()).toEqual([])
})

test('a workflow that no program executes is a problem while it has unfinished runs, and its messages are none', async () => {
  const run = await world.until(tool.workflow(order).start(1))
  expect(await problems()).toEqual(["NO_PROGRAM the workflow 'order' has 1 unfinished run"])
  await world.until(run.kill())
  expect(await problems()).toEqual([])
})

test('starts that wait for a program, refused starts and a paused queue are problems of their workflow', async () => {
  const starts = tool.queue(order.queue)
  for (const input of [1, 2]) await world.until(starts.send(input, { key: 'a' }))
  expect(await problems()).toEqual(["NO_PROGRAM the workflow 'order' has 2 waiting starts"])
  world.open(order)
  expect(await problems()).toEqual([
    "STARTS_REFUSED the workflow 'order' has 1 dead letter from refused starts or signals",
  ])
  await world.until(Promise.all([starts.purge('dead'), starts.pause()]))
  expect(await problems()).toEqual(["WORKFLOW_QUEUE_PAUSED the workflow 'order' has a paused queue"])
})

test('a paused queue of the timers of entities is a problem', async () => {
  const { timers } = defineEntity('cart', { state: () => 0, handlers: {} })
  await world.until(tool.queue(timers).pause())
  expect(await problems()).toEqual([expect.stringMatching(/^TIMERS_PAUSED .*troupe\/timer\/cart/)])
})

test('a child whose workflow no program executes is a problem of that workflow', async () => {
  const parent = defineWorkflow('parent', (run) => run.child(order, 1))
  await world.until(world.open(parent).workflow(parent).start(undefined))
  expect(await problems()).toEqual(["NO_PROGRAM the workflow 'order' has 1 unfinished run"])
})

test('the search for problems is one scan without workflows, and reads no healthy run', { tags: 'long' }, async () => {
  const cost = async (): Promise<typeof read> => {
    read = { scans: 0, entries: 0 }
    await world.until(findRunProblems(tool.workflows, {}))
    return read
  }
  expect(await cost()).toEqual({ scans: 1, entries: 0 })
  const nap = defineWorkflow('nap', (run) => run.signal('wake'))
  const program = world.open(nap)
  await world.until(Promise.all(Array.from({ length: 150 }, () => program.workflow(nap).start(undefined))))
  await world.pass(100)
  expect(await cost()).toEqual({ scans: 4, entries: 1 })
  await program.close()
  expect(await problems()).toEqual(["NO_PROGRAM the workflow 'nap' has at least 100 unfinished runs"])
  expect((await cost()).entries).toBe(101)
})

test('the console shows since when a workflow lacks a program, also while its runs become more', async () => {
  const api = await world.until(TestApi.open(world.time, { driver: world.driver, seed: 1000 }))
  const shown = async () => {
    await world.until(tool.workflow(order).start(1))
    await world.pass(7000)
    return (await world.until(api.get('GET /api/cluster'))).problems
  }
  const [first] = await shown()
  expect(await shown()).toMatchObject([
    { code: 'NO_PROGRAM', since: first?.since, message: expect.stringContaining('2 unfinished runs') },
  ])
})
