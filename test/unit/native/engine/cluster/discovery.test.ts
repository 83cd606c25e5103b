import { expect, onTestFinished, test, vi } from 'vitest'
import { TroupeError } from '../../../../../src/base/error.ts'
import { replaceDamagedManifest } from '../../../../../src/native/engine/cluster/node/join/manifest.ts'
import type { ManifestStore } from '../../../../../src/native/engine/cluster/node/shared/ports.ts'
import type { Network } from '../../../../../src/native/engine/host/port.ts'
import { NameWatch } from '../../../../../src/platform/network/name-watch.ts'
import { TestCluster } from './cluster.ts'

const NAMES = ['n1', 'n2', 'n3']

test('three founders that start at once behind one name, and at first find only themselves, form exactly one cluster', async () => {
  let published: readonly string[] = []
  const dialled = new Map<string, readonly string[]>()
  const network = (node: string, simulated: Network): Network => {
    const dial = simulated.dial.bind(simulated)
    const watch = new NameWatch(
      (addresses) => {
        dialled.set(node, addresses)
        dial(addresses)
      },
      async (host) => (host !== 'troupe' ? [host] : published.includes(node) ? published : [node]),
      1,
    )
    onTestFinished(() => watch.close())
    return Object.assign(simulated, { dial: (addresses: readonly string[]) => watch.dial(addresses) })
  }
  const cluster = new TestCluster(NAMES, 4, { network, settings: { join: ['troupe:7400'], founders: 3 } })
  const publish = async (nodes: readonly string[]): Promise<void> => {
    published = nodes
    const counts = () => nodes.map((node) => dialled.get(node)?.length)
    await vi.waitFor(() => expect(counts()).toEqual(nodes.map(() => nodes.length)), { timeout: 60_000 })
    await cluster.run(30_000)
  }
  const foundings = () => cluster.events.flatMap((event) => (event.type === 'founded' ? [event.members] : []))

  await cluster.run(30_000)
  expect(foundings()).toEqual([])
  await publish(['n1', 'n2'])
  expect(cluster.events).toContainEqual({ type: 'connected', node: 'n2' })
  expect(foundings()).toEqual([])
  await publish(NAMES)
  expect(foundings()).toEqual([NAMES, NAMES, NAMES])

  void cluster.applicationAt('n1').maps.set('m', 'key', Uint8Array.of(7), {})
  await cluster.run(1000)
  const reads = NAMES.map((node) => cluster.applicationAt(node).maps.get('m', 'key', {}))
  await cluster.run(1000)
  expect((await Promise.all(reads)).map((found) => found?.value?.[0])).toEqual([7, 7, 7])
})

const addressesOf = (nodes: readonly string[]) => nodes.map((node) => `${node}:7400`)

/** Counts the nodes that have the same founders as the first node with a cluster. */
async function sizeOfCluster(cluster: TestCluster): Promise<number> {
  await cluster.run(12_000)
  const foundings = cluster.events.flatMap((event) => (event.type === 'founded' ? event.members.join() : []))
  return foundings.filter((founders) => founders === foundings[0]).length
}

test.each([[['n4', 'n5', 'n6']], [['a', 'm', 'z']]])(
  'six nodes whose `join` names only three of them form one cluster, if the others are %j',
  async (others) => {
    const settings = { join: addressesOf(NAMES), founders: 3 }
    expect(await sizeOfCluster(new TestCluster([...others, ...NAMES], 1, { settings }))).toBe(6)
  },
)

test.each([undefined, 3])(
  'if one node may found the cluster alone, the others join it, although their `founders` is %s',
  async (founders) => {
    const settingsOf = (node: string) => ({ founders: node === 'n2' ? 1 : founders })
    const cluster = new TestCluster([...NAMES, 'n4'], 1, { settingsOf })
    expect(await sizeOfCluster(cluster)).toBe(4)
  },
)

/** A manifest that outlives its node. */
function manifestFile(): ManifestStore {
  let stored: Uint8Array | undefined
  return {
    read: () => stored,
    replace: (bytes, done) => {
      stored = bytes
      done(undefined)
    },
  }
}

const reasonsIn = ({ events }: TestCluster) =>
  events.flatMap((event) => (event.type === 'unfounded' ? event.reason : []))

test('nodes that have met a cluster found none after a restart either, and say why', async () => {
  const files = new Map(['n1', 'n2', 'n3', 'n4'].map((node) => [node, manifestFile()]))
  const manifest = (node: string) => files.get(node) as ManifestStore
  const first = new TestCluster(NAMES, 1, { manifest })
  await first.run(3000)
  // The others refuse a member whose directory was emptied.
  for (const node of NAMES.slice(1)) first.crash(node)
  files.set('n2', manifestFile())
  first.join('n2', 'n1', 'a new directory', 3)
  await first.run(1000)

  files.set('n3', manifestFile())
  const second = new TestCluster(['n2', 'n3', 'n4'], 1, { manifest })
  await second.run(20_000)
  expect(second.nodes.filter(({ isFounded }) => isFounded)).toEqual([])
  expect(reasonsIn(second)).toEqual([
    expect.stringMatching(/it has met one.*empty this node's data directory/),
    ...Array(2).fill(expect.stringContaining('n2 has met one')),
  ])
})

test('a node whose fellow founders do not start names the nodes that it has met', async () => {
  const cluster = new TestCluster(['n1', 'n2'], 1, { settings: { join: NAMES.map((node) => `${node}:7400`) } })
  await cluster.run(20_000)
  expect(reasonsIn(cluster)[0]).toContain('a new one needs 3 nodes, and only n1, n2 have met')
})

test('a node without data takes part in the founding, although its manifest was damaged', async () => {
  const file = manifestFile()
  const read = () => {
    throw new TroupeError('DATA_DAMAGED', 'the file is damaged')
  }
  expect(await replaceDamagedManifest({ ...file, read }, true)).toBeDefined()
  const cluster = new TestCluster(NAMES, 1, { manifest: (node) => (node === 'n1' ? file : manifestFile()) })
  await cluster.run(3000)
  expect(cluster.nodes.map(({ isFounded }) => isFounded)).toEqual([true, true, true])
})
