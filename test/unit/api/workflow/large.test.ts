/** Results of steps that lie outside their history. */

import { describe, expect, test, vi } from 'vitest'
import type { Messages, Queues } from '../../../../src/contract/contract.ts'
import {
  defineQueue,
  defineWorkflow,
  type StepContext,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { replayRuns, saveRuns } from '../../../../src/entry/simulation.ts'
import { isCollected } from '../../../collected.ts'
import { replacing } from '../entity/world.ts'
import { DAY, failing, HOUR, never, Stage, statesOf } from './stage.ts'

const MINUTE = 60_000
const LARGE = 1_200_000
const VALUES = 'troupe/workflow/large/agent@troupe/workflow'
const SWEEPS = 'troupe/workflow/large@troupe/workflow'

const filled = (bytes: number, byte = 7): Uint8Array => new Uint8Array(bytes).fill(byte)
const shortly = (bytes: Uint8Array): string => `${bytes.length} × ${bytes.at(-1)}`
const agentWith = <Result>(code: (run: WorkflowRun) => Promise<Result>, options: { retention?: number } = {}) =>
  defineWorkflow('agent', code, options)

/** Fetches a large result, and tells of it after a signal. */
function waiting(stage: Stage, options?: { retention: number }, bytes = LARGE) {
  return agentWith(async (run) => {
    const fetched = await run.step('fetch', () => filled(bytes, stage.done.push('fetch')))
    await run.step('note', stage.effect('note'))
    await run.signal('go')
    return shortly(fetched)
  }, options)
}

/** The numbers of stored values, and of their sweeps. */
async function stored({ world }: Stage): Promise<number[]> {
  const stats = await Promise.all([VALUES, SWEEPS].map((queue) => world.driver.queueAdmin.stats(queue, {})))
  return stats.map(({ waiting, delayed, leased, dead }) => waiting + delayed + leased + dead)
}

/** Changes the driver of the programs that are opened afterwards. */
function change({ world }: Stage, messages: Partial<Messages>, queues: Partial<Queues> = {}): void {
  const { driver } = world
  Object.assign(driver, { messages: replacing(driver.messages, messages), queues: replacing(driver.queues, queues) })
}

describe('a large result', () => {
  const fetching = (run: WorkflowRun, options = {}) => run.step('fetch', () => filled(LARGE), options)

  test.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
    ['has an `undo`', (run) => fetching(run, { undo: () => {} })],
    ['has won a `Promise.race`', (run) => Promise.race([fetching(run), run.signal('stop')])],
    ['has won a `run.race`', async (run) => (await run.race({ got: fetching(run), late: run.sleep(HOUR) })).value],
  ])('leaves the memory although its step %s', { tags: 'long' }, async (_, fetch) => {
    const stage = new Stage()
    const weak: WeakRef<object>[] = []
    await stage.run(
      agentWith(async (run) => {
        await fetch(run).then((result) => void weak.push(new WeakRef(result as object)))
        await run.signal('go')
      }),
    )
    expect(await Promise.all(weak.map(isCollected))).toEqual([true])
  })

  test('waits while the program sends four others, also those of other runs', async () => {
    const stage = new Stage()
    const { queues } = stage.world.driver
    const sending = { now: 0, most: 0 }
    const send: Queues['send'] = async (queue, ...rest) => {
      if (queue.name === VALUES) sending.most = Math.max(sending.most, ++sending.now)
      await stage.world.sleep(10)
      if (queue.name === VALUES) sending.now--
      return queues.send(queue, ...rest)
    }
    change(stage, {}, { send })
    const agent = agentWith(async (run) => (await Promise.all([1, 2, 3].map(() => fetching(run)))).length)
    const troupe = stage.open(agent)
    const runs = [await stage.start(troupe, agent), await stage.start(troupe, agent, undefined, 'b')]
    expect([await stage.world.until(Promise.all(runs.map((run) => run.result()))), sending.most]).toEqual([[3, 3], 4])
  })

  test('does not tell the code to continue as new, because no input could carry it', async () => {
    const stage = new Stage()
    const agent = agentWith((run) => run.step('fetch', () => filled(9_000_000)).then(run.shouldContinueAsNew))
    expect(await stage.result(await stage.run(agent))).toBe(false)
  })

  test('is not copied into a fork after the `timeout` of that call', async () => {
    const stage = new Stage()
    const { messages } = stage.world.driver
    change(stage, { payload: (...given) => stage.world.sleep(600).then(() => messages.payload?.(...given)) })
    const agent = agentWith(async (run) => {
      for (const _ of [1, 2, 3]) await fetching(run)
      await run.step('end', () => {})
    })
    const run = await stage.run(agent)
    await stage.result(run)
    await expect(stage.tell(run.fork({ from: 'end', timeout: 1000 }))).rejects.toMatchObject({ code: 'TIMEOUT' })
  })

  test('reaches the code, also after a move, and its step runs once', async () => {
    const stage = new Stage()
    const agent = waiting(stage)
    const first = stage.open(agent)
    await stage.start(first, agent)
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go'))
    expect([await stage.result(run), stage.done]).toEqual([`${LARGE} × 1`, ['fetch', 'note']])
  })

  test('takes several messages from 16 MiB on, which all go away', { tags: 'long' }, async () => {
    const stage = new Stage()
    const bytes = 17 * 2 ** 20
    const agent = waiting(stage, { retention: MINUTE }, bytes)
    const first = stage.open(agent)
    await stage.start(first, agent)
    expect(await stored(stage)).toEqual([2, 1])
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go'))
    expect(await stage.result(run)).toBe(`${bytes} × 1`)
    await stage.world.pass(3 * MINUTE)
    expect(await stored(stage)).toEqual([0, 0])
  })

  test('shows its size in the history, which loads no value, and its queues are in no list', async () => {
    const stage = new Stage()
    change(stage, { payload: failing('loaded') })
    const agent = waiting(stage)
    const troupe = stage.open(agent)
    const run = await stage.start(troupe, agent)
    const [fetched, noted] = (await run.history()).filter(({ type }) => type === 'done')
    expect(fetched).toMatchObject({ kind: 'step', name: 'fetch', count: 1, attempt: 1, valueBytes: LARGE + 1 })
    expect([fetched?.value, noted?.value, noted?.valueBytes]).toEqual([undefined, 'note', undefined])
    const listed = [...(await troupe.cluster.queues()), ...(await troupe.cluster.queueStats())]
    expect([await stored(stage), listed.filter(({ name }) => name.includes('large'))]).toEqual([[1, 1], []])
  })

  test('is stored under a call that no code makes, so that older programs pause its run', async () => {
    const stage = new Stage()
    await stage.run(waiting(stage))
    const { value } = await stage.world.driver.maps.get('troupe/workflow/run/agent@troupe/workflow', 'a', {})
    const calls = new TextDecoder().decode(value).match(/[a-z-]*step 1 (fetch|note)/g)
    expect(calls).toEqual(['large-step 1 fetch', 'step 1 note'])
  })

  test('is loaded again for its `undo`', async () => {
    const stage = new Stage()
    const { messages } = stage.world.driver
    const payload = vi.fn<Required<Messages>['payload']>(async (...given) => messages.payload?.(...given))
    change(stage, { payload })
    const agent = agentWith(async (run) => {
      await run.step('fetch', () => filled(LARGE), { undo: (fetched) => void stage.done.push(shortly(fetched)) })
      throw new Error('no')
    })
    await expect(stage.result(await stage.run(agent))).rejects.toThrow('no')
    expect([stage.done, payload.mock.calls.length]).toEqual([[`${LARGE} × 7`], 1])
  })

  test('wins a race in each replay, however long it takes to load', async () => {
    const stage = new Stage()
    const { messages } = stage.world.driver
    change(stage, { payload: (...given) => stage.world.sleep(500).then(() => messages.payload?.(...given)) })
    const agent = agentWith(async (run) => {
      const large = run.step('large', () => filled(LARGE)).then(shortly)
      const small = run.step('small', stage.effect('small', 10))
      const winner = await Promise.race([large, small])
      await small
      return [winner, await run.signal('go')]
    })
    const first = stage.open(agent)
    await stage.start(first, agent)
    await stage.world.pass(1000)
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go', 'went'))
    expect(await stage.result(run)).toEqual([`${LARGE} × 7`, 'went'])
  })

  test('is stored once while the commit of its step waits for a full queue', async () => {
    const stage = new Stage()
    const narrow = defineQueue<number>('narrow', { limit: 1, single: true })
    const fetch = ({ emit }: StepContext): Uint8Array => {
      emit(narrow, 2)
      return filled(LARGE)
    }
    const agent = agentWith((run) => run.step('fetch', fetch).then(shortly))
    const troupe = stage.open(agent)
    await troupe.queue(narrow).send(1)
    const run = await stage.start(troupe, agent)
    await stage.world.pass(3000)
    expect(await statesOf(run)).toEqual(['running'])
    await troupe.queue(narrow).purge()
    expect([await stage.result(run), await stored(stage)]).toEqual([`${LARGE} × 7`, [1, 1]])
  })
})

