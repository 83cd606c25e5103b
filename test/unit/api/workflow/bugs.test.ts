/** A mistake of the code pauses a run, and never undoes it. */

import { runInNewContext } from 'node:vm'
import { beforeEach, describe, expect, test } from 'vitest'
import { z } from 'zod'
import { defineUpdate, defineWorkflow, type WorkflowDefinition, type WorkflowRun } from '../../../../src/entry/index.ts'
import { begunBy, writeAs } from './former.ts'
import { all, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

type Part = (run: WorkflowRun) => unknown

const raise = (error: unknown) => (): never => {
  throw error
}
const typo = (): unknown => JSON.parse('null').secret
const fine = (): void => {}
const ONCE = { maxAttempts: 1 }

/** Charges, waits for the signal `go`, executes `part`, and ships. */
const order = (part: Part, options = {}) =>
  defineWorkflow(
    'order',
    async (run) => {
      await run.step(...stage.undoable('charge'))
      await run.signal('go')
      await part(run)
      return run.step('ship', stage.effect('ship'))
    },
    options,
  )

/** Lets a run reach the part of its code. `deploy` replaces that code. */
async function reach(workflow: WorkflowDefinition, input?: unknown) {
  let program = stage.open(workflow)
  const client = stage.open()
  const run = client.workflow(workflow.name).run((await stage.start(client, workflow, input)).id)
  await stage.tell(run.signal('go'))
  await stage.world.pass(10_000)
  const deploy = async (next: WorkflowDefinition): Promise<void> => {
    program = await stage.replace(program, next)
    await stage.world.pass(10_000)
  }
  return { run, client, deploy }
}

test.each<[string, Part, object]>([
  ['a `TypeError`', typo, { name: 'TypeError', stack: expect.stringContaining('bugs.test') }],
  ['a `ReferenceError`', () => raise(new ReferenceError('x'))(), { name: 'ReferenceError', message: 'x' }],
  ['a `SyntaxError`', () => JSON.parse('{'), { name: 'SyntaxError' }],
  ['a `RangeError`', () => Array(-1), { name: 'RangeError' }],
  ['a subclass of a bug', raise(new (class Odd extends RangeError {})('x')), { message: 'x' }],
  ['a bug of another realm', () => runInNewContext('null.x'), { name: 'TypeError' }],
  ['a bug of another realm in a step', (run) => run.step('s', () => runInNewContext('x')), { name: 'ReferenceError' }],
  ['a bug in a scope', (run) => run.scope(async () => typo()), { name: 'TypeError' }],
  ['a bug in a condition', (run) => run.until(() => typo() === 1), { name: 'TypeError' }],
  ["a step's last `ReferenceError`", (run) => run.step('s', raise(new ReferenceError('x'))), { message: 'x' }],
  ['an unknown option', (run) => run.step('s', fine, { tries: 1 } as never), { code: 'INVALID_ARGUMENT' }],
  ['a wrong duration', (run) => run.sleep('soon' as never), { code: 'INVALID_ARGUMENT' }],
  ['a date in seconds', (run) => run.sleep(new Date(1_800_000_000)), { code: 'INVALID_ARGUMENT' }],
  ['too much progress', (run) => run.progress('x'.repeat(20_000)), { code: 'TOO_LARGE' }],
  ['too many waits', (run) => Array.from({ length: 10_001 }, () => run.signal('x')), { code: 'TOO_LARGE' }],
  ['a large input of a child', (run) => run.child(order(fine), 'x'.repeat(2e6) as never), { code: 'TOO_LARGE' }],
  ["a step's result that cannot be stored", (run) => run.step('s', () => fine), { code: 'UNSERIALIZABLE' }],
  ['a limit in a step', (run) => run.step('s', ({ write }) => write('x'.repeat(1e5))), { code: 'TOO_LARGE' }],
])('%s pauses the run until mended code arrives', async (name, part, error) => {
  const { run, client, deploy } = await reach(order(part))
  expect(await run.status()).toMatchObject({ state: 'paused', error })
  expect(await all(client.workflows.list({ state: ['paused'] }))).toMatchObject([{ error }])
  expect((await run.status())?.error?.message).not.toContain('fork')
  await stage.tell(run.signal('later'))
  await deploy(order((run) => Promise.all([run.signal('later'), name.includes('step') && run.step('s', fine)])))
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['charge', 'ship']])
})

