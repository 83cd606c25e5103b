import { afterEach, expect, test, vi } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue } from '../../src/entry/index.ts'
import type { Group } from '../../src/native/engine/cluster/group/group.ts'
import { BALANCE_LIMITS } from '../../src/native/engine/cluster/member/balancer.ts'
import { examineDirectory, giveUpDamage } from '../../src/native/engine/cluster/rescue/repair-directory.ts'
import { withParity } from '../../src/native/engine/host/snapshot/parity.ts'
import { damagedBlock } from '../../src/native/engine/records/cold-store.ts'
import type { VirtualDisk } from '../../src/testing/simulation/world/disk.ts'
import { catchUp } from '../workload/runner/catch-up.ts'
import { Scene, type SceneOptions } from './scene.ts'

const texts = defineMap<string>('texts')
const hot = defineMap<string>('hot')
const queue = defineQueue<string>('large')
const KEYS = 120
const ALONE = 'n1' as NodeId
let scene: Scene
let troupe: Troupe
let model: Map<string, string>

afterEach(() => scene.close())

function groupOf(node: NodeId, id = 1 as GroupId): Group {
  return required(scene.cluster.roster.site(node).running?.node.groups.get(id), 'a running replica')
}

function bytesOf(node: NodeId, prefix: 'snapshot-1-' | 'blocks-'): number {
  return scene.cluster.storageOf(node).bytesOf((name) => name.startsWith(prefix))
}

/** Writes new values of a kilobyte to the first keys. */
async function write(keys: number): Promise<void> {
  const writes = Array.from({ length: keys }, (_, at) => {
    const value = `${at} at ${scene.now}`.padEnd(1000, '.')
    model.set(`k${at}`, value)
    return troupe.map(texts).set(`k${at}`, value)
  })
  await scene.settled(Promise.all(writes))
}

/** Moves all data of the running nodes to their cold files. */
function evict(): void {
  for (const node of scene.cluster.nodes.filter((node) => scene.cluster.isRunning(node)))
    for (let turn = 0; turn < 3; turn++) groupOf(node).machine.evict(Number.POSITIVE_INFINITY, true)
}

/** Starts nodes whose map is in a snapshot, and still in memory. */
async function beginWarm(options: SceneOptions = {}): Promise<void> {
  scene = await Scene.begin({ nodes: 1, logBytes: 64 * 1024, ...options })
  troupe = scene.application().troupe
  model = new Map()
  await write(KEYS)
  await scene.pass(3000)
}

/** Overwrites a key of another map, until snapshots are due. */
async function churn(): Promise<void> {
  await scene.settled(Promise.all(Array.from({ length: 150 }, () => troupe.map(hot).set('k', 'x'.repeat(1000)))))
}

/** Lets the running nodes write snapshots that refer to cold blocks. */
async function renew(): Promise<void> {
  evict()
  await churn()
  await scene.pass(3000)
}

/** Starts nodes with a snapshot that refers to cold blocks, and later entries. */
async function begin(options: SceneOptions = {}): Promise<void> {
  await beginWarm(options)
  await renew()
  await write(2)
  for (const node of scene.cluster.nodes) expectImage(node)
}

function expectImage(node: NodeId): void {
  expect(bytesOf(node, 'snapshot-1-')).toBeLessThan((KEYS * 1000) / 4)
}

/** Cuts the power of a node, and changes its disk. */
async function stop(node: NodeId, change: (disk: VirtualDisk) => unknown = () => {}): Promise<void> {
  scene.cluster.crash(node)
  await scene.cluster.storageOf(node).whileStopped(async (disk) => change(disk))
}

async function start(node: NodeId): Promise<void> {
  scene.cluster.restart(node)
  await scene.pass(4000)
}

/** Stops a node, and damages its disk. */
async function damage(node: NodeId, change: (disk: VirtualDisk) => unknown): Promise<void> {
  await stop(node, change)
  // This damages nothing more, but tells the checks of the simulation.
  scene.cluster.damageDisk(node, () => false)
}

