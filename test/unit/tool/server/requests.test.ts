import { afterEach, beforeEach, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { signer } from '../../../../src/tool/telemetry/signer.ts'
import { VirtualTime } from '../../native/client/world.ts'
import { TestApi } from './api.ts'

let time: VirtualTime
let api: TestApi
beforeEach(async () => {
  time = new VirtualTime()
  api = await time.until(TestApi.open(time))
})
afterEach(() => time.until(api.close()))

/** An object that JavaScript cannot convert to a string or a number. */
const ODD = { toString: 1 }

test.each<[string, unknown]>([
  ['POST /api/settle?queue=jobs', { receipt: ODD, outcome: 'retry' }],
  ['POST /api/settle?queue=jobs', { receipt: ['a@n2'], outcome: 'retry' }],
  ['POST /api/settle?queue=jobs', { receipt: 'a@', outcome: 'retry', error: ODD }],
  ['PUT /api/value?map=users&key=ann', [{ $circular: ODD }]],
  ['POST /api/messages?queue=jobs', { key: 'without a value' }],
  ['POST /api/records?topic=clicks', { key: 'without a value' }],
])('the HTTP API refuses a wrong body as a mistake of the client: %s %j', async (place, body) => {
  const answer = await time.until(api.ask(place, { body }))
  expect(answer).toMatchObject({ status: 400, body: { error: { code: 'INVALID_ARGUMENT' } } })
  expect(api.failures).toEqual([])
})

test('a message or record that is sent by HTTP belongs to the trace of its request, unless it names its own', async () => {
  const [ofRequest = '', own = ''] = ['1', '3'].map((digit) => `00-${digit.repeat(32)}-${'2'.repeat(16)}-01`)
  const headers = { traceparent: ofRequest, tracestate: 'shop=7' }
  const post = (path: string, body: unknown) => time.until(api.ask(`POST /api/${path}`, { headers, body }))
  await post('messages?queue=jobs', { value: 1, key: 'a', headers: { note: 'kept' } })
  await post('messages?queue=jobs', { value: 2, key: 'a', headers: { traceparent: own } })
  const messages = await time.until(api.get('GET /api/messages', '?queue=jobs&payloads=true'))
  expect(messages.items.map((item) => item.headers)).toEqual([{ note: 'kept', ...headers }, { traceparent: own }])
  const { partition } = (await post('records?topic=clicks', { value: 1 })).body as { readonly partition: number }
  const records = await time.until(api.get('GET /api/records', `?topic=clicks&partition=${partition}&payloads=true`))
  expect(records.items.map((item) => item.headers)).toEqual([headers])
})

test('a stream of the HTTP API ends within 5 s when its token is revoked', async () => {
  const lasting = new AbortController().signal
  const { body } = await time.until(api.send('GET /api/watch?map=users', { lasting }))
  let end: unknown
  const lines: string[] = []
  const read = async (): Promise<void> => {
    for await (const line of body as AsyncIterable<string>) lines.push(line)
  }
  void read().catch((error: unknown) => (end = error))
  await time.advance(20_000)
  expect(end).toBeUndefined()
  api.signer = signer(new TextEncoder().encode('the key of a new secret'))
  await time.advance(5_000)
  expect(end).toMatchObject({ code: 'UNAUTHENTICATED' })
  expect(lines.filter((line) => !line.startsWith(':'))).toEqual([])
  expect(lines.at(-1)).toMatch(/^: failed \{"error":\{"code":"UNAUTHENTICATED","message":".+\}\n\n$/)
})

test('when the HTTP server closes, a client that waits for a lock is told at once to ask another node', async () => {
  await time.until(api.get('POST /api/lock/acquire', '?lock=nightly'))
  const closing = new AbortController()
  let status: number | undefined
  void api.ask('POST /api/lock/acquire?lock=nightly&wait=25000', { lasting: closing.signal }).then((answer) => {
    status = answer.status
  })
  await time.advance(100)
  closing.abort(new TroupeError('CLOSED', 'this server is closing'))
  await time.advance(100)
  expect(status).toBe(503)
})

test('the live stream reads a key with a question mark as the route itself does', async () => {
  for (const key of ['why', 'why?']) await time.until(api.troupe.map(defineMap('words')).set(key, key))
  const query = new URLSearchParams({ get: 'value?map=words&key=why?' })
  const { body } = await time.until(api.send(`GET /api/live?${query}`))
  const lines = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
  await time.until(lines.next())
  expect((await time.until(lines.next())).value).toContain('"value":"why?"')
})

test('one live stream follows at most 100 routes', async () => {
  const live = (count: number) => time.until(api.send(`GET /api/live?${'get=maps&'.repeat(count)}`))
  expect([(await live(100)).status, (await live(101)).status]).toEqual([200, 400])
})
