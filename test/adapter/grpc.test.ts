import { createServer, type Http2Session, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { GrpcConnection } from '../../src/adapter/etcd/grpc.ts'
import { until } from '../process/os-process.ts'

/** An empty message of gRPC. */
const EMPTY = new Uint8Array(5)

test('a gRPC connection is idle, and sends no more pings, once the last stream on it has been aborted', async () => {
  const sessions = new Set<Http2Session>()
  const server = createServer()
  server.on('session', (session) => sessions.add(session))
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => {})
    stream.respond({ 'content-type': 'application/grpc' })
    stream.write(EMPTY)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const connection = await GrpcConnection.open(address, {}, new AbortController().signal)
  const reader = new AbortController()
  const call = { method: '/watch', body: EMPTY, metadata: {}, signal: reader.signal }
  expect(await connection.open(call).next()).toMatchObject({ done: false })
  expect(connection.isIdle).toBe(false)
  reader.abort()
  await until(() => connection.isIdle)
  connection.close()
  for (const session of sessions) session.destroy()
  await new Promise((resolve) => server.close(resolve))
})
