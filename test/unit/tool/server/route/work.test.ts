/** Batches, results, effects and schedules over HTTP. */

import { beforeEach, describe, expect, test } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { type EntityWorld, openWorld } from '../../../api/entity/world.ts'
import { type AskOptions, TestApi } from '../api.ts'
import { openApiWorld } from '../cluster-api.ts'

let world: EntityWorld
let api: TestApi
beforeEach(async () => {
  world = openWorld()
  api = await world.until(TestApi.open(world.time, { driver: world.driver, seed: 1000 }))
})

const get: TestApi['get'] = (...given) => world.until(api.get(...given))
const ask = (place: string, options?: AskOptions) => world.until(api.ask(place, options))
const granted = (...grants: string[]) => ({ authorization: `Bearer ${api.token(...grants)}` })
const JOBS = '?queue=jobs'
const refusal = (status: number, message: string) => ({
  status,
  body: { error: { message: expect.stringContaining(message) } },
})

async function receive(limit = 1) {
  return (await get('POST /api/receive', `${JOBS}&limit=${limit}`)).messages
}

async function received(): Promise<{ readonly id: string; readonly receipt: string }> {
  const { id } = await get('POST /api/messages', JOBS, { value: 1 })
  return { id, receipt: (await receive())[0]?.receipt ?? '' }
}

describe.each(['purge?queue=jobs&what=dead', 'redrive?queue=jobs'])('POST /api/queue/%s', (address) => {
  test('refuses an empty parameter, and a selection in the body', async () => {
    await get('POST /api/messages', JOBS, { value: 1, ttl: 1 })
    await get('POST /api/receive', '?queue=others&wait=100')
    const place = `POST /api/queue/${address}`
    for (const name of ['key', 'filter', 'error', 'after'])
      expect(await ask(`${place}&${name}=`)).toMatchObject(refusal(400, `\`${name}\``))
    expect(await ask(place, { body: { key: 'ann' } })).toMatchObject(refusal(400, 'no body'))
    expect(await get('GET /api/queue', JOBS)).toMatchObject({ dead: 1 })
  })
})

test('a client pauses and resumes one key, and sees its hold', async () => {
  await get('POST /api/messages', JOBS, { value: 1, key: 'ann' })
  await get('POST /api/queue/pause', `${JOBS}&key=ann`)
  const held = { isPaused: false, held: 1, holds: [{ key: 'ann' }] }
  expect(await get('GET /api/queue', JOBS)).toMatchObject(held)
  expect(await get('GET /api/queues', '')).toMatchObject({ items: [held] })
  expect(await ask(`POST /api/queue/pause${JOBS}&key=`)).toMatchObject(refusal(400, '`key`'))
  expect(await receive()).toEqual([])
  await get('POST /api/queue/resume', `${JOBS}&key=ann`)
  expect(await receive()).toHaveLength(1)
})

test('a date in seconds is refused', async () => {
  const answer = await ask(`POST /api/messages${JOBS}`, { body: { value: 1, at: 1_900_000_000 } })
  expect(answer).toMatchObject(refusal(400, 'multiply seconds by 1000'))
})

