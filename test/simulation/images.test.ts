import { afterEach, expect, test, vi } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { TroupeError } from '../../src/base/error.ts'
import type { GroupId, NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue } from '../../src/index.ts'
import type { Group } from '../../src/native/engine/cluster/group/group.ts'
import { examineDirectory, giveUpDamage } from '../../src/native/engine/cluster/rescue/repair-directory.ts'
import { ImageFiles } from '../../src/native/engine/host/cold/image-files.ts'
import { ShardSet } from '../../src/native/engine/machine/shard/shard-set.ts'
import type { VirtualDisk } from '../../src/testing/simulation/world/disk.ts'
import { Scene, type SceneOptions } from './scene.ts'

const texts = defineMap<string>('texts')
const queue = defineQueue<string>('large')
const KEYS = 120
const ALONE = 'n1' as NodeId
let scene: Scene
let troupe: Troupe
let model: Map<string, string>

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

function groupOf(node: NodeId): Group {
  return required(scene.cluster.roster.site(node).running?.node.groups.get(1 as GroupId), 'a running replica')
}

function filesOf(node: NodeId, kind: 'image' | 'snapshot' | 'cold'): readonly string[] {
  return scene.cluster.storageOf(node).files.filter((name) => name.startsWith(kind === 'cold' ? kind : `${kind}-1-`))
}

