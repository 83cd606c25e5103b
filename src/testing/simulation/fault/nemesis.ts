/** Injects random faults into a cluster, and heals each after a while. "Nemesis" is the term of Jepsen. */

import { assert } from '../../../base/assert.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { Coverage } from '../world/coverage.ts'
import type { EventQueue } from '../world/event-queue.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { type PartitionKind, partition } from '../world/partition.ts'
import { EXILE_FAULT, type FaultKind, PIECE_FAULT, PROCESS_FAULTS, type Scenario } from '../world/scenario.ts'
import type { Storage } from '../world/storage.ts'
import type { Trace } from '../world/trace.ts'

/** The faults that change which processes a cluster has. */
export interface MembershipFaults {
  /** The nodes that neither join nor leave. */
  readonly members: readonly NodeId[]
  /** The members without which all programs can go on. */
  readonly removable: readonly NodeId[]
  /** Starts a new node, which joins the cluster. Returns its name. */
  add(): NodeId
  /** Asks the cluster to remove a member, and stops the node for good some time after it has left. */
  remove(node: NodeId): void
  /** Starts a second process as this node, on the copy of its disk. Returns a function that stops the process. */
  startTwin(node: NodeId): () => void
}

/** The faults that a cluster supports. Calling one of these methods twice has the same effect as once. */
export interface Victim {
  readonly nodes: readonly NodeId[]
  readonly roster: MembershipFaults
  readonly network: SimulatedNetwork
  isRunning(node: NodeId): boolean
  /** Returns a node that leads at least one group; undefined if there is none. */
  leader(): NodeId | undefined
  backUp(node: NodeId): void
  /** Starts a stopped node with the copy of its disk. */
  restore(node: NodeId): void
  /** Loses the disk of a node, and lets a new node take its place, which starts with `restart`. */
  replace(node: NodeId): void
  /** Lets other nodes lead in the place of a node, as an operator does. */
  transfer(node: NodeId): void
  /** Whether all other nodes know the latest start of this node, so that they will notice an older copy of its disk. */
  isKnown(node: NodeId): boolean
  /** Damages a part of the log, a snapshot or a cold file on the disk of a stopped node. */
  damageDisk(node: NodeId): void
  /** Whether a node has an older copy of its disk, or a damaged one, and has not caught up yet. */
  readonly hasOutdatedNode: boolean
  /** Cuts the power of a node. Unsynced data survives in part or not at all. */
  crash(node: NodeId, torn?: 'readable' | 'unreadable'): void
  restart(node: NodeId): void
  /** Lets a node hand over its leaderships and stop, and starts it again after `absenceMs`. */
  redeploy(node: NodeId, absenceMs: Millis): void
  /** Stops one replica of a node with an error, until the node starts again. */
  breakReplica(node: NodeId): void
  pause(node: NodeId): void
  resume(node: NodeId): void
  stepClock(node: NodeId, by: Millis): void
  storageOf(node: NodeId): Storage
  /** Lets the groups that a node leads change which of their replicas vote. */
  changeMembers(node: NodeId, choose: (replicas: readonly NodeId[]) => readonly NodeId[]): void
  /** Damages one bit of each chosen file of a node, and returns the number of these files. */
  damage(node: NodeId, isChosen: (file: string) => boolean): number
}

export interface NemesisPorts {
  readonly queue: EventQueue
  readonly random: SeededRandom
  readonly trace: Trace
  readonly coverage: Coverage
}

/**
 * The speed of a slow link. It is enough for heartbeats: on a slower link they would arrive ever later, and keep a
 * leader in office that can do nothing.
 */
const LEAST_BYTES_PER_MS = 4

/** The kinds of faults that last for the whole run, or happen to programs. */
const PASSIVE: ReadonlySet<FaultKind> = new Set(['network', 'direct-disk', 'kill', 'stall'])

interface ActiveFault {
  readonly nodes: readonly NodeId[]
  heal(): void
}

