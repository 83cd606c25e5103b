import { get } from 'node:http'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { bodyBudget } from '../../../../src/tool/telemetry/bodies.ts'
import { HttpServer } from '../../../../src/tool/telemetry/http-server.ts'

let server: HttpServer

beforeAll(async () => {
  server = await HttpServer.open(
    '127.0.0.1:0',
    async ({ query, header }) => ({
      status: 200,
      headers: {},
      body: `${query.get('key') ?? header('tracestate')}`,
    }),
    bodyBudget(new Int32Array(1), 256),
  )
})

afterAll(() => server.close())

/** Sends each character of `path` and `tracestate` as one byte. */
function ask(path: string, tracestate = ''): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port: server.port, path, headers: { tracestate }, agent: false }
    get(
      options,
      (answer) =>
        void answer
          .toArray()
          .then((parts) => resolve(`${answer.statusCode} ${Buffer.concat(parts).toString()}`), reject),
    ).on('error', reject)
  })
}

test.each([
  ['/?key=M%FCller', ''],
  ['/?key=%ED%A0%80', ''],
  ['/?key=%C3', ''],
  ['/?key=a#b', ''],
  ['/M%FCller', ''],
  ['/', 'a=M\u00fcller'],
])('the HTTP server refuses the address %s with the header "%s" instead of changing it', async (path, header) => {
  expect(await ask(path, header)).toMatch(/^400 .*INVALID_ARGUMENT/)
})

test('the HTTP server reads UTF-8 in a query and in a header, and a lone percent sign as it is', async () => {
  expect(await ask('/?key=M%C3%BCller+100%')).toBe('200 Müller 100%')
  expect(await ask('/', 'a=M\u00c3\u00bcller')).toBe('200 a=Müller')
})
