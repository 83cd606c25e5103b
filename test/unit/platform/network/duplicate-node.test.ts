import { afterEach, expect, test, vi } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { TcpNetwork } from '../../../../src/platform/network/tcp-network.ts'

const networks: TcpNetwork[] = []
afterEach(() => {
  for (const network of networks.splice(0)) network.close()
})

interface Node {
  readonly network: TcpNetwork
  readonly log: string[]
  readonly refusals: string[]
  /** Whether this node considers its peers alive. */
  hears: boolean
}

async function start(name: string, starts: number, peers: readonly Node[] = []): Promise<Node> {
  const limits = { duplicateMs: 50, lastRetryMs: 20 }
  const refusals: string[] = []
  const refused = (_: string, { message }: Error): void => void refusals.push(message)
  const network = await TcpNetwork.bind({ listen: '127.0.0.1:0', random: new SeededRandom(1), limits, refused })
  networks.push(network)
  const node: Node = { network, log: [], refusals, hears: true }
  network.onPeer({
    connected: (peer) => node.log.push(`+${peer}`),
    disconnected: (peer) => node.log.push(`-${peer}`),
    frame: () => {},
    isAlive: () => node.hears,
  })
  network.onDisplaced(({ code }) => node.log.push(code))
  network.start({ cluster: 'shop', node: name as NodeId, generation: 1, start: starts })
  network.dial(peers.map((peer) => peer.network.address ?? ''))
  return node
}

const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: 50_000, interval: 5 })

test.each([
  ['a', 'b'],
  ['b', 'a'],
])(
  'if a second process uses the name %s, it is told to stop, and the first one stays connected',
  async (name, peerName) => {
    const peer = await start(peerName, 1)
    const first = await start(name, 2, [peer])
    await until(() => expect(peer.log).toEqual([`+${name}`]))
    const second = await start(name, 3, [peer])
    await until(() => expect(second.log).toContain('DIRECTORY_IN_USE'))
    expect([peer.log, first.log]).toEqual([[`+${name}`], [`+${peerName}`]])
  },
)

test('a node that dials another one with the same name reports that once, however often it dials', async () => {
  const second = await start('a', 2, [await start('a', 1)])
  await until(() => expect(second.network.counters.refused).toBeGreaterThan(2))
  expect(second.refusals).toEqual([expect.stringContaining("has the same name 'a'")])
})

test('if a process no longer answers, another one with the same name takes its place', async () => {
  const peer = await start('b', 1)
  await start('a', 2, [peer])
  await until(() => expect(peer.log).toEqual(['+a']))
  peer.hears = false
  const second = await start('a', 3, [peer])
  await until(() => expect(second.log).toContain('+b'))
})