/** How many nodes a cluster may have beyond the number of its founders. */
const MORE_NODES = 2
/** The mean time between two of `PROCESS_FAULTS`. */
const PROCESS_FAULT_EVERY_MS: Millis = 3000
const HOUR_MS: Millis = 3_600_000
/** How long all nodes are down before one starts with a wrong clock, and how much later another one may start. */
const LONGEST_OUTAGE_MS: Millis = 8000
/** The least error of that clock. Clocks within a second of each other count as agreeing. */
const LEAST_ERROR_MS: Millis = 2500
/** How long a node is suspended: longer than leases last in most workloads. */
const SLEEP_MS: Millis = 10_000
/** How long a disk hangs: much longer than an election takes. */
const HANG_MS: Millis = 30_000

export class Nemesis {
  readonly #victim: Victim
  readonly #scenario: Scenario
  readonly #ports: NemesisPorts
  readonly #active = new Set<ActiveFault>()
  readonly #founders: readonly NodeId[]
  #hasStopped = false
  /** The node whose disk was copied, until the copy is used. */
  #copied: NodeId | undefined
  faults = 0

  constructor(victim: Victim, scenario: Scenario, ports: NemesisPorts) {
    this.#victim = victim
    this.#founders = victim.nodes
    this.#scenario = scenario
    this.#ports = ports
  }

