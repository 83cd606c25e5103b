/** What the option `around` learns of steps. */

import { expect, test } from 'vitest'
import {
  type Around,
  defineMap,
  defineWorkflow,
  type StepContext,
  type StepOptions,
} from '../../../../src/entry/index.ts'
import { openWorld } from '../entity/world.ts'
import { failing, never } from './stage.ts'

const stock = defineMap<number>('stock')

test.each<[string, (context: StepContext) => unknown, StepOptions<unknown>, string[]]>([
  ['throws', failing('no'), {}, ['1 Error', '2 Error']],
  ['passes its `attemptTimeout`', never, { attemptTimeout: 100 }, ['1 TIMEOUT', '2 TIMEOUT']],
  ['misses its heartbeat', never, { heartbeatTimeout: 100 }, ['1 TIMEOUT', '2 TIMEOUT']],
  ['returns what cannot be stored', async () => never, {}, ['1 UNSERIALIZABLE']],
  [
    'writes too much',
    ({ set }) => void Array.from({ length: 1001 }, (_, key) => set(stock, `${key}`, 1)),
    {},
    ['1 TOO_LARGE'],
  ],
])('`around` hears once of each attempt that %s', async (_, work, options, expected) => {
  const heard: string[] = []
  const around: Around = (each, next) =>
    next().catch(({ code, name }) => heard.push(`${'attempt' in each && each.attempt} ${code ?? name}`))
  const flow = defineWorkflow('w', (run) => run.step('work', work, { ...options, maxAttempts: 2 }))
  const { openWith, until } = openWorld()
  const run = await until(openWith({ around }, flow).workflow(flow).start())
  await expect(until(run.result())).rejects.toBeInstanceOf(Error)
  expect(heard).toEqual(expected)
})

test('`around` sees the labels that the code has set just before a step', async () => {
  const seen: unknown[] = []
  const around: Around = (work, next) => 'labels' in work && seen.push(work.labels) && next()
  const flow = defineWorkflow('w', async (run) => {
    run.label({ tenant: 'ann' })
    await run.step('one', () => {})
    run.label({ tenant: 'bob', region: undefined })
    await run.step('two', () => {})
  })
  const { openWith, until } = openWorld()
  const workflow = openWith({ around }, flow).workflow(flow)
  await until((await until(workflow.start(undefined, { labels: { region: 'eu' } }))).result())
  expect(seen).toEqual([{ region: 'eu', tenant: 'ann' }, { tenant: 'bob' }])
})