describe('batches', () => {
  test('each message of a batch has its own options, and the answer names the messages in their order', async () => {
    const messages = [
      { value: 1, deduplicate: 'a' },
      { value: 2, delay: 60_000 },
      { value: 3, deduplicate: 'a' },
    ]
    const { items } = await get('POST /api/messages/send', JOBS, { messages })
    expect(items.map(({ isDuplicate }) => isDuplicate)).toEqual([false, false, true])
    expect(await get('GET /api/queue', JOBS)).toMatchObject({ waiting: 1, delayed: 1 })
    expect(await receive()).toMatchObject([{ id: items[0]?.id, value: 1 }])
  })

  test.each([
    [{ value: 2, priority: 10 }, 400, 'messages[1]: `priority`'],
    [{ value: 2, dealy: 1 }, 400, "did you mean 'delay'"],
    [{ key: 'a' }, 400, 'messages[1]: a message must have the member `value`'],
    [null, 400, 'messages[1]'],
  ])(
    'a batch with the wrong message %j sends nothing, and the error names that message',
    async (wrong, status, text) => {
      const body = { messages: [{ value: 1 }, wrong] }
      expect(await ask(`POST /api/messages/send${JOBS}`, { body })).toMatchObject(refusal(status, text))
      expect((await get('GET /api/queues')).items).toEqual([])
    },
  )

  test('a batch may have 1,000 messages', { tags: 'long' }, async () => {
    const messages = Array.from({ length: 1_001 }, (_, value) => ({ value }))
    expect(await ask(`POST /api/messages/send${JOBS}`, { body: { messages } })).toMatchObject(refusal(413, '1000'))
    expect(api.refusals.at(-1)).toBe('TOO_LARGE')
    expect((await get('POST /api/messages/send', JOBS, { messages: messages.slice(1) })).items).toHaveLength(1_000)
  })

  test('a batch that fills its queue fails, and the error names the messages that were sent', async () => {
    await world.until(api.troupe.queue(defineQueue('jobs', { single: true, limit: 2 })).send(0))
    const { status, body } = await ask(`POST /api/messages/send${JOBS}`, {
      body: { messages: [{ value: 1 }, { value: 2 }] },
    })
    expect(status).toBe(504)
    expect(body).toMatchObject({ error: { code: 'OUTCOME_UNKNOWN', details: { sent: [expect.any(String)] } } })
  })

  test('a batch of records keeps its order, and one with a record that is too large publishes nothing', async () => {
    await world.until(api.troupe.topic(defineTopic('events', { partitions: 1 })).publish('a'))
    const body = { records: [{ value: 'b' }, { value: 'x'.repeat(2 ** 20 + 1) }] }
    expect(await ask('POST /api/records/publish?topic=events', { body })).toMatchObject(refusal(413, 'records[1]'))
    const { items } = await get('POST /api/records/publish', '?topic=events', {
      records: [{ value: 'b' }, { value: 'c' }],
    })
    expect(items).toEqual([1, 2].map((offset) => ({ partition: 0, offset })))
  })

  test('each settlement of a batch succeeds or fails by itself', async () => {
    await get('POST /api/messages/send', JOBS, { messages: [{ value: 1 }, { value: 2 }] })
    const [first, second] = await receive(2)
    const settlements = [
      { receipt: first?.receipt, outcome: 'acknowledge' },
      { receipt: `old${first?.receipt}`, outcome: 'acknowledge' },
      { receipt: second?.receipt, outcome: 'reject' },
    ]
    expect(await get('POST /api/messages/settle', JOBS, { settlements })).toMatchObject({
      changed: 2,
      failed: [{ receipt: `old${first?.receipt}`, error: { code: 'FENCED' } }],
    })
    expect(await get('GET /api/queue', JOBS)).toMatchObject({ waiting: 0, leased: 0, dead: 1 })
  })
})

test('a message that is sent over HTTP has its own attempts and pauses', async () => {
  const { id } = await get('POST /api/messages', JOBS, { value: 1, maxAttempts: 2, retry: 60_000 })
  const fail = async () => get('POST /api/settle', JOBS, { receipt: (await receive())[0]?.receipt, outcome: 'retry' })
  await fail()
  await world.pass(59_000)
  expect(await get('GET /api/result', `${JOBS}&id=${id}`)).toMatchObject({ state: 'delayed' })
  await fail()
  expect(await get('GET /api/result', `${JOBS}&id=${id}`)).toMatchObject({ state: 'dead', death: 'attempts' })
})

