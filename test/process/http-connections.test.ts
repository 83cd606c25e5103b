import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { bodyBudget } from '../../src/tool/telemetry/bodies.ts'
import { HttpServer } from '../../src/tool/telemetry/http-server.ts'
import { until } from './os-process.ts'

const MOST = 5

/** Asks on a new connection, as a health check does. Undefined if the server drops the connection. */
function ask(port: number, path: string): Promise<IncomingMessage | undefined> {
  return new Promise((resolve) => {
    const headers = { connection: 'keep-alive' }
    const request = get({ host: '127.0.0.1', port, path, headers, agent: false }, (answer) => resolve(answer.resume()))
    request.on('error', () => resolve(undefined))
  })
}

test('while clients hold all connections of the HTTP server, health checks and metrics get answers, and others are told to try again', async () => {
  const server = await HttpServer.open(
    '127.0.0.1:0',
    async () => ({ status: 200, headers: {}, body: '' }),
    bodyBudget(new Int32Array(1), 256),
    MOST,
  )
  const held = Array.from({ length: MOST }, () => connect(server.port, '127.0.0.1'))
  try {
    for (const socket of held) socket.write('GET /api/queues HTTP/1.1\r\nhost: localhost\r\n\r\n')
    for (const [data] of await Promise.all(held.map((socket) => once(socket, 'data'))))
      expect(String(data)).toContain('200 OK')
    for (const path of ['/live', '/ready', '/writable', '/metrics'])
      expect(await ask(server.port, path)).toMatchObject({ statusCode: 200, headers: { connection: 'close' } })
    expect(await ask(server.port, '/api/queues')).toMatchObject({ statusCode: 503, headers: { 'retry-after': '1' } })
    held[0]?.destroy()
    await until(async () => (await ask(server.port, '/api/queues'))?.statusCode === 200)
  } finally {
    for (const socket of held) socket.destroy()
    await server.close()
  }
})
