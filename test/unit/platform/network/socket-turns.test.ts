import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { expect, test } from 'vitest'
import { emitChunksDirectly } from '../../../../src/platform/network/direct-socket.ts'
import { readInTurns } from '../../../../src/platform/network/socket-turns.ts'
import { closing } from './closing.ts'

test('a large amount of data is read completely and in order, in several turns of the event loop', async () => {
  const sent = randomBytes(2_000_000)
  const server = createServer((socket) => void socket.end(sent)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as { port: number }
  const socket: Socket = connect(port, '127.0.0.1').pause()
  await once(socket, 'connect')
  readInTurns(socket)
  const chunks: Uint8Array[] = []
  let turns = 0
  let most = 0
  let inTurn = 0
  socket.on('data', (chunk: Uint8Array) => {
    if (inTurn === 0) {
      setImmediate(() => {
        turns++
        most = Math.max(most, inTurn)
        inTurn = 0
      })
    }
    chunks.push(chunk)
    inTurn += chunk.length
  })
  emitChunksDirectly(socket)
  socket.resume()
  await closing(socket)
  server.close()
  expect(Buffer.concat(chunks).equals(sent)).toBe(true)
  expect(turns).toBeGreaterThan(5)
  expect(most).toBeLessThan(300_000)
})
