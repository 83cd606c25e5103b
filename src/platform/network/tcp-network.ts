/** The TCP network of a node: one socket for peers and clients, and one lasting connection to each peer. */

import { createServer, type Server, type Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearInterval, setImmediate, setInterval } from 'node:timers'
import { formatAddress, parseAddress } from '../../api/runtime/address.ts'
import { required } from '../../base/assert.ts'
import { TroupeError } from '../../base/error.ts'
import type { NodeId } from '../../base/identity.ts'
import type { Random } from '../../base/random.ts'
import type { Millis } from '../../base/time.ts'
import type { Network, PeerHandler } from '../../native/engine/host/port.ts'
import type { Level } from '../../native/format/command/level.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { type Agreement, Handshake, isTooOld, type Party } from '../../native/format/wire/handshake.ts'
import { FRAME } from '../../native/format/wire/request.ts'
import type { NoteLimit } from '../../telemetry/log/limits.ts'
import type { NodeFacts } from '../../telemetry/node/facts.ts'
import { ClientBuffers } from './client-buffers.ts'
import { type Credentials, NO_CREDENTIALS } from './credentials.ts'
import type { Dialer } from './dialer.ts'
import { Dialers } from './dialers.ts'
import { type HandshakeResult, hangUp, type Identify, systemCrypto } from './handshake.ts'
import { IncomingHandshakes } from './incoming-handshakes.ts'
import { type Bound, bindServers } from './listener.ts'
import { NETWORK_LIMITS, type NetworkLimits } from './network-limits.ts'
import { userKeyFor } from './privacy.ts'
import { TcpChannel, type TcpChannelSettings } from './tcp-channel.ts'

export interface TcpNetworkOptions extends Pick<TcpChannelSettings, 'reclaimer' | 'input'> {
  /** The `host:port` to listen on, with port 0 for any free port; without it, nobody can connect. */
  readonly listen?: string | undefined
  /** The `host:port` at which other nodes reach this one; default: the address on which it listens. */
  readonly advertise?: string | undefined
  /** Default: neither a secret nor certificates. */
  readonly credentials?: Credentials
  /** The random numbers that spread the connection attempts of many nodes over time. */
  readonly random: Random
  readonly limits?: Partial<NetworkLimits>
  readonly reached?: NoteLimit
  /** Called when this node or the one at `address` refuses the other and retrying is useless; once for each code. */
  readonly refused?: (address: string, error: TroupeError) => void
  /** See `ReceptionPorts.refused`. */
  readonly refusedStranger?: (from: string, error: TroupeError) => void
}

/** The identity that this node sends to others. */
export interface NetworkIdentity {
  readonly cluster: string
  readonly node: NodeId
  readonly generation: number
  /** A random number of this start of the node. */
  readonly start?: number | undefined
}

interface PeerConnection {
  readonly channel: TcpChannel
  readonly generation: number
  readonly start: number | undefined
  readonly agreement: Agreement
  readonly since: Millis
  /** The traffic at the last check, and the number of checks since something was received. */
  received: number
  sent: number
  silentChecks: number
  /** Whether the peer has said that it stops. */
  hasStopped?: true
}

/**
 * The age below which a connection makes a knock (see `TcpNetwork`) superfluous. When both sides dial at once, one of
 * them knocks although a new connection exists. Such a knock is ignored.
 */
const YOUNG_MS = 1_000
/** After so many knocks in vain, which take about five seconds, a node reports that the other one cannot reach it. */
const MOST_KNOCKS = 12

/**
 * Of two peers, the one with the smaller id dials, so there is exactly one connection and no race. The other one only
 * *knocks*: it connects, both sides close that connection, and the first one dials back at once, at the address that it
 * has just learned. So a restarted node is connected within milliseconds, whichever of the two it is.
 */
