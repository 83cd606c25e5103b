import { expect, onTestFinished, test, vi } from 'vitest'
import { createTroupe } from '../../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { Groups } from '../../../../../../src/native/engine/cluster/group/groups.ts'
import { appliedLevel } from '../../../../../../src/native/engine/cluster/group/meta.ts'
import {
  decodeManifest,
  encodeManifest,
  NO_MANIFEST,
} from '../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'
import { LEVEL, LOWEST_LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'
import { TestCluster } from '../cluster.ts'

const NAMES = ['n1', 'n2', 'n3']

/** Three nodes of this version, whose directories version 0.5.0 has written. */
async function upgraded(holdsLevel: boolean): Promise<TestCluster> {
  const founders = NAMES.map((node) => ({ node, directory: `directory of ${node}`, address: `${node}:7400` }))
  const membership = { founders, founded: true }
  const shardMap = createShardMap({ shards: 2 }, NAMES as NodeId[])
  const stored = encodeManifest({ ...NO_MANIFEST, shardMap, membership, members: listOf(founders) })
  // Nodes that start later are empty.
  let starts = 0
  const cluster = new TestCluster(NAMES, 2, {
    manifest: () => {
      const found = ++starts <= NAMES.length ? stored : undefined
      return { read: () => found, replace: (_, done) => done(undefined) }
    },
    settings: { holdsLevel, replacesEmptied: true },
  })
  await cluster.run(10_000)
  return cluster
}

/** Makes a call, and returns the message of its error, or 'done'. */
async function outcomeOf(cluster: TestCluster, call: (troupe: Troupe) => Promise<void>): Promise<string | undefined> {
  const driver = cluster.applicationAt('n1')
  const computer = cluster.computerOf(driver)
  let outcome: string | undefined
  void call(createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })).then(
    () => (outcome = 'done'),
    (error: Error) => (outcome = error.message),
  )
  await cluster.run(10_000)
  return outcome
}

const levelOf = (cluster: TestCluster): number | undefined => cluster.nodes[0]?.status().level

test('an upgraded cluster activates its version by itself', async () => {
  expect(levelOf(await upgraded(false))).toBe(LEVEL)
})

test('with manual activation, an upgraded cluster keeps its level until an operator activates the version', async () => {
  const cluster = await upgraded(true)
  expect(levelOf(cluster)).toBe(LOWEST_LEVEL)
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion())).toBe('done')
  expect(levelOf(cluster)).toBe(LEVEL)
})

test('the log gets the lowest level even with manual activation, because members of 0.5.0 learn it there', async () => {
  const reviews = vi.spyOn(Groups.prototype, 'reviewMeta')
  onTestFinished(() => reviews.mockRestore())
  await upgraded(true)
  const replicas = [...new Set(reviews.mock.contexts as Groups[])].map(({ meta }) => meta && appliedLevel(meta))
  expect(replicas).toEqual(NAMES.map(() => LOWEST_LEVEL))
})

test('an operator can activate a version without a member that is down, but only by naming it', async () => {
  const cluster = await upgraded(true)
  const without = (troupe: Troupe) => troupe.cluster.activateVersion({ without: 'n3' })
  expect(await outcomeOf(cluster, without)).toContain('n3 is up, so its version counts')
  cluster.crash('n3')
  await cluster.run(10_000)
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion())).toContain(
    '`troupe activate --without n3`',
  )
  expect(levelOf(cluster)).toBe(LOWEST_LEVEL)
  expect(await outcomeOf(cluster, without)).toBe('done')
  expect(levelOf(cluster)).toBe(LEVEL)
})

test('a new cluster with manual activation does not wait for an operator', async () => {
  const cluster = new TestCluster(NAMES, 2, { settings: { holdsLevel: true } })
  await cluster.run(10_000)
  expect(levelOf(cluster)).toBe(LEVEL)
})

test('a member that returns with an empty directory is replaced before the activation', { tags: 'long' }, async () => {
  const cluster = await upgraded(true)
  cluster.crash('n3')
  const returned = cluster.join('n3', 'n1', 'a new directory')
  await cluster.run(10_000)
  expect([returned.isFounded, levelOf(cluster)]).toEqual([true, LOWEST_LEVEL])
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion())).toBe('done')
  expect(levelOf(cluster)).toBe(LEVEL)
})

test.each(NAMES)('a new cluster uses its version although %s stops as soon as the cluster is founded', async (lost) => {
  const isFounded = new Set<string>()
  const cluster = new TestCluster(NAMES, 2, {
    manifest: (node) => ({
      read: () => undefined,
      replace: (bytes, done) => {
        if (decodeManifest(bytes).membership.founded) isFounded.add(node)
        done(undefined)
      },
    }),
  })
  while (isFounded.size < NAMES.length) expect(cluster.queue.step(10_000)).toBe(true)
  cluster.crash(lost)
  await cluster.run(10_000)
  const others = cluster.nodes.filter(({ settings }) => settings.node !== lost)
  expect(others.map((node) => node.status().level)).toEqual([LEVEL, LEVEL])
})
