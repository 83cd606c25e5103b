/** The texts of an application's errors, and the keys of its users, stay out of logs, spans and metrics. */

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineWorkflow } from '../../../../src/api/workflow/definition/define.ts'
import type { WorkflowDefinition } from '../../../../src/api/workflow/definition/workflow.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { LossCheck } from '../../../../src/base/value/loss-check.ts'
import { memoryDriver, open } from '../../../../src/entry/index.ts'
import { warnerOf } from '../../../../src/integration/warn.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { redactFailure } from '../../../../src/telemetry/log/redact.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { openWorld } from '../../api/entity/world.ts'

const PRIVATE = 'ann@example.org'

function fail(): never {
  throw new TroupeError('FORBIDDEN', `the card of ${PRIVATE} was declined`)
}

describe.each([false, true])('if the log shows errors: %s', (showsErrors) => {
  function begin(...workflows: readonly WorkflowDefinition[]) {
    const [world, lines] = [openWorld(), new Map<string, string>()]
    const log = new Log({ wallTime: () => 0, showsErrors }, ({ code, message }) => lines.set(code, message))
    /** Returns the last line with a code, and whether it has the private text. */
    const look = async (code: string): Promise<unknown> => {
      await world.pass(60_000)
      return [lines.get(code), lines.get(code)?.includes(PRIVATE)]
    }
    return { world, troupe: world.openWith({ log }, ...workflows), look }
  }

  test('the error of an `undo` that leaves a run stuck follows that choice', async () => {
    const saga = defineWorkflow('saga', async (run) => {
      await run.step('charge', () => 1, { undo: fail, retry: () => 50 })
      await run.step('ship', fail, { maxAttempts: 1 })
    })
    const { world, troupe, look } = begin(saga)
    await world.until(troupe.workflow(saga).start())
    expect(await look('RUN_STUCK')).toEqual([expect.stringContaining('it is stuck: TroupeError'), showsErrors])
  })

  test('the error that changed code throws in a replay follows that choice', async () => {
    let isChanged = false
    const changed = defineWorkflow('changed', async (run) => {
      if (isChanged) fail()
      await run.step('first', () => 1)
      await run.step('second', () => 2)
    })
    const { world, troupe, look } = begin(changed)
    const run = await world.until(troupe.workflow(changed).start())
    await world.until(run.result())
    isChanged = true
    await world.until(run.fork({ from: 'second' }))
    expect(await look('RUN_PAUSED')).toEqual([
      expect.stringContaining("the history has step 'first', but the code throws"),
      showsErrors,
    ])
  })

  test('the error of a hook for dead letters follows that choice', async () => {
    const jobs = defineQueue('jobs', { maxAttempts: 1 })
    const { world, troupe, look } = begin()
    troupe.queue(jobs).work(fail)
    troupe.queue(jobs).onDeadLetter(fail)
    await world.until(troupe.queue(jobs).send(1, { key: PRIVATE }))
    expect(await look('DEAD_LETTER')).toEqual([expect.stringContaining('wait for their hook'), showsErrors])
  })
})

test.each([
  [
    new TroupeError('TIMEOUT', `the change of '${PRIVATE}'s' is late: allow more time`),
    "the change of '…' is late: allow more time",
  ],
  [new TroupeError('INTERNAL', `invalid input: "${PRIVATE}"`), "invalid input: '…'"],
  [
    new TroupeError('VALIDATION', `the value does not fit its schema: ${PRIVATE} is taken`),
    'TroupeError VALIDATION at',
  ],
  [new RangeError(PRIVATE), 'RangeError at'],
])('the failure of a call is described without keys and texts of the application: %#', (error, described) => {
  expect(redactFailure(error)).toContain(described)
  expect(redactFailure(error)).not.toContain(PRIVATE)
})

test("the warning of a plug-in lacks the text of the application's error", () => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  warnerOf('troupe/sse')(new Error(PRIVATE))
  expect(warning.mock.calls[0]?.[0]).toMatch(/^troupe\/sse: Error at \S+$/)
})

test("spans lack the key of a lock, and a text in an error's name", async () => {
  const [world, spans] = [openWorld(), [] as SpanRecord[]]
  const troupe = world.openTraced(spans)
  const work = async (): Promise<never> => {
    await troupe.lock('billing', { with: { map: defineMap('accounts'), key: PRIVATE } })
    throw Object.assign(new Error(), { name: PRIVATE })
  }
  await world.until(troupe.trace('charge', work).catch(() => {}))
  await world.pass(10_000)
  expect(spans.map(({ name }) => name)).toEqual(expect.arrayContaining(['acquire billing@accounts', 'charge']))
  expect(JSON.stringify(spans)).not.toContain(PRIVATE)
})

test.each([
  ['a driver', () => open({ driver: memoryDriver() })],
  ["Troupe's own engine", () => open({ engine: 'inline' })],
])('the metrics of %s lack the key of a lock', async (_, opened) => {
  await using troupe = await opened()
  await troupe.lock('billing', { with: { map: defineMap('accounts'), key: PRIVATE } })
  const text = JSON.stringify(await troupe.metrics())
  expect(text).toContain('billing@accounts')
  expect(text).not.toContain(PRIVATE)
})

test('the warning about dropped content ends its path before a key of the data', () => {
  const warn = vi.fn<(message: string) => void>()
  new LossCheck(warn).stringify({ users: { [PRIVATE]: new Set([1]) } }, 1000, true)
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/^value\.users\.…, of class Set/)]])
})
