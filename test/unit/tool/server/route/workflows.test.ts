import { beforeEach, describe, expect, test } from 'vitest'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { defineWorkflow, fixedDelay } from '../../../../../src/entry/index.ts'
import { makeToken } from '../../../../../src/tool/server/access/token.ts'
import type { RunsAnswer } from '../../../../../src/tool/server/schema/answer/workflows.ts'
import { type EntityWorld, openWorld, replacing } from '../../../api/entity/world.ts'
import { auction, bundle, order, refunding, voucher } from '../../workflows.ts'
import { type AskOptions, TestApi } from '../api.ts'

let world: EntityWorld
let api: TestApi
let program: Troupe
let isBroken: boolean
beforeEach(async () => {
  world = openWorld()
  isBroken = true
  program = world.open(
    order,
    bundle,
    auction,
    voucher,
    refunding(() => isBroken),
  )
  api = await world.until(TestApi.open(world.time, { driver: world.driver, seed: 1000 }))
})

const get: TestApi['get'] = (...given) => world.until(api.get(...given))
const ask = (place: string, options?: AskOptions) => world.until(api.ask(place, options))
const granted = (...grants: string[]) => ({ headers: { authorization: `Bearer ${api.token(...grants)}` } })
const RUN = '?workflow=order&id=a'

async function start(workflow: string, id: string, input: unknown = 1): Promise<void> {
  await get('POST /api/runs', `?${new URLSearchParams({ workflow, id })}`, { input })
  await world.pass(100)
}

