/** The cost of children, and the outcomes that reach their parent together. */

import { beforeEach, expect, test } from 'vitest'
import { RELEASES } from '../../../../scripts/released/releases.mjs'
import { deliverOutcomes } from '../../../../src/api/workflow/call/outcomes.ts'
import { mailOf } from '../../../../src/api/workflow/history/mail.ts'
import { required } from '../../../../src/base/assert.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { defineWorkflow, type Troupe, TroupeError, type WorkflowRun } from '../../../../src/entry/index.ts'
import { connectionTo } from '../entity/world.ts'
import { loadBuild } from './random/builds.ts'
import { all, HOUR, lost, Stage, statesOf, writes } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
/** Ends after so many milliseconds. */
const child = defineWorkflow('child', async (run, ms: number) => {
  await run.step('work', stage.effect(run.id, ms))
  return ms
})
const fanOut = (run: WorkflowRun, times: number[]) => Promise.all(times.map((ms) => run.child(child, ms)))
const parent = defineWorkflow('parent', fanOut)
const waiting = () => all(stage.world.driver.messages.peek(mailOf('parent').name, 'waiting', { limit: 1000 }))

/** Counts the commits of the run `a`. Each takes a millisecond, so that messages gather. */
function countCommits(): { count: number } {
  const commits = { count: 0 }
  stage.around = (commit, effects) => {
    if (!writes(effects, 'a')) return commit()
    commits.count++
    return stage.world.sleep(1).then(commit)
  }
  return commits
}

/** Lets the children of a run end while no program has its workflow, so that all their messages wait. */
async function endedMeanwhile<Result>(code: (run: WorkflowRun) => Promise<Result>, ...others: (typeof child)[]) {
  const flow = defineWorkflow('parent', code)
  const caller = stage.open(child, ...others)
  const first: Troupe = stage.open(flow)
  await stage.start(first, flow)
  await stage.world.pass(500)
  await stage.tell(first.close())
  await stage.world.pass(HOUR)
  return { run: caller.workflow(flow).run('a'), resume: () => stage.open(flow) }
}

test('a parent takes the outcomes of 200 children in a few commits, and leaves no message', {
  tags: 'long',
}, async () => {
  const commits = countCommits()
  const times = range(200).map((at) => 100 + (at % 2))
  expect(await stage.result(await stage.start(stage.open(parent, child), parent, times))).toEqual(times)
  await stage.world.pass(10)
  expect([stage.done.length, await waiting()]).toEqual([200, []])
  expect(commits.count).toBeLessThan(30)
})

test('a child in a sequence costs its parent two commits, and no look at the queue', async () => {
  const flow = defineWorkflow('parent', async (run) => {
    for (const _ of range(10)) await run.child(child, 50)
  })
  const commits = countCommits()
  const run = await stage.start(stage.open(flow, child), flow)
  await stage.world.pass(20)
  expect(await run.status()).toMatchObject({ state: 'waiting', waitsFor: ["child 'child'"] })
  await stage.result(run)
  // The start and the end of the parent are two more.
  expect([commits.count, stage.peeks]).toEqual([22, []])
})

test('outcomes keep their order, and those that were in time beat a deadline that has passed since', async () => {
  const { run, resume } = await endedMeanwhile(async (run) => {
    const ended: number[] = []
    const times = [5000, 1000, 9000, 3000, 2000, 8000, 4000, 7000]
    await Promise.race([
      Promise.all(times.map((ms) => run.child(child, ms).then((result) => ended.push(result)))),
      run.sleep(6000),
    ])
    return ended
  })
  resume()
  expect(await stage.result(run)).toEqual([1000, 2000, 3000, 4000, 5000])
  expect(stage.peeks).not.toEqual([])
})

