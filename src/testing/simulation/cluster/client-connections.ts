/** The connections between the programs and the nodes of a simulated cluster. */

import { TroupeError } from '../../../base/error.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { Renewals } from '../../../call/held-lease.ts'
import { runDelegation } from '../../../native/client/lease/delegation.ts'
import type { Delegation, Renewer } from '../../../native/client/route/renewer.ts'
import { Router, type RouterOptions } from '../../../native/client/route/router.ts'
import type { Channel } from '../../../native/format/wire/channel.ts'
import { connectChannels, type SimulatedChannel } from '../world/client-channel.ts'
import type { Computer } from '../world/computer.ts'
import type { EventQueue } from '../world/event-queue.ts'
import type { Impairment } from '../world/link.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import type { Scenario } from '../world/scenario.ts'
import type { Trace } from '../world/trace.ts'
import type { Site } from './site.ts'

interface World {
  readonly queue: EventQueue
  readonly trace: Trace
  readonly network: SimulatedNetwork
  readonly scenario: Scenario
  fork(): SeededRandom
}

export class ClientConnections {
  readonly #world: World
  readonly #sites: ReadonlyMap<NodeId, Site>
  readonly #channels = new Set<{ readonly computer: Computer; readonly node: NodeId; readonly far: SimulatedChannel }>()
  /** The faults of the links from a program's computer to the nodes. */
  readonly #impairments = new Map<Computer, Map<NodeId, Impairment>>()

  constructor(world: World, sites: ReadonlyMap<NodeId, Site>) {
    this.#world = world
    this.#sites = sites
  }

  dial(computer: Computer, address: string): Promise<Channel> {
    const { queue, trace, network, scenario } = this.#world
    const site = this.#sites.get(address.slice(0, address.lastIndexOf(':')) as NodeId)
    const impairment = (): Impairment => (site && this.#impairmentOf(computer, site.id)) ?? {}
    return new Promise((resolve, reject) => {
      computer.at(computer.now() + 2 * (scenario.network.delayMs[0] + (impairment().lagMs ?? 0)), () => {
        if (site?.running === undefined || site.computer.isPaused || impairment().isCut === true) {
          reject(new TroupeError('UNREACHABLE', `no simulated node answers at ${address}`))
          return
        }
        const ports = { queue, trace, random: this.#world.fork() }
        const [near, far] = connectChannels([computer, site.computer], () => network.quality, ports)
        for (const end of [near, far]) end.impair(impairment())
        this.#channels.add({ computer, node: site.id, far })
        site.running.node.accept(far)
        resolve(near)
      })
    })
  }

  /** Replaces the faults of the link between a program's computer and a node, in both directions. */
  impair(computer: Computer, node: NodeId, impairment: Impairment): void {
    this.#impairments.set(computer, (this.#impairments.get(computer) ?? new Map()).set(node, impairment))
    for (const end of this.#endsOf(computer, node)) end.impair(impairment)
  }

  /** Lets the connections between a program's computer and a node die silently. New connections work. */
  silence(computer: Computer, node: NodeId): void {
    for (const end of this.#endsOf(computer, node)) end.silence()
  }

  #impairmentOf(thread: Computer, node: NodeId): Impairment | undefined {
    for (const [computer, links] of this.#impairments) if (runsOn(thread, computer)) return links.get(node)
    return undefined
  }

  #endsOf(computer: Computer, node: NodeId): readonly SimulatedChannel[] {
    const channels = [...this.#channels].filter((each) => each.node === node && runsOn(each.computer, computer))
    return channels.flatMap(({ far }) => [far, far.other ?? []].flat())
  }

  /** Breaks the connections of a program's computer. */
  breakFrom(computer: Computer): void {
    for (const channel of this.#channels) {
      if (!runsOn(channel.computer, computer)) continue
      channel.far.break()
      this.#channels.delete(channel)
    }
  }

  /** Closes the connections to a node. */
  closeTo(node: NodeId): void {
    for (const channel of this.#channels) {
      if (channel.node !== node) continue
      channel.far.close()
      this.#channels.delete(channel)
    }
  }
}

function runsOn(thread: Computer, computer: Computer): boolean {
  return thread === computer || computer.threads.includes(thread)
}

/** The renewer of a simulated program: another thread of its computer, which starts when it is first needed. */
export class SimulatedRenewer implements Renewer {
  readonly #computer: Computer
  readonly #wayOf: (thread: Computer) => RouterOptions
  #router: Router | undefined

  constructor(computer: Computer, wayOf: (thread: Computer) => RouterOptions) {
    this.#computer = computer
    this.#wayOf = wayOf
  }

  async ready(): Promise<void> {
    this.#started()
  }

  take(delegation: Delegation, sentAt: Millis): Renewals {
    const renewals = {
      sentAt,
      answeredAt: this.#computer.now(),
      renewerSentAt: Number.NEGATIVE_INFINITY,
      isEnded: false,
    }
    runDelegation(this.#started(), delegation, renewals)
    return renewals
  }

  close(): void {
    void this.#router?.close()
  }

  #started(): Router {
    this.#router ??= new Router(this.#wayOf(this.#computer.startThread('renewer')))
    return this.#router
  }
}