describe('one run', () => {
  test('a client starts a run, signals it and waits for its result, with values in the forms of all routes', async () => {
    await start('order', 'a', { $date: '2026-01-31T12:00:00.000Z' })
    expect(await get('GET /api/run', `${RUN}&payloads=true&wait=50`)).toMatchObject({
      state: 'waiting',
      waitsFor: ["signal 'confirmed'"],
      progress: 'charged',
    })
    const waited = api.get('GET /api/run', `${RUN}&payloads=true&wait=20000`)
    await get('POST /api/run/signal', RUN, { name: 'confirmed', value: { $bigint: '5' } })
    expect(await world.until(waited)).toMatchObject({
      state: 'completed',
      result: { input: { $date: '2026-01-31T12:00:00.000Z' }, confirmed: { $bigint: '5' } },
    })
  })

  test('a start can carry a signal, and gets an id if it has none', async () => {
    await get('POST /api/runs', RUN, { signal: { name: 'confirmed', value: 2 } })
    expect((await get('GET /api/run', `${RUN}&payloads=true&wait=5000`)).result).toMatchObject({ confirmed: 2 })
    const { id } = await get('POST /api/runs', '?workflow=order', {})
    expect((await ask(`GET /api/run?workflow=order&id=${id}`)).status).toBe(200)
  })

  test('a run belongs to the trace of the request that starts it, if that is valid and sampled', async () => {
    const traceId = '0af7651916cd43dd8448eb211c80319c'
    const traceOf = async (id: string, end: string, body = {}) => {
      const headers = { traceparent: `00-${traceId}-b7ad6b7169203331-${end}` }
      await ask(`POST /api/runs?workflow=order&id=${id}`, { headers, body })
      return (await get('GET /api/run', `?workflow=order&id=${id}`)).traceId
    }
    expect(await traceOf('a', '01')).toBe(traceId)
    expect(await traceOf('b', '01', { signal: { name: 'confirmed' } })).toBe(traceId)
    expect(await traceOf('c', '00')).toBeUndefined()
    expect(await traceOf('d', 'wrong')).toBeUndefined()
  })

  test('no answer shows values or errors of the application without payloads', async () => {
    await start('order', 'a', 'a secret')
    await get('POST /api/run/signal', RUN, { name: 'confirmed', value: 'a secret' })
    await start('refund', 'b')
    const places = ['runs?limit=9', `run${RUN}`, `run/history${RUN}`, 'run?workflow=refund&id=b']
    const texts = async (more: string) =>
      Promise.all(places.map(async (place) => JSON.stringify(await api.ask(`GET /api/${place}${more}`))))
    const payload = /secret|declined|charged|shelf|bank/
    for (const text of await world.until(texts(''))) expect(text).not.toMatch(payload)
    for (const text of await world.until(texts('&payloads=true'))) expect(text).toMatch(payload)
  })

  test('a history comes in pages from either end, with attempts and errors', async () => {
    await start('order', 'a')
    expect(await get('GET /api/run/history', `${RUN}&payloads=true&offset=1&limit=2`)).toMatchObject({
      items: [
        { index: 1, type: 'done', name: 'reserve', value: 'shelf 4' },
        { index: 2, type: 'retry', name: 'charge', attempt: 1, error: { message: 'card declined' } },
      ],
      total: 4,
      next: 3,
    })
    expect(await get('GET /api/run/history', `${RUN}&offset=3`)).not.toHaveProperty('next')
    expect((await get('GET /api/run/history', `${RUN}&order=desc&limit=1`)).items).toMatchObject([{ index: 3 }])
  })

  test('a history cuts long values between characters, and gives them whole on request', async () => {
    const input = '😀'.repeat(3000)
    await start('order', 'a', input)
    const first = async (more: string) => (await get('GET /api/run/history', `${RUN}&payloads=true${more}`)).items[0]
    expect(await first('')).toMatchObject({ valueStart: `"${'😀'.repeat(2047)}`, valueCharacters: 6002 })
    expect(await first('')).not.toHaveProperty('value')
    expect(await first('&valueLimit=6002')).toMatchObject({ value: input })
  })

  test('a history names children also without payloads', async () => {
    await start('bundle', 'x')
    const { items } = await get('GET /api/run/history', '?workflow=bundle&id=x')
    expect(items[1]).toMatchObject({ type: 'spawn', child: { workflow: 'order', id: 'of x' } })
  })

  test('a history marks a race and its loser also without payloads', async () => {
    await start('auction', 'x')
    expect((await get('GET /api/run/history', '?workflow=auction&id=x&offset=2&limit=2')).items).toMatchObject([
      { type: 'race', name: 'closed', losers: ['bid'] },
      { type: 'cancelled', name: 'bid', attempt: 1 },
    ])
  })

  test('an order says whether it has changed the run, and the audit names the run', async () => {
    await start('order', 'a')
    await start('refund', 'b')
    isBroken = false
    const { id } = await get('POST /api/run/fork', `${RUN}&from=charge&newId=again`)
    const answers = [
      await get('POST /api/run/resume', RUN),
      await get('POST /api/run/resume', '?workflow=refund&id=b'),
      await get('POST /api/run/kill', RUN),
      await get('POST /api/run/cancel', RUN),
      await get('POST /api/run/cancel', `?workflow=order&id=${id}`),
    ]
    expect(answers.map(({ changed }) => changed)).toEqual([0, 1, 1, 0, 1])
    await world.pass(100)
    const states = (await get('GET /api/runs')).items.map((run) => `${run.id} ${run.state}`)
    expect(states).toEqual(['again cancelled', 'b failed', 'a killed'])
    expect((await get('GET /api/audit')).items[2]).toMatchObject({
      action: 'POST /api/run/kill',
      name: 'order',
      run: 'a',
      changed: 1,
    })
  })

  test.each<[string, unknown, number]>([
    [`POST /api/runs${RUN}`, { input: 2 }, 409],
    [`POST /api/runs${RUN}`, { value: 1 }, 400],
    [`POST /api/runs${RUN}`, { signal: null }, 400],
    [`POST /api/runs${RUN}`, { signal: { name: 'confirmed', valu: 1 } }, 400],
    ['POST /api/runs?workflow=order', { signal: { name: 'confirmed' } }, 400],
    ['POST /api/runs?workflow=order&id=', {}, 400],
    ['POST /api/runs?workflow=order', { input: 'x'.repeat(1_000_001) }, 413],
    ['POST /api/runs?workflow=ordr', {}, 503],
    [`POST /api/run/signal${RUN}`, {}, 400],
    [`POST /api/run/signal${RUN}`, { name: 'confirmd' }, 400],
    [`POST /api/run/signal${RUN}`, { name: 'confirmed', deduplicate: { toString: 1 } }, 400],
    ['POST /api/run/signal?workflow=order&id=b', { name: 'confirmed' }, 404],
    ['POST /api/run/kill?workflow=order&id=b', '', 404],
    [`POST /api/run/fork${RUN}&from=charg`, '', 400],
    [`POST /api/run/fork${RUN}&from=charge&newId=a`, '', 409],
    ['GET /api/run?workflow=order&id=b&wait=20000', '', 404],
    ['GET /api/run/history?workflow=order&id=b', '', 404],
    ['GET /api/run/stream?workflow=order&id=b', '', 404],
    [`GET /api/run/stream${RUN}&from=-1`, '', 400],
    ['GET /api/runs?label=customer', '', 400],
    ['POST /api/runs/kill?workflow=order', '', 400],
    ['POST /api/run/delete?workflow=order&id=b', '', 404],
    ['GET /api/runs?label=a=1&label=a=2', '', 400],
    ['POST /api/runs?workflow=order&label=a=', {}, 400],
    [`POST /api/runs${RUN}&label=a=1`, { signal: { name: 'confirmed' } }, 400],
    ['GET /api/runs?state=done', '', 400],
    ['GET /api/runs?after=a', '', 400],
    ['GET /api/runs/watch?workflow=a+b', '', 400],
  ])('a wrong request changes no run, and its status tells why: %s (%#)', async (place, body, status) => {
    await start('order', 'a')
    const before = await get('GET /api/runs')
    expect((await ask(place, { body })).status).toBe(status)
    expect(await get('GET /api/runs')).toEqual(before)
    expect(api.failures).toEqual([])
  })
})