async function expectData(nodes?: readonly NodeId[]): Promise<void> {
  const map = scene.application(nodes).troupe.map(texts)
  const found = new Map<string, string>()
  const read = async (): Promise<void> => {
    for await (const { key, value } of map.scan()) found.set(key, value)
  }
  await scene.settled(read())
  expect(found).toEqual(model)
  scene.cluster.checkDigests()
  await scene.pass(1)
}

function largest(disk: VirtualDisk, prefix = 'blocks-'): string {
  const names = disk.list().filter((name) => name.startsWith(prefix))
  return names.sort((a, b) => disk.open(b).size - disk.open(a).size)[0] ?? ''
}

const flipBlock = (disk: VirtualDisk): void => disk.flip(largest(disk), 100)

const DAMAGES: readonly (readonly [string, (disk: VirtualDisk) => void])[] = [
  ['a cold file is damaged', flipBlock],
  ['a cold file is missing', (disk) => disk.remove(largest(disk))],
  ['a cold file is cut', (disk) => disk.open(largest(disk)).truncate(1000)],
  ['the snapshot is damaged', (disk) => disk.flip(largest(disk, 'snapshot-1-'), 2000)],
]

test('a snapshot of a cold map writes none of its cold values again, and the node starts from it after each power failure', async () => {
  await begin()
  const blockBytes = bytesOf(ALONE, 'blocks-')
  for (let round = 0; round < 3; round++) {
    await stop(ALONE)
    await start(ALONE)
    await expectData()
    await churn()
    await scene.pass(3000)
    // The slab that has taken the last writes is in memory.
    expect(bytesOf(ALONE, 'snapshot-1-')).toBeLessThanOrEqual(withParity(65_536 + 10_000))
    expect(bytesOf(ALONE, 'blocks-')).toBeLessThanOrEqual(blockBytes)
  }
  expect(scene.cluster.coverage.counts()['image-loaded']).toBe(3)
})

test('a node loses nothing if its power fails while it starts from cold blocks', async () => {
  await begin()
  const { cluster } = scene
  await stop(ALONE)
  cluster.backUp(ALONE)
  for (let steps = 1, isLoaded = false; !isLoaded; steps += 7) {
    let left = steps
    cluster.onStep = (node) => {
      if (node !== undefined && --left === 0) cluster.crash(node)
    }
    cluster.restore(ALONE)
    await scene.until(
      scene.now + 4000,
      () => left <= 0 || (cluster.isRunning(ALONE) && groupOf(ALONE).applied.index > 0),
    )
    cluster.onStep = () => {}
    isLoaded = left > 0
    cluster.crash(ALONE)
    await start(ALONE)
    await expectData()
    cluster.crash(ALONE)
  }
  expect(scene.cluster.coverage.counts()['image-loaded']).toBeGreaterThan(0)
})

test('a node loses nothing if its power fails at any step of replacing a snapshot, while new blocks take free room', async () => {
  for (let steps = 1, isWritten = false; !isWritten; steps++) {
    await begin()
    const { cluster } = scene
    await write(KEYS)
    evict()
    let left = steps
    cluster.onStep = (node) => {
      if (node !== undefined && --left === 0) cluster.crash(node)
    }
    await scene.until(scene.now + 2000, () => left <= 0)
    cluster.onStep = () => {}
    isWritten = left > 0
    if (isWritten) {
      await write(40)
      evict()
      cluster.storageOf(ALONE).writeBack()
      cluster.crash(ALONE)
    }
    await start(ALONE)
    await expectData()
    expect(cluster.storageOf(ALONE).files.filter((name) => name.endsWith('.partial'))).toEqual([])
    scene.close()
  }
})

