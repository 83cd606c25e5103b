/** A TCP proxy. A test can silence its present connections, so that they stay open, and lead new ones elsewhere. */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

export class WeakLine {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  #target: URL

  private constructor(server: Server, target: string) {
    this.#server = server
    this.#target = new URL(target)
  }

  /** @param target such as `http://127.0.0.1:2379` */
  static async to(target: string): Promise<WeakLine> {
    const server = createServer()
    const line = new WeakLine(server, target)
    server.on('connection', (near) => line.#join(near, connect(Number(line.#target.port), line.#target.hostname)))
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return line
  }

  get address(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Leads new connections to another server. */
  leadTo(target: string): void {
    this.#target = new URL(target)
  }

  silence(): void {
    for (const socket of this.#sockets) socket.removeAllListeners('data').resume()
  }

  /** Breaks the present connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.cut()
    this.#server.close()
  }

  #join(near: Socket, far: Socket): void {
    for (const [end, other] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(end)
      end.on('data', (bytes) => void other.write(bytes))
      end.on('error', () => end.destroy())
      end.on('close', () => {
        this.#sockets.delete(end)
        other.destroy()
      })
    }
  }
}