describe('updates, queries and streams', () => {
  const VOUCHER = '?workflow=voucher&id=v'
  const withdraw = (input: number) =>
    get('POST /api/run/update', VOUCHER, { name: 'withdraw', input, deduplicate: 'x' })
  beforeEach(() => start('voucher', 'v'))

  async function events(query: string, headers: Record<string, string> = {}): Promise<string[]> {
    const { body } = await api.send(`GET /api/run/stream${VOUCHER}${query}`, { headers })
    const texts: string[] = []
    for await (const text of body as AsyncIterable<string>)
      if (!text.startsWith(':')) texts.push(text.replace(/,"call":"\w+"/, '').trimEnd())
    return texts
  }

  test('a repeated update gets its first answer, and a query sees its change', async () => {
    expect([await withdraw(2), await withdraw(2)]).toEqual([{ result: 3 }, { result: 3 }])
    expect(await get('POST /api/run/query', VOUCHER, { name: 'covers', input: 4 })).toEqual({ result: false })
  })

  test.each<[string, object, number, string]>([
    ['update', { name: 'withdraw', input: 9 }, 422, 'HANDLER_FAILED'],
    ['update', { name: 'withdraw', input: 0 }, 400, 'VALIDATION'],
    ['update', { name: 'break' }, 422, 'HANDLER_FAILED'],
    ['update', { name: 'hang' }, 504, 'OUTCOME_UNKNOWN'],
    ['update', {}, 400, 'INVALID_ARGUMENT'],
    ['query', { name: 'withdraw', input: 1 }, 409, 'CONFLICT'],
    ['query', { name: 'covers', deduplicate: 'x' }, 400, 'INVALID_ARGUMENT'],
  ])('the %s %j fails with %i and %s', async (kind, body, status, code) => {
    const answer = await ask(`POST /api/run/${kind}${VOUCHER}&wait=500`, { body })
    expect(answer).toMatchObject({ status, body: { error: { code } } })
    expect(api.failures).toEqual([])
  })

  test('an update fails with 409 if its run is cancelled meanwhile', async () => {
    const answer = api.ask(`POST /api/run/update${VOUCHER}`, { body: { name: 'hang' } })
    await world.pass(100)
    await get('POST /api/run/cancel', VOUCHER)
    expect((await world.until(answer)).status).toBe(409)
  })

  test('a stream follows its run to the end, and resumes at an offset or after the last event', async () => {
    const followed = events('')
    await world.pass(100)
    await withdraw(5)
    const all = await world.until(followed)
    expect(all.map((event) => event.replace(/~.*/, ''))).toEqual([
      'id: 0\ndata: {"offset":0,"type":"value","step":"print","value":{"$bigint":"1"}}',
      'id: 1\ndata: {"offset":1,"type":"repeat","step":"print"}',
      'id: 2\ndata: {"offset":2,"type":"value","step":"print","value":{"$bigint":"2"}}',
      'id: 3\ndata: {"offset":3,"type":"value","step":"thank","value":"thank\\nyou"}',
      'event: end\ndata: {"state":"completed"}',
    ])
    expect(await world.until(events('&from=2'))).toEqual(all.slice(2))
    expect(await world.until(events('&from=2', { 'last-event-id': all[3]?.match(/^id: (.*)/)?.[1] ?? '' }))).toEqual(
      all.slice(4),
    )
    expect((await ask(`GET /api/run/stream${VOUCHER}`, { headers: { 'last-event-id': '3' } })).status).toBe(400)
  })

  test.each<[string, string, unknown?]>([
    ['read', 'GET /api/run/stream'],
    ['read', 'POST /api/run/query', { name: 'covers', input: 1 }],
    ['write', 'POST /api/run/update', { name: 'withdraw', input: 1 }],
  ])('a token needs the right %s on the workflow for %s', async (right, place, body) => {
    const statusWith = async (...grants: string[]) =>
      (await world.until(api.send(place + VOUCHER, { ...granted(...grants), body }))).status
    expect(await statusWith(right === 'read' ? 'write' : 'read', 'admin:workflow:order')).toBe(403)
    expect(await statusWith(`${right}:workflow:voucher`)).toBe(200)
  })
})