test('large payloads from before and after a snapshot with cold blocks are whole after a power failure', async () => {
  await beginWarm()
  const payloads = ['a', 'b'].map((letter) => letter.repeat(1500))
  await scene.settled(troupe.queue(queue).send(payloads[0] ?? ''))
  await renew()
  await scene.settled(troupe.queue(queue).send(payloads[1] ?? ''))
  await stop(ALONE)
  await start(ALONE)
  const received: string[] = []
  scene
    .application()
    .troupe.queue(queue)
    .work(({ value }) => void received.push(value))
  await scene.pass(3000)
  expect(received.sort()).toEqual(payloads)
})

test('the disk of a node does not grow while its cold map is overwritten', async () => {
  await begin()
  const sizes: number[] = []
  for (let round = 0; round < 12; round++) {
    await write(KEYS)
    evict()
    await scene.pass(2500)
    sizes.push(scene.cluster.storageOf(ALONE).bytes)
  }
  expect(Math.max(...sizes.slice(6))).toBeLessThan(1.2 * Math.max(...sizes.slice(0, 6)))
})

test('an idle node frees the blocks of a cleared map, although those of another map lie behind them', async () => {
  await beginWarm({ diskBytes: 4_000_000 })
  await write(800)
  await renew()
  await scene.settled(troupe.map(hot).set('last', 'y'.repeat(60_000)))
  await renew()
  expect(bytesOf(ALONE, 'blocks-')).toBeGreaterThan(800_000)
  await scene.settled(troupe.map(texts).clear())
  model.clear()
  await scene.pass(30_000)
  expect(bytesOf(ALONE, 'blocks-')).toBeLessThan(100_000)
  await stop(ALONE)
  await start(ALONE)
  await expectData()
  expect((await scene.settled(troupe.map(hot).get('last')))?.value).toBe('y'.repeat(60_000))
})

test('an idle node replaces its snapshot by a small one once the map has left the memory', async () => {
  await beginWarm({ diskBytes: 4_000_000 })
  await write(800)
  await scene.pass(30_000)
  expect(bytesOf(ALONE, 'snapshot-1-')).toBeGreaterThan(800_000)
  evict()
  await scene.pass(30_000)
  expect(bytesOf(ALONE, 'snapshot-1-')).toBeLessThan(100_000)
})

test('a node whose disk another program keeps full starts from its cold blocks, and frees them when their map is cleared', async () => {
  await beginWarm({ diskBytes: 4_000_000 })
  await write(800)
  await renew()
  scene.cluster.storageOf(ALONE).crowd()
  await stop(ALONE)
  await start(ALONE)
  await expectData()
  await scene.settled(troupe.map(texts).clear())
  await scene.pass(30_000)
  expect(bytesOf(ALONE, 'blocks-')).toBeLessThan(100_000)
})

test('a follower that is too far behind gets the cold blocks with the snapshot, also if its connection breaks on the way', async () => {
  await begin({ nodes: 3, delayMs: 20 })
  const [node] = scene.followers as [NodeId]
  await stop(node)
  await write(1500)
  await renew()
  expect(bytesOf(scene.leader, 'snapshot-1-')).toBeLessThan(200_000)
  scene.cluster.restart(node)
  const partialBytes = (): number => scene.cluster.storageOf(node).bytesOf((name) => name.endsWith('.partial'))
  await scene.until(scene.now + 5000, () => partialBytes() > 0)
  scene.split([node])
  await scene.pass(5000)
  expect(partialBytes()).toBeGreaterThan(0)
  scene.split([node], false)
  await scene.pass(10_000)
  expect(groupOf(node).applied).toEqual(groupOf(scene.leader).applied)
  await stop(node)
  await start(node)
  await expectData()
})

test('nodes whose snapshots are ahead of all that they know to be committed elect a leader, and agree', async () => {
  await begin({ nodes: 3 })
  for (const node of scene.cluster.nodes) await stop(node)
  for (const node of scene.cluster.nodes) await start(node)
  await write(5)
  await scene.pass(500)
  await expectData()
  expect(scene.cluster.coverage.counts()['image-loaded']).toBeGreaterThan(0)
})

