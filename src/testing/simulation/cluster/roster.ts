/** The sites of a simulated cluster: its founders, the nodes that join and leave, and twins of nodes. */

import type { NodeId } from '../../../base/identity.ts'
import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { Invariants } from '../check/invariants.ts'
import type { MembershipFaults, Victim } from '../fault/nemesis.ts'
import { Computer } from '../world/computer.ts'
import type { Coverage } from '../world/coverage.ts'
import type { EventQueue } from '../world/event-queue.ts'
import type { Scenario } from '../world/scenario.ts'
import { Storage } from '../world/storage.ts'
import { removeMember, waitUntil } from './operator.ts'
import { newSite, type Site, twinOf } from './site.ts'

interface World extends Pick<Victim, 'crash' | 'restart' | 'isKnown'> {
  readonly queue: EventQueue
  readonly coverage: Coverage
  readonly scenario: Scenario
  fork(): SeededRandom
}

/** How long a removed node goes on running. It must not disturb the others meanwhile. */
const LINGER_MS: Millis = 3000
/** How long the other nodes may take a stopped twin for alive. */
const SILENCE_MS: Millis = 3000

export class Roster implements MembershipFaults {
  /** All sites that have ever existed. */
  readonly sites: Map<NodeId, Site> = new Map()
  readonly #world: World
  readonly #invariants: Invariants

  constructor(world: World, invariants: Invariants) {
    this.#world = world
    this.#invariants = invariants
  }

  /** The members, and the nodes that join or leave. */
  get present(): readonly Site[] {
    return [...this.sites.values()].filter(({ stage }) => stage !== 'twin' && stage !== 'gone')
  }

  get members(): readonly NodeId[] {
    return this.present.filter(({ stage }) => stage === 'member').map(({ id }) => id)
  }

  /** One founder always stays, because programs know only the addresses of founders. */
  get removable(): readonly NodeId[] {
    const members = this.present.filter(({ stage }) => stage === 'member')
    const kept = members.find(({ isNeeded }) => isNeeded) ?? members[0]
    return members
      .filter((site) => site !== kept && !site.isNeeded && !site.hasTwin && !site.isReplaced)
      .map(({ id }) => id)
  }

  /** Describes the changes of members that have not ended. */
  get unfinished(): readonly string[] {
    return this.present.filter(({ stage }) => stage !== 'member').map(({ id, stage }) => `${id} is still ${stage}`)
  }

  site(node: NodeId): Site {
    const site = this.sites.get(node)
    if (site === undefined) throw new RangeError(`the simulated cluster has no node '${node}'`)
    return site
  }

  /** Creates a stopped node with an empty disk. */
  create(): Site {
    const world = this.#world
    const number = this.sites.size
    const id = `n${number + 1}` as NodeId
    const storage = new Storage(world.scenario, world.fork(), world.coverage)
    const site = newSite({ id, number, storage, random: world.fork(), computer: this.#stoppedComputer(id) })
    this.sites.set(id, site)
    return site
  }

  add(): NodeId {
    const world = this.#world
    const site = this.create()
    site.stage = 'joining'
    world.restart(site.id)
    waitUntil(
      world.queue,
      () => site.running?.node.isFounded === true,
      () => {
        site.stage = 'member'
        world.coverage.reached('node-added')
      },
    )
    return site.id
  }

  remove(node: NodeId): void {
    const { queue, coverage } = this.#world
    const site = this.site(node)
    site.stage = 'leaving'
    removeMember(queue, node, this.sites, () => {
      coverage.reached('node-removed')
      queue.at(queue.now() + LINGER_MS, () => this.#retire(site))
    })
  }

  startTwin(node: NodeId): () => void {
    const world = this.#world
    const { queue } = world
    const original = this.site(node)
    const id = `${node}-twin-${this.sites.size}` as NodeId
    const twin = twinOf(original, id, this.#stoppedComputer(id))
    // The original lacks the entries that its twin confirms.
    original.hasTwin = original.isRestored = true
    this.sites.set(id, twin)
    this.#invariants.copied(node, id)
    world.restart(id)
    const forget = (): void => {
      original.hasTwin = false
    }
    return () => {
      this.#retire(twin)
      queue.at(queue.now() + SILENCE_MS, () => waitUntil(queue, () => world.isKnown(node), forget))
    }
  }

  #retire(site: Site): void {
    this.#world.crash(site.id)
    site.stage = 'gone'
  }

  #stoppedComputer(name: string): Computer {
    const computer = new Computer(this.#world.queue, name)
    computer.powerOff()
    return computer
  }
}
