import { SQS } from '@aws-sdk/client-sqs'
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest'
import { type SqsOptions, sqs } from '../../src/adapter/sqs/sqs.ts'
import { defineQueue, type QueueOptions } from '../../src/api/message/queue.ts'
import { ignoring } from '../../src/base/error.ts'
import { open } from '../../src/platform/open.ts'
import { workDue } from '../../src/platform/work-due.ts'
import { blocks } from '../guide/blocks.ts'
import { until } from '../process/os-process.ts'
import { AWAY, outlasting } from './denial.ts'
import { type Rule, SqsProxy } from './sqs-proxy.ts'
import { localSqs, SqsServer } from './sqs-server.ts'
import { WeakLine } from './weak-line.ts'

let server: SqsServer
let proxy: SqsProxy
let count = 0
const ends: (() => unknown)[] = []
beforeAll(async () => {
  server = await SqsServer.start()
})
beforeEach(async () => {
  proxy = await SqsProxy.to(server.address)
})
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
  proxy.close()
})
afterAll(() => server.end())

async function connect(address = proxy.address, options: SqsOptions = {}) {
  const troupe = await open({ driver: sqs({ ...localSqs(address), ...options }) })
  ends.push(() => troupe.close())
  return troupe
}

/** The definition of a queue that no other test uses. */
function own(options: QueueOptions = { order: 'none' }) {
  return defineQueue<string>(`queue-${count++}`, options)
}

/** Answers requests of one action in another way, and forwards all others. */
function answering(wanted: string, answer: Rule): Rule {
  return async (action, fields, forward) =>
    action === wanted ? answer(action, fields, forward) : { status: 200, fields: await forward() }
}

const refused = (Id: string, SenderFault: boolean) => ({ Id, Code: SenderFault ? 'Invalid' : 'Internal', SenderFault })

test('messages that are sent to SQS in one turn of the event loop leave in batches of ten, and each `send` settles by the result of its own message', async () => {
  const queue = (await connect()).queue(own())
  await queue.send('first')
  proxy.actions.length = 0
  proxy.rule = answering('SendMessageBatch', async (_action, fields, forward) => {
    const [bad, ...good] = fields.Entries ?? []
    const { Successful = [] } = await forward({ ...fields, Entries: good })
    return { status: 200, fields: { Successful, Failed: [refused(bad?.Id ?? '', true)] } }
  })
  const sent = await Promise.allSettled(Array.from({ length: 20 }, (_, at) => queue.send(`${at}`)))
  expect(sent.flatMap(({ status }, at) => (status === 'rejected' ? [at] : []))).toEqual([0, 10])
  expect(proxy.actions).toEqual(['SendMessageBatch', 'SendMessageBatch'])
})

