import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { cleanUp, cleanups, startNode, until } from './nodes.ts'

afterEach(cleanUp)

describe('addresses without a connection', () => {
  const limits = { firstRetryMs: 1, lastRetryMs: 2 }

  /** A server that is no node. */
  async function impostor(answer: (socket: Socket) => void): Promise<string> {
    const server = createServer((socket) => answer(socket.on('error', () => {}))).listen(0, '127.0.0.1')
    cleanups.push(() => server.close())
    await once(server, 'listening')
    return `127.0.0.1:${(server.address() as { port: number }).port}`
  }

  /** Waits until another node with the same pauses has dialled 20 times. */
  async function timeForAttempts(): Promise<void> {
    const { network } = await startNode('c', { limits })
    network.dial([await impostor((socket) => socket.destroy())])
    await until(() => expect(network.counters.dialFailures).toBeGreaterThan(20))
  }

  test('a node that the other one cannot reach at its advertised address reports that address', async () => {
    const advertise = await impostor((socket) => socket.destroy())
    const [a, b] = [await startNode('a', { limits }), await startNode('b', { limits, advertise })]
    b.network.dial([a.address])
    await until(() => expect(b.refusals).toEqual([expect.stringContaining(`to this node at ${advertise}`)]))
  })

  test('a node forgets the address of a node that has knocked, as soon as nobody answers there', async () => {
    const [a, b] = [await startNode('a', { limits }), await startNode('b')]
    b.network.dial([a.address])
    await until(() => expect(a.log).toEqual(['+b@1']))
    // Without an address of `a`, `b` stops without a farewell, as if it were killed.
    b.network.dial([])
    b.network.close()
    await until(() => expect(a.network.counters.dialFailures).toBeGreaterThan(0))
    await timeForAttempts()
    expect(a.network.counters.dialFailures).toBe(1)
  })

  test('a node leaves the address of a stopped peer alone, and is connected as soon as that peer returns', async () => {
    const [a, b] = [await startNode('a', { limits }), await startNode('b')]
    a.network.dial([b.address])
    b.network.dial([a.address])
    await until(() => expect([b.log.at(-1), b.network.unanswered]).toEqual(['+a@1', []]))
    b.network.close()
    await until(() => expect(a.log.at(-1)).toBe('-b'))
    await timeForAttempts()
    expect(a.network.counters.dialFailures).toBe(0)
    const again = await startNode('b', { listen: b.address, generation: 2 })
    again.network.dial([a.address])
    await until(() => expect(a.log.at(-1)).toBe('+b@2'))
  })

  test('an address counts as unanswered while it is silent, but not if it refuses or is connected', async () => {
    const [silent, closing] = [
      await impostor((socket) => socket.resume()),
      await impostor((socket) => socket.destroy()),
    ]
    const handshake = { timeoutMs: 20, bytes: 4096 }
    const [a, b, c] = [await startNode('a'), await startNode('b'), await startNode('c', { limits: { handshake } })]
    a.network.dial([a.address, b.address, closing])
    expect(a.network.unanswered).toHaveLength(3)
    await until(() => expect(a.network.unanswered).toEqual([]))
    c.network.dial([silent])
    await until(() => expect(c.network.counters.dialFailures).toBeGreaterThan(0))
    expect(c.network.unanswered).toEqual([silent])
  })
})
