/** The links of a driver: channels to the nodes that it needs, opened again when they are lost. */

import type { Pauses } from '../../../base/backoff.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import { detached, type Millis } from '../../../base/time.ts'
import type { Level } from '../../format/command/level.ts'
import type { Channel } from '../../format/wire/channel.ts'
import type { Topology } from '../../format/wire/topology.ts'
import { Link, type LinkPorts } from './link.ts'
import { RetryTimer } from './retry-timer.ts'

/** A node that has restarted waits only a second for its workers, so the longest pause is well below that. */
const DIAL_PAUSES: Pauses = { firstMs: 20, longestMs: 500 }
/** How long a replaced link is remembered. Another silence in this time means that the network may only be slow. */
const REMEMBERED_MS: Millis = 300_000
/** For how many checks of a link a ping may stay without an answer, at most. That is 16 seconds. */
const MOST_PING_CHECKS = 32

/** Opens a channel to the engine at an address, or rejects. `level` is the highest one that the driver has seen. */
export type Connect = (address: string, level: Level) => Promise<Channel>

interface Dial {
  /** The pause before the next attempt to connect. */
  readonly pause: RetryTimer
  isDialling: boolean
  link: Link | undefined
  /** Whether another connection is being opened, because the link is silent. */
  isRenewing: boolean
  /** When a silent link was last replaced, and for how many checks the new link waits for a ping's answer. */
  renewal: { readonly at: Millis; readonly pingChecks: number } | undefined
}

export interface LinksPorts extends Omit<LinkPorts, 'others' | 'pingChecks'> {
  readonly random: Random
  readonly connect: Connect
  readonly seeds: readonly string[]
  /** Whether the driver connects to other nodes than its seeds. */
  readonly direct: boolean
}

/** Invariant: each address has at most one link, open or being opened, and one more while a silent link is replaced. */
export class Links {
  readonly #ports: LinksPorts
  readonly #dials = new Map<string, Dial>()
  #wanted: ReadonlySet<string> = new Set()
  #nodes: Topology['nodes'] | undefined
  /** The open links, also those that are not in use. */
  all: readonly Link[] = []
  #open: readonly Link[] = []
  #direct: boolean
  #cursor = 0
  #isClosed = false
  /** Why the last attempt to connect failed. */
  lastFailure: unknown
  /** The highest level that any node has named. It stays when another cluster answers. */
  level: Level = 0
  /** The level of a cluster that is too old for this driver; undefined if no node has named one. */
  lowLevel: Level | undefined

  constructor(ports: LinksPorts) {
    this.#ports = ports
    this.#direct = ports.direct
  }

  /** Whether the driver uses other nodes than its seeds at present. */
  get direct(): boolean {
    return this.#direct
  }

  /** The links in use. A driver with an engine in its process uses either that one or the others. */
  get open(): readonly Link[] {
    return this.#open
  }

  get isConnected(): boolean {
    return this.#open.length > 0
  }

