/** Socket.IO servers that share a Troupe, and real clients that note their events. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Server, type ServerOptions, type Socket } from 'socket.io'
import { type Socket as ClientSocket, io as connectTo } from 'socket.io-client'
import { onTestFinished } from 'vitest'
import { memoryDriver, open, type TopicDefinition, type Troupe, type TroupeTopic } from '../../../../src/entry/index.ts'
import { type AdapterOptions, createAdapter } from '../../../../src/entry/socket.io.ts'

type SharedTroupe = Pick<Troupe, 'topic' | 'map' | 'signal'>

export async function opened(): Promise<Troupe> {
  const troupe = await open({ driver: memoryDriver() })
  onTestFinished(() => troupe.close())
  return troupe
}

export async function serverOn(
  troupe: SharedTroupe,
  options: Partial<ServerOptions> = {},
  own: AdapterOptions = {},
): Promise<Server> {
  const http = createServer().listen(0, '127.0.0.1')
  const io = new Server(http, { adapter: createAdapter(troupe, own), ...options })
  onTestFinished(() => io.close())
  await Promise.all([once(http, 'listening'), io.sockets.adapter.init()])
  return io
}

/** Stands between a server and its Troupe, to hold back or repeat what the server publishes. */
export class Line {
  readonly troupe: SharedTroupe
  pass: <Result>(publish: () => Promise<Result>) => Promise<Result> = (publish) => publish()

  constructor(troupe: Troupe) {
    const topic = <Value, Input>(definition: TopicDefinition<Value, Input>): TroupeTopic<Value, Input> => {
      const handle = troupe.topic(definition)
      const publish = handle.publish.bind(handle)
      handle.publish = (value, options) => this.pass(() => publish(value, options))
      return handle
    }
    this.troupe = { topic, map: troupe.map.bind(troupe), signal: troupe.signal }
  }

  /** Returns the function that lets the records pass again. */
  hold(): () => void {
    let release = (): void => {}
    const released = new Promise<void>((resolve) => (release = resolve))
    this.pass = (publish) => released.then(publish)
    onTestFinished(release)
    return release
  }
}

export class Client {
  readonly socket: ClientSocket
  /** The first value of each event `'note'`. */
  readonly notes: unknown[] = []
  readonly #namespace: string

  constructor(port: number, namespace = '/') {
    const options = { transports: ['websocket'], forceNew: true, reconnection: false, autoConnect: false }
    this.#namespace = namespace
    this.socket = connectTo(`http://127.0.0.1:${port}${namespace}`, options)
    this.socket.on('note', (value) => this.notes.push(value))
    onTestFinished(() => void this.socket.disconnect())
  }

  /** Returns the client and the server's socket. */
  static async of(io: Server, namespace = '/'): Promise<[Client, Socket]> {
    const client = new Client(portOf(io), namespace)
    return [client, await client.connect(io)]
  }

  async connect(io: Server): Promise<Socket> {
    await this.moveTo(portOf(io))
    const socket = io.of(this.#namespace).sockets.get(this.socket.id ?? '')
    if (socket === undefined) throw new Error('the server has lost the socket')
    return socket
  }

  moveTo(port: number): Promise<void> {
    Object.assign(this.socket.io, { uri: `http://127.0.0.1:${port}` })
    return new Promise((resolve, reject) =>
      this.socket.once('connect', resolve).once('connect_error', reject).connect(),
    )
  }

  /** Loses the connection, and resolves when the server has noticed it. */
  async drop(socket: Socket): Promise<void> {
    const noticed = once(socket, 'disconnect')
    this.socket.io.engine.close()
    await noticed
  }

  /** Resolves with all notes, once this one has arrived. */
  async until(last: unknown): Promise<unknown[]> {
    while (!this.notes.includes(last)) await new Promise((resolve) => this.socket.once('note', resolve))
    return this.notes
  }
}

function portOf(io: Server): number {
  return (io.httpServer.address() as AddressInfo).port
}