describe('results of at most 1,000,000 bytes', () => {
  test.for(['one after the other', 'all at once'])('leave a history of 8 MiB, if they come %s', async (way) => {
    const stage = new Stage()
    const agent = agentWith(async (run) => {
      const fetch = () => run.step('fetch', () => filled(999_999))
      if (way === 'all at once') await Promise.all(Array.from({ length: 12 }, fetch))
      else for (let turn = 0; turn < 12; turn++) await fetch()
      await run.step('small', () => filled(1100))
      await run.step('tiny', () => filled(1000))
    })
    const run = await stage.run(agent)
    await stage.result(run)
    const isOutside = (await run.history()).filter(({ type }) => type === 'done').map((done) => 'valueBytes' in done)
    expect(isOutside).toEqual([...Array(9).fill(false), ...Array(4).fill(true), false])
  })
})

describe('an outage', () => {
  test('delays a result that is stored or loaded, and neither repeats its step nor stops its run', async () => {
    const stage = new Stage()
    const { messages, queues } = stage.world.driver
    let isDown = true
    const unlessDown = <Result>(call: () => Result): Result | Promise<never> =>
      isDown ? Promise.reject(new TroupeError('NO_QUORUM', 'down')) : call()
    change(
      stage,
      { payload: async (...given) => unlessDown(() => messages.payload?.(...given)) },
      {
        send: (...given) =>
          given[0].name === VALUES ? unlessDown(() => queues.send(...given)) : queues.send(...given),
      },
    )
    const agent = waiting(stage)
    const first = stage.open(agent)
    await stage.start(first, agent)
    await stage.world.pass(5000)
    expect(stage.done).toEqual(['fetch'])
    isDown = false
    await stage.world.pass(2000)
    expect(await stored(stage)).toEqual([1, 1])
    isDown = true
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    const signalled = run.signal('go', undefined, { timeout: HOUR })
    await stage.world.pass(5000)
    isDown = false
    await stage.tell(signalled)
    expect([await stage.result(run), stage.done]).toEqual([`${LARGE} × 1`, ['fetch', 'note']])
  })
})

