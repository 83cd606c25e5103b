import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { ClusterStatus } from '../../src/contract/contract.ts'
import { LEVEL } from '../../src/native/format/command/level.ts'
import { createShardMap } from '../../src/native/format/sharding/shard-map.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import type { ProcessCluster } from './cluster.ts'
import { programIn } from './earlier-version.ts'
import { main, troupe, until } from './os-process.ts'
import { byLeadership, FULL_LOAD, staged } from './stage.ts'

/** How long nodes are replaced, added and removed. With 0, each happens once. */
const MINUTES = sizeOf('members', 0)
/** The directory of the version with which the nodes begin. Undefined: this version. */
const EARLIER = optionOf('from')
const NO_FAILED_CALLS = { failed: [], unknown: 0 }

/** Runs a part of a round, and notes the longest write in all parts of this name. */
type Phase = (name: string, action: () => Promise<void>) => Promise<void>

/** The nodes that have replicas of shards, if all members are up and each shard has a leader. */
function placesOf({ members, groups }: ClusterStatus): readonly string[] {
  const isWhole = members.every(({ state }) => state === 'up') && groups.every(({ leader }) => leader !== undefined)
  return isWhole ? [...new Set(groups.flatMap(({ replicas }) => replicas))].toSorted() : []
}

async function spreadOver(client: Troupe, nodes: readonly string[]): Promise<void> {
  const wanted = nodes.toSorted().join()
  await until(async () => {
    const status = await client.cluster.status({ timeout: 1000 }).catch(() => undefined)
    return status !== undefined && placesOf(status).join() === wanted
  }, 120_000)
}

/** Runs a command of an operator on a node, and returns its output. */
async function operate(cluster: ProcessCluster, node: string, words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await troupe([...words, '--connect', cluster.addressOf(node)])
  expect({ code, stderr }).toMatchObject({ code: 0 })
  return stdout
}

/** Stops a node, and deletes its data. */
async function discard(cluster: ProcessCluster, node: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await cluster.process(node).end(signal)
  rmSync(cluster.directoryOf(node), { recursive: true })
}

async function restartEach(cluster: ProcessCluster, client: Troupe, nodes: readonly string[]): Promise<void> {
  for (const node of nodes) {
    expect(await cluster.process(node).end('SIGTERM')).toMatchObject({ code: 0 })
    await cluster.startNode(
      node,
      undefined,
      nodes.map((member) => cluster.addressOf(member)),
    )
    await until(async () => {
      // Ask the node itself: the others may not have noticed yet that it was gone.
      const status = await cluster.statusOf(node)
      return status !== undefined && placesOf(status).length === nodes.length
    })
    await spreadOver(client, nodes)
  }
}

/** Replaces the last of three nodes, adds two, and removes the first two. Returns the three nodes that are left. */
async function changeAll(
  cluster: ProcessCluster,
  client: Troupe,
  nodes: readonly string[],
  phase: Phase,
): Promise<string[]> {
  const [first = '', second = '', lost = ''] = nodes
  await phase('replace', async () => {
    await discard(cluster, lost, 'SIGKILL')
    expect(await operate(cluster, first, ['replace', lost])).toContain(`a node with the name ${lost} can join now`)
    await cluster.startNode(lost, undefined, [cluster.addressOf(first)])
    await spreadOver(client, nodes)
  })
  const added = [1, 2].map((more) => `n${cluster.names.length + more}`)
  await phase('grow', async () => {
    for (const node of added) await cluster.addNode(node, lost)
    await spreadOver(client, [...nodes, ...added])
  })
  await phase('shrink', async () => {
    for (const node of [first, second]) {
      expect(await operate(cluster, lost, ['leave', node])).toContain(`${node} is no longer a member`)
      await discard(cluster, node, 'SIGTERM')
    }
    await spreadOver(client, [lost, ...added])
  })
  return [lost, ...added]
}

