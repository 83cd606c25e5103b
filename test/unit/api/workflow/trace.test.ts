/** The spans of workflows. */

import { expect, test } from 'vitest'
import { defineQueue, defineWorkflow, fixedDelay } from '../../../../src/entry/index.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { openWorld } from '../entity/world.ts'

const mails = defineQueue<string>('mails')
const ship = defineWorkflow('ship', (run) => run.step('pack', ({ emit }) => emit(mails, 'packed')))
const order = defineWorkflow('order', async (run) => {
  const charge = ({ attempt }: { attempt: number }): void => {
    if (attempt === 1) throw new RangeError('not yet')
  }
  await run.step('charge', charge, { retry: fixedDelay(10) })
  await run.sleep(1000)
  await run.child(ship, undefined)
})

test('one trace covers the attempts of a run, its children and their messages, also after a move', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, pass } = openWorld()
  const first = openTraced(spans, order, ship)
  await until(first.trace('POST /', () => first.workflow(order).start(undefined, { id: 'a' })))
  await pass(500)
  await first.close()
  const second = openTraced(spans, order, ship)
  second.queue(mails).work(() => {})
  const run = second.workflow(order).run('a')
  await until(run.result())
  await pass(500)
  const traceId = (await run.status())?.traceId
  const own = spans.filter((span) => span.traceId === traceId)
  expect(own.map(({ name }) => name)).toEqual(
    expect.arrayContaining(['POST /', 'start order', 'step ship/pack', 'process mails', 'run ship', 'run order']),
  )
  const attempts = own.filter(({ name }) => name === 'step order/charge')
  expect(attempts.map(({ attributes }) => attributes['error.type'])).toEqual(['RangeError', undefined])
})