test('a node that starts with an old copy of its directory uses the blocks in it, and catches up', async () => {
  await begin({ nodes: 3 })
  const { cluster } = scene
  const [node] = scene.followers as [NodeId]
  await stop(node)
  cluster.backUp(node)
  await start(node)
  await write(5)
  await stop(node)
  cluster.restore(node)
  await scene.pass(4000)
  await expectData()
  expect(groupOf(node).applied).toEqual(groupOf(scene.leader).applied)
})

test.each(DAMAGES)(
  'the other nodes repair a replica within two minutes, and no node stops, if %s',
  async (_, change) => {
    await begin({ nodes: 3 })
    const [node] = scene.followers as [NodeId]
    await damage(node, change)
    await start(node)
    await scene.pass(120_000)
    expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
    expect(groupOf(node).machine.digest()).toBe(groupOf(scene.leader).machine.digest())
    await stop(node, async (disk) => expect((await examineDirectory({ disk, salt: 1 })).lost).toEqual([]))
  },
)

test.each<[string, () => Promise<unknown>]>([
  ['a read', () => expectData()],
  ['a write', () => write(KEYS)],
])(
  '%s that meets a damaged block on the leader succeeds on the next leader, which repairs the old one',
  async (_, call) => {
    await begin({ nodes: 3 })
    const { cluster, leader } = scene
    damageBlocks(leader)
    await call()
    await scene.pass(10_000)
    expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
    expect(cluster.coverage.counts()['disk-failed']).toBe(0)
    await expectData()
  },
)

/** Damages the cold files of a running node. */
function damageBlocks(node: NodeId): void {
  scene.cluster.roster.site(node).isRestored = true
  scene.cluster.damage(node, (name) => name.startsWith('blocks-'))
}

test('the checks of the simulation report a damaged block that its node has not found, and do not repair it', async () => {
  await begin({ nodes: 3 })
  const { cluster } = scene
  const [node] = scene.followers as [NodeId]
  damageBlocks(node)
  expect(cluster.hasHiddenDamage).toBe(true)
  cluster.checkDigests()
  expect(cluster.failure).toMatchObject({ code: 'DISK_FAILED' })
  expect(groupOf(node).failure).toBeUndefined()
  cluster.failure = undefined
})

test('the end of a simulated run waits until a node has found a damaged block that no call reads', async () => {
  await begin({ nodes: 3 })
  const { cluster } = scene
  const [node] = scene.followers as [NodeId]
  await damage(node, flipBlock)
  await start(node)
  expect(cluster.hasHiddenDamage).toBe(true)
  await catchUp(cluster, cluster.nodes)
  expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
  await expectData()
})

test('a replica frees its old blocks after the comparison of states has found a damaged one', async () => {
  await begin({ nodes: 3, compareMs: 20_000 })
  const [node] = scene.followers as [NodeId]
  damageBlocks(node)
  await scene.pass(20_000)
  expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
  expect(bytesOf(node, 'blocks-')).toBe(0)
})

test('a leader that meets a damaged block in its search for the middle of a range is repaired, and its node goes on', async () => {
  const balance = { ...BALANCE_LIMITS, periodMs: 1000 }
  await beginWarm({ nodes: 3, balance })
  const ranged = troupe.map(defineMap<string>('ranged', { sharding: 'range' }))
  await scene.settled(ranged.set('large', 'y'.repeat(60_000)))
  await scene.pass(3000)
  const id = 2 as GroupId
  const node = required(
    scene.cluster.nodes.find((one) => groupOf(one, id).isLeader),
    'a leader',
  )
  for (let turn = 0; turn < 3; turn++) groupOf(node, id).machine.evict(Number.POSITIVE_INFINITY, true)
  await scene.settled(Promise.all(Array.from({ length: 150 }, () => ranged.set('z', 'x'.repeat(1000)))))
  await scene.pass(3000)
  // This frees the copy of the last value that was read.
  groupOf(node, id).machine.evict(1)
  damageBlocks(node)
  balance.largeBytes = 50_000
  await scene.pass(10_000)
  expect(scene.cluster.coverage.counts()['disk-failed']).toBe(0)
  expect(scene.events).toContainEqual({ type: 'repaired', group: id })
})

