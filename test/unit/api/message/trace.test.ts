import { expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { TRACE_SCOPES } from '../../../../src/platform/otel/tracing.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { planCron, settle } from './world.ts'

const orders = defineQueue<string>('orders', { retry: fixedDelay(5_000) })
const users = defineMap<string>('users')
const TRACE = '1'.repeat(32)
const SPAN = '2'.repeat(16)

interface Traced {
  readonly troupe: Troupe
  readonly spans: readonly SpanRecord[]
  readonly pass: (duration: number) => Promise<void>
}

function openTraced(isWanted = true, knownAt = 0): Traced {
  const time = new EventQueue()
  const spans: SpanRecord[] = []
  const exchange = {
    get isWanted() {
      return time.now() < knownAt ? undefined : isWanted
    },
    report: (ended: readonly SpanRecord[]) => spans.push(...ended),
    collect: () => () => {},
  }
  const driver = { ...memoryDriver({}, { clock: time, scheduler: time, planCron }), spans: exchange }
  const tracing = { service: 'shop', scopes: TRACE_SCOPES }
  const troupe = createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7), tracing })
  const pass = async (duration: number): Promise<void> => {
    const end = time.now() + duration
    do await settle()
    while (time.step(end))
    await settle()
  }
  return { troupe, spans, pass }
}

function tracesOf(spans: readonly SpanRecord[]): ReadonlySet<string> {
  return new Set(spans.map(({ traceId }) => traceId))
}

test('a message, its retry and the calls of its handler belong to one trace, which has no gaps', async () => {
  const { troupe, spans, pass } = openTraced()
  await Promise.all([troupe.queue(orders).send('ann', { delay: 2_000 }), pass(0)])
  troupe.queue(orders).work(async ({ value, attempt }) => {
    await troupe.map(users).set(value, 'new')
    if (attempt === 1) throw new RangeError('the first attempt fails')
  })
  await pass(10_000)
  expect(spans.map(({ name }) => name).sort()).toEqual(
    [
      'process orders',
      'process orders',
      'send orders',
      'set users',
      'set users',
      'settle orders',
      'troupe.delay',
      'troupe.wait',
    ].sort(),
  )
  expect(tracesOf(spans).size).toBe(1)
  const [first, second] = spans.filter(({ name }) => name === 'process orders')
  expect(first).toMatchObject({ hasFailed: true, attributes: { 'error.type': 'RangeError' } })
  expect(second?.attributes).toMatchObject({ 'troupe.message.attempt': 2 })
  const writes = spans.filter(({ name }) => name === 'set users')
  expect(writes.map(({ parentId }) => parentId)).toEqual([first?.spanId, second?.spanId])
  const ends = spans.map(({ startUs, durationUs }) => startUs + durationUs)
  const total = Math.max(...ends) - Math.min(...spans.map(({ startUs }) => startUs))
  const pauses = spans
    .filter(({ name }) => name.startsWith('troupe.'))
    .reduce((sum, { durationUs }) => sum + durationUs, 0)
  expect(pauses / total).toBeGreaterThan(0.95)
})

test('if a handler fails, its message gets a trace, even if the sender had none', async () => {
  const { troupe, spans, pass } = openTraced()
  const headers = { traceparent: `00-${TRACE}-${SPAN}-00` }
  const work = troupe.queue(orders).work(({ value }) => {
    if (value === 'bad') throw new Error('no such order')
  })
  await Promise.all(['good', 'bad'].map((value) => troupe.queue(orders).send(value, { headers })))
  await pass(100)
  await work.close()
  const ofSender = spans.filter(({ traceId }) => traceId === TRACE)
  expect(ofSender.map(({ name, hasFailed }) => [name, hasFailed])).toEqual([['process orders', true]])
})

