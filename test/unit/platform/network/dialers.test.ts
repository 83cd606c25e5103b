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

  test('an address does not count as unanswered if it refuses, is connected, or has another cluster', async () => {
    const [a, b, gone] = [await startNode('a'), await startNode('b'), await startNode('c')]
    const foreign = await startNode('d', { cluster: 'another' })
    gone.network.close()
    a.network.dial([a.address, b.address, gone.address, foreign.address])
    expect(a.network.unanswered).toHaveLength(4)
    await until(() => expect(a.network.unanswered).toEqual([]))
  })

  test.each<[string, () => Promise<string>]>([
    ['is silent', () => impostor((socket) => socket.resume())],
    ['hangs up, as a node does while it opens its data', () => impostor((socket) => socket.destroy())],
    ['resets the connection', () => impostor((socket) => socket.resetAndDestroy())],
    ['has another secret', async () => (await startNode('b', { secret: new Uint8Array(32) })).address],
  ])('an address counts as unanswered while it %s', async (what, start) => {
    const address = await start()
    const handshake = { timeoutMs: what === 'is silent' ? 20 : 50_000, bytes: 4096 }
    const { network } = await startNode('a', { limits: { handshake } })
    network.dial([address])
    await until(() => expect(network.lastErrors.has(address)).toBe(true))
    expect(network.unanswered).toEqual([address])
  })
})
