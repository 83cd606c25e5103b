import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { NodeId } from '../../../../../src/base/identity.ts'
import type { MemberRequest } from '../../../../../src/native/engine/cluster/member/request.ts'
import { decodeManifest, type Manifest } from '../../../../../src/native/engine/cluster/node/join/manifest.ts'
import type { ManifestStore } from '../../../../../src/native/engine/cluster/node/shared/ports.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { readIntroduction, writeIntroduction } from '../../../../../src/native/engine/wire/introduction.ts'
import { FRAME } from '../../../../../src/native/format/wire/request.ts'
import { TestCluster } from './cluster.ts'

const snapshots = () => new MemorySnapshots()
const membersOf = (cluster: TestCluster, at: number) => cluster.nodes[at]?.status().members.map(({ node }) => node)

/** Sends a request to the leader of the meta group. */
function ask(cluster: TestCluster, request: MemberRequest): void {
  const leader = cluster.nodes.find(({ groups }) => groups.get(0 as never)?.isLeader === true)
  leader?.changeMembers(request)
}

/** Delays some manifests until `release`. `written` gets the last manifest of each node. */
function slowDisks(isSlow: (node: string, manifest: Manifest) => boolean, written = new Map<string, Manifest>()) {
  const held: (() => void)[] = []
  let isOver = false
  const manifest = (node: string): ManifestStore => ({
    read: () => undefined,
    replace: (bytes, done) => {
      written.set(node, decodeManifest(bytes))
      if (!isOver && isSlow(node, decodeManifest(bytes))) held.push(() => done(undefined))
      else done(undefined)
    },
  })
  const release = (): void => {
    isOver = true
    for (const done of held.splice(0)) done()
  }
  return { manifest, held, release }
}

/** Cuts a node off, or connects it again. */
function isolate(cluster: TestCluster, node: string, act: 'cut' | 'heal'): void {
  for (const { settings } of cluster.nodes) {
    if (settings.node === node) continue
    cluster.network[act](node as NodeId, settings.node)
    cluster.network[act](settings.node, node as NodeId)
  }
}

test.each([
  { change: 'other nodes have taken over replicas', leaves: false },
  { change: 'a member has left', leaves: true },
])(
  'a node that starts with an older copy of its directory recovers after $change',
  { tags: 'long' },
  async ({ leaves }) => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 8, { snapshots })
    await cluster.run(3000)
    isolate(cluster, 'n2', 'cut')
    cluster.join('n4', 'n3')
    isolate(cluster, 'n2', 'cut')
    await cluster.run(15_000)
    if (leaves) ask(cluster, { type: 'remove', node: 'n1', fewerCopies: false })
    await cluster.run(15_000)
    let isAccused = false
    cluster.network.onSend((from, to, frame) => {
      if (from !== 'n3' || to !== 'n2' || frame[0] !== FRAME.introduction || isAccused) return
      isAccused = true
      const honest = readIntroduction(new ByteReader(frame, 1))
      const writer = new ByteWriter()
      writer.u8(FRAME.introduction)
      writeIntroduction(writer, { ...honest, past: { ...honest.past, isReceiverOutdated: true } })
      cluster.network.send('n3' as NodeId, 'n2' as NodeId, writer.take())
    })
    isolate(cluster, 'n2', 'heal')
    await cluster.run(20_000)
    expect(isAccused).toBe(true)
    expect(cluster.nodes[1]?.status().members.map(({ state }) => state)).toEqual(
      leaves ? ['up', 'up', 'up'] : ['up', 'up', 'up', 'up'],
    )
    for (const { core } of cluster.nodes[1]?.groups.values() ?? []) expect(core.isRecovering).toBe(false)
  },
)

test('a node that was replaced while it ran does not join again', async () => {
  let isSlow = false
  const { manifest } = slowDisks(() => isSlow)
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4, { snapshots, manifest })
  await cluster.run(3000)
  cluster.join('n4', 'n1')
  await cluster.run(15_000)
  ask(cluster, { type: 'replace', node: 'n4' })
  await cluster.run(300)
  isSlow = true
  await cluster.run(10_000)
  expect(membersOf(cluster, 0)).toEqual(['n1', 'n2', 'n3'])
})

test('a node that gets a replica back before it has deleted it would still vote after a restart', {
  tags: 'long',
}, async () => {
  const written = new Map<string, Manifest>()
  const { manifest, held, release } = slowDisks((node, { left }) => node !== 'n4' && left.length > 0, written)
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4, { snapshots, manifest })
  await cluster.run(3000)
  cluster.join('n4', 'n1')
  await cluster.run(15_000)
  expect(held.length).toBeGreaterThan(0)
  ask(cluster, { type: 'remove', node: 'n4', fewerCopies: false })
  await cluster.run(15_000)
  release()
  await cluster.run(5000)
  for (const { groups, settings } of cluster.nodes.slice(0, 3)) {
    expect(groups.size).toBe(5)
    const { left = [], caughtUp = [] } = written.get(settings.node) ?? {}
    expect(left.filter((group) => !caughtUp.includes(group))).toEqual([])
  }
})

test('an application can remove the node to which it is connected', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3', 'n4'], 4, { snapshots })
  await cluster.run(3000)
  const driver = cluster.applicationAt('n4')
  let isDone = false
  const step = async (): Promise<void> => {
    const progress = await driver.nodes.change({ type: 'remove', node: 'n4', fewerCopies: false }, {})
    isDone = progress.isDone
  }
  for (let seconds = 0; seconds < 20 && !isDone; seconds++) {
    void step().catch(() => undefined)
    await cluster.run(1000)
  }
  expect(isDone).toBe(true)
})