test('a handler gets a span outside of the sample if it is slow, or if its message was delivered before', async () => {
  const { troupe, spans, pass } = openTraced()
  const queue = troupe.queue(orders)
  const headers = { traceparent: `00-${TRACE}-${SPAN}-00` }
  await Promise.all([queue.send('again', { headers }), pass(0)])
  const receiver = queue.receive()[Symbol.asyncIterator]()
  const retried = receiver.next().then(({ value }) => value.retry(new Error('not yet'), { delay: 0 }))
  await Promise.all([retried.then(() => receiver.return?.()), pass(0)])
  await Promise.all([queue.sendAll(['quick', 'slow'], { headers }), pass(0)])
  let end = (): void => {}
  const slow = new Promise<void>((resolve) => {
    end = resolve
  })
  queue.work(({ value }) => (value === 'slow' ? slow : undefined), { concurrency: 3 })
  await pass(1_000)
  end()
  await pass(100)
  const runs = spans.filter(({ name }) => name === 'process orders')
  const shown = runs.map(({ traceId, attributes, durationUs }) => [
    traceId,
    attributes['troupe.message.attempt'],
    durationUs,
  ])
  expect(shown).toEqual([
    [TRACE, 2, 0],
    [TRACE, 1, 1_000_000],
  ])
})

test("with `trace: 'link'`, and for a batch, a handler begins a trace with links to those of its messages", async () => {
  const { troupe, spans, pass } = openTraced()
  const [single, batched] = [troupe.queue(orders), troupe.queue(defineQueue<string>('batched', { order: 'none' }))]
  const traces = ['3', '4', '5'].map((digit) => digit.repeat(32))
  const sent = traces.map((trace, at) =>
    (at === 0 ? single : batched).send('ann', { headers: { traceparent: `00-${trace}-${SPAN}-01` } }),
  )
  await Promise.all([...sent, pass(0)])
  single.work(() => undefined, { trace: 'link' })
  batched.workBatches(() => undefined, { size: 2 })
  await pass(100)
  const runs = spans.filter(({ name }) => name.startsWith('process'))
  const linked = Object.fromEntries(runs.map(({ name, links }) => [name, links?.map(({ traceId }) => traceId)]))
  expect(linked).toEqual({ 'process orders': traces.slice(0, 1), 'process batched': traces.slice(1) })
  expect(runs.filter(({ traceId, parentId }) => traces.includes(traceId) || parentId !== undefined)).toEqual([])
})

test('all attempts to handle a message belong to one trace, even if its sender was not traced', async () => {
  const { troupe, spans, pass } = openTraced()
  for (let count = 0; count < 25; count++) await Promise.all([troupe.map(users).get('ann'), pass(0)])
  await Promise.all([troupe.queue(orders).send('ann'), pass(0)])
  troupe.queue(orders).work(({ attempt }) => {
    if (attempt < 3) throw new Error('not yet')
  })
  await pass(60_000)
  const runs = spans.filter(({ name }) => name === 'process orders')
  expect(runs.length).toBeGreaterThan(1)
  expect(tracesOf(runs).size).toBe(1)
  expect(spans.some(({ name }) => name === 'send orders')).toBe(false)
})

test('each message of a schedule begins a trace, which refers to the one in which the schedule was set', async () => {
  const { troupe, spans, pass } = openTraced()
  troupe.queue(orders).work(() => undefined)
  const plan = (): Promise<void> => troupe.schedule(orders, 'nightly', { every: 60_000 }, { value: 'ann' })
  await Promise.all([troupe.trace('POST /plans', plan), pass(0)])
  await pass(180_100)
  const set = spans.find(({ name }) => name === 'schedule orders')
  const runs = spans.filter(({ name }) => name === 'process orders')
  expect(runs).toHaveLength(3)
  expect(tracesOf([...runs, ...(set === undefined ? [] : [set])]).size).toBe(4)
  for (const { links } of runs) expect(links).toMatchObject([{ traceId: set?.traceId, spanId: set?.spanId }])
})

test('if handlers send each other messages for ever, their trace ends and a new one begins', async () => {
  const { troupe, spans, pass } = openTraced()
  let left = 250
  troupe.queue(orders).work(({ value }, { emit }) => {
    if (left-- > 0) emit(orders, value)
  })
  await Promise.all([troupe.queue(orders).send('again'), pass(0)])
  await pass(10_000)
  const sizes = [...tracesOf(spans)].map((id) => spans.filter(({ traceId }) => traceId === id).length)
  expect(spans.filter(({ name }) => name === 'process orders')).toHaveLength(251)
  expect(Math.max(...sizes)).toBeLessThan(500)
  expect(sizes).toHaveLength(3)
})