test('a replica that meets a damaged block when its snapshot ends is repaired, and its node goes on', async () => {
  await begin({ nodes: 3 })
  const [node] = scene.followers as [NodeId]
  const { machine } = groupOf(node)
  const freeze = machine.freeze.bind(machine)
  machine.freeze = () => ({
    ...freeze(),
    release() {
      throw damagedBlock('blocks-0', 0)
    },
  })
  scene.cluster.roster.site(node).isRestored = true
  await renew()
  await scene.pass(10_000)
  expect(scene.cluster.coverage.counts()['disk-failed']).toBe(0)
  expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
})

test('a damaged leader gives way, also if it meets the damage again when it frees its copy for a backup', async () => {
  await begin({ nodes: 3 })
  const group = groupOf(scene.leader)
  const damage = damagedBlock('blocks-0', 0)
  vi.spyOn(required(group.shard(0), 'a shard').copies, 'abandon').mockImplementationOnce(() => {
    throw damage
  })
  scene.cluster.roster.site(scene.leader).isRestored = true
  group.fail('its snapshot cannot be read', damage)
  await scene.pass(10_000)
  expect(scene.events).toContainEqual({ type: 'repaired', group: 1 })
  await expectData()
})

test('the data of the cluster itself stays in memory, because the whole node reads it', async () => {
  scene = await Scene.begin({ nodes: 1, shards: 64 })
  for (let turn = 0; turn < 3; turn++) groupOf(ALONE, META_GROUP).machine.evict(Number.POSITIVE_INFINITY, true)
  expect(bytesOf(ALONE, 'blocks-')).toBe(0)
})

test('a single node refuses to read a damaged value, and names its key', async () => {
  await begin()
  await damage(ALONE, flipBlock)
  await start(ALONE)
  await expect(expectData()).rejects.toMatchObject({
    code: 'DATA_DAMAGED',
    message: expect.stringMatching(/the key 'k\d+' of the map 'texts'/),
  })
  expect(scene.cluster.isRunning(ALONE)).toBe(true)
})

test.each(DAMAGES)(
  '`repair` names the damaged shard, changes nothing, and can give the damage up, if %s',
  async (_, change) => {
    await begin()
    await stop(ALONE, async (disk) => {
      expect((await examineDirectory({ disk, salt: 1 })).lost).toEqual([])
      change(disk)
      const { sizes } = disk
      expect((await examineDirectory({ disk, salt: 1 })).lost).toMatchObject([{ shard: 0 }])
      expect(disk.sizes).toEqual(sizes)
      await giveUpDamage({ disk, salt: 1 })
      expect((await examineDirectory({ disk, salt: 1 })).lost).toEqual([])
    })
  },
)

test('a single node that refuses to start without its snapshot keeps the blocks, so that a copy of the file helps', async () => {
  await begin()
  let name = ''
  await stop(ALONE, (disk) => {
    name = largest(disk, 'snapshot-1-')
    disk.rename(name, 'elsewhere')
  })
  const opened = scene.cluster.storageOf(ALONE).open(ALONE, scene.application().computer, () => {})
  await expect(scene.settled(opened)).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  await scene.cluster.storageOf(ALONE).whileStopped(async (disk) => disk.rename('elsewhere', name))
  await start(ALONE)
  await expectData()
})

test('a node that an operator has made a cluster of its own starts from its cold blocks', async () => {
  await begin({ nodes: 3 })
  await scene.pass(500)
  const [node] = scene.followers as [NodeId]
  for (const each of scene.cluster.nodes) await stop(each)
  await scene.cluster.recover(node)
  await start(node)
  await expectData([node])
  expect(scene.cluster.coverage.counts()['image-loaded']).toBeGreaterThan(0)
})