export class TcpNetwork implements Network {
  readonly counters: NetworkCounters = newCounters()
  /** The error of the last attempt at each address; no entry for connected ones. */
  readonly lastErrors: Map<string, TroupeError> = new Map()
  readonly #options: TcpNetworkOptions
  readonly #credentials: Credentials
  readonly #limits: NetworkLimits
  readonly #listener: Bound<Server> | undefined
  readonly #peers = new Map<NodeId, PeerConnection>()
  readonly #dialers: Dialers
  /** The time since which each address has refused this node as a duplicate. */
  readonly #refusedSince = new Map<string, Millis>()
  readonly #incoming: IncomingHandshakes
  readonly #clients = new Map<TcpChannel, Agreement>()
  readonly #clientBuffers: ClientBuffers
  #peerHandler: PeerHandler | undefined
  #clientHandler: ((channel: Channel) => void) | undefined
  #displaced: (error: TroupeError) => void = () => {}
  #self: Party | undefined
  #silenceTimer: NodeJS.Timeout | undefined
  /** The highest level of the cluster that this node has seen. */
  #level: Level = 0
  #closed = false

  private constructor(options: TcpNetworkOptions, listener: Bound<Server> | undefined) {
    this.#options = options
    this.#credentials = options.credentials ?? NO_CREDENTIALS
    this.#credentials.onChange((isOutdated) => this.#renew(({ secret }) => isOutdated(secret)))
    this.#limits = { ...NETWORK_LIMITS, ...options.limits }
    this.#clientBuffers = new ClientBuffers(this.#limits.clientsBudgetBytes, () => options.reached?.('answers'))
    this.#listener = listener
    this.#dialers = new Dialers({
      handshake: (identify) => this.#handshake('dialer', identify),
      tls: this.#credentials.tls,
      connected: (socket, agreement, dialer) => this.#dialed(socket, agreement, dialer),
      failed: (dialer, error) => this.#failed(dialer, error),
      isConnected: (peer) => this.#peers.has(peer),
      reaches: ({ node, start }) => this.#peers.get(node as NodeId)?.start === start,
      random: options.random,
      limits: this.#limits,
    })
    this.#incoming = new IncomingHandshakes({
      handshake: (identify) => this.#handshake('listener', identify),
      done: (socket, result) => this.#greeted(socket, result),
      refused: (from, error) => options.refusedStranger?.(from, error),
      dropped: () => this.counters.dropped++,
      tls: this.#credentials.tls,
      limits: this.#limits,
    })
    for (const server of listener?.servers ?? []) server.on('connection', (socket) => this.#answer(socket))
  }

  /** Starts to listen. Rejects with `ADDRESS_IN_USE` or `ADDRESS_INVALID`. Connections are served after `start`. */
  static async bind(options: TcpNetworkOptions): Promise<TcpNetwork> {
    if (options.listen === undefined) return new TcpNetwork(options, undefined)
    return new TcpNetwork(options, await bindServers(options.listen, 'listen', () => createServer({ noDelay: true })))
  }

  /** The `host:port` at which others reach this node; undefined when it does not listen. */
  get address(): string | undefined {
    const { advertise, listen } = this.#options
    if (advertise !== undefined || listen === undefined) return advertise
    if (this.#listener === undefined) return undefined
    // Keep the host's name, if it was given: lists of members contain the name, and it may later point to another
    // machine.
    return formatAddress({ host: parseAddress(listen, true).host, port: this.#listener.port })
  }

  onPeer(handler: PeerHandler): void {
    this.#peerHandler = handler
  }

  /** Sets the handler for the channels of clients. Call it before `start`. */
  onClient(handler: (channel: Channel) => void): void {
    this.#clientHandler = handler
  }

  /** Sets the handler for the case that peers keep refusing this node because another live process has its name. */
  onDisplaced(handler: (error: TroupeError) => void): void {
    this.#displaced = handler
  }

  start(identity: NetworkIdentity): void {
    this.#self = { role: 'peer', address: this.address ?? '', ...identity }
    this.#silenceTimer = setInterval(() => this.#dropSilent(), this.#limits.silenceMs / 2)
    this.#silenceTimer.unref()
    this.#dialers.start()
  }

  dial(addresses: readonly string[]): void {
    this.#dialers.dial(addresses)
  }

  /** The dialled addresses at which a node may run, but is not connected. */
  get unanswered(): readonly string[] {
    return this.#dialers.unanswered
  }

  send(to: NodeId, frame: Uint8Array): boolean {
    const peer = this.#peers.get(to)
    if (peer === undefined) return false
    if (peer.channel.send(frame)) return true
    this.counters.overBudget++
    return false
  }

  disconnect(node: NodeId): void {
    this.#peers
      .get(node)
      ?.channel.abort(
        new TroupeError(
          'CLOSED',
          `this node has closed the connection to node '${node}', because it rejects that node or a frame from it`,
        ),
      )
    for (const dialer of this.#dialers.of(node)) dialer.rest()
  }

  close(): void {
    this.#closed = true
    clearInterval(this.#silenceTimer)
    for (const server of this.#listener?.servers ?? []) server.close()
    this.#dialers.close()
    this.#incoming.close()
    for (const [node, { channel }] of this.#peers) {
      if (this.#dialers.leadsTo(node)) channel.send(Uint8Array.of(FRAME.farewell))
      channel.close()
    }
    for (const channel of this.#clients.keys()) channel.close()
  }

  /** The nodes and clients that still use the former secret. Undefined if this node accepts only one secret. */
  get formerSecret(): NodeFacts['formerSecret'] {
    const [, former] = this.#credentials.secrets
    if (former === undefined) return undefined
    const nodes = [...this.#peers].flatMap(([node, { agreement }]) => (agreement.secret === former ? [node] : []))
    return { nodes, clients: [...this.#clients.values()].filter(({ secret }) => secret === former).length }
  }

  /** Notes a level of the cluster. Level 7 ends the connections of earlier versions. */
  sawLevel(level: Level): void {
    if (level <= this.#level) return
    this.#level = level
    // The caller is in the middle of a step, and must not hear of closed connections yet.
    setImmediate(() => this.#renew((agreement) => this.#isTooOld(agreement)))
  }

  #isTooOld(agreement: Agreement): boolean {
    return isTooOld(agreement, { level: this.#level, userKey: userKeyFor(this.#credentials) })
  }

  /** Closes the connections that do not comply with new rules. The other sides connect again at once. */
  #renew(isOutdated: (agreement: Agreement) => boolean): void {
    for (const { channel, agreement } of this.#peers.values()) if (isOutdated(agreement)) channel.close()
    for (const [channel, agreement] of this.#clients) if (isOutdated(agreement)) channel.close()
  }

  #handshake(side: 'dialer' | 'listener', identify: Identify | undefined): Handshake {
    const [secret, formerSecret] = this.#credentials.secrets
    return new Handshake(
      side,
      {
        ...required(this.#self, 'identity of the node'),
        secret,
        formerSecret,
        level: this.#level,
        userKey: userKeyFor(this.#credentials),
        identify,
        admit: (peer) => (peer.role === 'client' ? this.#refuseBeyondLimit() : this.#refuseDuplicate(peer)),
      },
      systemCrypto,
    )
  }

  #refuseBeyondLimit(): void {
    const { clients } = this.#limits
    if (this.#clients.size < clients) return
    this.#options.reached?.('clients')
    this.counters.dropped++
    throw new TroupeError(
      'OVERLOADED',
      `node '${this.#self?.node}' serves ${clients} clients, which is its limit: connect to another node, or use one client for a whole process`,
    )
  }

  /** Refuses a second process with the name of a live node: it runs on a copy of that node's data directory. */
  #refuseDuplicate({ role, node, start }: Party): void {
    if (role === 'client' || !this.#isDuplicate(node as NodeId, start)) return
    throw new TroupeError(
      'DIRECTORY_IN_USE',
      `another process runs as node '${node}'. Stop it before you start this one, or give this one its own ` +
        'data directory and node name',
    )
  }

  #isDuplicate(node: NodeId, start: number | undefined): boolean {
    const standing = this.#peers.get(node)
    return standing !== undefined && standing.start !== start && this.#peerHandler?.isAlive?.(node) === true
  }

  #dialed(socket: Socket, agreement: Agreement, dialer: Dialer): void {
    const { peer } = agreement
    const own = this.#self?.node ?? ''
    // Keep the error about a node with the same name, so that it is reported only once.
    if (own !== peer.node || peer.address === this.#self?.address) this.lastErrors.delete(dialer.address)
    this.#refusedSince.delete(dialer.address)
    dialer.node = peer.node as NodeId
    dialer.announced = peer.address
    if (this.#isDuplicate(dialer.node, peer.start)) {
      hangUp(socket)
      return
    }
    if (own < peer.node) {
      this.#established(socket, agreement)
      return
    }
    // This connection was only a knock: the other side now dials back. If that fails, the dialer knocks again.
    hangUp(socket)
    if (own === peer.node) this.#reportOwnName(peer, dialer)
    else if (++dialer.knocks === MOST_KNOCKS) {
      const message = `it answers, but cannot connect back to this node at ${this.address}: check \`advertise\` and the firewall`
      this.#options.refused?.(dialer.address, new TroupeError('UNREACHABLE', message))
    }
  }

  #reportOwnName(peer: Party, dialer: Dialer): void {
    if (peer.address === this.#self?.address) {
      dialer.stop()
      return
    }
    this.#failed(
      dialer,
      new TroupeError(
        'INVALID_ARGUMENT',
        `the node there has the same name '${peer.node}' as this node: give each node its own \`node\` name`,
      ),
    )
  }

  #failed(dialer: Dialer, error: TroupeError): void {
    const { address } = dialer
    if (error.code === 'DIRECTORY_IN_USE') this.#refusedAsDuplicate(dialer, error)
    const isFirst = this.lastErrors.get(address)?.code !== error.code
    this.lastErrors.set(address, error)
    if (error.code === 'UNREACHABLE') this.counters.dialFailures++
    else {
      this.counters.refused++
      if (isFirst) this.#options.refused?.(address, error)
    }
  }

  #refusedAsDuplicate({ address, node }: Dialer, error: TroupeError): void {
    const now = performance.now()
    const since = this.#refusedSince.getOrInsert(address, now)
    const wasConnected = node !== undefined
    if (now - since >= this.#limits.duplicateMs * (wasConnected ? 10 : 1)) this.#displaced(error)
  }

  #answer(socket: Socket): void {
    if (this.#self === undefined || this.#closed) {
      this.counters.dropped++
      socket.on('error', () => {}).destroy()
      return
    }
    this.#incoming.answer(socket)
  }

  #greeted(socket: Socket, result: HandshakeResult): void {
    if (result.type === 'refused') {
      if (result.error.code === 'DATA_DAMAGED') this.counters.malformed++
      else this.counters.refused++
    } else if (this.#closed) socket.on('error', () => {}).destroy()
    else if (result.agreement.peer.role === 'client') this.#acceptClient(socket, result.agreement)
    else this.#acceptPeer(socket, result.agreement)
  }

  /** Whether the rules have changed during a handshake, so that `#renew` has missed its connection. */
  #isOutdated(socket: Socket, agreement: Agreement): boolean {
    const { secret, preferred } = agreement
    const { secrets, tls } = this.#credentials
    if (tls?.hasFormerAuthority(socket) === true || this.#isTooOld(agreement)) return true
    return secret !== undefined && (preferred !== secrets[0] || !secrets.includes(secret))
  }

  #acceptClient(socket: Socket, agreement: Agreement): void {
    // Other clients may have taken the last places while TLS began.
    const isFull = this.#clients.size >= this.#limits.clients
    if (this.#clientHandler === undefined || isFull || this.#isOutdated(socket, agreement)) {
      hangUp(socket)
      return
    }
    const { features } = agreement
    this.counters.clients++
    const channel = this.#channel(socket, {
      budgetBytes: this.#limits.clientBudgetBytes,
      features,
      buffers: this.#clientBuffers,
    })
    this.#clients.set(channel, agreement)
    socket.once('close', () => this.#clients.delete(channel))
    this.#clientHandler(channel)
  }

  #acceptPeer(socket: Socket, agreement: Agreement): void {
    const own = this.#self?.node ?? ''
    const { peer } = agreement
    if (peer.node < own) {
      this.#established(socket, agreement)
      return
    }
    hangUp(socket)
    if (peer.node > own) this.#dialBack(peer)
  }

  #dialBack(peer: Party): void {
    const node = peer.node as NodeId
    const standing = this.#peers.get(node)
    if (standing !== undefined) {
      if (standing.generation === peer.generation && performance.now() - standing.since < YOUNG_MS) return
      standing.channel.abort(new TroupeError('UNREACHABLE', `a new connection to node '${node}' replaces this one`))
    }
    this.#dialers.dialBack(node, peer.address)
  }

  #established(socket: Socket, agreement: Agreement): void {
    if (this.#isOutdated(socket, agreement)) {
      hangUp(socket)
      return
    }
    const { peer, features } = agreement
    const node = peer.node as NodeId
    const former = this.#peers.get(node)
    const channel = this.#channel(socket, { budgetBytes: this.#limits.peerBudgetBytes, features })
    const since = performance.now()
    const { generation, start } = peer
    const connection: PeerConnection = {
      channel,
      generation,
      start,
      agreement,
      since,
      received: 0,
      sent: 0,
      silentChecks: 0,
    }
    this.#peers.set(node, connection)
    if (former !== undefined) this.#replaced(node, former)
    this.counters.connected++
    for (const dialer of this.#dialers.of(node)) dialer.knocks = 0
    channel.onClose(() => this.#lost(node, connection))
    this.#peerHandler?.connected(node, peer.generation)
    channel.onFrame((frame) => {
      if (frame.length === 1 && frame[0] === FRAME.farewell) connection.hasStopped = true
      else this.#peerHandler?.frame(node, frame)
    })
  }

  #channel(socket: Socket, settings: Pick<TcpChannelSettings, 'budgetBytes' | 'features' | 'buffers'>): TcpChannel {
    const { reclaimer, input } = this.#options
    return new TcpChannel(socket, { ...settings, onMalformed: () => this.counters.malformed++, reclaimer, input })
  }

  #replaced(node: NodeId, former: PeerConnection): void {
    former.channel.abort(new TroupeError('UNREACHABLE', `a new connection to node '${node}' replaces this one`))
    this.counters.disconnected++
    this.#peerHandler?.disconnected(node)
  }

  #lost(node: NodeId, connection: PeerConnection): void {
    if (this.#closed || this.#peers.get(node) !== connection) return
    this.#peers.delete(node)
    this.counters.disconnected++
    this.#peerHandler?.disconnected(node)
    // A connection that ended this soon may do so again, so let the pauses between attempts keep growing.
    const isYoung = performance.now() - connection.since < YOUNG_MS
    for (const dialer of this.#dialers.of(node)) {
      if (connection.hasStopped) dialer.awaitKnock()
      else if (isYoung) dialer.retry()
      else dialer.dial()
    }
  }

  /**
   * Drops connections on which nothing comes back. After a partition, TCP repeats unconfirmed data at growing intervals
   * of up to two minutes, while a new connection works at once.
   */
  #dropSilent(): void {
    const intervalMs = this.#limits.silenceMs / 2
    for (const client of this.#clients.keys()) client.reviewFrame(intervalMs)
    for (const { channel } of this.#peers.values()) channel.reviewFrame(intervalMs)
    for (const connection of this.#peers.values()) {
      const { received, sent } = connection.channel.traffic
      const silent = received === connection.received && sent > connection.sent
      connection.silentChecks = silent ? connection.silentChecks + 1 : 0
      connection.received = received
      connection.sent = sent
      if (connection.silentChecks < 3) continue
      this.counters.silent++
      connection.channel.abort(
        new TroupeError('UNREACHABLE', 'the node has stopped answering: check whether it hangs, or the network'),
      )
    }
  }
}

/** A node counts its connections and network errors. The counters begin at 0 when the node starts. */
export interface NetworkCounters {
  /** The number of established connections to peers. */
  connected: number
  disconnected: number
  clients: number
  /** The number of handshakes that either side refused. */
  refused: number
  /**
   * The number of connections that were closed because of invalid data, sent by something other than Troupe or damaged
   * in transit.
   */
  malformed: number
  /**
   * The number of connections that were closed without an answer, because there were too many or the node was not
   * ready.
   */
  dropped: number
  /** The number of connections to peers that were closed because nothing came back. */
  silent: number
  dialFailures: number
  /** The number of frames that were refused because the peer's byte budget was used up. */
  overBudget: number
}

function newCounters(): NetworkCounters {
  return {
    connected: 0,
    disconnected: 0,
    clients: 0,
    refused: 0,
    malformed: 0,
    dropped: 0,
    silent: 0,
    dialFailures: 0,
    overBudget: 0,
  }
}