test('with `create: false`, the actions that the guide lists for the queue and its dead letters are enough', async () => {
  const definition = own({ order: 'none', retry: () => 'reject' })
  await (await connect()).queue(definition).send('bad')
  const [{ Action }] = JSON.parse(blocks('docs/reference/engines/sqs.md', 'json').join('')).Statement
  const names = [definition.name, `${definition.name}-dead`]
  proxy.rule = async (action, fields, forward) => {
    const { QueueName, QueueUrl = '' } = fields
    // IAM has no actions of its own for batches.
    const isAllowed = Action.includes(`sqs:${action.replace('Batch', '')}`)
    if (isAllowed && names.includes(QueueName ?? QueueUrl.replace(/.*\//, '')))
      return { status: 200, fields: await forward() }
    return { status: 403, fields: { __type: 'com.amazon.coral.service#AccessDeniedException', message: 'denied' } }
  }
  const troupe = await connect(proxy.address, { create: false })
  const queue = troupe.queue(definition)
  await queue.send('good')
  const done: string[] = []
  queue.work(({ value }) => {
    if (value === 'bad') throw new Error('no')
    done.push(value)
  })
  await expect.poll(() => queue.stats()).toMatchObject({ waiting: 0, leased: 0, dead: 1 })
  expect(done).toEqual(['good'])
  await expect(troupe.queue(own()).send('other')).rejects.toMatchObject({ code: 'FORBIDDEN' })
})

test('an acknowledgement that SQS refuses at first is repeated, and the message is not delivered again', async () => {
  const queue = (await connect()).queue(own())
  let refusals = 0
  proxy.rule = answering('DeleteMessageBatch', async (_action, fields, forward) => {
    if (refusals++ > 0) return { status: 200, fields: await forward() }
    return { status: 200, fields: { Successful: [], Failed: fields.Entries?.map(({ Id }) => refused(Id, false)) } }
  })
  await queue.sendAll(['a', 'b'])
  const runs: string[] = []
  queue.work(({ value }) => void runs.push(value), { concurrency: 2 })
  await until(async () => refusals >= 2 && (await queue.stats()).leased === 0)
  expect(runs.sort()).toEqual(['a', 'b'])
})

test('the driver for SQS repeats requests that SQS throttles, and stores each message once', async () => {
  const queue = (await connect()).queue(own())
  let throttled = 0
  const tooFast = { __type: 'com.amazonaws.sqs#ThrottlingException', message: 'Rate exceeded' }
  proxy.rule = async (_action, _fields, forward) =>
    throttled++ % 2 === 0 ? { status: 400, fields: tooFast } : { status: 200, fields: await forward() }
  await queue.sendAll(['a', 'b', 'c'])
  expect((await queue.stats()).waiting).toBe(3)
})

test('with `order: key`, a failed message is delivered again before later messages of its key, and other keys do not wait', async () => {
  const queue = (await connect()).queue(own({ retry: () => 1000 }))
  for (const text of ['a1', 'a2', 'a3', 'b1', 'b2']) await queue.send(text, { key: text.charAt(0) })
  const runs: string[] = []
  const work = async ({ value, attempt }: { readonly value: string; readonly attempt: number }): Promise<void> => {
    runs.push(value)
    if (value === 'a2' && attempt === 1) throw new Error('once')
  }
  queue.work(work, { concurrency: 5 })
  await until(() => runs.length === 6)
  expect(runs.filter((run) => run.startsWith('a'))).toEqual(['a1', 'a2', 'a2', 'a3'])
  expect(runs.indexOf('b2')).toBeLessThan(runs.lastIndexOf('a2'))
})

test('when SQS refuses to extend the lease of a message, the signal of its handler aborts, and the driver does not ask again', async () => {
  const queue = (await connect()).queue(own({ order: 'none', lease: 2000 }))
  let refusals = 0
  proxy.rule = answering('ChangeMessageVisibilityBatch', async (_action, { Entries = [] }) => {
    refusals++
    const Message = 'Total VisibilityTimeout for the message is beyond the limit [43200 seconds]'
    return { status: 200, fields: { Failed: Entries.map(({ Id }) => ({ ...refused(Id, true), Message })) } }
  })
  await queue.send('long')
  const reason = new Promise<unknown>((resolve) => {
    queue.work(
      (_message, { signal }) =>
        new Promise<void>((end) => {
          signal.addEventListener('abort', () => {
            resolve(signal.reason)
            end()
          })
        }),
    )
  })
  expect(await reason).toMatchObject({ code: 'LEASE_LOST', message: expect.stringContaining('43200 seconds') })
  expect(refusals).toBe(1)
})

test('a message that SQS delivers after its consumer has ended becomes visible to other consumers at once', async () => {
  const definition = own({ order: 'none', lease: 300_000 })
  const [leaving, staying] = [await connect(), await connect(server.address)]
  const left = leaving.queue(definition).work(() => undefined)
  await until(() => proxy.actions.includes('ReceiveMessage'))
  await left.close()
  await staying.queue(definition).send('late')
  const seen = new Promise<string>((resolve) => {
    staying.queue(definition).work(({ value }) => resolve(value))
  })
  expect(await seen).toBe('late')
})

test('a message that goes back to SQS keeps its id, its time and the attempts that it has left', async () => {
  const troupe = await connect()
  const definition = own({ order: 'none', maxAttempts: 2 })
  const { id } = await troupe.queue(definition).send('job')
  const driver = sqs(localSqs(server.address))
  ends.push(() => driver.close())
  const seen: (readonly [id: string, attempt: number, sentAt: number])[] = []
  for await (const message of driver.queues.consume(definition, { consumer: 'c', credit: 1 })) {
    seen.push([message.id, message.attempt, message.sentAt])
    await (seen.length % 2 === 1 ? message.release({}) : message.retry(0, new Uint8Array(0), {}))
    if (seen.length === 4) break
  }
  expect(seen).toEqual([1, 1, 2, 2].map((attempt) => [id, attempt, seen[0]?.[2]]))
  expect(await troupe.queue(definition).stats()).toMatchObject({ waiting: 0, leased: 0, dead: 1 })
})

test.each([
  [120_000, 1],
  [5000, 0],
])('with a timeout of %i ms, the requests of `workDue` wait for %i s', async (timeout, seconds) => {
  const waits = new Set<unknown>()
  proxy.rule = answering('ReceiveMessage', async (_action, fields, forward) => {
    waits.add(Reflect.get(fields, 'WaitTimeSeconds'))
    return { status: 200, fields: await forward() }
  })
  const definition = own()
  while (waits.size === 0) {
    await (await connect()).queue(definition).send('job')
    const driver = sqs({ ...localSqs(proxy.address), wait: '20s' })
    await workDue({ driver }, (troupe) => troupe.queue(definition).work(() => {}), { timeout }).catch(
      ignoring('TIMEOUT'),
    )
  }
  expect([...waits]).toEqual([seconds])
})

test('headers, trace context and keys pass through SQS unchanged, also with characters that SQS does not allow', async () => {
  const headers = {
    ...Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`header ${at}`, `\u0001 ${at} \uffff 😀`])),
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  }
  for (const codec of ['json', undefined] as const) {
    const troupe = await connect(proxy.address, codec === undefined ? {} : { codec })
    const queue = troupe.queue(own({}))
    await queue.send('\u0000 \ufffe é 😀', { key: 'schlüssel 1', headers })
    for await (const message of queue.receive()) {
      expect(message).toMatchObject({ value: '\u0000 \ufffe é 😀', key: 'schlüssel 1', headers })
      await message.acknowledge()
      break
    }
  }
})

