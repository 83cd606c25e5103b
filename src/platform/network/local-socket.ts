/**
 * Other programs of this machine use a node through its local socket. It is not a port: no other machine
 * can reach it. Its key is in the lock of the data directory, which only the node's user can read.
 */

import { createHash } from 'node:crypto'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TroupeError } from '../../base/error.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { type Agreement, Handshake, type HandshakeSettings } from '../../native/format/wire/handshake.ts'
import { HANDSHAKE_LIMITS, shakeHands, systemCrypto } from './handshake.ts'
import { IncomingHandshakes } from './incoming-handshakes.ts'
import { NETWORK_LIMITS } from './network-limits.ts'
import { readInTurns } from './socket-turns.ts'
import { CLIENT_BUDGET_BYTES, TcpChannel } from './tcp-channel.ts'

/** The node behind a local socket. */
export interface LocalSocketOwner {
  readonly node: string
  readonly cluster: string
  readonly failed: AbortSignal
  accept(channel: Channel): void
}

/**
 * Opens the local socket of a node.
 *
 * @returns closes the local socket, and the channels through it
 */
export async function openLocalSocket(key: string, owner: LocalSocketOwner): Promise<() => void> {
  const { node, cluster, failed } = owner
  const admit = (): void => {
    if (failed.aborted) throw new TroupeError('DIRECTORY_IN_USE', `the node has stopped: ${failed.reason}`)
  }
  const incoming = new IncomingHandshakes({
    handshake: () => handshakeOf('listener', key, { role: 'peer', node, cluster, admit }),
    done: (socket, result) => {
      if (result.type === 'accepted') owner.accept(channelOver(socket, result.agreement))
    },
    refused: () => {},
    dropped: () => {},
    tls: undefined,
    limits: NETWORK_LIMITS,
  })
  const server = await listenLocally(socketPath(key), (socket) => incoming.answer(socket))
  return () => {
    server.close()
    incoming.close()
  }
}

/** Connects through a local socket. Rejects with `UNREACHABLE` while the node starts, and after it has closed. */
export function connectLocalSocket(key: string): Promise<Channel> {
  return new Promise((resolve, reject) => {
    const socket = connect(socketPath(key))
    const handshake = handshakeOf('dialer', key, { role: 'client', node: '', cluster: '' })
    shakeHands(socket, handshake, HANDSHAKE_LIMITS, (result) => {
      if (result.type === 'refused') return reject(result.error)
      readInTurns(socket)
      resolve(channelOver(socket, result.agreement))
    })
  })
}

/** Whether the system frees the name of a local socket when its process ends. Elsewhere a socket is a file. */
export const FREES_SOCKETS: boolean = process.platform === 'linux' || process.platform === 'win32'

/** The limit of macOS for the path of a socket. */
const LONGEST_PATH_BYTES = 103

/** Names a local socket after a text, which the name does not reveal. */
export function socketPath(text: string): string {
  const name = `troupe-${createHash('sha256').update(text).digest('hex').slice(0, 32)}`
  if (FREES_SOCKETS) return process.platform === 'linux' ? `\0${name}` : `\\\\.\\pipe\\${name}`
  const path = join(tmpdir(), name)
  return Buffer.byteLength(path) <= LONGEST_PATH_BYTES ? path : join('/tmp', name)
}

/** Listens on a local socket, which does not keep the process alive. Rejects with the error of the system. */
export function listenLocally(path: string, answer: (socket: Socket) => void): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer(answer).on('error', reject)
    server.listen({ path, exclusive: true }, () => resolve(server.unref()))
  })
}

function handshakeOf(
  side: 'dialer' | 'listener',
  key: string,
  self: Pick<HandshakeSettings, 'role' | 'node' | 'cluster' | 'admit'>,
): Handshake {
  const generation = self.role === 'peer' ? 1 : 0
  return new Handshake(side, { ...self, generation, address: '', secret: Buffer.from(key) }, systemCrypto)
}

function channelOver(socket: Socket, { features }: Agreement): Channel {
  return new TcpChannel(socket, { budgetBytes: CLIENT_BUDGET_BYTES, features })
}