describe('results', () => {
  test('a request gets the result with which an HTTP worker acknowledges its message', async () => {
    const reply = api.get('POST /api/request', JOBS, { value: 2 })
    const [message] = await receive()
    await get('POST /api/settle', JOBS, { receipt: message?.receipt, outcome: 'acknowledge', result: { $bigint: '4' } })
    expect(await world.until(reply)).toEqual({ result: { $bigint: '4' } })
  })

  test('a request fails if its message dies, and names its message if the result is late', async () => {
    const dying = api.ask(`POST /api/request${JOBS}`, { body: { value: 1 } })
    await get('POST /api/settle', JOBS, { receipt: (await receive())[0]?.receipt, outcome: 'reject', error: 'no' })
    expect(await world.until(dying)).toMatchObject({ status: 409, body: { error: { code: 'DEAD_LETTER' } } })
    const late = await ask(`POST /api/request${JOBS}&wait=100`, { body: { value: 2 } })
    const [message] = await receive()
    expect(late).toMatchObject({ status: 504, body: { error: { details: { id: message?.id } } } })
  })

  test.each([
    [30_000, { retention: 1_000 }],
    ['30s', { retention: '1s' }],
  ] as const)(
    'a client sees the progress of a message, waits for its result, and learns when that has expired (%s, %j)',
    async (lease, kept) => {
      const { id, receipt } = await received()
      await get('POST /api/settle', JOBS, { receipt, outcome: 'extend', lease, progress: 0.5 })
      expect(await get('GET /api/result', `${JOBS}&id=${id}&wait=100`)).toEqual({ id, state: 'leased', progress: 0.5 })
      const waiting = api.get('GET /api/result', `${JOBS}&id=${id}&wait=20000`)
      await get('POST /api/settle', JOBS, { receipt, outcome: 'acknowledge', result: null, ...kept })
      expect(await world.until(waiting)).toEqual({ id, state: 'done', result: null })
      await world.pass(5_000)
      expect(await ask(`GET /api/result${JOBS}&id=${id}`)).toMatchObject(refusal(404, 'no such message'))
    },
  )

  test('a flow gets the result of a child that an HTTP worker has handled', async () => {
    const reports = api.troupe.queue(defineQueue('reports'))
    const { id } = await world.until(reports.sendFlow(0, (children) => children.send(defineQueue('jobs'), 1)))
    reports.work(async (_, context) => context.result(await context.children()))
    await get('POST /api/settle', JOBS, { receipt: (await receive())[0]?.receipt, outcome: 'acknowledge', result: 7 })
    expect(await world.until(reports.result(id))).toEqual([7])
  })

  test.each([
    ['bad row', { name: 'Error', message: 'bad row' }],
    [
      { name: 'ValueError', message: 'bad', stack: 'line 3' },
      { name: 'ValueError', message: 'bad', stack: 'line 3' },
    ],
  ])('the error %j of an HTTP worker is stored without frames of the server', async (error, stored) => {
    const { id, receipt } = await received()
    await get('POST /api/settle', JOBS, { receipt, outcome: 'reject', error })
    expect(await get('GET /api/result', `${JOBS}&id=${id}`)).toEqual({
      id,
      state: 'dead',
      death: 'rejected',
      error: stored,
    })
  })

  test('the error of an expired lease has no frames of the server', async () => {
    const { id } = await received()
    await world.pass(30_001)
    const { error } = await get('GET /api/result', `${JOBS}&id=${id}`)
    expect([error?.code, error?.stack]).toEqual(['LEASE_LOST', undefined])
  })
})

