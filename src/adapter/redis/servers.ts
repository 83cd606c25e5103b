/**
 * Finds the primary of each key, and keeps a connection to it: to the one server, to the primary that Sentinels name, or
 * to the nodes of a cluster.
 *
 * The cluster client of `ioredis` cannot do this. It follows `ASK` into a slot that is half moved, where a script would
 * find only some keys of its queue, and it does not tell a lost answer from a call that was never sent.
 */

import { required } from '../../base/assert.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { repeat } from '../../call/pause.ts'
import type { Calls } from '../shared/calls.ts'
import { beginningAt, firstThatAnswers } from '../shared/dial.ts'
import { FreezeWatch, THAW_MS } from '../shared/freeze-watch.ts'
import { hostnameOf } from '../shared/server-url.ts'
import { BACKGROUND_TIME } from '../shared/time.ts'
import { type Access, type Client, openConnection, type RedisLogin } from './connect.ts'
import { refusalOf } from './refusal.ts'
import { listOf, numberOf, type Reply, textOf } from './reply.ts'
import type { Script } from './script.ts'
import { type Place, placeOf, rangesOf, type SlotRange, slotOf } from './slots.ts'

/** The primary that Redis Sentinel watches, and the login at the Sentinels. */
export interface RedisSentinel extends Pick<RedisLogin, 'username' | 'password'> {
  /** The name of the primary in `sentinel monitor`, such as `'mymaster'`. */
  readonly name: string
}

export interface ServerOptions extends RedisLogin {
  /** The scripts that Redis learns before the first call, so that calls keep their order. */
  readonly scripts: readonly Script[]
  readonly addresses: readonly URL[]
  /** Undefined lets the driver ask the server. */
  readonly isCluster: boolean | undefined
  readonly sentinel?: RedisSentinel | undefined
}

/** A key or slot, whose primary must get a call; undefined for a call that any server can answer. */
export type Route = string | number | undefined

interface Layout {
  /** The only primary, or the node of a cluster that has told the slots. */
  readonly home: Place
  /** Undefined unless calls go to the primaries of their slots. */
  readonly ranges?: readonly SlotRange[]
}

const SILENCE_MS: Millis = 4000
/** A Sentinel gets less time, so that `open` can still ask the next one. */
const SENTINEL_SILENCE_MS: Millis = 2000
/** How often a Sentinel is asked. After a planned failover the old primary accepts writes for seconds, and loses them. */
const SENTINEL_POLL_MS: Millis = 250

export class RedisServers {
  readonly #options: ServerOptions
  readonly #calls: Calls
  #isCluster: boolean | undefined
  #layout: Layout | undefined
  #search: Promise<Layout> | undefined
  /** The servers that can tell the layout: the given ones, and those that a cluster has named. */
  #seeds: readonly Place[]
  readonly #given: readonly Place[]
  readonly #opening = new Map<string, Promise<Client>>()
  readonly #open = new Map<string, Client>()
  readonly #freezes: FreezeWatch
  readonly #dropped = new WeakSet<Client>()
  #stopPolling: (() => void) | undefined

  constructor(options: ServerOptions, calls: Calls) {
    this.#options = options
    this.#calls = calls
    this.#freezes = new FreezeWatch(calls.closing)
    this.#isCluster = options.isCluster
    const usualPort = options.sentinel === undefined ? 6379 : 26_379
    this.#given = options.addresses.map((url) => placeOf(hostnameOf(url), Number(url.port || usualPort)))
    this.#seeds = options.isCluster === false && options.sentinel === undefined ? this.#given.slice(0, 1) : this.#given
  }

  /** Returns the connection for a call if it is open. */
  present(route: Route): Client | undefined {
    if (this.#freezes.hasThawed()) this.#checkAll()
    const place = this.#layout && placeIn(this.#layout, route)
    return place && this.#open.get(place.name)
  }

  /**
   * Returns the connection for a call, and opens it if necessary.
   *
   * @param hasFailed whether the call has failed before. Its primary may have changed, while other calls go on.
   */
  async open(route: Route, hasFailed: boolean): Promise<Client> {
    const place = placeIn(await this.#located(hasFailed), route)
    if (place === undefined) throw new Error('CLUSTERDOWN Hash slot not served')
    return this.#connection(place)
  }

  /** Opens another connection for the caller alone. In a cluster, each node hears all notifications. */
  async connect(hasFailed: boolean): Promise<Client> {
    return this.#dial((await this.#located(hasFailed)).home)
  }

  /** A slot of each primary of a cluster, as far as they are known. */
  get primaries(): Iterable<number> {
    return new Map(this.#layout?.ranges?.map(({ first, servers }) => [servers[0]?.name, first])).values()
  }

  /** Notes that a server has named another one for a key. Returns false if the application has ruled a cluster out. */
  redirected(): boolean {
    this.#isCluster ??= true
    return this.#isCluster
  }

  drop(client: Client): void {
    for (const [name, present] of this.#open) if (present === client) this.#open.delete(name)
    // Each failed call drops its connection, and each `disconnect` adds a listener to the socket.
    if (!this.#dropped.has(client)) client.disconnect()
    this.#dropped.add(client)
  }

  close(): void {
    this.#stopPolling?.()
    for (const client of this.#open.values()) this.drop(client)
  }

  /** Lets calls wait until their connection has answered. A new connection could overtake the calls that are under way. */
  #checkAll(): void {
    for (const [name, client] of Array.from(this.#open)) {
      this.#open.delete(name)
      const ping = (): Promise<unknown> => Promise.allSettled([client.ping()])
      const answered = async (): Promise<Client> => {
        await this.#calls.wait({ timeout: THAW_MS }, ping, 'no answer came').catch(() => {
          this.drop(client)
          throw new Error('Connection is closed.')
        })
        return client
      }
      this.#adopt(name, answered).catch(() => this.drop(client))
    }
  }

  async #located(hasFailed: boolean): Promise<Layout> {
    if (this.#layout !== undefined && !hasFailed) return this.#layout
    // Ask another server than last time, because that one may be cut off from the others.
    const hasChoice = this.#isCluster === true || this.#options.sentinel !== undefined
    if (hasFailed && hasChoice && this.#search === undefined) this.#seeds = beginningAt(this.#seeds, 1)
    return this.#locate()
  }

  #locate(): Promise<Layout> {
    const ask = async (seed: Place): Promise<Layout> => {
      const layout = await this.#ask(seed).catch((error: unknown) => {
        throw refusalOf(error, false).error
      })
      this.#seeds = [seed, ...this.#seeds.filter(({ name }) => name !== seed.name)]
      this.#layout = layout
      return layout
    }
    this.#search ??= firstThatAnswers(this.#seeds, ask).finally(() => {
      this.#search = undefined
    })
    return this.#search
  }