  /** All addresses to which the driver has ever tried to connect. */
  get addresses(): readonly string[] {
    return [...this.#dials.keys()]
  }

  /** Chooses between the other nodes and the engine in this process. */
  use(direct: boolean): void {
    this.#direct = direct
    this.#open = this.all.filter((link) => this.#ports.isInProcess !== true || link.isInProcess !== direct)
  }

  /** Keeps links to the leaders; while no link is open, to all known addresses. Others stay until they are lost. */
  dial(nodes: Topology['nodes'] | undefined, leaders: ReadonlySet<string>): void {
    const { direct, seeds } = this.#ports
    const isCutOff = !this.isConnected
    const wanted = new Set(isCutOff || !direct ? seeds : [])
    for (const { node, address } of this.#direct ? (nodes ?? []) : []) {
      const isNeeded = leaders.has(node) || isCutOff
      if (address !== '' && isNeeded && !this.#reaches(node)) wanted.add(address)
    }
    this.#nodes = nodes
    this.#wanted = wanted
    for (const address of wanted) this.#dial(address)
  }

  /** Connects to one more node, because those that are connected may hang or be partitioned from the others. */
  tryAnother(isAllowed: boolean = this.#direct): void {
    const { seeds, random } = this.#ports
    if (!isAllowed) return
    const nodes = this.#nodes?.filter(({ node }) => !this.#reaches(node))
    const addresses = nodes?.map(({ address }) => address).filter((address) => address !== '') ?? seeds
    const address = addresses[random.below(addresses.length)]
    if (address !== undefined) this.#dial(address)
  }

  #reaches(node: string): boolean {
    return this.all.some((link) => link.node === node)
  }

  byNode(node: string): Link | undefined {
    return node === '' ? undefined : this.#open.find((link) => link.node === node)
  }

  /** Whether another node, or this one a little later, may accept an operation. */
  concernsOneNode(refusal: TroupeError): boolean {
    const isRemoved = isTroupeError(refusal, 'CLOSED')
    if (isRemoved) this.tryAnother()
    return isRemoved ? this.#direct : isTroupeError(refusal, 'UNREACHABLE')
  }

  /** Returns a link to a node that collects spans. */
  findCollector(): Link | undefined {
    return this.#open.find((link) => link.isOpen && link.collectsSpans)
  }

  /** Whether a link other than this one leads to a known node. */
  hasNodeBeside(link: Link): boolean {
    return this.all.some((other) => other !== link && other.node !== '')
  }

  /** Returns a link to one of these nodes that answers, or else any link. */
  anyOf(nodes: readonly string[]): Link | undefined {
    return this.#open.find(({ node, isSilent }) => !isSilent && nodes.includes(node)) ?? this.any()
  }

  /** Returns the open link with the fewest operations under way, round-robin among equals. Links with a handicap come last. */
  any(): Link | undefined {
    if (this.#open.length < 2) return this.#open[0]
    this.#cursor = (this.#cursor + 1) % this.#open.length
    const rotated = [...this.#open.slice(this.#cursor), ...this.#open.slice(0, this.#cursor)]
    return rotated.reduce((best, link) => (isBetter(link, best) ? link : best))
  }

  /**
   * Opens another connection beside a silent one. After an outage TCP repeats lost packets ever more rarely, and
   * packets that a firewall drops never arrive. The new connection takes over if the old one is still silent by then.
   *
   * A slow network looks silent too, while it carries a large frame, which each new connection would begin again. So
   * each further renewal doubles the time for an answer.
   */
  renew(silent: Link): void {
    const { address } = silent
    const dial = this.#dials.get(address)
    if (this.#isClosed || dial?.link !== silent || dial.isRenewing) return
    dial.isRenewing = true
    this.#connect(address).then(
      (channel) => {
        dial.isRenewing = false
        if (!silent.isSilent || dial.link !== silent) {
          channel.close()
          return
        }
        const pingChecks = Math.min(MOST_PING_CHECKS, 2 * this.#recentPingChecks(dial)) || 1
        dial.renewal = { at: this.#ports.clock.now(), pingChecks }
        this.#connected(address, dial, channel)
        silent.close()
      },
      (error: unknown) => {
        dial.isRenewing = false
        this.lastFailure = error
      },
    )
  }

  /** Call this when a link has closed. */
  closed(link: Link): void {
    this.all = this.all.filter((other) => other !== link)
    this.use(this.#direct)
    const dial = this.#dials.get(link.address)
    if (dial?.link !== link) return
    dial.link = undefined
    this.#pause(link.address, dial)
  }

  close(): void {
    this.#isClosed = true
    for (const dial of this.#dials.values()) dial.pause.cancel()
    for (const link of this.all) link.close()
  }

  #dial(address: string): void {
    const dial = this.#dials.getOrInsertComputed(address, () => newDial(new RetryTimer(this.#ports, DIAL_PAUSES)))
    if (this.#isClosed || dial.isDialling || dial.link !== undefined || dial.pause.isPausing) return
    dial.isDialling = true
    this.#connect(address).then(
      (channel) => this.#connected(address, dial, channel),
      (error: unknown) => {
        dial.isDialling = false
        this.lastFailure = error
        this.#pause(address, dial)
      },
    )
  }

  /** A connection serves all callers, so its events must not have the async context of one. */
  #connect(address: string): Promise<Channel> {
    return detached(this.#ports.scheduler, () => this.#ports.connect(address, this.level))
  }

  #connected(address: string, dial: Dial, channel: Channel): void {
    dial.isDialling = false
    if (this.#isClosed) {
      channel.close()
      return
    }
    dial.pause.reset()
    const pingChecks = (): number => this.#recentPingChecks(dial) || 1
    const isInProcess = this.#ports.isInProcess === true && this.#ports.seeds.includes(address)
    dial.link = new Link(address, channel, { ...this.#ports, isInProcess, others: () => this.all, pingChecks })
    this.all = [...this.all, dial.link]
    this.use(this.#direct)
  }

  /** The limit that the last renewal has set; 0 if there was none lately. */
  #recentPingChecks({ renewal }: Dial): number {
    return renewal !== undefined && this.#ports.clock.now() < renewal.at + REMEMBERED_MS ? renewal.pingChecks : 0
  }

  #pause(address: string, dial: Dial): void {
    if (this.#isClosed) return
    dial.pause.retry(() => {
      if (this.#wanted.has(address)) this.#dial(address)
    })
  }
}

function newDial(pause: RetryTimer): Dial {
  return { pause, isDialling: false, link: undefined, isRenewing: false, renewal: undefined }
}

function isBetter(link: Link, other: Link): boolean {
  return link.handicap === other.handicap ? link.count < other.count : link.handicap < other.handicap
}