test.each<[string, Part]>([
  ['an `Error`', raise(new Error('no'))],
  ['`null`', raise(null)],
  ['a `TypeError` that a step has stored', (run) => run.step('s', typo, ONCE)],
  [
    'a wrong argument that a step has stored',
    async (run) => await run.step('s', () => defineWorkflow('', never), ONCE),
  ],
  ['an `Error` that the code has made of a bug', (run) => run.scope(async () => typo()).catch(raise(new Error('no')))],
])('%s fails the run', async (_, part) => {
  const { run } = await reach(order(part))
  expect([await statesOf(run), stage.done]).toEqual([['failed'], ['charge', 'undo charge']])
})

test('a limit that the code meets before any step fails the run', async () => {
  const run = await stage.run(defineWorkflow('w', async (run) => run.progress('x'.repeat(20_000))))
  expect(await run.status()).toMatchObject({ state: 'failed', error: { code: 'TOO_LARGE' } })
})

test('a limit that the code meets at the beginning of a fresh history pauses the run', async () => {
  const flow = defineWorkflow('w', async (run, isFresh: boolean) => {
    if (isFresh) return run.progress('x'.repeat(20_000))
    await run.step('charge', stage.effect('charge', 10))
    return run.continueAsNew(true)
  })
  const run = await stage.run(flow, false)
  await stage.world.pass(100)
  expect(await run.status()).toMatchObject({ state: 'paused', error: { code: 'TOO_LARGE' } })
})

test('a bug in an update goes to its caller, and pauses the run if that update has succeeded before', async () => {
  const add = defineUpdate<string, number>('add')
  const cart = (check: (item: string) => unknown) =>
    defineWorkflow('w', async (run) => {
      const items: string[] = []
      run.handle(add, (item) => {
        check(item)
        return items.push(item.trim())
      })
      await run.signal('pay')
      return items
    })
  const first = stage.open(cart(fine))
  const run = await stage.start(stage.open(), cart(fine))
  await stage.tell(run.update(add, 'tea'))
  await expect(stage.tell(run.update(add, null as never))).rejects.toBeInstanceOf(TypeError)
  const faulty = await stage.replace(first, cart(typo))
  await stage.tell(run.signal('pay'))
  expect(await run.status()).toMatchObject({ state: 'paused', error: { name: 'TypeError' } })
  await stage.replace(faulty, cart(fine))
  expect(await stage.result(run)).toEqual(['tea'])
})

test('a paused run keeps the results of its children and the end of its sleeps', async () => {
  const child = defineWorkflow('child', (run) => run.sleep(20_000).then(() => 'grown'))
  const parent = (part: () => unknown) =>
    defineWorkflow('w', async (run) => {
      const calls = [run.child(child), run.signal('never', { timeout: 30_000, otherwise: 'late' })]
      await run.signal('go')
      part()
      return Promise.all(calls)
    })
  stage.open(child)
  const { run, deploy } = await reach(parent(typo))
  await stage.world.pass(60_000)
  expect(await statesOf(run)).toEqual(['paused'])
  await deploy(parent(fine))
  expect(await stage.result(run)).toEqual(['grown', 'late'])
})

test('a bug in a function of `run.race` undoes no loser', async () => {
  const racing = (part: () => unknown) =>
    order((run) =>
      run.race({
        held: async (run) => [await run.step(...stage.undoable('hold')), await run.signal('paid')],
        watch: async (run) => [await run.sleep(100), part(), await run.signal('never')],
      }),
    )
  const { run, deploy } = await reach(racing(typo))
  await stage.tell(run.signal('paid'))
  await deploy(racing(fine))
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['charge', 'hold', 'ship']])
})

test('the log names the class and the place of a bug, and not its text', async () => {
  await reach(order(typo))
  expect(stage.warnings).toMatchObject([{ code: 'RUN_PAUSED', message: expect.stringMatching(/TypeError at .*bugs/) }])
  expect(JSON.stringify(stage.warnings)).not.toContain('secret')
})

test('a cancellation undoes a paused run, and the end of its `timeout` does not', async () => {
  const { run } = await reach(order(typo, { timeout: 5000 }))
  await stage.tell(run.signal('later'))
  await stage.tell(run.resume())
  expect([await statesOf(run), [...stage.done]]).toEqual([['paused'], ['charge']])
  await stage.tell(run.cancel())
  expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['charge', 'undo charge']])
})

