import { connect, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { Handshake } from '../../../../src/native/format/wire/handshake.ts'
import {
  HANDSHAKE_LIMITS,
  type HandshakeResult,
  shakeHands,
  systemCrypto,
} from '../../../../src/platform/network/handshake.ts'
import type { NetworkLimits } from '../../../../src/platform/network/network-limits.ts'
import { connectChannel } from '../../../../src/platform/network/tcp-channel.ts'
import { TcpNetwork } from '../../../../src/platform/network/tcp-network.ts'
import { closing } from './closing.ts'

const cleanups: (() => void)[] = []
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup()
})

async function startNode(limits: Partial<NetworkLimits> = {}): Promise<{ network: TcpNetwork; address: string }> {
  const network = await TcpNetwork.bind({ listen: '127.0.0.1:0', random: new SeededRandom(1), limits })
  cleanups.push(() => network.close())
  network.onClient((channel) => channel.onFrame(() => {}))
  network.start({ cluster: 'shop', node: 'a' as NodeId, generation: 1 })
  return { network, address: network.address ?? '' }
}

/** The socket of a client without any features, after its handshake. */
async function greetedSocket(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {})
  cleanups.push(() => socket.destroy())
  const self = { role: 'client', cluster: '', node: '', generation: 0, address: '', features: 0 } as const
  const result = await new Promise<HandshakeResult>((resolve) =>
    shakeHands(socket, new Handshake('dialer', self, systemCrypto), HANDSHAKE_LIMITS, resolve),
  )
  expect(result.type).toBe('accepted')
  return socket.on('error', () => {})
}

describe('clients', () => {
  test('300 clients that connect at once are all served', { tags: 'long' }, async () => {
    const node = await startNode()
    const clients = await Promise.all(Array.from({ length: 300 }, () => connectChannel(node.address)))
    for (const { channel } of clients) cleanups.push(() => channel.close())
    expect(node.network.counters).toMatchObject({ clients: 300, dropped: 0 })
  })

  test('a client beyond the limit is refused with OVERLOADED', async () => {
    const node = await startNode({ clients: 1 })
    const { channel } = await connectChannel(node.address)
    cleanups.push(() => channel.close())
    const refusal = { code: 'OVERLOADED', message: expect.stringContaining('serves 1 clients, which is its limit') }
    await expect(connectChannel(node.address)).rejects.toMatchObject(refusal)
  })

  test('a client that begins a frame and does not finish it is disconnected', async () => {
    const node = await startNode({ silenceMs: 40 })
    const socket = await greetedSocket(node.address)
    socket.write(Uint8Array.of(100, 0, 0, 0, 1, 2, 3))
    await closing(socket.resume())
    expect(node.network.counters.clients).toBe(1)
  })

  test('a client is disconnected when the unfinished frames of all clients exceed their common budget', async () => {
    const node = await startNode({ clientsBudgetBytes: 2 ** 20 })
    const sockets = await Promise.all(Array.from({ length: 3 }, () => greetedSocket(node.address)))
    const ended = Promise.race(sockets.map((socket) => closing(socket.resume())))
    for (const socket of sockets) {
      socket.write(Uint8Array.of(0, 0, 32, 0))
      socket.write(new Uint8Array(600_000))
    }
    await ended
    expect(node.network.counters.clients).toBe(3)
  })
})