describe('changes with an acknowledgement', () => {
  const changes = {
    set: [{ map: 'totals', key: 'ann', value: 3 }],
    send: [{ queue: 'emails', value: 'done' }],
    publish: [{ topic: 'events', value: 'done' }],
  }

  test('the changes need their grants, take effect once, and the audit lists those of an administrator', async () => {
    const body = { receipt: (await received()).receipt, outcome: 'acknowledge', ...changes }
    const headers = granted('consume', 'write:queue', 'write:topic')
    expect(await ask(`POST /api/settle${JOBS}`, { body, headers })).toMatchObject(refusal(403, 'write:map:totals'))
    const batch = { body: { settlements: [body] }, headers }
    expect(await ask(`POST /api/messages/settle${JOBS}`, batch)).toMatchObject(refusal(403, 'write:map:totals'))
    await get('POST /api/settle', JOBS, body)
    const settled = (await get('GET /api/audit')).items.filter(({ action }) => action === 'POST /api/settle')
    expect(settled.map(({ name }) => name).sort()).toEqual(['emails', 'events', 'totals'])
    expect(await ask(`POST /api/settle${JOBS}`, { body })).toMatchObject({ status: 409 })
    expect(await get('GET /api/value', '?map=totals&key=ann')).toMatchObject({ value: 3 })
    expect(await get('GET /api/queue', '?queue=emails')).toMatchObject({ waiting: 1 })
    expect((await get('GET /api/topics')).items).toMatchObject([{ topic: 'events', records: 1 }])
  })

  test.each([
    [{ outcome: 'acknowledge', ...changes, send: [{ queue: 'emails', value: 1, priority: 10 }] }, 400, '`priority`'],
    [{ outcome: 'retry', ...changes }, 400, "`set` needs the outcome 'acknowledge'"],
    [{ outcome: 'acknowledge', progress: 1 }, 400, "`progress` needs the outcome 'extend'"],
    [{ outcome: 'acknowledge', retention: 1 }, 400, 'add `result`'],
    [{ outcome: 'reject', error: { message: 'a', stack: 1 } }, 400, 'error.stack'],
    [{ outcome: 'acknowledge', result: 'x'.repeat(1_000_001) }, 413, '1000000'],
  ])('wrong settlement %# changes nothing, and the worker keeps its message', async (wrong, status, text) => {
    const { receipt } = await received()
    expect(await ask(`POST /api/settle${JOBS}`, { body: { receipt, ...wrong } })).toMatchObject(refusal(status, text))
    expect(await world.until(api.troupe.map(defineMap('totals')).get('ann'))).toBeUndefined()
    expect(await get('POST /api/settle', JOBS, { receipt, outcome: 'acknowledge' })).toEqual({ changed: 1 })
  })

  test('another node than the one that delivered a message accepts its result and changes', {
    tags: 'long',
  }, async () => {
    const { serve, settled, cluster } = await openApiWorld(['n1', 'n2'])
    const [one, other] = [await serve('n1'), await serve('n2')]
    const { id } = await settled(one.get('POST /api/messages', JOBS, { value: 1 }))
    const { messages } = await settled(one.get('POST /api/receive', JOBS))
    await cluster.run(500)
    const body = { receipt: messages[0]?.receipt, outcome: 'acknowledge', result: 'fine', ...changes }
    await settled(other.get('POST /api/settle', JOBS, body))
    expect(await settled(other.get('GET /api/result', `${JOBS}&id=${id}`))).toMatchObject({ result: 'fine' })
    expect(await settled(other.get('GET /api/value', '?map=totals&key=ann'))).toMatchObject({ value: 3 })
  })
})

test('the settlements of a batch that change the same key take effect in their order', { tags: 'long' }, async () => {
  const { serve, settled } = await openApiWorld()
  const served = await serve('n1')
  const messages = Array.from({ length: 20 }, (_, value) => ({ value }))
  await settled(served.get('POST /api/messages/send', JOBS, { messages }))
  const taken = await settled(served.get('POST /api/receive', `${JOBS}&limit=20`))
  const settlements = taken.messages.map(({ receipt }, value) => {
    return { receipt, outcome: 'acknowledge', set: [{ map: 'totals', key: 'ann', value }] }
  })
  expect(await settled(served.get('POST /api/messages/settle', JOBS, { settlements }))).toEqual({
    changed: 20,
    failed: [],
  })
  expect(await settled(served.get('GET /api/value', '?map=totals&key=ann'))).toMatchObject({ value: 19 })
})