test(
  'after one of three machines is lost, a new one takes its place, and the cluster grows to five nodes and shrinks again, without a lost write or a failed call',
  { timeout: (MINUTES + 15) * 60_000 },
  staged(async (stage) => {
    let program = EARLIER === undefined ? main : programIn(EARLIER)
    const cluster = await stage.cluster({ programOf: () => program })
    const client = await cluster.client()
    const load = stage.load(client, FULL_LOAD)
    const end = performance.now() + MINUTES * 60_000
    let nodes = ['n1', 'n2', 'n3']
    let rounds = 0
    const phase: Phase = async (name, action) => {
      const [figure, pause] = [`${name}PauseMs`, await load.longestWriteDuring(action)]
      stage.measure(figure, Math.max(pause, stage.figures[figure] ?? 0))
      if (IS_CAMPAIGN) console.log(`round ${rounds + 1}, ${name}: the longest write took ${Math.round(pause)} ms`)
    }
    program = main
    do {
      // The first restarts upgrade the nodes. Members can change only after that.
      await phase('restart', () => restartEach(cluster, client, nodes))
      await until(async () => (await client.cluster.status()).level === LEVEL)
      nodes = await changeAll(cluster, client, nodes, phase)
      stage.measure('rounds', ++rounds)
    } while (performance.now() < end)
    expect(await stage.finish(load, client, { ...FULL_LOAD, longestWriteMs: 1500 })).toEqual(NO_FAILED_CALLS)
  }),
)

test(
  '`troupe transfer` moves the leaders of a node, or of one shard, to the named node without a failed call',
  staged(async (stage) => {
    const cluster = await stage.cluster()
    const client = await cluster.client()
    const load = stage.load(client, FULL_LOAD)
    const [busiest = '', next = ''] = await byLeadership(cluster)
    const groupsOf = async (node: string): Promise<ClusterStatus['groups']> =>
      JSON.parse(await operate(cluster, node, ['status', '--json'])).groups
    const moved = (await groupsOf(busiest)).filter(({ leader, shard }) => leader === busiest && shard !== 'meta')
    expect(moved).not.toEqual([])

    const pause = await load.longestWriteDuring(async () => {
      expect(await operate(cluster, next, ['transfer', busiest, '--to', next])).toContain(`${busiest} leads no shard`)
    })
    stage.measure('transferPauseMs', pause, 100)
    // On a slow machine, a busy hub spreads the shards as the shard map says, or an election makes another node the hub.
    const planned = createShardMap({ shards: 16 }, cluster.names as NodeId[], new Map()).groups
    const astray = async () => {
      const groups = await groupsOf(next)
      const hub = groups.find(({ shard }) => shard === 'meta')?.leader
      return groups.filter(({ group, leader }) => {
        const successors = [next, hub, planned.find((one) => one.group === group)?.leader]
        return moved.some((one) => one.group === group) && (leader === busiest || !successors.includes(leader))
      })
    }
    // A leader whose disk stalls steps aside for a while.
    await expect.poll(astray).toEqual([])
    const shard = moved[0]?.shard
    await operate(cluster, next, ['transfer', '--shard', String(shard), '--to', busiest])
    await expect.poll(() => groupsOf(busiest)).toContainEqual(expect.objectContaining({ shard, leader: busiest }))
    expect(await stage.finish(load, client)).toEqual(NO_FAILED_CALLS)
  }),
)

test(
  'three new nodes take the place of all three old ones at once under load, and the old ones can then be deleted',
  { tags: 'campaign' },
  staged(async (stage) => {
    const cluster = await stage.cluster()
    const client = await cluster.client()
    const load = stage.load(client, FULL_LOAD)
    const [old, added] = [[...cluster.names], ['n4', 'n5', 'n6']]
    for (const node of added) await cluster.addNode(node, 'n1')
    await until(async () => (await client.cluster.status()).members.length === 6)
    await client.cluster.removeNode(old)
    for (const node of old) await discard(cluster, node, 'SIGKILL')
    await spreadOver(client, added)
    expect(await stage.finish(load, client, { ...FULL_LOAD, longestWriteMs: 1000 })).toEqual(NO_FAILED_CALLS)
  }),
)