describe('a missing result', () => {
  test('leaves its run stuck with DATA_DAMAGED, refuses a fork, and allows a kill', async () => {
    const stage = new Stage()
    const agent = waiting(stage)
    const first = stage.open(agent)
    await stage.start(first, agent)
    await stage.world.driver.queueAdmin.purge(VALUES, 'all', {})
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go'))
    expect(await run.status()).toMatchObject({ state: 'stuck', error: { code: 'DATA_DAMAGED' } })
    await expect(stage.tell(run.fork({ from: 'note' }))).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
    expect([await stage.tell(run.kill()), await statesOf(run)]).toEqual([true, ['killed']])
  })
})

describe('a large result goes away', () => {
  test.for(['signal', 'kill'] as const)('with the retention after a %s, and not before', async (ending) => {
    const stage = new Stage()
    const run = await stage.run(waiting(stage, { retention: 3 * DAY }))
    await stage.world.pass(5 * DAY)
    await stage.tell<unknown>(ending === 'kill' ? run.kill() : run.signal('go'))
    await stage.world.pass(3 * DAY - MINUTE)
    expect(await stored(stage)).toEqual([1, 1])
    await stage.world.pass(3 * MINUTE)
    expect([await stored(stage), await statesOf(run)]).toEqual([[0, 0], [undefined]])
  })

  test('after `continueAsNew`, while that of the fresh history stays', async () => {
    const stage = new Stage()
    const agent = defineWorkflow('agent', async (run, round: number): Promise<unknown> => {
      const fetched = await run.step('fetch', () => filled(LARGE, round))
      return round < 3 ? run.continueAsNew(round + 1) : run.signal('go').then(() => shortly(fetched))
    })
    const first = stage.open(agent)
    await stage.start(first, agent, 1)
    expect(await stored(stage)).toEqual([3, 3])
    await stage.world.pass(MINUTE + 1000)
    expect(await stored(stage)).toEqual([1, 1])
    const run = (await stage.replace(first, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go'))
    expect(await stage.result(run)).toBe(`${LARGE} × 3`)
  })

  test('if its record never commits, as soon as its step has ended with another one', async () => {
    const stage = new Stage()
    const agent = waiting(stage)
    const first = stage.open(agent)
    stage.around = async (commit) => ((await stored(stage))[0] === 1 ? never() : commit())
    await stage.start(first, agent)
    stage.around = (commit) => commit()
    const second = await stage.replace(first, agent)
    await stage.world.pass(1000)
    expect([await stored(stage), stage.done]).toEqual([
      [2, 2],
      ['fetch', 'fetch', 'note'],
    ])
    await stage.world.pass(MINUTE)
    expect(await stored(stage)).toEqual([1, 1])
    const run = (await stage.replace(second, agent)).workflow(agent).run('a')
    await stage.tell(run.signal('go'))
    expect(await stage.result(run)).toBe(`${LARGE} × 2`)
  })

  test('if it arrives long after its run has expired', async () => {
    const stage = new Stage()
    const { queues } = stage.world.driver
    const slowly: Queues['send'] = (...given) =>
      stage.world.sleep(given[0].name === VALUES ? 5 * MINUTE : 0).then(() => queues.send(...given))
    change(stage, {}, { send: slowly })
    const run = await stage.run(waiting(stage, { retention: 1000 }))
    await stage.tell(run.kill())
    await stage.world.pass(5.5 * MINUTE)
    expect((await stored(stage))[0]).toBe(1)
    await stage.world.pass(MINUTE)
    expect(await stored(stage)).toEqual([0, 0])
  })
})

describe('a fork', () => {
  test('keeps its large results when its origin has expired, until it expires itself', async () => {
    const stage = new Stage()
    const agent = waiting(stage, { retention: MINUTE })
    const first = stage.open(agent)
    const origin = await stage.start(first, agent)
    await stage.tell(origin.fork({ from: 'note', id: 'b' }))
    await stage.tell(origin.kill())
    await stage.world.pass(2 * HOUR)
    expect([await stored(stage), await statesOf(origin)]).toEqual([[1, 1], [undefined]])
    const fork = (await stage.replace(first, agent)).workflow(agent).run('b')
    await stage.tell(fork.signal('go'))
    expect([await stage.result(fork), stage.done]).toEqual([`${LARGE} × 1`, ['fetch', 'note', 'note']])
    await stage.world.pass(3 * HOUR)
    expect(await stored(stage)).toEqual([0, 0])
  })

  test('that fails leaves no copies', async () => {
    const stage = new Stage()
    const origin = await stage.run(waiting(stage))
    stage.around = () => Promise.reject(new TroupeError('INTERNAL', 'no'))
    await expect(stage.tell(origin.fork({ from: 'note' }))).rejects.toThrow('no')
    stage.around = (commit) => commit()
    expect((await stored(stage))[0]).toBe(2)
    await stage.world.pass(HOUR + 1000)
    expect(await stored(stage)).toEqual([1, 1])
  })
})

test('a driver that cannot read payloads keeps results in the history, and pauses a run above 1,000,000 bytes', async () => {
  const stage = new Stage()
  const { driver } = stage.world
  const hiding = (messages: Messages, name: PropertyKey): unknown =>
    name === 'payload' ? undefined : Reflect.get(replacing(messages, {}), name)
  Object.assign(driver, { messages: new Proxy(driver.messages, { get: hiding }) })
  const agent = agentWith(async (run) => {
    for (let turn = 0; turn < 10; turn++) await run.step('fetch', () => filled(999_999))
    await run.step('more', () => filled(1_000_000))
  })
  const run = await stage.run(agent)
  const refusal = { code: 'TOO_LARGE', message: expect.stringMatching(/step 'more'.*1000000/) }
  await stage.world.pass(1000)
  expect(await run.status()).toMatchObject({ state: 'paused', error: refusal })
  expect((await driver.queueAdmin.queues({})).filter(({ name }) => name.includes('large'))).toEqual([])
})

test('`replayRuns` gives the code the large results of a Troupe, and those of a saved text', async () => {
  const stage = new Stage()
  const agentFor = (byte: number) =>
    agentWith(async (run) => {
      const fetched = await run.step('fetch', () => filled(LARGE))
      await run.step(fetched.at(-1) === byte ? 'same' : 'other', () => {})
    })
  const troupe = stage.open(agentFor(7))
  await stage.result(await stage.start(troupe, agentFor(7)))
  for (const source of [troupe, await saveRuns(troupe, [agentFor(7)])]) {
    const fits = async (byte: number) => (await replayRuns(source, [agentFor(byte)])).ok
    expect([await fits(7), await fits(8)]).toEqual([true, false])
  }
})

test('`saveRuns` refuses runs whose large results no text could hold', { tags: 'long' }, async () => {
  const stage = new Stage()
  change(stage, { payload: failing('loaded') }, { send: async () => ({}) as never })
  const agent = agentWith(async (run) => {
    for (let turn = 0; turn < 10; turn++) await run.step('fetch', () => filled(32_000_000))
  })
  const troupe = stage.open(agent)
  await stage.result(await stage.start(troupe, agent))
  await expect(saveRuns(troupe, [agent])).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

describe('the result or the next input of a run', () => {
  test('may be large, reaches tools by its size, and goes with its run', async () => {
    const stage = new Stage()
    const agent = agentWith((run) => run.step('render', () => filled(LARGE)))
    const troupe = stage.open(agent)
    const run = await stage.start(troupe, agent)
    await stage.world.pass(2 * HOUR)
    expect(shortly(await stage.result(stage.open().workflow(agent).run('a')))).toBe(`${LARGE} × 7`)
    expect((await run.history()).at(-1)).toMatchObject({ type: 'end', valueBytes: LARGE + 1 })
    expect(await replayRuns(await saveRuns(troupe, [agent]), [agent])).toMatchObject({ ok: true })
    await stage.tell(run.delete())
    expect((await stored(stage))[0]).toBe(0)
  })

  test('stays with a parent after its child has expired', async () => {
    const stage = new Stage()
    const child = defineWorkflow('child', async () => filled(LARGE), { retention: HOUR })
    const agent = agentWith(async (run) => {
      const result = await run.child(child, undefined, { id: 'c' })
      await run.signal('go')
      return shortly(result)
    })
    const first = stage.open(agent, child)
    const run = await stage.start(stage.open(), agent)
    await stage.world.pass(DAY)
    expect(await statesOf(first.workflow(child).run('c'))).toEqual([undefined])
    await stage.replace(first, agent, child)
    await stage.tell(run.signal('go'))
    expect(await stage.result(run)).toBe(`${LARGE} × 7`)
  })

  test("may follow JSON's rules", { tags: 'long' }, async () => {
    const stage = new Stage()
    const agent = defineWorkflow(
      'agent',
      async (run, input: string): Promise<unknown> =>
        input === '' ? run.continueAsNew('x'.repeat(LARGE)) : input.length,
      { values: 'json' },
    )
    expect(await stage.result(await stage.start(stage.open(agent), agent, ''))).toBe(LARGE)
  })

  test('begins the next history, also in a replay and a fork, and goes with it', async () => {
    const stage = new Stage()
    const agent = defineWorkflow(
      'agent',
      async (run: WorkflowRun<{ go: undefined }, Uint8Array>, input: Uint8Array) => {
        if (input[0] !== 3) return run.continueAsNew(filled(LARGE, Number(input[0]) + 1))
        await run.step('note', stage.effect('note'))
        await run.signal('go')
        return shortly(input)
      },
      { key: (input) => String(input[0]), runs: { perKey: { concurrency: 2 } } },
    )
    const first = stage.open(agent)
    const run = await stage.start(stage.open(), agent, filled(1, 0))
    await stage.world.pass(2 * MINUTE)
    expect((await stored(stage))[0]).toBe(1)
    await stage.world.pass(DAY)
    await stage.replace(first, agent)
    const runs = [run, await stage.tell(run.fork({ from: 'note' }))]
    for (const each of runs) await stage.tell(each.signal('go'))
    for (const each of runs) expect(await stage.result(each)).toBe(`${LARGE} × 3`)
  })
})