function indexOf(node: NodeId, kind: 'image' | 'snapshot'): number {
  return Number(filesOf(node, kind).at(-1)?.split('-')[2])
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

/** Starts nodes with a snapshot, a later image, and still later entries. */
async function begin(options: SceneOptions = {}): Promise<void> {
  await beginWarm(options)
  evict()
  await write(3)
  await scene.pass(2000)
  await write(2)
  for (const node of scene.cluster.nodes) expect(indexOf(node, 'image')).toBeGreaterThan(indexOf(node, 'snapshot'))
}

/** Stops a node, whose operating system has written everything before. */
async function stop(node: NodeId, change: (disk: VirtualDisk) => unknown = () => {}): Promise<void> {
  const { cluster } = scene
  cluster.storageOf(node).writeBack()
  cluster.crash(node)
  await cluster.storageOf(node).whileStopped(async (disk) => change(disk))
}

/** Starts a node. Returns what it begins to load for the group with the map. */
async function start(node: NodeId): Promise<readonly string[]> {
  const begun = vi.spyOn(ShardSet.prototype, 'beginRestore')
  scene.cluster.restart(node)
  await scene.pass(4000)
  const { calls, contexts } = begun.mock
  const kinds = calls
    .filter((_, at) => (contexts[at] as ShardSet).shards.has(0))
    .map(([isImage]) => (isImage === true ? 'image' : 'snapshot'))
  begun.mockRestore()
  return kinds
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

function coldBytesOn(disk: VirtualDisk): number {
  const names = disk.list().filter((name) => /^(cold|image)-/.test(name))
  return names.reduce((bytes, name) => bytes + disk.open(name).size, 0)
}

function largestCold(disk: VirtualDisk): string {
  const names = disk.list().filter((name) => name.startsWith('cold-'))
  return names.sort((a, b) => disk.open(b).size - disk.open(a).size)[0] ?? ''
}

test('a node starts from its image again and again, executes the later entries, and writes no new image for that', async () => {
  await begin()
  const images = filesOf(ALONE, 'image')
  for (let round = 0; round < 3; round++) {
    await stop(ALONE)
    expect(await start(ALONE)).toEqual(['image'])
    await expectData()
    await write(1)
  }
  expect(filesOf(ALONE, 'image')).toEqual(images)
})

test('a group gets no image while its map is in memory, and gets one if the map leaves the memory while the group is idle', async () => {
  await beginWarm()
  await scene.pass(10_000)
  expect(filesOf(ALONE, 'image')).toEqual([])
  evict()
  await scene.pass(10_000)
  expect(filesOf(ALONE, 'image')).toHaveLength(1)
})

test.each<[string, (disk: VirtualDisk) => void]>([
  ['a cold file is damaged', (disk) => disk.flip(largestCold(disk), 100)],
  ['a cold file is missing', (disk) => disk.remove(largestCold(disk))],
  [
    'the image is cut',
    (disk) => disk.open(disk.list().find((name) => name.startsWith('image-1-')) ?? '').truncate(1000),
  ],
])('a node starts from its snapshot, and writes a new image, if %s', async (_, damage) => {
  await begin()
  await stop(ALONE, damage)
  expect(await start(ALONE)).toEqual(['snapshot'])
  expect(scene.cluster.coverage.counts()['image-discarded']).toBe(1)
  await expectData()
  evict()
  await write(1)
  await scene.pass(2000)
  await stop(ALONE)
  expect(await start(ALONE)).toEqual(['image'])
  await expectData()
})

test('a node that finds damage in the middle of its image loads its snapshot, and frees the blocks that it had loaded', async () => {
  await beginWarm()
  // Messages make the image longer than a turn of loading, and come after the maps in it.
  const messages = Array.from({ length: 1200 }, () => troupe.queue(queue).send('m'.repeat(150)))
  await scene.settled(Promise.all(messages))
  await write(KEYS * 5)
  await scene.pass(3000)
  evict()
  await write(1)
  await scene.pass(2000)
  const [image = ''] = filesOf(ALONE, 'image')
  await stop(ALONE, (disk) => disk.flip(image, Math.floor(disk.open(image).size / 2)))
  expect(await start(ALONE)).toEqual(['image', 'snapshot'])
  expect(scene.cluster.coverage.counts()['image-discarded']).toBe(1)
  await expectData()
  await stop(ALONE, (disk) => expect(coldBytesOn(disk)).toBe(0))
})

test('a node loses nothing, and keeps its image, if its power fails while it starts or loads the image', async () => {
  await begin()
  const { cluster } = scene
  await stop(ALONE)
  cluster.backUp(ALONE)
  for (let steps = 1, isLoaded = false; !isLoaded; steps += 7) {
    let left = steps
    cluster.onStep = (node) => void (node !== undefined && --left === 0 && cluster.crash(node))
    cluster.restore(ALONE)
    await scene.until(
      scene.now + 4000,
      () => left <= 0 || (cluster.isRunning(ALONE) && groupOf(ALONE).applied.index > 0),
    )
    cluster.onStep = () => {}
    isLoaded = left > 0
    cluster.crash(ALONE)
    expect(await start(ALONE)).toEqual(['image'])
    await expectData()
    cluster.crash(ALONE)
  }
})

test('a node loses nothing, and does not keep unfinished images, if its power fails at any step of writing an image', async () => {
  for (let steps = 1, isWritten = false; !isWritten; steps++) {
    await beginWarm()
    const { cluster } = scene
    evict()
    await write(1)
    let left = steps
    cluster.onStep = (node) => void (node !== undefined && --left === 0 && cluster.crash(node))
    await scene.until(scene.now + 2000, () => left <= 0)
    cluster.onStep = () => {}
    isWritten = left > 0
    await start(ALONE)
    await expectData()
    expect(filesOf(ALONE, 'image').filter((name) => name.endsWith('.partial'))).toEqual([])
    scene.close()
  }
})

test.each(['image', 'snapshot'])(
  'large payloads from before, between and after snapshot and image are whole after a power failure and a start from the %s',
  async (kind) => {
    await beginWarm({ logBytes: 256 * 1024 })
    const payloads = ['a', 'b', 'c'].map((letter) => letter.repeat(1500))
    await scene.settled(troupe.queue(queue).send(payloads[0] ?? ''))
    await write(KEYS)
    await write(KEYS)
    await scene.pass(3000)
    await scene.settled(troupe.queue(queue).send(payloads[1] ?? ''))
    evict()
    await scene.pass(2000)
    await scene.settled(troupe.queue(queue).send(payloads[2] ?? ''))
    expect(indexOf(ALONE, 'image')).toBeGreaterThan(indexOf(ALONE, 'snapshot'))
    scene.cluster.crash(ALONE)
    const storage = scene.cluster.storageOf(ALONE)
    if (kind === 'snapshot') await storage.whileStopped(async (disk) => disk.remove(largestCold(disk)))
    expect(await start(ALONE)).toEqual([kind])
    const received: string[] = []
    scene
      .application()
      .troupe.queue(queue)
      .work(({ value }) => void received.push(value))
    await scene.pass(3000)
    expect(received.sort()).toEqual(payloads)
  },
)

test('the image and the cold files of a map that was cleared leave the disk', async () => {
  await begin()
  await scene.settled(troupe.map(texts).clear())
  await scene.pass(3000)
  await stop(ALONE, (disk) => expect(coldBytesOn(disk)).toBe(0))
  model.clear()
  await start(ALONE)
  await expectData()
})

test('the disk of a node does not grow while its cold map is overwritten, and the node keeps one image', async () => {
  await begin()
  const sizes: number[] = []
  for (let round = 0; round < 12; round++) {
    await write(KEYS)
    evict()
    await scene.pass(2500)
    sizes.push(scene.cluster.storageOf(ALONE).bytes)
    expect(filesOf(ALONE, 'image')).toHaveLength(1)
  }
  expect(Math.max(...sizes.slice(6))).toBeLessThan(1.2 * Math.max(...sizes.slice(0, 6)))
})

test('a node whose disk is full gives up its image and its cold files, and starts from its snapshot', async () => {
  await begin()
  await stop(ALONE)
  scene.cluster.storageOf(ALONE).leaveRoom(0)
  expect(await start(ALONE)).toEqual(['snapshot'])
  await expectData()
})

test('a node that has stopped because its image left no room for a snapshot goes on after its next start', async () => {
  await beginWarm()
  await scene.settled(Promise.all(Array.from({ length: 1500 }, () => troupe.queue(queue).send('m'.repeat(50)))))
  await write(400)
  await scene.pass(3000)
  evict()
  await scene.pass(5000)
  scene.cluster.storageOf(ALONE).leaveRoom(875_000)
  for (let round = 0; round < 100 && scene.cluster.isRunning(ALONE); round++) {
    const writes = Array.from({ length: 20 }, () => troupe.map(texts).set('k0', 'x'.repeat(1000), { timeout: 500 }))
    await Promise.all([Promise.allSettled(writes), scene.pass(1000)])
  }
  expect(await start(ALONE)).toEqual(['snapshot'])
  expect(scene.cluster.isRunning(ALONE)).toBe(true)
})

test('a follower that starts from its image and is too far behind gets a snapshot, and deletes the image', async () => {
  await begin({ nodes: 3 })
  const [node] = scene.followers as [NodeId]
  await stop(node)
  for (let round = 0; round < 3; round++) {
    await write(KEYS)
    await scene.pass(2000)
  }
  expect(await start(node)).toEqual(['image', 'snapshot'])
  await expectData()
  await stop(node, (disk) => expect(coldBytesOn(disk)).toBe(0))
})

test('nodes whose images are ahead of all that they know to be committed elect a leader, and agree', async () => {
  await begin({ nodes: 3 })
  const [first, ...others] = scene.cluster.nodes as [NodeId, NodeId, NodeId]
  for (const node of scene.cluster.nodes) await stop(node)
  expect(await start(first)).toEqual(['image'])
  expect(groupOf(first).applied.index).toBeGreaterThan(groupOf(first).core.commit)
  for (const node of others) expect(await start(node)).toEqual(['image'])
  await write(5)
  await scene.pass(500)
  await expectData()
})

test('a node that starts with an old copy of its directory uses the image in it, and catches up', async () => {
  await begin({ nodes: 3 })
  const { cluster } = scene
  const [node] = scene.followers as [NodeId]
  await stop(node)
  cluster.backUp(node)
  await start(node)
  await write(5)
  await stop(node)
  cluster.restore(node)
  expect(await start(node)).toEqual(['image'])
  await expectData()
  expect(groupOf(node).applied).toEqual(groupOf(scene.leader).applied)
})

test('a replica that is replaced because its log is damaged deletes its image', async () => {
  await begin({ nodes: 3 })
  const [node] = scene.followers as [NodeId]
  const group = groupOf(node)
  group.contain(() => {
    throw new TroupeError('DATA_DAMAGED', 'the disk has damaged an entry')
  })
  await scene.until(scene.now + 5000, () => groupOf(node) !== group)
  expect(filesOf(node, 'image')).toEqual([])
  await scene.pass(5000)
  await expectData()
  await stop(node, (disk) => expect(coldBytesOn(disk)).toBe(0))
})

test('a node that an operator has made a cluster of its own starts from its image', async () => {
  await begin({ nodes: 3 })
  await scene.pass(500)
  const [node] = scene.followers as [NodeId]
  for (const each of scene.cluster.nodes) await stop(each)
  await scene.cluster.recover(node)
  expect(await start(node)).toEqual(['image'])
  await expectData([node])
})

test('`repair` gives nothing up for a damaged snapshot with an intact image, and the node soon writes the snapshot again', async () => {
  await begin()
  const [snapshot = ''] = filesOf(ALONE, 'snapshot')
  await stop(ALONE, async (disk) => {
    disk.flip(snapshot, 2000)
    const examined = await examineDirectory({ disk, salt: 1 })
    expect(examined).toMatchObject({ lost: [], covered: [{ shard: 0, file: snapshot }] })
    await giveUpDamage({ disk, salt: 1 })
  })
  expect(await start(ALONE)).toEqual(['image'])
  await expectData()
  await scene.pass(70_000)
  await stop(ALONE, async (disk) => {
    expect(await examineDirectory({ disk, salt: 1 })).toMatchObject({ lost: [], covered: [] })
  })
})

test('after an operator has given up a damaged snapshot, a node does not bring back its data from the image', async () => {
  await begin()
  const [snapshot = ''] = filesOf(ALONE, 'snapshot')
  await stop(ALONE, async (disk) => {
    disk.flip(snapshot, 2000)
    disk.flip(largestCold(disk), 100)
    expect(await examineDirectory({ disk, salt: 1 })).toMatchObject({ lost: [{ shard: 0 }] })
    await giveUpDamage({ disk, salt: 1 })
  })
  const storage = scene.cluster.storageOf(ALONE)
  const computer = scene.application().computer
  const { images } = await scene.settled(storage.open(ALONE, computer, () => {}))
  expect([images.find(1 as GroupId), filesOf(ALONE, 'image')]).toEqual([undefined, []])
})

test('an idle node writes its image again after it has closed the gaps of its cold files', async () => {
  const begun = vi.spyOn(ImageFiles.prototype, 'begin')
  await begin()
  required(begun.mock.contexts[0] as ImageFiles | undefined, 'the images of the node').compact()
  expect(filesOf(ALONE, 'image')).toEqual([])
  await scene.pass(10_000)
  await stop(ALONE)
  expect(await start(ALONE)).toEqual(['image'])
})