  /** Lets faults happen. `PROCESS_FAULTS` have a pace of their own, so that they overlap with the others. */
  start(): void {
    const { faults, faultEveryMs } = this.#scenario
    this.#repeat(
      faults.filter((kind) => !PASSIVE.has(kind) && !PROCESS_FAULTS.includes(kind)),
      faultEveryMs,
    )
    this.#repeat(
      faults.filter((kind) => PROCESS_FAULTS.includes(kind)),
      PROCESS_FAULT_EVERY_MS,
    )
  }

  #repeat(kinds: readonly FaultKind[], everyMs: Millis): void {
    const { queue, random } = this.#ports
    if (kinds.length === 0) return
    queue.at(queue.now() - everyMs * Math.log(1 - random.next()), () => {
      if (this.#hasStopped) return
      this.#inject(kinds)
      this.#repeat(kinds, everyMs)
    })
  }

  /** Injects no more faults, and heals those that concern only nodes of `core`. Other nodes keep their faults. */
  stop(core: readonly NodeId[]): void {
    this.#hasStopped = true
    const faults = [...this.#active]
    for (const fault of faults) {
      if (fault.nodes.every((node) => core.includes(node))) this.#heal(fault)
    }
  }

  #inject(kinds: readonly FaultKind[]): void {
    const { random } = this.#ports
    const kind = kinds[random.below(kinds.length)]
    const node = this.#target()
    if (kind === undefined || node === undefined) return
    this.faults++
    if (kind === 'partition') this.#partition(this.#drawPartition())
    else if (kind === EXILE_FAULT) this.#partition('isolated-leader')
    else if (kind === PIECE_FAULT) this.#rot()
    else if (kind === 'power') this.#power(3000)
    else if (kind === 'brownout') this.#brownout(1 + random.below(5))
    else if (kind === 'slow-link') this.#slowLink(node)
    else if (kind === 'old-copy') this.#copy(node, () => this.#restoreLater(node))
    else if (kind === 'twin') this.#copy(node, () => this.#startTwin(node))
    else if (kind === 'resize') this.#resize()
    else if (kind === 'members') this.#changeMembers(node)
    else if (kind === 'replacement') this.#replace(node)
    else if (kind === 'damaged-disk') this.#damageDisk(node)
    else if (kind === 'transfer') this.#transfer(node)
    else if (kind === 'restart') this.#redeploy(node)
    else if (kind === 'wrong-start') this.#startWrong()
    else if (kind === 'clocks') this.#stepClocks(this.#victim.nodes)
    else if (kind === 'clock') this.#stepClocks([node])
    else this.#injectInto(kind, node)
  }

  /** Picks a node for a fault, more often a leader. */
  #target(): NodeId | undefined {
    const { random } = this.#ports
    const { nodes } = this.#victim
    const any = nodes[random.below(nodes.length)]
    return random.next() < 0.4 ? (this.#victim.leader() ?? any) : any
  }

  #injectInto(kind: FaultKind, node: NodeId): void {
    const victim = this.#victim
    const { random } = this.#ports
    switch (kind) {
      case 'crash':
        victim.crash(node)
        this.#healLater(kind, [node], { for: 10_000, heal: () => victim.restart(node) })
        break
      case 'pause':
        this.#pause(node)
        break
      case 'broken-replica':
        victim.breakReplica(node)
        this.#healLater(kind, [node], { for: 5000, heal: () => this.#crashAndRestart(node) })
        break
      case 'slow-disk':
        victim.storageOf(node).slowDown(random.next() * 2000)
        this.#healLater(kind, [node], { for: 10_000, heal: () => victim.storageOf(node).slowDown(0) })
        break
      case 'hanging-disk':
        victim.storageOf(node).slowDown(HANG_MS)
        this.#healLater(kind, [node], { for: 15_000, heal: () => victim.storageOf(node).slowDown(0) })
        break
      case 'failing-disk':
        victim.storageOf(node).failNext()
        this.#repairLater(kind, node)
        break
      case 'full-disk':
        victim.storageOf(node).leaveRoom(random.below(2 * this.#scenario.segmentBytes))
        this.#repairLater(kind, node)
        break
      case 'torn-page':
        this.#tear(node)
        break
      default:
        assert(false, `${kind} is a fault of a single node`)
    }
  }

  /** Cuts the power of a node while its disk is probably writing. For that, the disk is slowed down first. */
  #tear(node: NodeId): void {
    const victim = this.#victim
    const { queue, random } = this.#ports
    victim.storageOf(node).slowDown(1000)
    queue.at(queue.now() + random.next() * 1000, () => {
      victim.storageOf(node).slowDown(0)
      if (this.#hasStopped) return
      victim.crash(node, 'unreadable')
      this.#healLater('torn-page', [node], { for: 3000, heal: () => victim.restart(node) })
      this.#repairLater('torn-page', node)
    })
  }

  #repairLater(kind: FaultKind, node: NodeId): void {
    const victim = this.#victim
    const heal = (): void => {
      victim.storageOf(node).repair()
      victim.restart(node)
    }
    this.#healLater(kind, [node], { for: 10_000, heal })
  }

  #pause(node: NodeId): void {
    const victim = this.#victim
    const { queue, coverage } = this.#ports
    const wakesAsLeader = node === victim.leader()
    const since = queue.now()
    const heal = (): void => {
      if (wakesAsLeader && queue.now() - since > SLEEP_MS) coverage.reached('leader-slept')
      victim.resume(node)
    }
    victim.pause(node)
    this.#healLater('pause', [node], { for: 15_000, heal })
  }

  #transfer(node: NodeId): void {
    this.#ports.trace.record(`fault transfer ${node}`)
    this.#victim.transfer(node)
  }

  #redeploy(node: NodeId): void {
    const { random, trace } = this.#ports
    trace.record(`fault restart ${node}`)
    this.#victim.redeploy(node, random.next() * 2000)
  }

  #crashAndRestart(node: NodeId): void {
    this.#victim.crash(node)
    this.#victim.restart(node)
  }

  #stepClocks(nodes: readonly NodeId[]): void {
    const { random, trace } = this.#ports
    trace.record(`fault clock ${nodes.join(' ')}`)
    const by = (random.next() * 2 - 1) * (random.next() < 0.5 ? HOUR_MS : 1000)
    for (const node of nodes) this.#victim.stepClock(node, by)
  }

  #power(longestMs: Millis): void {
    const victim = this.#victim
    this.#ports.coverage.reached('all-nodes-down')
    for (const node of victim.nodes) {
      victim.crash(node)
      this.#healLater('power', [node], { for: longestMs, heal: () => victim.restart(node) })
    }
  }

  /** Cuts the power, and starts a node with a wrong clock. It is always the same node, so that a majority is right. */
  #startWrong(): void {
    const victim = this.#victim
    const { queue, random, trace, coverage } = this.#ports
    const wrong = this.#founders[this.#scenario.seed % this.#founders.length]
    if (wrong === undefined || this.#founders.length < 3) return
    coverage.reached('all-nodes-down')
    const downMs = random.next() * LONGEST_OUTAGE_MS
    // Nobody can tell a clock that is behind by less than the outage from one that is ahead.
    const size = LEAST_ERROR_MS + random.next() * (random.next() < 0.5 ? downMs / 2 : 24 * HOUR_MS)
    const by = random.next() < 0.4 ? size : -size
    const late = victim.nodes[random.below(victim.nodes.length)]
    trace.record(`fault wrong-start ${wrong} ${Math.round(by)}`)
    for (const node of victim.nodes) {
      victim.crash(node)
      const heal = (): void => {
        victim.restart(node)
        if (node === wrong) victim.stepClock(node, by)
      }
      const fault = { nodes: [node], heal }
      this.#active.add(fault)
      const delayMs = node === late && node !== wrong ? LONGEST_OUTAGE_MS : 100
      queue.at(queue.now() + downMs + random.next() * delayMs, () => {
        if (!this.#hasStopped) this.#heal(fault)
      })
    }
  }

  /** Cuts the power several times while nodes are starting or have just started. */
  #brownout(times: number): void {
    const { queue, random } = this.#ports
    this.#power(200)
    if (times === 1) return
    queue.at(queue.now() + random.next() * 400, () => {
      if (!this.#hasStopped) this.#brownout(times - 1)
    })
  }

  #slowLink(node: NodeId): void {
    const victim = this.#victim
    const { random } = this.#ports
    const others = victim.nodes.filter((other) => other !== node)
    const other = others[random.below(others.length)]
    if (other === undefined) return
    const [from, to] = random.next() < 0.5 ? [node, other] : [other, node]
    victim.network.slowDown(from, to, LEAST_BYTES_PER_MS + 30 * random.next())
    this.#healLater('slow-link', [from, to], { for: 12_000, heal: () => victim.network.slowDown(from, to, undefined) })
  }

  /** Adds a node or removes one. At least three members stay, or as many as have founded the cluster. */
  #resize(): void {
    const { nodes, roster } = this.#victim
    const { random, trace } = this.#ports
    const founders = this.#founders.length
    const removable = roster.members.length > Math.min(founders, 3) ? roster.removable : []
    const leaving = removable.filter((node) => node !== this.#copied)
    const node = leaving[Math.floor(random.next() * leaving.length)]
    const mayGrow = nodes.length < founders + MORE_NODES
    if (mayGrow && (node === undefined || random.next() < 0.5)) trace.record(`fault add ${roster.add()}`)
    else if (node !== undefined) {
      trace.record(`fault remove ${node}`)
      roster.remove(node)
    }
  }

  /** Whether a member may lose data now. Only one may at a time, because a cluster of three does not survive two. */
  #mayLoseData(node: NodeId): boolean {
    const { roster, hasOutdatedNode } = this.#victim
    return this.#founders.length >= 3 && !hasOutdatedNode && this.#copied === undefined && roster.members.includes(node)
  }

  /** Copies the disk of a node and restarts the node. Calls `use` when the other nodes can tell that the copy is older. */
  #copy(node: NodeId, use: () => void): void {
    const victim = this.#victim
    if (!this.#mayLoseData(node)) return
    this.#copied = node
    victim.crash(node)
    victim.backUp(node)
    victim.restart(node)
    this.#whenKnown(node, use)
  }

  /** Damages the disk of a node. Only one disk at a time, because the others may have the only copies of its data. */
  #damageDisk(node: NodeId): void {
    const victim = this.#victim
    if (!this.#mayLoseData(node) || !victim.isRunning(node)) return
    victim.crash(node)
    victim.damageDisk(node)
    this.#healLater('damaged-disk', [node], { for: 3000, heal: () => victim.restart(node) })
  }

  /**
   * Replaces a node by one with an empty disk. Only one node at a time loses its disk, because the other two may have
   * the only copies left.
   */
  #replace(node: NodeId): void {
    const victim = this.#victim
    if (!this.#mayLoseData(node) || this.#scenario.faults.includes('old-copy')) return
    victim.replace(node)
    this.#healLater('replacement', [node], { for: 5000, heal: () => victim.restart(node) })
  }

  /**
   * Waits until all other nodes know of the node's last start. Otherwise they could not notice the older copy of its
   * disk.
   */
  #whenKnown(node: NodeId, then: () => void): void {
    const { queue } = this.#ports
    queue.at(queue.now() + 100, () => {
      if (this.#hasStopped) return
      if (this.#victim.isKnown(node)) then()
      else this.#whenKnown(node, then)
    })
  }

  #restoreLater(node: NodeId): void {
    const heal = (): void => {
      this.#copied = undefined
      this.#victim.crash(node)
      this.#victim.restore(node)
    }
    this.#healLater('old-copy', [node], { for: 5000, heal })
  }

  #startTwin(node: NodeId): void {
    this.#copied = undefined
    this.#healLater('twin', [node], { for: 15_000, heal: this.#victim.roster.startTwin(node) })
  }

  /**
   * Changes which replicas vote. At least three voters stay if a disk may be lost, damaged or outdated: that
   * node may not vote until it has recovered, and a single other voter could not be elected.
   */
  #changeMembers(node: NodeId): void {
    const { random, trace } = this.#ports
    const { faults } = this.#scenario
    const least = faults.some((fault) => ['old-copy', 'damaged-disk', 'twin', 'replacement'].includes(fault)) ? 3 : 1
    trace.record(`fault members ${node}`)
    this.#victim.changeMembers(node, (replicas) => {
      const voters = replicas.filter(() => random.next() < 0.6)
      return voters.length < least ? replicas : voters
    })
  }

  /** Damages payloads on one node only, so that the other replicas have them. */
  #rot(): void {
    const victim = this.#victim
    const node = this.#founders[this.#scenario.seed % this.#founders.length]
    // A single node has the only copy, which nothing could repair.
    if (node === undefined || this.#founders.length < 2 || !victim.isRunning(node)) return
    this.#ports.trace.record(`fault rot ${node}`)
    victim.damage(node, (file) => file.startsWith('pieces-'))
  }

  #drawPartition(): PartitionKind {
    const { random } = this.#ports
    const { partitions } = this.#scenario
    const drawn = partitions[random.below(partitions.length)] ?? 'halves'
    return random.next() < 0.3 ? 'isolated-leader' : drawn
  }

  #partition(kind: PartitionKind): void {
    const victim = this.#victim
    const { random } = this.#ports
    const leader = victim.leader()
    if (kind === 'isolated-leader' && leader !== undefined) this.#ports.coverage.reached('minority-leader')
    for (const [from, to] of partition(kind, victim.nodes, leader, random)) {
      victim.network.cut(from, to)
      this.#healLater(kind, [from, to], { for: 12_000, heal: () => victim.network.heal(from, to) })
    }
  }

  #healLater(what: string, nodes: readonly NodeId[], after: { readonly for: Millis; readonly heal: () => void }): void {
    const { queue, random, trace } = this.#ports
    trace.record(`fault ${what} ${nodes.join(' ')}`)
    const fault = { nodes, heal: after.heal }
    this.#active.add(fault)
    queue.at(queue.now() + 100 + random.next() * after.for, () => {
      if (!this.#hasStopped) this.#heal(fault)
    })
  }

  #heal(fault: ActiveFault): void {
    if (!this.#active.delete(fault)) return
    this.#ports.trace.record(`healed ${fault.nodes.join(' ')}`)
    fault.heal()
  }
}
