import { expect } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import type { ProcessCluster } from '../cluster.ts'
import { until } from '../os-process.ts'
import { byLeadership, scenario } from '../stage.ts'
import { countLeaders, LOGS_ELECTIONS } from './elections.ts'

/** Resolves when exactly these nodes are members, all of them are up, and only they have replicas. */
async function settled(cluster: ProcessCluster, nodes: readonly string[]): Promise<void> {
  const client = await cluster.client()
  await until(async () => {
    const status = await client.cluster.status({ timeout: 1000 }).catch(() => undefined)
    if (status?.groups.some(({ leader }) => leader === undefined) !== false) return false
    const up = status.members.flatMap(({ node, state }) => (state === 'up' ? [node] : []))
    const places = new Set(status.groups.flatMap(({ replicas }) => replicas))
    return [up, [...places]].every((found) => found.toSorted().join() === nodes.toSorted().join())
  })
  await client.close()
}

/**
 * Kills and starts the leader of the meta group, which directs changes of the members.
 *
 * @param witness the node that says who leads. A node that is cut off does not know
 */
async function killLeader(cluster: ProcessCluster, witness: string, cutOff: string): Promise<void> {
  let leader = cutOff
  await until(async () => {
    leader = (await cluster.statusOf(witness))?.groups.find(({ shard }) => shard === 'meta')?.leader ?? cutOff
    return leader !== cutOff
  })
  await cluster.process(leader).end('SIGKILL')
  await cluster.startNode(leader)
}

/** Removes a node. Asks again while the cluster refuses, because a node that must take over data cannot be reached. */
function remove(client: Troupe, node: string): Promise<void> {
  return until(async () => {
    try {
      await client.cluster.removeNode(node)
      return true
    } catch (error) {
      if (isTroupeError(error, 'CONFLICT') && error.message.includes('cannot be reached')) return false
      throw error
    }
  })
}

scenario(
  'grow-and-shrink',
  'a cluster grows to five nodes and shrinks to three while a follower is cut off and a leader is killed, and no term has two leaders',
  async (stage) => {
    const cluster = await stage.cluster({ hasBoard: true, environmentOf: () => LOGS_ELECTIONS })
    const client = await cluster.client()
    const load = stage.load(client)
    const [leader = '', follower = '', other = ''] = await byLeadership(cluster)

    cluster.board.isolate(follower)
    for (const name of ['n4', 'n5']) await cluster.addNode(name, other)
    await until(async () => (await cluster.statusOf(other))?.members.length === 5)
    await killLeader(cluster, other, follower)
    cluster.board.mend()
    await settled(cluster, cluster.names)

    const leaving = Promise.all([remove(client, leader), remove(client, follower)])
    await until(async () => (await cluster.statusOf(other))?.members.some(({ isLeaving }) => isLeaving) === true)
    cluster.board.isolate('n4')
    await killLeader(cluster, other, 'n4')
    cluster.board.mend()
    await leaving
    for (const name of [leader, follower]) await cluster.process(name).end('SIGTERM')
    await settled(cluster, [other, 'n4', 'n5'])
    expect((await client.cluster.status()).members.map(({ node }) => node).toSorted()).toEqual(
      [other, 'n4', 'n5'].toSorted(),
    )
    await stage.finish(load, client)
    stage.measure('mostLeadersOfGroup', Math.max(...countLeaders(cluster).values()))
  },
)