test('while nobody collects spans, messages carry no trace', async () => {
  const { troupe, spans, pass } = openTraced(false)
  const seen: unknown[] = []
  troupe.queue(orders).work(({ headers }) => seen.push(headers))
  await Promise.all([troupe.queue(orders).send('ann'), pass(100)])
  expect(seen).toEqual([{}])
  expect(spans).toEqual([])
})

test('the answer to a request, its message and the handler belong to the trace of the caller', async () => {
  const { troupe, spans, pass } = openTraced()
  troupe.queue(orders).work(() => undefined)
  const headers = { traceparent: `00-${TRACE}-${SPAN}-01`, 'x-other': 'no' }
  const answered = troupe.trace('POST /orders', () => troupe.queue(orders).send('ann'), { headers })
  await Promise.all([answered, pass(100)])
  expect(tracesOf(spans)).toEqual(new Set([TRACE]))
  const request = spans.find(({ name }) => name === 'POST /orders')
  expect(request).toMatchObject({ parentId: SPAN, kind: 'server', service: 'shop' })
  expect(spans.find(({ name }) => name === 'send orders')?.parentId).toBe(request?.spanId)
  const failing = troupe.trace('GET /orders', () => Promise.reject(new TypeError('bad')), {
    headers: { traceparent: `00-${TRACE}-${SPAN}-00` },
  })
  await expect(failing).rejects.toThrow('bad')
  await pass(100)
  expect(spans.at(-1)).toMatchObject({ name: 'GET /orders', hasFailed: true, traceId: TRACE })
})

test('`troupe.cluster.maps()` also works while the calls of the program are traced', async () => {
  const { troupe, pass } = openTraced()
  const listed = troupe
    .map(users)
    .set('ann', 'new')
    .then(() => troupe.cluster.maps())
  await Promise.all([listed, pass(10)])
  expect(await listed).toEqual([{ name: 'users', keys: 1, kind: 'strong' }])
})

test('if the headers of a message leave no room for its trace, the message is sent without the trace', async () => {
  const { troupe, pass } = openTraced()
  const seen: unknown[] = []
  troupe.queue(orders).work(({ headers }) => seen.push(headers))
  const headers = { note: 'x'.repeat(16_384 - 14) }
  await Promise.all([troupe.queue(orders).send('ann', { headers }), pass(100)])
  expect(seen).toEqual([headers])
})

test.each([
  ['is recorded', '01', 1_000],
  ['is not recorded', '00', 1_000],
  ['ends before a long delay', '01', 3_600_000],
])(
  'the baggage of a request whose trace %s reaches the messages that a handler sends in a retry',
  async (_, flags, delay) => {
    const { troupe, spans, pass } = openTraced()
    const mails = defineQueue<string>('mails')
    const carried: unknown[] = []
    troupe.queue(orders).work(async ({ attempt }) => {
      if (attempt === 1) throw new RangeError('the first attempt fails')
      await troupe.queue(mails).send('sent')
    })
    troupe.queue(mails).work(({ headers }) => void carried.push(headers.baggage))
    const headers = { traceparent: `00-${TRACE}-${SPAN}-${flags}`, baggage: ['tenant=7', 'plan=gold'] }
    void troupe.trace('POST /', () => troupe.queue(orders).send('ann', { delay }), { headers })
    await pass(delay + 10_000)
    expect(carried).toEqual(['tenant=7,plan=gold'])
    expect(JSON.stringify(spans)).not.toContain('gold')
  },
)

test('the work for a change of a watch can continue the trace of the write', async () => {
  const { troupe, spans, pass } = openTraced()
  const watch = async (): Promise<void> => {
    for await (const { headers = {} } of troupe.map(users).watch()) await troupe.trace('react', () => {}, { headers })
  }
  void watch()
  await pass(100)
  void troupe.trace('POST /', () => troupe.map(users).set('ann', 'new'))
  await pass(100)
  const named = (name: string) => spans.find((span) => span.name === name)
  expect(named('react')).toMatchObject({ traceId: named('POST /')?.traceId, parentId: named('set users')?.spanId })
})

test.each([true, false])(
  'spans that end before a node has said whether it collects wait for that (%s)',
  async (isWanted) => {
    const { troupe, spans, pass } = openTraced(isWanted, 3000)
    await Promise.all([troupe.trace('start-up', () => {}), pass(5000)])
    expect(spans.map(({ name }) => name)).toEqual(isWanted ? ['start-up'] : [])
  },
)
