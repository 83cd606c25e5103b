import { once } from 'node:events'
import { request as send } from 'node:http'
import { gzipSync } from 'node:zlib'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import type { HttpAnswer, HttpRequest } from '../../../../src/tool/server/http/exchange.ts'
import { failureAnswer } from '../../../../src/tool/server/http/failure.ts'
import { bodyBudget } from '../../../../src/tool/telemetry/bodies.ts'
import { HttpServer } from '../../../../src/tool/telemetry/http-server.ts'

const budget = bodyBudget(new Int32Array(1), 256)
let server: HttpServer
afterEach(() => server.close())

async function open(answer: (request: HttpRequest) => Promise<HttpAnswer>): Promise<string> {
  server = await HttpServer.open('127.0.0.1:0', (request) => answer(request).catch(failureAnswer), budget)
  return `http://127.0.0.1:${server.port}`
}

const found = (body: HttpAnswer['body']): HttpAnswer => ({ status: 200, headers: {}, body })

test('the HTTP server refuses a body above the limit before all of it has arrived, whether or not the request names its length', async () => {
  const url = await open(async ({ body }) => found(await body(10)))
  expect(await (await fetch(url, { method: 'POST', body: '0123456789' })).text()).toBe('0123456789')
  for (const headers of [{ 'content-length': '11' }, { 'transfer-encoding': 'chunked' }]) {
    const status = await new Promise((resolve) => {
      // The body never ends.
      const sent = send(url, { method: 'POST', headers }, (answer) => resolve(answer.statusCode))
      sent.on('error', () => {})
      sent.write('0123456789a')
    })
    expect(status).toBe(413)
  }
})

test('many answers that can be undone on one connection cause no warning of a leak', async () => {
  const warn = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => warn.mockRestore())
  const url = await open(async () => ({ ...found(''), undo() {} }))
  for (let left = 30; left > 0; left--) await (await fetch(url)).text()
  expect(warn).not.toHaveBeenCalled()
})

test('the HTTP server unpacks a body that is compressed with gzip', async () => {
  const url = await open(async ({ body }) => found(await body(100)))
  const answer = await fetch(url, { method: 'POST', body: gzipSync('spans'), headers: { 'content-encoding': 'gzip' } })
  expect(await answer.text()).toBe('spans')
})

test('a body holds its memory until its request has an answer, or its client hangs up', async () => {
  const url = await open(async ({ body }) => found(`${(await body(100)).length} of ${budget.used[0]}`))
  expect(await (await fetch(url, { method: 'POST', body: 'spans' })).text()).toBe('5 of 17')
  const sent = send(url, { method: 'POST', headers: { 'content-length': 70 } }).on('error', () => {})
  sent.write('a')
  await expect.poll(() => budget.used[0]).toBe(70)
  sent.destroy()
  await expect.poll(() => budget.used[0]).toBe(0)
})

test('an upload without room gets 503 on a connection that stays open, so that its client can finish sending', async () => {
  const url = await open(async ({ body }) => found(`${(await body(100)).length}`))
  budget.used[0] = budget.bytes
  const sent = send(url, { method: 'POST', headers: { 'content-length': 2 } })
  sent.write('a')
  const [answer] = await once(sent, 'response')
  budget.used[0] = 0
  sent.end('b')
  expect(answer.resume()).toMatchObject({ statusCode: 503, headers: { connection: 'keep-alive', 'retry-after': '1' } })
})

test('the HTTP server refuses a malformed path', async () => {
  const url = await open(async () => found(''))
  expect((await fetch(`${url}/%ff`)).status).toBe(400)
})

test('an answer that cannot be sent ends only its own request', async () => {
  const url = await open(async ({ path }) => ({ ...found('fine'), headers: path === '/bad' ? { name: '\n' } : {} }))
  await expect(fetch(`${url}/bad`)).rejects.toThrow('fetch failed')
  expect(await (await fetch(url)).text()).toBe('fine')
})

test('when the HTTP server closes, it ends streams at once, and waits for other answers', async () => {
  let finish = (): void => {}
  const url = await open(async ({ path, lasting }) => {
    if (path === '/slow') await new Promise<void>((resolve) => (finish = resolve))
    return found(path === '/slow' ? 'done' : pieces(lasting))
  })
  const slow = fetch(`${url}/slow`)
  const stream = await fetch(url)
  const closed = server.close()
  expect(await stream.text()).toBe('begun')
  finish()
  expect(await (await slow).text()).toBe('done')
  await closed
})

async function* pieces(signal: AbortSignal): AsyncGenerator<string> {
  yield 'begun'
  await new Promise((resolve) => signal.addEventListener('abort', resolve))
}

test('the signals of a request abort at its end, and only a client that hangs up costs a new error', async () => {
  const signals: AbortSignal[] = []
  const url = await open(async ({ path, signal, lasting }) => {
    signals.push(lasting)
    if (path === '/slow') await once(signal, 'abort')
    return found('')
  })
  for (const _ of [1, 2]) await (await fetch(url)).text()
  const slow = send(`${url}/slow`).on('error', () => {})
  slow.end()
  await expect.poll(() => signals.length).toBe(3)
  slow.destroy()
  await expect.poll(() => signals.every(({ aborted }) => aborted)).toBe(true)
  expect(signals[0]?.reason).toBe(signals[1]?.reason)
  expect(signals[2]?.reason).toMatchObject({ code: 'CLOSED', message: 'the client has closed the connection' })
})
