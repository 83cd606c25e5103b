/** Calls that reach all parts of a run: its first update, its children and its timers. */

import { beforeEach, describe, expect, test } from 'vitest'
import { mailOf } from '../../../../src/api/workflow/history/mail.ts'
import { defineUpdate, defineWorkflow, type Troupe, type WorkflowRun } from '../../../../src/entry/index.ts'
import { all, DAY, failing, lost, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

describe('the run that `startAndUpdate` starts gets the update', () => {
  const add = defineUpdate<number, number>('add')
  const counter = (rest: (run: WorkflowRun) => unknown, validate: (count: number) => unknown = () => {}) =>
    defineWorkflow(
      'w',
      async (run, first: number) => {
        let total = first
        run.handle(add, (count) => (total += count), { validate })
        await rest(run)
        return total
      },
      { runs: { concurrency: 1 } },
    )

  test.each<[string, (run: WorkflowRun) => unknown]>([
    ['a step', (run) => run.step('quick', () => {})],
    ['a sleep', (run) => run.sleep(0)],
  ])('although it ends after %s', async (_, rest) => {
    const flow = counter(rest)
    const counters = stage.open(flow).workflow(flow)
    expect(await stage.tell(counters.startAndUpdate('a', 10, add, 1))).toBe(11)
    expect(await stage.result(counters.run('a'))).toBe(11)
  })

  test('although it ends at once', async () => {
    const flow = defineWorkflow('w', async (run) => run.handle(add, (count) => count + 1))
    expect(await stage.tell(stage.open(flow).workflow(flow).startAndUpdate('a', undefined, add, 1))).toBe(2)
  })

  test('although a step precedes its handler', async () => {
    const flow = defineWorkflow('w', async (run) => {
      const total = await run.step('load', () => stage.world.sleep(50).then(() => 10))
      run.handle(add, (count) => total + count)
    })
    expect(await stage.tell(stage.open(flow).workflow(flow).startAndUpdate('a', undefined, add, 1))).toBe(11)
  })

  test('once, although the answer of the commit is lost', async () => {
    const flow = counter((run) => run.sleep(100))
    const counters = stage.open(flow).workflow(flow)
    stage.afterCommit('a', () => Promise.reject(lost()))
    expect(await stage.tell(counters.startAndUpdate('a', 10, add, 1, { deduplicate: 'x' }))).toBe(11)
    expect(await stage.tell(counters.startAndUpdate('a', 10, add, 1, { deduplicate: 'x' }))).toBe(11)
    expect(await stage.result(counters.run('a'))).toBe(11)
  })

  test('before its signals, although it is queued until the caller and the program are gone', async () => {
    const flow = counter((run) => run.signal('end'))
    const first = stage.open(flow)
    await stage.start(first, flow, 0)
    const asked = first.workflow(flow).startAndUpdate('b', 10, add, 1, { timeout: 100 })
    await expect(stage.tell(asked)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    const counters = (await stage.replace(first, flow)).workflow(flow)
    for (const id of 'ba') await stage.tell(counters.run(id).signal('end'))
    expect(await stage.result(counters.run('b'))).toBe(11)
  })

  test.each([true, false])('and a deploy does not change the verdict %s', async (isValid) => {
    const flow = (verdict: boolean) =>
      counter(
        (run) => run.signal('end'),
        () => verdict || failing('no')(),
      )
    const first = stage.open(flow(isValid))
    const asked = first.workflow(flow(isValid)).startAndUpdate('a', 10, add, 1)
    expect(await stage.tell(asked.catch(({ message }) => message))).toBe(isValid ? 11 : 'no')
    const run = (await stage.replace(first, flow(!isValid))).workflow(flow(true)).run('a')
    await stage.tell(run.signal('end'))
    expect(await stage.result(run)).toBe(isValid ? 11 : 10)
    expect((await run.history()).filter(({ name }) => name === 'add')).toHaveLength(isValid ? 2 : 0)
  })

  test('or refuses it for lack of a handler, and stays', async () => {
    const flow = counter((run) => run.signal('end'))
    const counters = stage.open(flow).workflow(flow)
    await expect(stage.tell(counters.startAndUpdate('a', 10, 'typo'))).rejects.toMatchObject({ code: 'CONFLICT' })
    expect(await statesOf(counters.run('a'))).toEqual(['waiting'])
  })
})

test('`startAndUpdate` starts nothing while no program executes the workflow', async () => {
  const counters = stage.open().workflow(defineWorkflow('w', async () => {}))
  await expect(stage.tell(counters.startAndUpdate('a', undefined, 'add'))).rejects.toMatchObject({
    code: 'UNREACHABLE',
  })
  expect(await statesOf(counters.run('a'))).toEqual([undefined])
})

describe('children', () => {
  const leaf = defineWorkflow('leaf', async () => {})

  test('inherit the labels that their parent has, and may change them', async () => {
    const flow = defineWorkflow('w', async (run) => {
      run.label({ carrier: 'dhl' })
      await run.detach(leaf, undefined, { id: 'free' })
      await run.child(leaf, undefined, { id: 'own', labels: { carrier: undefined, size: 's' } })
    })
    const troupe = stage.open(flow, leaf)
    await stage.result(await stage.tell(troupe.workflow(flow).start(undefined, { labels: { customer: 'ann' } })))
    const labelsOf = async (id: string) => (await troupe.workflow(leaf).run(id).status())?.labels
    expect(await labelsOf('free')).toEqual({ customer: 'ann', carrier: 'dhl' })
    expect(await labelsOf('own')).toEqual({ customer: 'ann', size: 's' })
    expect(await stage.tell(troupe.workflows.delete({ labels: { customer: 'ann' } }))).toEqual({
      deleted: 3,
      remaining: 0,
    })
  })

  test('give up their latest inherited labels for their own ones', async () => {
    const labels = (name: string, length: number) =>
      Object.fromEntries(Array.from({ length }, (_, at) => [name + at, 'x']))
    const child = defineWorkflow('child', async (run, round: number) => {
      run.label(labels(`round${round}-`, 2))
      return round === 0 ? run.continueAsNew(1) : undefined
    })
    const flow = defineWorkflow('w', (run) => run.child(child, 0, { id: 'c', labels: labels('own', 3) }))
    const troupe = stage.open(flow, child)
    await stage.result(await stage.tell(troupe.workflow(flow).start(undefined, { labels: labels('parent', 10) })))
    expect((await troupe.workflow(child).run('c').status())?.labels).toEqual({
      ...labels('parent', 3),
      ...labels('own', 3),
      ...labels('round0-', 2),
      ...labels('round1-', 2),
    })
  })
})

describe('deleting a run deletes the timers', () => {
  const timersOf = async (troupe: Troupe) => {
    const messages = await all(troupe.queue(mailOf('w')).peek({ state: 'delayed' }))
    return messages.map(({ key }) => key)
  }

  test.each<[string, (run: WorkflowRun<Record<string, unknown>, number>, round: number) => Promise<unknown>, number?]>([
    ['of its waits', (run) => run.signal('end', { timeout: DAY })],
    ['of its `timeout`', (run) => run.signal('end'), DAY],
    ['of its retries', (run) => Promise.race([run.signal('end'), run.step('a', failing('no'), { retry: () => DAY })])],
    [
      'of an earlier history',
      async (run, round) => round > 0 || run.signal('end', { timeout: DAY }).then(() => run.continueAsNew(1)),
    ],
  ])('%s, and not those of others', async (_, code, timeout = Number.POSITIVE_INFINITY) => {
    const flow = defineWorkflow('w', code, { timeout })
    const troupe = stage.open(flow)
    const [run] = [await stage.start(troupe, flow, 0), await stage.start(troupe, flow, 0, 'b')]
    await stage.tell(run.signal('end'))
    expect(await timersOf(troupe)).toContain('a')
    await stage.tell(run.delete())
    expect(await timersOf(troupe)).toEqual(['b'])
  })
})
