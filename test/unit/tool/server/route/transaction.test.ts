import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { memoryDriver } from '../../../../../src/entry/testing/memory.ts'
import { TestApi } from '../api.ts'

const ANN = { map: 'credits', key: 'ann' }
const BOB = { map: 'debts', key: 'bob' }
let api: TestApi
beforeEach(async () => {
  api = await TestApi.open()
  await api.troupe.map(defineMap('credits')).set('ann', 10)
})
afterEach(() => api.close())

async function run(body: unknown, ...grants: readonly string[]): Promise<unknown> {
  const headers = grants.length === 0 ? {} : { authorization: `Bearer ${api.token(...grants)}` }
  return (await api.ask('POST /api/transaction', { body, headers })).body
}

async function values(): Promise<readonly unknown[]> {
  const { items } = await api.get('POST /api/transaction', '', { get: [ANN, BOB] })
  return items.map(({ value }) => value)
}

const failure = (code: string, message: string) => ({ error: { code, message: expect.stringContaining(message) } })

test('one HTTP request checks revisions, changes keys of several maps, and sends messages, all or nothing', async () => {
  const { items } = await api.get('POST /api/transaction', '', { get: [ANN, BOB] })
  expect(items[1]).toEqual({ key: 'bob', revision: '0' })
  const transfer = {
    if: [ANN, BOB].map((place, at) => ({ ...place, revision: items[at]?.revision })),
    get: [ANN],
    delete: [ANN],
    set: [{ ...BOB, value: { $bigint: '10' }, ttl: 3_600_000 }],
    send: [{ queue: 'mails', value: 'paid' }],
    publish: [{ topic: 'payments', value: 10 }],
  }
  expect(await run(transfer)).toMatchObject({ items: [{ value: 10 }], changed: 4 })
  expect(await run(transfer)).toMatchObject({ error: { code: 'CONFLICT', details: { ...ANN, revision: '0' } } })
  expect(await values()).toEqual([undefined, { $bigint: '10' }])
  expect(await api.get('GET /api/value', '?map=debts&key=bob')).toHaveProperty('ttl')
  expect(await api.get('GET /api/queue', '?queue=mails')).toMatchObject({ waiting: 1 })
  expect(await api.get('GET /api/topics')).toMatchObject({ items: [{ topic: 'payments', records: 1 }] })
})

test('a transaction never has the values of more than 128 conditions at once', async () => {
  const driver = memoryDriver()
  const { maps, transactions } = driver
  if (maps === undefined || transactions === undefined) throw new Error('the memory driver lacks a facet')
  const get = maps.get.bind(maps)
  let [open, most] = [0, 0]
  vi.spyOn(maps, 'get').mockImplementation((...given) => {
    most = Math.max(most, ++open)
    return get(...given).finally(() => open--)
  })
  const readAll = vi.spyOn(transactions, 'read')
  await api.close()
  api = await TestApi.open(undefined, { driver })
  const conditions = Array.from({ length: 300 }, (_, at) => ({ map: 'credits', key: `${at}`, revision: '0' }))
  expect(await run({ if: conditions })).toEqual({ items: [], changed: 0 })
  expect(await run({ if: [...conditions, { ...ANN, revision: '1' }] })).toMatchObject(failure('CONFLICT', 'not 1'))
  expect([most, readAll.mock.calls.length]).toEqual([128, 0])
})

test('of several transactions with the same condition, exactly one commits', async () => {
  const claim = (value: number) =>
    run({
      if: [{ ...BOB, revision: '0' }],
      set: [
        { ...ANN, value },
        { ...BOB, value },
      ],
    })
  const answers = await Promise.all([0, 1, 2].map(claim))
  const winners = [0, 1, 2].filter((at) => !Object.hasOwn(answers[at] ?? {}, 'error'))
  expect(await values()).toEqual([...winners, ...winners])
})

test.each<[string, object]>([
  ['read:map:credits', { get: [ANN] }],
  ['read:map:credits', { if: [{ ...ANN, revision: '0' }] }],
  ['write:map:credits', { delete: [ANN] }],
  ['write:queue:mails', { send: [{ queue: 'mails', value: 1 }] }],
  ['write:topic:payments', { publish: [{ topic: 'payments', value: 1 }] }],
])('a transaction whose token lacks the grant %s for %j changes nothing', async (missing, more) => {
  const body = { set: [{ ...BOB, value: 1 }], ...more }
  expect(await run(body, 'write:map:debts')).toMatchObject(failure('FORBIDDEN', `and --grant ${missing}`))
  expect(await values()).toEqual([10, undefined])
  expect(await run(body, 'write:map:debts', missing)).not.toMatchObject({ error: { code: 'FORBIDDEN' } })
})

test("a transaction cannot change Troupe's own maps without a right on the cluster", async () => {
  const body = { delete: [{ map: 'troupe/rate', key: 'logins ann' }] }
  expect(await run(body, 'write')).toMatchObject(failure('FORBIDDEN', '--grant admin:cluster'))
})

test('the audit lists each dataset that an administrator has changed in a transaction, and no reads', async () => {
  await run({ get: [ANN] })
  await run({ delete: [ANN, BOB], send: [{ queue: 'mails', value: 1 }] }, 'write', 'admin:map:debts', 'admin:queue')
  const { items } = await api.get('GET /api/audit')
  expect(items.map(({ action, name, count = 'listed' }) => `${action} ${name} ${count}`).sort()).toEqual([
    'POST /api/transaction credits 1',
    'POST /api/transaction debts listed',
    'POST /api/transaction mails listed',
  ])
})

test.each<[object, string]>([
  [{ sets: [] }, "did you mean 'set'"],
  [{ get: ANN }, '`get` must be an array'],
  [{ get: [null] }, 'get[0]'],
  [{ set: [BOB] }, 'set[0] must have the member `value`'],
  [{ set: [{ ...BOB, value: 1, ifRevision: '0' }] }, "no option 'ifRevision'"],
  [{ set: [{ ...BOB, value: 1, ttl: 0 }] }, '`ttl`'],
  [{ set: [{ ...ANN, value: 1 }] }, 'each key once'],
  [{ if: [{ ...BOB, revision: 'new' }] }, 'the `revision` of an answer'],
  [{ get: [{ map: 7, key: 'a' }] }, 'a string'],
  [{ send: [{ queue: 'mails', value: 1, priority: 11 }] }, '`priority`'],
  [{ get: Array.from({ length: 1024 }, () => BOB) }, 'at most 1023'],
])('a transaction with a wrong part is refused, and changes nothing (%#)', async (wrong, message) => {
  expect(await run({ delete: [ANN], ...wrong })).toMatchObject(failure('INVALID_ARGUMENT', message))
  expect(await values()).toEqual([10, undefined])
  expect(api.failures).toEqual([])
})

test('a short name does not let a token read a map on which it may only write', async () => {
  await api.troupe.map(defineMap('events', { sharding: 'range' })).set('a', 1)
  const grants = ['read:map:events', 'write:map:events*']
  const refused = failure('FORBIDDEN', '--grant read:map:events@+range')
  const place = { map: 'events', key: 'a' }
  expect(await run({ get: [place], delete: [place] }, ...grants)).toMatchObject(refused)
  const headers = { authorization: `Bearer ${api.token(...grants)}` }
  expect((await api.ask('POST /api/value/get-and-delete?map=events&key=a', { headers })).body).toMatchObject(refused)
})