test('no outcome overtakes a signal that waits before it', async () => {
  const teller = defineWorkflow('teller', async (run, ms: number) => {
    await run.sleep(ms)
    await run.send({ workflow: 'parent', id: 'a' }, 'news')
    return ms
  })
  const { run, resume } = await endedMeanwhile(async (run) => {
    const seen: unknown[] = []
    await run.detach(teller, 3500)
    const children = range(6).map((at) => run.child(child, 1000 * (at + 1)))
    await Promise.all([run.signal('news'), ...children].map((each) => each.then((ms) => seen.push(ms ?? 'news'))))
    return seen
  }, teller)
  resume()
  expect(await stage.result(run)).toEqual([1000, 2000, 3000, 'news', 4000, 5000, 6000])
})

test.for<[string, (commit: () => Promise<unknown>) => Promise<never>]>([
  ['is refused', () => Promise.reject(new TroupeError('INTERNAL', 'broken'))],
  ['loses its answer', (commit) => commit().then(() => Promise.reject(lost()))],
])('each outcome counts once if their common commit %s', async ([, failure]) => {
  const times = range(20).map((at) => 1000 + at)
  const { run, resume } = await endedMeanwhile((run) => fanOut(run, times))
  let failures = 0
  stage.around = (commit, effects) =>
    writes(effects, 'a') && stage.peeks.length > 0 && failures++ < 2 ? failure(commit) : commit()
  resume()
  expect(await stage.result(run)).toEqual(times)
  expect([failures > 1, (await run.status())?.steps, stage.done.length]).toEqual([true, 20, 20])
})

test('the messages stay if the parent has moved to a program of 0.5.0, which takes only the first outcome of a call', async () => {
  await endedMeanwhile((run) => fanOut(run, [1000, 1001, 1002, 1003, 1004, 1005]))
  const { id, payload, sentAt } = required((await waiting())[0], 'a message')
  const { driver } = stage.world
  const codec = new ValueCodec()
  const answers = [5, undefined]
  const commander = {
    store: { workflow: 'parent', parts: { driver, codec, clock: stage.world.time } },
    tellOutcomes: async () => answers.shift(),
  }
  await stage.tell(deliverOutcomes(commander as never, { id, key: 'a', value: codec.decode(payload) as never, sentAt }))
  expect([answers, (await waiting()).length]).toEqual([[], 6])
})

test('large results and errors reach the parent among small results', { tags: 'long' }, async () => {
  const sized = defineWorkflow('sized', async (run, bytes: number) => {
    await run.sleep(1000)
    if (bytes === 0) throw new Error('empty')
    return new Uint8Array(bytes)
  })
  const sizes = [1, 0, 2, 1_200_000, 3, 500_000, ...range(30).map(() => 60_000)]
  const lengthOf = (run: WorkflowRun, bytes: number) =>
    run.child(sized, bytes).then(
      ({ length }) => length,
      () => 0,
    )
  const { run, resume } = await endedMeanwhile(
    (run) => Promise.all(sizes.map((bytes) => lengthOf(run, bytes))),
    sized as never,
  )
  resume()
  expect(await stage.result(run)).toEqual(sizes)
})

test('parents get all outcomes while programs of 0.5.0 and of today share their workflow', {
  tags: 'long',
}, async () => {
  const build = await loadBuild(RELEASES['0.5.0'])
  const { driver, time } = stage.world
  const formerChild = build.defineWorkflow('child', child.code as never)
  const code = (run: WorkflowRun, times: number[]) =>
    Promise.all(times.map((ms) => run.child(formerChild as never, ms as never)))
  const workflows = [build.defineWorkflow('parent', code as never)]
  build.createTroupe({
    driver: connectionTo(driver),
    clock: time,
    scheduler: time,
    random: new SeededRandom(99),
    workflows,
  })
  const troupe = stage.open(parent, child)
  await stage.world.pass(10_000)
  const times = range(12).map(() => 100)
  const runs = await stage.tell(
    Promise.all(range(16).map((id) => troupe.workflow(parent).start(times, { id: `${id}` }))),
  )
  await stage.world.pass(10_000)
  expect(new Set(await statesOf(...runs))).toEqual(new Set(['completed']))
  for (const run of runs) expect(await stage.result(run)).toEqual(times)
  expect([stage.done.length, stage.peeks.length > 0]).toEqual([16 * 12, true])
})
