/** The adapter of a namespace. It acts on its own sockets at once, as Socket.IO does, and tells the other servers. */

import { Adapter, type BroadcastOptions, type Session } from 'socket.io-adapter'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { isTroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { detach } from '../../platform/system/async-context.ts'
import { checkVersion, tooOld } from '../../platform/system/library-versions.ts'
import type { Packet, Request, Target } from './format.ts'
import { isRecoverable, stamped } from './history.ts'
import { type Answer, Hub, type Receiver } from './hub.ts'
import { type AdapterOptions, settingsOf } from './options.ts'
import type { IoNamespace, IoServer, IoSocket } from './server.ts'

// The entry would check too late, because this module extends the class.
if (typeof Adapter !== 'function') throw tooOld('socket.io-adapter')
checkVersion('socket.io-adapter')

/** How long `serverSideEmit` waits for acknowledgements, as with Socket.IO's own adapters. */
const EMIT_MS: Millis = 5000

/**
 * Returns the adapter for `io.adapter(…)`, or for the option `adapter` of a Socket.IO server. Close the server before the
 * Troupe. The driver needs topics, and for connection state recovery also maps with expiry.
 *
 * @throws TroupeError `INVALID_ARGUMENT`
 * @example
 * const io = new Server(3000, { adapter: createAdapter(troupe), connectionStateRecovery: {} })
 */
export function createAdapter(
  troupe: Pick<Troupe, 'signal'> & { topic(definition: never): object },
  options: AdapterOptions = {},
): (namespace: object) => Adapter {
  // The Troupe of another engine has a type with fewer calls. Its driver refuses those that it lacks.
  const settings = settingsOf(troupe as Troupe, options)
  const hubs = new WeakMap<IoServer, Hub>()
  // Socket.IO calls this function with `new`, which an arrow function refuses.
  function adapterOf(namespace: object): Adapter {
    const nsp = namespace as IoNamespace
    const known = hubs.get(nsp.server)
    const hub = known !== undefined && known.namespaces.size > 0 ? known : detach(() => new Hub(settings, nsp.server))
    hubs.set(nsp.server, hub)
    return new TroupeAdapter(nsp, hub)
  }
  return adapterOf
}

class TroupeAdapter extends Adapter implements Receiver {
  readonly #nsp: IoNamespace
  readonly #hub: Hub

  constructor(nsp: IoNamespace, hub: Hub) {
    super(nsp)
    this.#nsp = nsp
    this.#hub = hub
    hub.namespaces.set(nsp.name, this)
  }

  override init(): Promise<void> {
    return this.#hub.bus.started
  }

  override async close(): Promise<void> {
    const { namespaces } = this.#hub
    if (namespaces.get(this.#nsp.name) === this) namespaces.delete(this.#nsp.name)
    if (namespaces.size === 0) await this.#hub.close()
  }

  override serverCount(): Promise<number> {
    return this.#hub.bus.ready.then(() => this.#hub.bus.peers.size + 1)
  }

  override addAll(id: string, rooms: Set<string>): void {
    void super.addAll(id, rooms)
    this.#changed(id)
  }

  override del(id: string, room: string): void {
    void super.del(id, room)
    this.#changed(id)
  }

  override delAll(id: string): void {
    this.#hub.sessions?.ended(id, false)
    super.delAll(id)
  }

  override broadcast(packet: Packet, options: BroadcastOptions): void {
    // A packet with an id is from `socket.emit`: only this server can take its acknowledgement.
    if (isShared(options) && packet.id === undefined) {
      this.#hub.tell({ kind: 'broadcast', ...this.#targetOf(options), packet })
    }
    this.#deliver(packet, options)
  }

  override broadcastWithAck(
    packet: Packet,
    options: BroadcastOptions,
    onCount: (count: number) => void,
    onAck: (value: unknown) => void,
  ): void {
    if (isShared(options)) {
      const onReply = ([count = 0]: readonly unknown[]): void => onCount(Number(count))
      const question = { timeout: options.flags?.timeout ?? 0, onReply, onAck }
      const asked = this.#hub.ask({ kind: 'broadcast', ...this.#targetOf(options), packet }, question)
      asked.catch((error: unknown) => this.#hub.report(error))
    } else {
      // Socket.IO waits for a count from each server, also after a local broadcast.
      void this.serverCount().then((count) => {
        for (let left = count - 1; left > 0; left--) onCount(0)
      })
    }
    super.broadcastWithAck(packet, options, onCount, onAck)
  }

  override addSockets(options: BroadcastOptions, changed: string[]): void {
    if (isShared(options)) this.#hub.tell({ kind: 'join', ...this.#targetOf(options), changed })
    super.addSockets(options, changed)
  }

  override delSockets(options: BroadcastOptions, changed: string[]): void {
    if (isShared(options)) this.#hub.tell({ kind: 'leave', ...this.#targetOf(options), changed })
    super.delSockets(options, changed)
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): void {
    if (isShared(options)) this.#hub.tell({ kind: 'disconnect', ...this.#targetOf(options), close })
    super.disconnectSockets(options, close)
  }

  override async fetchSockets(options: BroadcastOptions): Promise<Pick<IoSocket, 'id' | 'rooms'>[]> {
    const lists: unknown[] = [super.fetchSockets(options)]
    if (isShared(options)) {
      const question = { timeout: options.flags?.timeout ?? DEFAULT_TIMEOUT_MS, onReply: lists.push.bind(lists) }
      await this.#hub.ask({ kind: 'fetch', ...this.#targetOf(options) }, question)
    }
    return (await Promise.all(lists)).flat() as IoSocket[]
  }

  override async sockets(rooms: Set<string>): Promise<Set<string>> {
    return new Set((await this.fetchSockets({ rooms })).map(({ id }) => id))
  }

  override serverSideEmit(values: unknown[]): void {
    const done = values.at(-1)
    const nsp = this.#nsp.name
    if (typeof done !== 'function') {
      this.#hub.tell({ kind: 'emit', nsp, values })
      return
    }
    const responses: unknown[] = []
    const onReply = (reply: readonly unknown[]): void => void responses.push(...reply)
    void this.#hub.ask({ kind: 'emit', nsp, values: values.slice(0, -1) }, { timeout: EMIT_MS, onReply }).then(
      () => done(null, responses),
      (error: unknown) => done(error, responses),
    )
  }

  override persistSession({ sid }: Pick<Session, 'sid'>): void {
    this.#hub.sessions?.ended(sid, true)
  }

  /** After a rejection, Socket.IO begins a new session. */
  override async restoreSession(pid: string, offset: string): Promise<Session> {
    const session = await this.#hub.sessions?.restore(this.#nsp.name, pid, offset).catch((error: unknown) => {
      if (!isTroupeError(error, 'CONFLICT')) this.#hub.report(error)
    })
    if (session === undefined) throw new Error('the session cannot be recovered')
    return session
  }

  receive(request: Request, answer: Answer): void {
    const isAsked = request.id !== undefined
    const reply = (value: unknown): void => answer('reply', [value])
    if (request.kind === 'broadcast' && isAsked) {
      const acknowledge = (value: unknown): void => answer('ack', value === undefined ? [] : [value])
      super.broadcastWithAck(request.packet, optionsOf(request), reply, acknowledge)
    } else if (request.kind === 'broadcast') this.#deliver(request.packet, optionsOf(request))
    else if (request.kind === 'join') super.addSockets(optionsOf(request), request.changed)
    else if (request.kind === 'leave') super.delSockets(optionsOf(request), request.changed)
    else if (request.kind === 'disconnect') super.disconnectSockets(optionsOf(request), request.close)
    else if (request.kind === 'emit') this.#nsp._onServerSideEmit(isAsked ? [...request.values, reply] : request.values)
    else if (request.kind === 'fetch') {
      void super.fetchSockets(optionsOf(request)).then((all) => answer('reply', all.map(detailsOf)))
    }
  }

  #deliver(packet: Packet, options: BroadcastOptions): void {
    const { sessions, bus } = this.#hub
    const isStamped = sessions !== undefined && isRecoverable(packet, options.flags ?? {})
    super.broadcast(isStamped ? stamped(packet, { place: bus.place, server: bus.id, seq: bus.seq }) : packet, options)
  }

  #changed(id: string): void {
    const socket = this.#nsp.sockets.get(id)
    if (socket !== undefined) this.#hub.sessions?.changed(socket)
  }

  #targetOf({ rooms, except = new Set(), flags = {} }: BroadcastOptions): Target {
    return { nsp: this.#nsp.name, rooms: [...rooms], except: [...except], flags }
  }
}

function isShared({ flags }: BroadcastOptions): boolean {
  return flags?.local !== true
}

function optionsOf({ rooms, except, flags }: Target): BroadcastOptions {
  return { rooms: new Set(rooms), except: new Set(except), flags }
}

/** Some applications put the store of express-session into the handshake. It cannot be copied. */
function detailsOf({ id, handshake, rooms, data }: IoSocket): object {
  return { id, handshake: { ...handshake, sessionStore: undefined }, rooms: [...rooms], data }
}
