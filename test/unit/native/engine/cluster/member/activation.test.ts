import { expect, test } from 'vitest'
import { createTroupe } from '../../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../../src/api/runtime/troupe.ts'
import {
  decodeManifest,
  encodeManifest,
  NO_MANIFEST,
} from '../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'
import { LEVEL, LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { TestCluster } from '../cluster.ts'

const NAMES = ['n1', 'n2', 'n3']

/** Three nodes of this version, whose directories version 0.1.0 has written. */
async function upgraded(holdsLevel: boolean): Promise<TestCluster> {
  const founders = NAMES.map((node) => ({ node, directory: `directory of ${node}`, address: `${node}:7400` }))
  const membership = { founders, founded: true }
  const stored = encodeManifest({ ...NO_MANIFEST, level: LEVEL_0_2 - 1, membership, members: listOf(founders) })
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
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.removeNode('n3'))).toContain('run `troupe activate` first')
  expect(levelOf(cluster)).toBe(LEVEL_0_2 - 1)
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion())).toBe('done')
  expect(levelOf(cluster)).toBe(LEVEL)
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
  expect(levelOf(cluster)).toBe(LEVEL_0_2 - 1)
  expect(await outcomeOf(cluster, without)).toBe('done')
  expect(levelOf(cluster)).toBe(LEVEL)
})

test('a new cluster with manual activation does not wait for an operator', async () => {
  const cluster = new TestCluster(NAMES, 2, { settings: { holdsLevel: true } })
  await cluster.run(10_000)
  expect(levelOf(cluster)).toBe(LEVEL)
})

test('an operator can activate a version without a member that has returned with an empty directory', {
  tags: 'long',
}, async () => {
  const cluster = await upgraded(true)
  cluster.crash('n3')
  cluster.join('n3', 'n1', 'a new directory')
  await cluster.run(10_000)
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion())).toContain(
    '`troupe activate --without n3`',
  )
  expect(await outcomeOf(cluster, (troupe) => troupe.cluster.activateVersion({ without: 'n3' }))).toBe('done')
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
