import { vi } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { Channel } from '../../../../src/native/format/wire/channel.ts'
import type { BufferReclaimer } from '../../../../src/platform/network/buffer-reclaimer.ts'
import type { Credentials } from '../../../../src/platform/network/credentials.ts'
import type { NetworkLimits } from '../../../../src/platform/network/network-limits.ts'
import { TcpNetwork } from '../../../../src/platform/network/tcp-network.ts'
import { withSecret } from './certificate-files.ts'

export const cleanups: (() => void)[] = []

export function cleanUp(): void {
  for (const cleanup of cleanups.splice(0)) cleanup()
}

export interface Node {
  readonly id: NodeId
  readonly network: TcpNetwork
  readonly address: string
  /** `+b@1`: connected to b in its generation 1; `-b`: disconnected. */
  readonly log: string[]
  readonly frames: Uint8Array[]
  readonly refusals: string[]
  readonly clients: Channel[]
}

export interface NodeSettings {
  readonly generation?: number
  readonly start?: number
  readonly cluster?: string
  readonly secret?: Uint8Array
  readonly credentials?: Credentials
  readonly listen?: string
  readonly advertise?: string
  readonly limits?: Partial<NetworkLimits>
  readonly reclaimer?: BufferReclaimer
}

export async function startNode(name: string, settings: NodeSettings = {}): Promise<Node> {
  const { generation = 1, cluster = 'shop', secret, listen = '127.0.0.1:0', limits = {}, reclaimer } = settings
  const credentials = settings.credentials ?? withSecret(secret)
  const refusals: string[] = []
  const refused = (_: string, { message }: Error) => refusals.push(message)
  const options = { listen, advertise: settings.advertise, credentials, limits, reclaimer, refused }
  const network = await TcpNetwork.bind({ ...options, random: new SeededRandom(1) })
  cleanups.push(() => network.close())
  const id = name as NodeId
  const node: Node = { id, network, address: network.address ?? '', log: [], frames: [], refusals, clients: [] }
  network.onPeer({
    connected: (peer, itsGeneration) => node.log.push(`+${peer}@${itsGeneration}`),
    disconnected: (peer) => node.log.push(`-${peer}`),
    frame: (_, frame) => node.frames.push(frame),
  })
  network.onClient((channel) => {
    node.clients.push(channel)
    channel.onFrame((frame) => channel.send(frame))
  })
  network.start({ cluster, node: id, generation, start: settings.start })
  return node
}

export const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: 50_000, interval: 5 })
