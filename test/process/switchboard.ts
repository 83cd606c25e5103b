/**
 * Puts a TCP proxy before each node of a cluster, so that a test can cut single connections between nodes. A cut
 * connection stays open and silent, as behind a firewall that drops packets. Once it is mended, everything that was
 * sent meanwhile arrives.
 */

import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { freePorts } from './os-process.ts'

interface Wire {
  /** The node that dialled, or undefined for a client. */
  readonly from: string | undefined
  readonly to: string
  readonly ends: readonly [from: Socket, to: Socket]
}

/** Two nodes: what the first one sends to the second does not arrive. */
export type Cut = readonly [from: string, to: string]

export class Switchboard {
  readonly names: string[] = []
  /** The addresses of the proxies, which the nodes advertise. */
  readonly addresses: string[] = []
  /** The addresses on which the nodes listen. */
  readonly behind: string[] = []
  readonly #servers: Server[] = []
  readonly #wires = new Set<Wire>()
  readonly #cut = new Set<string>()
  readonly #isolated = new Set<string>()
  readonly #received = new Map<string, number>()

  static async open(names: readonly string[]): Promise<Switchboard> {
    const board = new Switchboard()
    for (const name of names) await board.add(name)
    return board
  }

  /** Opens the proxy of another node. */
  async add(name: string): Promise<void> {
    const [port, behind] = await freePorts(2)
    this.names.push(name)
    this.addresses.push(`127.0.0.1:${port}`)
    this.behind.push(`127.0.0.1:${behind}`)
    const server = createServer((socket) => void this.#accept(socket, name))
    this.#servers.push(server)
    server.listen(port, '127.0.0.1')
    await once(server, 'listening')
  }

  /** Cuts all connections between this node and the others, including nodes that are added later. Clients still reach it. */
  isolate(node: string): void {
    this.#isolated.add(node)
    this.#apply()
  }

  cut(cuts: readonly Cut[]): void {
    for (const cut of cuts) this.#cut.add(cut.join(' '))
    this.#apply()
  }

  mend(): void {
    this.#cut.clear()
    this.#isolated.clear()
    this.#apply()
  }

  /** Closes the connections between this node and the others. Data that was on its way is lost. */
  hangUp(node: string): void {
    for (const { from, to, ends } of this.#wires)
      if (from !== undefined && (from === node || to === node)) for (const end of ends) end.destroy()
  }

  /** How many bytes a node has received through the proxies. */
  receivedBy(node: string): number {
    return this.#received.get(node) ?? 0
  }

  close(): void {
    for (const { ends } of this.#wires) for (const end of ends) end.destroy()
    for (const server of this.#servers) server.close()
  }

  async #accept(near: Socket, to: string): Promise<void> {
    near.on('error', () => near.destroy())
    // A node begins with a greeting that contains its address.
    const [greeting] = (await once(near, 'data').catch(() => [])) as [Buffer?]
    near.pause()
    if (greeting === undefined) return
    const from = this.names.find((_, at) => greeting.includes(this.addresses[at] ?? ''))
    const far = connect(portOf(this.behind[this.names.indexOf(to)]), '127.0.0.1')
    const wire: Wire = { from, to, ends: [near, far] }
    far.on('error', () => far.destroy())
    this.#wires.add(wire)
    for (const [end, other, receiver] of [
      [near, far, to],
      [far, near, from],
    ] as const) {
      end.setNoDelay(true)
      end.on('data', (bytes) => {
        if (receiver !== undefined) this.#received.set(receiver, this.receivedBy(receiver) + bytes.length)
        other.write(bytes)
      })
      end.on('close', () => {
        this.#wires.delete(wire)
        other.destroy()
      })
    }
    near.unshift(greeting)
    this.#applyTo(wire)
  }

  #apply(): void {
    for (const wire of this.#wires) this.#applyTo(wire)
  }

  #applyTo({ from, to, ends: [near, far] }: Wire): void {
    const isIsolated = from !== undefined && (this.#isolated.has(from) || this.#isolated.has(to))
    for (const [end, direction] of [
      [near, `${from} ${to}`],
      [far, `${to} ${from}`],
    ] as const) {
      if (isIsolated || this.#cut.has(direction)) end.pause()
      else end.resume()
    }
  }
}

function portOf(address = ''): number {
  return Number(address.split(':')[1])
}
