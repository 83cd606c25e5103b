import { expect } from 'vitest'
import type { ProcessCluster } from '../cluster.ts'
import { until } from '../os-process.ts'
import { byLeadership, scenario } from './stage.ts'

/** Resolves when exactly these nodes are members, all of them are up, and only they have replicas. */
async function settled(cluster: ProcessCluster, nodes: readonly string[]): Promise<void> {
  const client = await cluster.client()
  await until(async () => {
    const status = await client.status({ timeout: 1000 }).catch(() => undefined)
    if (status?.groups.some(({ leader }) => leader === undefined) !== false) return false
    const up = status.members.flatMap(({ node, state }) => (state === 'up' ? [node] : []))
    const places = new Set(status.groups.flatMap(({ replicas }) => replicas))
    return [up, [...places]].every((found) => found.toSorted().join() === nodes.toSorted().join())
  })
  await client.close()
}

scenario(
  'O17',
  'a cluster grows to five nodes and shrinks to three while a follower is cut off and a leader is killed',
  async (stage) => {
    const cluster = await stage.cluster({ hasBoard: true })
    const client = await cluster.client()
    const load = stage.load(client)
    const [leader = '', follower = '', other = ''] = await byLeadership(cluster)

    cluster.board.isolate(follower)
    for (const name of ['n4', 'n5']) await cluster.addNode(name, other)
    await until(async () => (await client.status({ timeout: 1000 }).catch(() => undefined))?.members.length === 5)
    await cluster.process(leader).end('SIGKILL')
    await cluster.startNode(leader)
    cluster.board.mend()
    await settled(cluster, cluster.names)

    cluster.board.isolate('n4')
    const leaving = Promise.all([client.removeNode(leader), client.removeNode(follower)])
    await until(async () => {
      const status = await client.status({ timeout: 1000 }).catch(() => undefined)
      return status?.members.filter(({ isLeaving }) => isLeaving !== true).length === 3
    })
    await cluster.process(other).end('SIGKILL')
    await cluster.startNode(other)
    cluster.board.mend()
    await leaving
    for (const name of [leader, follower]) await cluster.process(name).end('SIGTERM')
    await settled(cluster, [other, 'n4', 'n5'])
    expect((await client.status()).members.map(({ node }) => node).toSorted()).toEqual([other, 'n4', 'n5'].toSorted())
    await stage.finish(load, client)
  },
)