describe('with a step in `finally`', () => {
  const tidy = (inside: () => unknown, after: () => unknown = fine) =>
    order(async (run) => {
      try {
        inside()
        await run.step('pack', stage.effect('pack'))
      } finally {
        const result = await run.step('settle', stage.effect('settle'))
        run.progress(result.length)
      }
      after()
      await run.sleep(60_000)
    })

  test('the error says that the step has run after the bug, and a fork goes on', async () => {
    const { run, deploy } = await reach(tidy(typo))
    const message = expect.stringMatching(/'secret'.*step 'settle' has run after this error.*`fork`/)
    expect(await run.status()).toMatchObject({ state: 'paused', error: { name: 'TypeError', message } })
    expect(Error.stackTraceLimit).toBeGreaterThan(0)
    await deploy(tidy(fine))
    await stage.result(await stage.tell(run.fork({ from: 'settle' })))
    expect(stage.done).toEqual(['charge', 'settle', 'pack', 'settle', 'ship'])
  })

  test('the error names no fork if the step has run before the bug', async () => {
    const { run } = await reach(tidy(fine, typo))
    expect((await run.status())?.error).toMatchObject({ name: 'TypeError', message: expect.not.stringMatching(/fork/) })
  })

  test('a bug in the replay of finished steps is named, and the step does not run', async () => {
    const { run, deploy } = await reach(tidy(fine))
    await deploy(tidy(typo))
    await stage.world.pass(60_000)
    expect((await run.status())?.error).toMatchObject({
      name: 'TypeError',
      message: expect.stringMatching(/'secret'\)$/),
    })
    expect(JSON.stringify(stage.warnings)).not.toContain('secret')
    await deploy(tidy(fine))
    expect([await statesOf(run), stage.done]).toEqual([['completed'], ['charge', 'pack', 'settle', 'ship']])
  })
})

describe('in a run of 0.5.0', () => {
  test('a bug pauses too', async () => {
    const run = await begunBy(stage, '0.5.0', order(typo))
    await stage.tell(run.signal('go'))
    expect([await statesOf(run), stage.done]).toEqual([['paused'], ['charge']])
  })

  test('an undoing for a bug goes on', async () => {
    const booking = (error: Error) =>
      defineWorkflow('w', async (run) => {
        await run.step('flight', fine, { undo: stage.effect('undo flight', 1000) })
        await run.step(...stage.undoable('hotel'))
        throw error
      })
    writeAs(stage, '0.5.0')
    const run = await stage.start(stage.open(), booking(new Error()))
    // Version 0.5.0 has treated both errors alike.
    const former = stage.open(booking(new Error()))
    await stage.world.pass(100)
    await stage.replace(former, booking(new TypeError()))
    await expect(stage.result(run)).rejects.toBeInstanceOf(TypeError)
  })
})

describe('a stored input', () => {
  const echo = (input: z.ZodType) =>
    defineWorkflow(
      'w',
      async (run: WorkflowRun, given) => {
        await run.signal('go')
        await run.signal('end')
        return given
      },
      { input },
    ) as WorkflowDefinition
  const first = z.object({ item: z.string(), count: z.number().default(1) })
  const second = first.extend({ tone: z.string().default('plain') })
  const TRANSFORMS = [
    [z.number().transform((euros) => euros * 100), 2, 200],
    [z.string().transform((text) => text.length), 'four', 4],
    [
      z.object({ name: z.string().optional() }).transform(({ name }) => ({ title: name })),
      { name: 'a' },
      { title: 'a' },
    ],
  ] as const

  async function resultOf(version: string, schemas: readonly z.ZodType[], input: unknown) {
    const [former, later] = schemas.map(echo) as [WorkflowDefinition, WorkflowDefinition]
    if (version === '0.5.0') writeAs(stage, version)
    const client = stage.open()
    const run = client.workflow('w').run((await stage.start(client, former, input)).id)
    const program = stage.open(former)
    await stage.tell(run.signal('go'))
    await stage.replace(program, later)
    await stage.tell(run.signal('end'))
    const status = await run.status()
    return status?.state === 'completed' ? stage.result(run) : status
  }

  test.each(['today', '0.5.0'])('of %s gets the new default of the schema', async (version) => {
    expect(await resultOf(version, [first, second], { item: 'tea' })).toEqual({ item: 'tea', count: 1, tone: 'plain' })
  })

  test.each(['today', '0.5.0'])('of %s does not pass through a transform twice', async (version) => {
    for (const [schema, input, output] of TRANSFORMS) {
      stage = new Stage()
      expect(await resultOf(version, [schema, schema], input)).toEqual(output)
    }
  })

  test('pauses its run if the new schema refuses it', async () => {
    expect(await resultOf('today', [first, first.extend({ tone: z.string() })], { item: 'tea' })).toMatchObject({
      state: 'paused',
      error: { code: 'VALIDATION', message: expect.stringContaining('at tone') },
    })
  })
})