describe('lists', () => {
  test('runs are selected by the labels of their start or fork, among those that the token may read', async () => {
    await get('POST /api/runs', `${RUN}&label=customer=a=b`, {})
    await get('POST /api/runs', '?workflow=refund&label=customer=a=b', {})
    await start('order', 'other')
    await get('POST /api/run/fork', `${RUN}&from=charge&newId=b&label=try=2`)
    await world.pass(100)
    const ids = async (query: string) =>
      ((await ask(`GET /api/runs?${query}`, granted('read:workflow:order'))).body as RunsAnswer).items.map(
        ({ id }) => id,
      )
    expect(await ids('label=customer=a=b')).toEqual(['b', 'a'])
    expect(await ids('label=customer=a=b&label=try=2')).toEqual(['b'])
    expect((await get('GET /api/run', '?workflow=order&id=b')).labels).toEqual({ customer: 'a=b', try: '2' })
  })

  test('the workflows come with their programs, and with counts that stop at a limit', async () => {
    for (const id of ['a', 'b', 'c']) await start('order', id)
    await start('refund', 'd')
    expect(await get('GET /api/workflows', '?countLimit=2')).toMatchObject({
      total: 2,
      items: [
        { workflow: 'order', programs: 1, runs: { waiting: 2, stuck: 0 }, countLimit: 2 },
        { workflow: 'refund', runs: { stuck: 1 } },
      ],
    })
  })

  test('runs are selected by workflow, states and time', async () => {
    await start('order', 'a')
    const time = Math.floor(world.time.wallTime())
    await start('refund', 'b')
    const ids = async (query: string) => (await get('GET /api/runs', query)).items.map(({ id }) => id).join()
    expect(await ids('?workflow=order')).toBe('a')
    expect([await ids('?state=stuck'), await ids('?state=stuck&state=waiting')]).toEqual(['b', 'b,a'])
    expect([await ids(`?from=${time}`), await ids(`?until=${time}`)]).toEqual(['b', 'a'])
  })

  test('the pages of a token have each of its runs once, and no run of another workflow', async () => {
    await start('order', 'a,1 &')
    await start('refund', 'hidden')
    await start('bundle', 'c')
    const paged = async (...grants: string[]): Promise<string[]> => {
      const ids: string[] = []
      for (let after: string | undefined = ''; after !== undefined;) {
        const query = new URLSearchParams({ limit: '1', ...(after && { after }) })
        const page = (await ask(`GET /api/runs?${query}`, granted(...grants))).body as RunsAnswer
        ids.push(...page.items.map(({ id }) => id))
        after = page.next
      }
      return ids
    }
    expect(await paged('read')).toEqual(['of c', 'c', 'hidden', 'a,1 &'])
    expect(await paged('read:workflow:order', 'read:workflow:bun*')).toEqual(['of c', 'c', 'a,1 &'])
    const listed = await ask('GET /api/workflows', granted('read:workflow:order'))
    expect(listed.body).toMatchObject({ items: [{ workflow: 'order' }], total: 1 })
  })

  test('a watch streams the changes of the workflows that its token may read', async () => {
    const { body } = await world.until(
      api.send('GET /api/runs/watch?state=waiting&state=stuck', granted('read:workflow:order')),
    )
    const lines = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
    await world.until(lines.next())
    const line = lines.next()
    await world.pass(10)
    await start('refund', 'hidden')
    await start('order', 'a')
    expect((await world.until(line)).value).toMatch(/^data: {"workflow":"order","id":"a","state":"waiting"/)
  })
})

describe('grants', () => {
  test.each<[string, string, unknown?]>([
    ['read', 'GET /api/runs?workflow=order'],
    ['read', `GET /api/run${RUN}`],
    ['read', `GET /api/run/history${RUN}`],
    ['write', `POST /api/runs${RUN}`, { input: 1 }],
    ['write', `POST /api/run/signal${RUN}`, { name: 'confirmed' }],
    ['admin', `POST /api/run/cancel${RUN}`],
    ['admin', `POST /api/run/kill${RUN}`],
    ['admin', `POST /api/run/resume${RUN}`],
    ['admin', `POST /api/run/delete${RUN}`],
    ['admin', 'POST /api/runs/cancel?workflow=order&label=a=1'],
    ['admin', 'POST /api/runs/kill?workflow=order&label=a=1'],
    ['admin', 'POST /api/runs/resume?workflow=order&label=a=1'],
    ['admin', 'POST /api/runs/delete?workflow=order&label=a=1'],
    ['admin', 'POST /api/runs/retry?workflow=order'],
    ['read', 'GET /api/runs/tasks?workflow=order'],
    ['admin', `POST /api/run/fork${RUN}&from=charge`],
  ])('a token needs the right %s on the workflow itself for %s', async (right, place, body) => {
    await start('order', 'a')
    const lesser = ['read', 'write', 'consume'].filter((other) => other !== right)
    const others = granted(...lesser, 'admin:workflow:refund', 'admin:map', 'admin:queue', 'admin:cluster')
    expect((await ask(place, { ...others, body })).status).toBe(403)
    expect((await ask(place, { ...granted(`${right}:workflow:order`), body })).status).toBe(200)
  })

  test('runs are changed by label in all workflows only with a token for all, and the audit names the label', async () => {
    for (const workflow of ['order', 'refund']) await get('POST /api/runs', `?workflow=${workflow}&label=user=ann`, {})
    await start('order', 'a')
    const some = granted('admin:workflow:order', 'admin:workflow:r*')
    expect((await ask('POST /api/runs/kill?label=user=ann', some)).status).toBe(403)
    expect(await get('POST /api/runs/delete', '?label=user=ann')).toEqual({ changed: 0, remaining: 2 })
    expect((await ask('POST /api/runs/kill?label=user=ann', granted('admin:workflow'))).body).toEqual({ changed: 2 })
    expect(await get('POST /api/runs/delete', '?label=user=ann')).toEqual({ changed: 2, remaining: 0 })
    expect((await get('GET /api/runs')).items).toMatchObject([{ id: 'a', state: 'waiting' }])
    expect((await get('GET /api/audit')).items).toContainEqual(
      expect.objectContaining({ action: 'POST /api/runs/kill', labels: 'user=ann', changed: 2 }),
    )
  })

  test('a retry in the background shows its progress, and can be stopped with the right for its workflows', async () => {
    world.open(defineWorkflow('broken', () => Promise.reject(new Error('no'))))
    for (const id of 'abcdef') await start('broken', id)
    expect(await get('POST /api/runs/retry', '?workflow=broken')).toEqual({ changed: 6 })
    expect((await ask('POST /api/runs/retry?workflow=broken&code=')).status).toBe(400)
    await world.pass(100)
    const { task } = await get('POST /api/runs/retry', '?from=0&rate=1&background=true')
    await world.pass(1500)
    expect((await get('GET /api/runs/tasks')).items).toMatchObject([{ id: task, state: 'running', total: 6 }])
    expect((await get('GET /api/runs/tasks', '?workflow=broken')).items).toEqual([])
    const some = granted('admin:workflow:broken')
    for (const place of ['GET /api/runs/tasks', `POST /api/runs/task/stop?id=${task}`, 'POST /api/runs/retry?from=0'])
      expect((await ask(place, some)).status).toBe(403)
    await get('POST /api/runs/task/stop', `?id=${task}`)
    await get('POST /api/runs/retry', '?workflow=broken&rate=1&background=true')
    await world.pass(10_000)
    expect((await get('GET /api/runs/tasks')).items).toMatchObject([
      { state: 'done', workflow: 'broken' },
      { state: 'stopped', changed: 3 },
    ])
    expect((await get('GET /api/runs/tasks', '?workflow=broken')).items).toMatchObject([{ state: 'done', changed: 6 }])
  })

  test('a token for all namespaces changes runs by label only in one workflow, because it would miss the others', async () => {
    await get('POST /api/runs', '?workflow=order&label=user=ann', {})
    const headers = { authorization: `Bearer ${makeToken({ grants: ['admin'], namespace: '*' }, api.signer)}` }
    expect((await ask('POST /api/runs/kill?label=user=ann', { headers })).status).toBe(400)
    expect((await ask('POST /api/runs/kill?label=user=ann&workflow=order', { headers })).body).toEqual({ changed: 1 })
  })

  test('a token for a namespace does not reach the runs outside it', async () => {
    await start('order', 'a')
    const headers = { authorization: `Bearer ${makeToken({ grants: ['admin'], namespace: 'shop' }, api.signer)}` }
    expect((await ask('GET /api/runs', { headers })).body).toEqual({ items: [] })
    expect((await ask(`POST /api/run/kill${RUN}`, { headers })).status).toBe(404)
    expect(await program.workflow(order).run('a').status()).toMatchObject({ state: 'waiting' })
  })
})

test('a deletion of counted runs leaves one that has finished since the count', async () => {
  for (const id of ['a', 'b']) await get('POST /api/runs', `?workflow=order&id=${id}&label=user=ann`, { input: 1 })
  await world.pass(100)
  await get('POST /api/run/kill', RUN)
  const { total, shown } = await get('GET /api/runs/selection', '?label=user=ann&action=delete')
  await world.pass(100)
  await get('POST /api/run/kill', '?workflow=order&id=b')
  expect((await ask(`POST /api/runs/delete?label=user=ann&until=${shown}&most=${total}`)).status).toBe(409)
  const answer = await get('POST /api/runs/delete', `?label=user=ann&shown=${shown}&most=${total}`)
  expect([total, answer]).toEqual([1, { changed: 1, remaining: 1 }])
  expect((await get('GET /api/runs', '?label=user=ann')).items).toMatchObject([{ id: 'b' }])
})

test('a retry reaches a counted run whose step has failed once more since the count', async () => {
  let attempts = 0
  const flaky = defineWorkflow('flaky', (run) =>
    run.step('pay', () => Promise.reject(new Error(`attempt ${++attempts}`)), { retry: fixedDelay(10_000) }),
  )
  world.open(flaky)
  await start('flaky', 'a')
  const { total, shown } = await get('GET /api/runs/selection', '?workflow=flaky&action=retry')
  await world.pass(15_000)
  expect(attempts).toBe(2)
  expect([total, await get('POST /api/runs/retry', `?workflow=flaky&shown=${shown}`)]).toEqual([1, { changed: 1 }])
})

test('a retry of counted runs leaves those that fail later, so its repeat changes nothing', async () => {
  const failed: string[] = []
  const late = defineWorkflow('late', async (run, waits: boolean) => {
    if (waits) await run.signal('go')
    await run.step('pay', () => Promise.reject(new Error(`${failed.push(run.id)}`)), { maxAttempts: 1 })
  })
  world.open(late)
  for (const id of 'abcxyz') await start('late', id, id > 'c')
  const { total, shown } = await get('GET /api/runs/selection', '?workflow=late&action=retry')
  const query = `?workflow=late&shown=${shown}&rate=1&background=true`
  await get('POST /api/runs/retry', query)
  for (const id of 'xyz') await get('POST /api/run/signal', `?workflow=late&id=${id}`, { name: 'go' })
  await world.pass(10_000)
  expect(await get('POST /api/runs/retry', query)).toEqual({ changed: 0 })
  expect([total, failed.sort().join('')]).toEqual([3, 'aabbccxyz'])
})

test('a kill in the background goes on after its client has gone, and has an entry in the audit all the time', async () => {
  for (const id of 'abc') await get('POST /api/runs', `?workflow=order&id=${id}&label=user=ann`, { input: 1 })
  await world.pass(100)
  const { maps } = world.driver
  const slow = replacing(maps, { get: (...given) => world.sleep(2000).then(() => maps.get(...given)) })
  api = await world.until(TestApi.open(world.time, { driver: { ...world.driver, maps: slow }, seed: 2000 }))
  const gone = new AbortController()
  const asked = api.ask('POST /api/runs/kill?workflow=order&label=user=ann&background=true', { signal: gone.signal })
  await world.pass(100)
  gone.abort()
  const entries = async () => (await get('GET /api/audit', '?filter=runs/kill')).items
  expect(await entries()).toMatchObject([{ labels: 'user=ann', error: 'OUTCOME_UNKNOWN' }])
  await world.until(asked)
  await world.pass(20_000)
  expect((await get('GET /api/runs/tasks')).items).toMatchObject([{ action: 'kill', state: 'done', changed: 3 }])
  expect((await entries()).map(({ changed, error }) => [changed, error])).toEqual([[3, undefined]])
})

test.each(['cancel', 'kill'])('the action %s on counted runs changes none if more fit than `most`', async (action) => {
  for (const id of ['a', 'b']) await get('POST /api/runs', `?workflow=order&id=${id}&label=user=ann`, { input: 1 })
  await world.pass(100)
  expect((await ask(`POST /api/runs/${action}?label=user=ann&most=1`)).status).toBe(409)
  expect((await get('GET /api/runs', '?state=waiting')).items).toHaveLength(2)
  expect((await ask(`POST /api/runs/${action}?label=user=ann&most=2`)).status).toBe(200)
})