describe('schedules', () => {
  const TICK = `${JOBS}&id=tick`

  test('a client creates, reads, pauses and deletes a schedule', async () => {
    await get('PUT /api/schedule', TICK, { time: { every: 1_000 }, value: { $bigint: '1' } })
    expect(await get('GET /api/schedule', `${TICK}&payloads=true`)).toMatchObject({ value: { $bigint: '1' } })
    expect(await get('GET /api/schedule', TICK)).not.toHaveProperty('value')
    await world.pass(2_500)
    await get('POST /api/schedule/pause', TICK)
    await world.pass(2_500)
    expect(await get('GET /api/queue', JOBS)).toMatchObject({ waiting: 2 })
    expect(await get('POST /api/schedule/delete', TICK)).toEqual({ changed: 1 })
    expect(await ask(`GET /api/schedule${TICK}`)).toMatchObject(refusal(404, "no schedule 'tick'"))
  })

  test('a client triggers and backfills a schedule, and its worker learns the due time of each message', async () => {
    await get('PUT /api/schedule', TICK, { time: { cron: '0 0 * * *' }, value: 1 })
    const yesterday = (Math.floor(world.time.wallTime() / 86_400_000) - 1) * 86_400_000
    const range = `${TICK}&from=${yesterday}&until=${yesterday + 1}`
    expect(await get('POST /api/schedule/backfill', range)).toEqual({ changed: 1, times: [yesterday] })
    const [message] = await receive()
    expect(message?.dueAt).toBe(yesterday)
    await get('POST /api/settle', JOBS, { receipt: message?.receipt, outcome: 'acknowledge' })
    const { id } = await get('POST /api/schedule/trigger', TICK)
    expect(await receive()).toMatchObject([{ id, value: 1 }])
    for (const place of [`trigger${TICK}s`, `backfill${TICK}s&from=0`])
      expect(await ask(`POST /api/schedule/${place}`)).toMatchObject(refusal(404, "no schedule 'ticks'"))
  })

  test.each([
    [{ value: 1 }, 'the time of a schedule'],
    [{ time: { cron: 'never' }, value: 1 }, 'cron'],
    [{ time: { every: 1_000 } }, '`value`'],
  ])('the schedule %j is refused', async (body, text) => {
    expect(await ask(`PUT /api/schedule${TICK}`, { body })).toMatchObject(refusal(400, text))
  })
})

describe('names that do not exist', () => {
  test.each([
    ['GET /api/messages?queue=jbos', "there is no queue 'jbos'; did you mean 'jobs'?"],
    ['GET /api/selection?queue=jbos', "no queue 'jbos'"],
    ['GET /api/causes?queue=jbos', "no queue 'jbos'"],
    ['POST /api/queue/pause?queue=jbos', "no queue 'jbos'"],
    ['POST /api/queue/purge?queue=jbos', "no queue 'jbos'"],
    ['POST /api/queue/delete?queue=jbos', "no queue 'jbos'"],
    ['GET /api/entries?map=usres', "there is no map 'usres' that has keys; did you mean 'users'?"],
    ['POST /api/map/clear?map=usres', "no map 'usres'"],
    ['GET /api/runs?workflow=order', "no workflow 'order'"],
    ['POST /api/schedule/pause?queue=jobs&id=tick', "no schedule 'tick'"],
    ['POST /api/group/delete?topic=events&group=billing', "no group 'billing'"],
  ])('%s answers with a warning', async (place, text) => {
    await get('POST /api/messages', JOBS, { value: 1 })
    await get('PUT /api/value', '?map=users&key=ann', 1)
    await get('POST /api/records', '?topic=events', { value: 1 })
    expect(await ask(place)).toMatchObject({ status: 200, body: { warning: expect.stringContaining(text) } })
  })

  test('a queue that has only a schedule exists', async () => {
    await get('PUT /api/schedule', '?queue=planned&id=yearly', { time: { every: 1e10 }, value: 1 })
    expect(await get('GET /api/messages', '?queue=planned')).toEqual({ items: [], total: 0 })
  })

  test('an empty answer about a queue that exists has no warning, and a warning suggests no name that the token may not read', async () => {
    await get('POST /api/messages', JOBS, { value: 1 })
    expect(await get('GET /api/messages', `${JOBS}&state=dead`)).toEqual({ items: [], total: 0 })
    const { body } = await ask('GET /api/messages?queue=jbos', { headers: granted('read:queue:jbos') })
    expect(body).toMatchObject({ warning: "there is no queue 'jbos'" })
  })
})
