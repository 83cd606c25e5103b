import { expect, test } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { mayBeAbsent } from '../../../../src/api/runtime/absent-broker.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { mapStream } from '../../../../src/call/map-stream.ts'
import type { Topics } from '../../../../src/contract/contract.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { EnginePair } from './engine-pair.ts'

const jobs = defineQueue<number>('jobs')
const events = defineTopic<number>('events', { partitions: 1 })

type Code = TroupeError['code'] | undefined

async function failWith(code: Code): Promise<void> {
  if (code !== undefined) throw new TroupeError(code, 'the test says so')
}

async function start(code: Code) {
  const server = { code }
  const pair = new EnginePair({ connect: () => failWith(server.code) })
  const log = new Log({ wallTime: () => 0 }, ({ message }) => pair.warnings.push(message))
  const broker = mayBeAbsent(pair.broker, { clock: pair.time, scheduler: pair.time, random: new SeededRandom(1), log })
  await broker.connect?.({})
  return { server, pair, troupe: pair.open({}, { queues: broker, topics: broker }) }
}

test('a broker that refuses the login fails the start', async () => {
  await expect(start('UNAUTHENTICATED')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})

test('a certificate that the program does not trust fails the start', async () => {
  const refusal = new TroupeError('UNREACHABLE', 'no server answers (self-signed certificate)')
  const { broker, time } = new EnginePair({ connect: () => Promise.reject(refusal) })
  await expect(
    mayBeAbsent(broker, { clock: time, scheduler: time, random: new SeededRandom(1) }).connect?.({}),
  ).rejects.toBe(refusal)
})

test('a broker that comes with a wrong setting is reported, and gets nothing until it is repaired', async () => {
  const { server, pair, troupe } = await start('UNREACHABLE')
  await pair.during(troupe.transaction(async (t) => t.emit(jobs, 1)))
  server.code = 'UNSUPPORTED'
  await pair.pass(5000)
  const refusal = expect.stringContaining("'broker' cannot be used")
  expect([pair.values, pair.warnings]).toEqual([[], [expect.stringContaining("'broker' is away"), refusal]])
  expect(await pair.during(troupe.health())).toEqual({ isReady: true, isWritable: false, reasons: [refusal] })
  server.code = undefined
  await pair.pass(5000)
  expect(pair.values).toEqual([1])
})

test('a plain send waits for an absent broker only within its timeout', async () => {
  const { server, pair, troupe } = await start('UNREACHABLE')
  await expect(pair.during(troupe.queue(jobs).send(1, { timeout: 50 }))).rejects.toMatchObject({ code: 'UNREACHABLE' })
  const sent = troupe.queue(jobs).sendAll([2, 3])
  server.code = undefined
  await pair.during(sent)
  expect(pair.values).toEqual([2, 3])
})

test.each(['drain', 'close'] as const)(
  '`%s` ends the workers and loops that wait for an absent broker',
  async (end) => {
    const { pair, troupe } = await start('UNREACHABLE')
    const worker = troupe.queue(jobs).work(() => undefined)
    const loops = [{}, { group: 'g' }].map((options) =>
      troupe.topic(events).subscribe(options)[Symbol.asyncIterator]().next(),
    )
    await pair.pass(100)
    await pair.during(Promise.all([troupe[end](), worker.ended]))
    expect(await Promise.all(loops)).toMatchObject([{ done: true }, { done: true }])
    expect(pair.time.now()).toBeLessThan(2000)
  },
)

/** A topic with two records, whose commits end with these codes one after the other. `'lost'` also takes the partition. */
async function committing(codes: (Code | 'lost')[]) {
  const pair = new EnginePair()
  const real = pair.broker.topics as Topics
  const subscribe: Topics['subscribe'] = (...args) =>
    mapStream(
      () => real.subscribe(...args),
      (batch) => {
        const lost = new AbortController()
        const commit = () => {
          const code = codes.shift()
          if (code === 'lost') lost.abort(new TroupeError('LEASE_LOST', 'the test says so'))
          return failWith(code === 'lost' ? 'UNREACHABLE' : code)
        }
        return { ...batch, lost: lost.signal, commit }
      },
    )
  const topic = pair.open({}, { topics: { ...pair.broker, topics: { ...real, subscribe } } }).topic(events)
  await pair.during(topic.publishAll([1, 2]))
  return { pair, topic }
}

test('the commit of a batch outlasts an outage, unless it has a timeout', async () => {
  const { pair, topic } = await committing(['TIMEOUT', 'UNREACHABLE', undefined, 'TIMEOUT'])
  const { value: batch } = await pair.during(topic.subscribe({ group: 'g' })[Symbol.asyncIterator]().next())
  await pair.during(batch.commit())
  await expect(batch.commit({ timeout: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' })
})

const TAKEOVERS: readonly { readonly codes: readonly (Code | 'lost')[]; readonly outcome: string }[] = [
  { codes: ['FENCED'], outcome: 'failed' },
  { codes: ['UNREACHABLE', 'FENCED'], outcome: 'failed' },
  { codes: ['lost'], outcome: 'failed' },
  { codes: ['OUTCOME_UNKNOWN', 'UNREACHABLE', 'FENCED'], outcome: 'unknown' },
  { codes: ['OUTCOME_UNKNOWN', 'lost'], outcome: 'unknown' },
]

test.each(TAKEOVERS)('the commit of a batch fails with FENCED after $codes', async ({ codes, outcome }) => {
  const { pair, topic } = await committing([...codes])
  const { value: batch } = await pair.during(topic.subscribe({ group: 'g' })[Symbol.asyncIterator]().next())
  await expect(pair.during(batch.commit())).rejects.toMatchObject({ code: 'FENCED', outcome })
})

test.each(TAKEOVERS)('a loop with `autoCommit` continues after $codes', async ({ codes }) => {
  const { pair, topic } = await committing([...codes])
  const loop = topic.subscribe({ group: 'g', batch: 1, autoCommit: true })[Symbol.asyncIterator]()
  await pair.during(loop.next())
  expect(await pair.during(loop.next())).toMatchObject({ value: { records: [{ value: 2 }] } })
})
