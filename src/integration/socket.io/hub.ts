/** Connects one Socket.IO server to the others: passes messages to its namespaces, and collects replies to requests. */

import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { onAbort } from '../../call/aborts.ts'
import { lossCheckOf } from '../warn.ts'
import { Bus, type BusListener, type Delivery, type Place } from './bus.ts'
import { pack, type Reply, type Request, unpack } from './format.ts'
import { isRecoverable, PacketHistory } from './history.ts'
import type { Settings } from './options.ts'
import { awayMsOf, type IoServer, pongMsOf } from './server.ts'
import { SocketSessions } from './sessions.ts'

/** How long a server that closes tries to store its sessions and publish its last events. */
const CLOSE_MS: Millis = 5000

export type Answer = (kind: Reply['kind'], values: readonly unknown[]) => void

export interface Receiver {
  receive(request: Request, answer: Answer): void
}

export interface Question {
  readonly timeout: Millis
  /** The one server whose reply counts. Default: all. */
  readonly only?: string
  /** Called once for each server. One that has left, or lacks the namespace, has no values. */
  readonly onReply?: (values: readonly unknown[]) => void
  /** Called for each acknowledgement of a client, until the timeout. */
  readonly onAck?: (value: unknown) => void
}

interface Asked {
  reply(from: string, values: readonly unknown[]): void
  acknowledge(from: string, value: unknown): void
}

export class Hub implements BusListener {
  readonly #losses = lossCheckOf('troupe/socket.io')
  readonly bus: Bus
  readonly namespaces: Map<string, Receiver> = new Map()
  /** Undefined without connection state recovery. */
  readonly sessions: SocketSessions | undefined
  readonly #settings: Settings
  readonly #history: PacketHistory | undefined
  readonly #asked = new Map<number, Asked>()
  readonly #leaveSignal: () => void
  #lastId = 0

  constructor(settings: Settings, server: IoServer) {
    const awayMs = awayMsOf(server)
    // The floor of a session is as old as the last pong but one.
    const keepMs = (): Millis => (awayMs === undefined ? 0 : awayMs + 3 * pongMsOf(server))
    this.#settings = settings
    this.bus = new Bus(settings, this, keepMs())
    this.#leaveSignal = onAbort(settings.troupe.signal, () => void this.close())
    if (awayMs === undefined) return
    this.#history = new PacketHistory(keepMs)
    this.sessions = new SocketSessions({
      settings,
      server,
      bus: this.bus,
      history: this.#history,
      release: (nsp, key, owner) =>
        this.ask(
          { kind: 'release', nsp, key },
          { timeout: DEFAULT_TIMEOUT_MS + settings.heartbeatTimeout, only: owner },
        ),
    })
  }

  report(error: unknown): void {
    this.#settings.report(error)
  }

  /** Throws for a value that JSON cannot write, and reports other failures. */
  tell(request: Request): void {
    const text = pack(request, this.#losses)
    try {
      this.bus.send(text)
      if (!this.bus.isClosing && request.kind === 'broadcast' && isRecoverable(request.packet, request.flags)) {
        this.#history?.sent(request, text, this.bus)
      }
    } catch (error) {
      this.report(error)
    }
  }

  /** Resolves when each other server has replied or left. */
  ask(request: Request, { timeout, only, onReply, onAck }: Question): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.bus.isClosing)
        throw new TroupeError('CLOSED', 'the adapter or its Troupe has closed, and gets no replies')
      const id = ++this.#lastId
      this.bus.send(pack({ ...request, id }, this.#losses))
      let isLate = false
      const timer = setTimeout(() => {
        isLate = true
        this.#asked.delete(id)
        const message = `timeout reached: a Socket.IO server has not replied within ${timeout} ms`
        if (onAck === undefined) reject(new TroupeError('TIMEOUT', message, { outcome: 'unknown' }))
      }, timeout)
      if (onAck !== undefined) timer.unref()
      const settle = (): void => {
        resolve()
        if (onAck !== undefined) return
        clearTimeout(timer)
        this.#asked.delete(id)
      }
      void this.bus.ready.then(() => {
        if (isLate) return
        const expected = [...this.bus.peers].filter((peer) => peer === (only ?? peer))
        const missing = new Set(expected)
        const reply: Asked['reply'] = (from, values) => {
          if (!missing.delete(from)) return
          onReply?.(values)
          if (missing.size === 0) settle()
        }
        this.#asked.set(id, { reply, acknowledge: (from, value) => expected.includes(from) && onAck?.(value) })
        if (missing.size === 0) settle()
      })
    })
  }

  received(delivery: Delivery, isPast: boolean): void {
    const { from, text } = delivery
    if (from === this.bus.id) this.#history?.readBack(delivery)
    if (from === this.bus.id || (isPast && this.#history === undefined)) return
    try {
      const message = unpack(text) as Request | Reply
      if ('to' in message) {
        this.#replied(from, message)
        return
      }
      if (message.kind === 'broadcast' && message.id === undefined && isRecoverable(message.packet, message.flags)) {
        this.#history?.add(delivery, message)
      }
      if (!isPast) this.#serve(from, message)
    } catch (error) {
      this.report(error)
    }
  }

  left(peer: string): void {
    try {
      for (const asked of this.#asked.values()) asked.reply(peer, [])
    } catch (error) {
      this.report(error)
    }
  }

  startsAt(place: Place): void {
    this.#history?.restart(place)
  }

  /** Each call publishes the events that wait. Workers can still emit while the Troupe drains. */
  async close(): Promise<void> {
    const leave = async (): Promise<void> => {
      await this.bus.ready
      await this.sessions?.flush()
      await this.bus.leave()
    }
    this.#leaveSignal()
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, CLOSE_MS)
      void leave().then(() => resolve(clearTimeout(timer)))
    })
    this.bus.end()
  }

  #replied(from: string, { kind, to, id, values }: Reply): void {
    const asked = to === this.bus.id ? this.#asked.get(id) : undefined
    if (kind === 'ack') asked?.acknowledge(from, values[0])
    else asked?.reply(from, values)
  }

  #serve(to: string, request: Request): void {
    const { id } = request
    const answer: Answer = (kind, values) => {
      if (id === undefined || this.bus.isClosing) return
      try {
        this.bus.send(pack({ kind, to, id, values } satisfies Reply, this.#losses))
      } catch (error) {
        this.report(error)
      }
    }
    const receiver = this.namespaces.get(request.nsp)
    if (request.kind === 'release') {
      const released = this.sessions?.release(request.nsp, request.key) ?? Promise.resolve()
      released.then(() => answer('reply', []), this.#settings.report)
    } else if (receiver === undefined) answer('reply', [])
    else receiver.receive(request, answer)
  }
}
