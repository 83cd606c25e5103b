import { beforeEach, expect, test, vi } from 'vitest'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { type MemoryDriver, memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { makeToken } from '../../../../src/tool/server/access/token.ts'
import { pass, planCron } from '../../api/message/world.ts'
import { type AskOptions, TestApi } from './api.ts'

let time: EventQueue
let driver: MemoryDriver
let api: TestApi
beforeEach(async () => {
  time = new EventQueue()
  driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
  api = await TestApi.open(time, { driver })
})

/** Lets the time pass that a request needs. */
async function ask(place: string, options?: AskOptions): Promise<number> {
  const [{ status }] = await Promise.all([api.ask(place, options), pass(time, 1)])
  return status
}

function by(name: string, grant: string, isBrowser = false): AskOptions {
  const authorization = `Bearer ${makeToken({ name, grants: [grant] }, api.signer)}`
  return { headers: { authorization, ...(isBrowser && { 'sec-fetch-site': 'same-origin' }) }, body: 1 }
}

const entries = async (query = '') => (await api.get('GET /api/audit', query)).items
const stored = (topic: string) => api.troupe.topic(defineTopic(topic, { partitions: 1 })).peek({ partition: 0 })

test('the audit has each refusal and each change from a browser, whatever the rights of its token', async () => {
  for (const key of 'abcde') expect(await ask(`PUT /api/value?map=users&key=${key}`, by('eve', 'read', true))).toBe(403)
  await ask('PUT /api/value?map=users&key=f', by('bob', 'write', true))
  expect((await entries()).map(({ by, key, error }) => [by, key, error])).toEqual([
    ['bob', 'f', undefined],
    ...['e', 'd', 'c', 'b', 'a'].map((key) => ['eve', key, 'FORBIDDEN']),
  ])
})

test("the audit has the refusal of an administrator's request for another dataset", async () => {
  await ask('POST /api/queue/purge?queue=jobs&what=dead&key=ann', by('ann', 'admin:map'))
  expect(await entries()).toMatchObject([{ name: 'jobs', key: 'ann', selection: 'what=dead', error: 'FORBIDDEN' }])
})

test('a search for a key finds each change of it, also in a batch, a message or a transaction', async () => {
  await ask('PUT /api/value?map=users&key=acme/ann', { body: '"secret"' })
  await ask('POST /api/value/touch?map=users&key=acme/ann&ttl=1h')
  await ask('DELETE /api/value?map=users&key=acme/ann')
  await ask('POST /api/values/set?map=users', {
    body: { entries: ['x', 'acme/ann'].map((key) => ({ key, value: 'secret' })) },
  })
  await ask('POST /api/values/delete?map=users', { body: { keys: ['acme/ann'] } })
  await ask('POST /api/transaction', { body: { set: [{ map: 'users', key: 'acme/ann', value: 'secret' }] } })
  await ask('POST /api/messages?queue=jobs', { body: { key: 'acme/ann', value: 'secret' } })
  await ask('PUT /api/value?map=users&key=other', { body: { key: 'acme/ann' } })
  const found = await entries('?filter=ACME/ann')
  expect(found).toHaveLength(7)
  expect(found[0]).toMatchObject({ action: 'POST /api/messages', id: expect.any(String) })
  expect(await entries('?filter=secret')).toEqual([])
})

test('a search and the pages reach an entry behind 520 others', { tags: 'long' }, async () => {
  await ask('PUT /api/value?map=users&key=a', by('early', 'admin'))
  for (let at = 0; at < 520; at++) await ask(`PUT /api/value?map=users&key=${at}`, { body: 1 })
  for (const query of ['?filter=early', '?offset=520']) expect(await entries(query)).toMatchObject([{ by: 'early' }])
})

test('the audit keeps the newest 10,000 actions', { tags: 'long' }, async () => {
  for (let at = 0; at < 10_050; at++) await ask(`PUT /api/value?map=users&key=${at}`, { body: 1 })
  await pass(time, 60_000)
  expect(await entries('?offset=9999')).toMatchObject([{ key: '50' }])
})

test('the actions of programs cost no record each, and are counted by token and minute apart from those of operators', async () => {
  await pass(time, 60_000 - (time.wallTime() % 60_000))
  const publish = vi.spyOn(driver.topics, 'publish')
  for (const map of ['users', 'users', 'prices']) await ask(`PUT /api/value?map=${map}&key=a`, by('shop', 'write'))
  for (const key of 'ab') await ask(`PUT /api/value?map=users&key=${key}`, by('report', 'read'))
  const counts = [
    { by: 'report', action: 'PUT /api/value', name: 'users', count: 2, error: 'FORBIDDEN' },
    { by: 'shop', action: 'PUT /api/value', name: '*', count: 3 },
  ]
  expect([await entries(), publish.mock.calls]).toMatchObject([counts, []])
  await pass(time, 60_000)
  await ask('PUT /api/value?map=users&key=a', by('shop', 'write'))
  expect(await entries()).toMatchObject([{ by: 'shop', count: 1 }, ...counts])
  expect([await stored('troupe/audit'), await stored('troupe/audit-counts')].map(({ length }) => length)).toEqual([
    0, 2,
  ])
})

test('an entry waits out an outage, and is listed once although the engine has stored it twice', async () => {
  const publish = driver.topics.publish.bind(driver.topics)
  const unsure = vi.spyOn(driver.topics, 'publish').mockImplementation(async (...given) => {
    if (unsure.mock.calls.length === 1) await publish(...given)
    throw new TroupeError('OUTCOME_UNKNOWN', 'no quorum')
  })
  for (const key of 'ab') expect(await ask(`PUT /api/value?map=users&key=${key}`, { body: 1 })).toBe(200)
  await pass(time, 30_000)
  expect(await entries()).toMatchObject([{ key: 'b' }, { key: 'a' }])
  unsure.mockRestore()
  await pass(time, 5_000)
  expect([await stored('troupe/audit'), await entries()].map(({ length }) => length)).toEqual([3, 2])
})

test('a refused request gets one entry, and a flood of them is counted', async () => {
  await pass(time, 60_000 - (time.wallTime() % 60_000))
  const body = { set: ['a', 'b', 'c'].map((map) => ({ map, key: 'k', value: 1 })) }
  for (let at = 0; at < 25; at++) await ask('POST /api/transaction', { ...by('eve', 'read', true), body })
  expect((await entries()).map(({ count = 1 }) => count).sort((one, other) => one - other)).toEqual([
    ...Array(20).fill(1),
    5,
  ])
})

test('an administration is listed once, and only its end is stored if it is refused at once', async () => {
  await ask('POST /api/queue/pause?queue=jobs')
  await ask('POST /api/queue/pause?queue=jobs', by('eve', 'read', true))
  expect((await entries()).map(({ error }) => error)).toEqual(['FORBIDDEN', undefined])
  expect((await stored('troupe/audit')).map(({ value }) => Object(value).error)).toEqual([
    'OUTCOME_UNKNOWN',
    undefined,
    'FORBIDDEN',
  ])
})

test('a token sees and finds only the keys of the datasets that it may read', async () => {
  await ask('PUT /api/value?map=sessions&key=hidden', { body: 1 })
  const { headers = {} } = by('monitor', 'read:cluster')
  const read = async (query: string) =>
    JSON.parse((await api.send(`GET /api/audit${query}`, { headers })).body as string)
  expect(await read('?filter=hidden')).toMatchObject({ total: 0 })
  expect((await read('')).items.map(Object.keys)).toEqual([expect.not.arrayContaining(['key'])])
})

test('the entry of a large batch has whole keys, and the number of the others', async () => {
  const keys = Array.from({ length: 30 }, (_, at) => `${at}`.padEnd(98, 'x'))
  await ask('POST /api/values/delete?map=users', { body: { keys } })
  expect(await entries()).toMatchObject([{ key: `${keys.slice(0, 19).join(', ')} and 11 more` }])
})
