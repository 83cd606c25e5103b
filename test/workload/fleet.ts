/** Starts and stops the nodes of a simulated cluster as a platform does: it tells the cluster nothing. */

import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import type { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'

/** The time that `handleSignals` gives a process. */
const GRACE_MS: Millis = 25_000

export class Fleet {
  readonly #cluster: SimulatedCluster

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** The nodes that were stopped, and still have their disks. */
  get parked(): readonly NodeId[] {
    return [...this.#cluster.roster.sites.values()].filter(({ stage }) => stage === 'gone').map(({ id }) => id)
  }

  /** Starts a node that was stopped, or else one with a new name and disk. */
  start(node: NodeId = this.#cluster.roster.create().id): NodeId {
    this.#cluster.roster.site(node).stage = 'member'
    this.#cluster.restart(node)
    return node
  }

  /** Begins to stop a node in order. */
  stop(node: NodeId, graceMs: Millis = GRACE_MS): void {
    this.#cluster.shutDown(node, graceMs, () => this.kill(node))
  }

  /** Tells a node of the signal that stops its process. It goes on serving. */
  signal(node: NodeId): void {
    const { computer, running } = this.#cluster.roster.site(node)
    computer.defer(() => running?.node.announceStop(GRACE_MS))
  }

  kill(node: NodeId): void {
    this.#cluster.crash(node)
    this.#cluster.roster.site(node).stage = 'gone'
  }

  /** Says why the cluster could not lose a node now, or lists a node that is gone. Undefined if it is at rest. */
  get unrest(): string | undefined {
    const cluster = this.#cluster
    const nodes = cluster.nodes.toSorted()
    for (const node of nodes) {
      const { members = [], groups = [] } = cluster.status(node) ?? {}
      const listed = members.map(({ node: name, state, isDiskFull }) =>
        state === 'up' && !isDiskFull ? name : `(${name})`,
      )
      if (listed.join() !== nodes.join()) return `${node} lists the members ${listed.join()} instead of ${nodes.join()}`
      const standbys = members.filter(({ role }) => role === 'standby').length
      const restless = groups.find((group) => {
        const { leader, replicas, shard } = group
        const { running } = cluster.roster.sites.get(leader as NodeId) ?? {}
        const led = [...(running?.node.groups.values() ?? [])].find(({ id }) => id === group.group)
        const { incoming = [], outgoing = [] } = led?.core.configuration ?? {}
        const least = nodes.length < 3 ? 1 : shard === 'meta' ? 3 : Math.max(3, replicas.length - standbys - 1)
        return outgoing.length > 0 || incoming.length < least || incoming.some((voter) => !replicas.includes(voter))
      })
      if (restless !== undefined) return `${node} sees that shard ${restless.shard} lacks a leader or a voter`
    }
    return undefined
  }
}
