/** Makes the calls of an operator in a test cluster. */

import { createTroupe } from '../../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../../src/api/runtime/troupe.ts'
import { MemorySnapshots } from '../../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from '../cluster.ts'

/** Starts a cluster that replaces emptied members, and lets it elect its leaders. */
export async function begin(names: readonly string[], shards: number): Promise<TestCluster> {
  const settings = { replacesEmptied: true }
  const cluster = new TestCluster(names, shards, { snapshots: () => new MemorySnapshots(), settings })
  await cluster.run(3000)
  return cluster
}

/** Opens a client of one node, or of all. */
export function troupeOf(cluster: TestCluster, node?: string): Troupe {
  const driver = node === undefined ? cluster.application(true) : cluster.applicationAt(node)
  const computer = cluster.computerOf(driver)
  return createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })
}

/** Lets time pass until a condition holds. Throws if it does not within a minute. */
export async function until(cluster: TestCluster, holds: () => boolean): Promise<void> {
  const end = cluster.queue.now() + 60_000
  while (!holds()) {
    if (cluster.queue.now() > end) throw new Error('still waiting after a minute')
    await cluster.run(10)
  }
}

/** Lets time pass until a call has ended. */
export async function settled<Result>(cluster: TestCluster, call: Promise<Result>): Promise<Result> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  call.then(end, end)
  await until(cluster, () => isOver)
  return call
}

/** The members as the first node sees them. */
export function membersOf(cluster: TestCluster): readonly string[] {
  const members = cluster.nodes[0]?.status().members ?? []
  return members.map(({ node, state, isLeaving }) => `${node} ${isLeaving === true ? 'leaving' : state}`)
}