test('a message that fits into SQS only without its headers is refused before it is sent', async () => {
  const queue = (await connect()).queue(own())
  await queue.send('first')
  proxy.actions.length = 0
  const send = queue.send('x'.repeat(780_000), { headers: { note: 'y'.repeat(10_000) } })
  await expect(send).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await queue.send('x'.repeat(780_000))
  expect(proxy.actions).toEqual(['SendMessageBatch'])
})

test('SQS delivers all of several messages with equal content, even with `order: key`', async () => {
  const queue = (await connect()).queue(own({}))
  await queue.sendAll(['same', 'same'], { key: 'k' })
  expect((await queue.stats()).waiting).toBe(2)
})

test("if SQS's answer to a `send` is lost, the driver repeats the `send` with `order: key`, and otherwise rejects with OUTCOME_UNKNOWN", async () => {
  const troupe = await connect()
  const [ordered, plain] = [troupe.queue(own({})), troupe.queue(own())]
  await Promise.all([ordered.send('first'), plain.send('first')])
  const lost = new Set<string>()
  proxy.rule = answering('SendMessageBatch', async (_action, fields, forward) => {
    const answer = await forward()
    const url = String(Object.entries(fields).find(([name]) => name === 'QueueUrl'))
    if (lost.has(url)) return { status: 200, fields: answer }
    lost.add(url)
    return 'lost'
  })
  await ordered.send('second')
  expect((await ordered.stats()).waiting).toBe(2)
  await expect(plain.send('second')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})

test('a `send` to SQS rejects with OUTCOME_UNKNOWN if its first answer was lost, and its repetitions are refused', async () => {
  const queue = (await connect()).queue(own({ order: 'key' }))
  await queue.send('first')
  let requests = 0
  const tooFast = { __type: 'com.amazonaws.sqs#ThrottlingException', message: 'Rate exceeded' }
  proxy.rule = async () => (requests++ === 0 ? 'lost' : { status: 400, fields: tooFast })
  await expect(queue.send('second', { timeout: 500 })).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(requests).toBeGreaterThan(1)
  proxy.rule = undefined
})

test('a worker goes on after its connection to SQS has fallen silent, and no call takes longer than its timeout', async () => {
  const line = await WeakLine.to(server.address)
  ends.push(() => line.close())
  const queue = (await connect(line.address)).queue(own())
  const runs: string[] = []
  queue.work(({ value }) => void runs.push(value))
  await queue.send('before')
  await until(() => runs.length === 1)
  line.silence()
  await expect(queue.send('lost', { timeout: 500 })).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await queue.send('after')
  await until(() => runs.includes('after'))
})

test("Troupe reads plain JSON of other programs from SQS, and with `codec: json` they can read Troupe's messages", async () => {
  const troupe = await connect(server.address, { codec: 'json' })
  const definition = own()
  const queue = troupe.queue(definition)
  await queue.send('ours')
  const {
    region = '',
    endpoint = '',
    credentials = { accessKeyId: '', secretAccessKey: '' },
  } = localSqs(server.address)
  const other = new SQS({ region, endpoint, credentials })
  ends.push(() => other.destroy())
  const { QueueUrl = '' } = await other.getQueueUrl({ QueueName: definition.name })
  const { Messages = [] } = await other.receiveMessage({ QueueUrl })
  expect(Messages[0]?.Body).toBe('"ours"')
  const MessageAttributes = { colour: { DataType: 'String', StringValue: 'red' } }
  await other.sendMessage({ QueueUrl, MessageBody: '{"to":"ann"}', MessageAttributes })
  for await (const message of queue.receive()) {
    expect(message).toMatchObject({ value: { to: 'ann' }, headers: { colour: 'red' } })
    break
  }
})

test('a message in SQS that a handler rejects, or that fails too often, is moved to the queue of dead letters', async () => {
  const troupe = await connect()
  const definition = own({
    order: 'none',
    maxAttempts: 2,
    retry: (error) => (String(error).includes('rejected') ? 'reject' : 0),
  })
  const queue = troupe.queue(definition)
  await queue.sendAll(['rejected', 'failing'])
  queue.work(({ value }) => {
    throw new Error(value)
  })
  await until(async () => (await queue.stats()).dead === 2)
  const dead = troupe.queue(defineQueue<string>(`${definition.name}-dead`, { order: 'none' }))
  const found: string[] = []
  dead.work(({ value }) => void found.push(value))
  await until(() => found.length === 2)
  expect(found.sort()).toEqual(['failing', 'rejected'])
})

test('with `create: false`, the driver for SQS refuses a missing queue, and creates nothing', async () => {
  const troupe = await connect(proxy.address, { create: false })
  await expect(troupe.queue(own()).send('a')).rejects.toMatchObject({ code: 'CONFLICT' })
  expect(proxy.actions).not.toContain('CreateQueue')
})

test('a queue cannot change its `order` in SQS', async () => {
  const troupe = await connect()
  const { name } = own()
  await troupe.queue(defineQueue<string>(name)).send('a')
  const changed = troupe.queue(defineQueue<string>(name, { order: 'none' }))
  await expect(changed.send('b')).rejects.toMatchObject({ code: 'CONFLICT' })
})

test('a worker in SQS outlasts an expired token, reports it, and asks for new credentials', async () => {
  let logins = 0
  const credentials = async () => ({ accessKeyId: `test${logins++}`, secretAccessKey: 'test' })
  const survivors = await outlasting({
    loops: ['worker'],
    denied: sqs({ ...localSqs(proxy.address), credentials }),
    other: sqs(localSqs(server.address)),
    deny() {
      logins = 0
      proxy.rule = async () => ({ status: 403, fields: { __type: 'ExpiredToken', message: 'expired' } })
    },
    allow() {
      proxy.rule = undefined
    },
  })
  expect(survivors).toEqual(['worker'])
  expect(logins).toBeGreaterThan(0)
})

test('the health says when SQS is away', async () => {
  const troupe = await connect()
  proxy.close()
  expect(await troupe.health({ timeout: 100 })).toEqual(AWAY)
})

test('`open` rejects if nothing answers at the endpoint of SQS', async () => {
  const gone = await SqsProxy.to(server.address)
  const { address } = gone
  gone.close()
  await expect(connect(address)).rejects.toMatchObject({ code: 'UNREACHABLE' })
})

test.each([
  ['delete', 'DeleteQueue'],
  ['purge', 'PurgeQueue'],
] as const)('the outcome of a `%s` is unknown if SQS refuses it only for the dead letters', async (method, action) => {
  const queue = (await connect()).queue(own())
  await queue.send('a')
  proxy.rule = answering(action, async (_action, fields, forward) =>
    JSON.stringify(fields).includes('-dead')
      ? { status: 403, fields: { __type: 'com.amazonaws.sqs#AccessDenied' } }
      : { status: 200, fields: await forward() },
  )
  const call = method === 'purge' ? queue.purge('all') : queue.delete()
  await expect(call).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'unknown' })
})

test('every message in SQS is handled although every seventh request fails', async () => {
  const queue = (await connect()).queue(own())
  let at = 0
  proxy.rule = async (_action, _fields, forward) =>
    ++at % 7 === 0 ? { status: 503, fields: {} } : { status: 200, fields: await forward() }
  const values = Array.from({ length: 200 }, (_, number) => `${number}`)
  const runs = new Set<string>()
  queue.work(({ value }) => void runs.add(value), { concurrency: 32 })
  const send = (value: string): Promise<unknown> => queue.send(value).catch(() => send(value))
  await Promise.all(values.map(send))
  await until(() => runs.size === values.length)
  expect([...runs].sort()).toEqual(values.sort())
})