  async #ask(seed: Place): Promise<Layout> {
    const { sentinel } = this.#options
    if (sentinel !== undefined) return this.#askSentinel(seed, sentinel)
    if (this.#isCluster === false) return { home: seed }
    const client = await this.#connection(seed)
    let ranges: readonly SlotRange[]
    try {
      ranges = rangesOf((await client.callBuffer('cluster', 'slots')) as Reply, seed)
    } catch (error) {
      // A single server refuses the command, in words that differ between providers.
      if (this.#isCluster === true || refusalOf(error, true).isPassing) throw error
      return { home: seed }
    }
    const known = [...this.#given, ...ranges.flatMap(({ servers }) => servers)]
    this.#seeds = [...new Map(known.map((place) => [place.name, place])).values()]
    // Keep the given address of a cluster with one primary: behind a tunnel, its own address may be out of reach.
    const isAlone = new Set(ranges.map(({ servers }) => servers[0]?.name)).size <= 1
    if (isAlone && this.#isCluster === undefined && seed.name === this.#given[0]?.name) return { home: seed }
    this.#isCluster = true
    return { home: seed, ranges }
  }

  async #askSentinel(seed: Place, { name, ...login }: RedisSentinel): Promise<Layout> {
    const client = await this.#connection(seed, () => {
      const { url, tls } = this.#access
      const access = { url: new URL(`${url.protocol}//${url.host}`), silenceMs: SENTINEL_SILENCE_MS }
      return openConnection(seed, { ...access, ...login, ...(tls && { tls }) }, this.#calls)
    }).catch(refuseSentinel)
    const reply = await client.callBuffer('sentinel', 'get-master-addr-by-name', name).catch(refuseSentinel)
    const [host, port] = listOf(reply as Reply)
    if (host === undefined) {
      const message = `the Sentinel at ${seed.name} watches no primary '${name}': check \`sentinel.name\``
      throw new TroupeError('UNREACHABLE', message)
    }
    this.#calls.throwIfClosed()
    this.#stopPolling ??= repeat(BACKGROUND_TIME, SENTINEL_POLL_MS, async () => {
      // Keep the primary while no Sentinel answers.
      await this.#locate().catch(() => undefined)
      return SENTINEL_POLL_MS
    })
    return { home: placeOf(textOf(host), numberOf(port)) }
  }

  #connection(place: Place, dial = () => this.#dialAndTeach(place)): Promise<Client> {
    return this.#adopt(place.name, dial)
  }

  #adopt(name: string, dial: () => Promise<Client>): Promise<Client> {
    const known = this.#open.get(name) ?? this.#opening.get(name)
    if (known !== undefined) return Promise.resolve(known)
    const opening = dial()
      .then((client) => {
        if (this.#calls.closing.aborted) client.disconnect()
        this.#calls.throwIfClosed()
        if (client.status !== 'ready') throw new Error('Connection is closed.')
        client.removeListener('end', this.#forgetEnded).once('end', this.#forgetEnded)
        this.#open.set(name, client)
        return client
      })
      .finally(() => this.#opening.delete(name))
    this.#opening.set(name, opening)
    return opening
  }

  readonly #forgetEnded = (): void => {
    for (const client of this.#open.values()) if (client.status === 'end') this.drop(client)
  }

  async #dialAndTeach(place: Place): Promise<Client> {
    const client = await this.#dial(place)
    try {
      await Promise.all(this.#options.scripts.map(({ text }) => client.script('LOAD', text)))
    } catch (error) {
      client.disconnect()
      throw error
    }
    return client
  }

  #dial(place: Place): Promise<Client> {
    return openConnection(place, this.#access, this.#calls)
  }

  get #access(): Access {
    const [url] = this.#options.addresses
    return { ...this.#options, url: required(url, 'an address of Redis'), silenceMs: SILENCE_MS }
  }
}

function placeIn({ home, ranges }: Layout, route: Route): Place | undefined {
  if (ranges === undefined || route === undefined) return home
  const slot = typeof route === 'number' ? route : slotOf(route)
  for (const { first, last, servers } of ranges) if (first <= slot && slot <= last) return servers[0]
  return undefined
}

/** Sentinels have their own users, so the usual remedies would mislead. */
function refuseSentinel(cause: unknown): never {
  const { code } = refusalOf(cause, false).error
  if (cause instanceof TroupeError || code === 'UNREACHABLE') throw cause
  const remedy = 'check that the addresses lead to Sentinels, and check `sentinel.username` and `sentinel.password`'
  throw new TroupeError(code, `the Sentinel says '${(cause as Error).message}': ${remedy}`, { cause })
}
