import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { type ClusterStatus, defineMap, defineQueue, type Troupe } from '../../src/entry/index.ts'
import { zoneProblems } from '../../src/tool/server/diagnosis/zones.ts'
import { sizeOf } from '../campaign.ts'
import { Scene, type SceneOptions } from './scene.ts'

const NODES = sizeOf('zone-loss', 6)
const hashed = defineMap<number>('hashed')
const ranged = defineMap<number>('ranged', { sharding: 'range' })
const registers = defineMap<number>('registers', { consensus: 'paxos' })
const eventual = defineMap<number>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })
const jobs = defineQueue<number>('jobs')

let scene: Scene
afterEach(() => scene.close())

/** Starts a node for each letter, which is its zone; `-` stands for none. */
async function begin(letters: string, options: SceneOptions = {}): Promise<Troupe> {
  const zones = Array.from(letters, (letter) => (letter === '-' ? undefined : letter))
  scene = await Scene.begin({ nodes: zones.length, shards: 6, zones, ...options })
  return scene.application().troupe
}

const nodesIn = (zone: string) => scene.cluster.roster.present.filter((site) => site.zone === zone).map(({ id }) => id)
const running = () => scene.cluster.roster.present.flatMap((site) => site.running?.node ?? [])
const status = (): ClusterStatus => required(running()[0], 'a running node').status()
const problems = () => zoneProblems(status()).map(({ code, message }) => `${code} ${message}`)

/** The zones of each group's voters, as its leader sees them, such as `abc`. The meta group comes first. */
function spreads(): readonly string[] {
  const led = running().flatMap(({ groups }) => [...groups.values()].filter(({ isLeader }) => isLeader))
  const zonesOf = (nodes: readonly NodeId[]) => nodes.map((node) => scene.cluster.roster.site(node).zone ?? '-')
  return led
    .sort((one, other) => one.id - other.id)
    .map(({ core }) => zonesOf(core.configuration.incoming).sort().join(''))
}

const shardSpreads = () => [...new Set(spreads().slice(1))].sort()

async function expectEventually(isSo: () => boolean): Promise<void> {
  for (let left = 120; left > 0 && !isSo(); left--) await scene.pass(500)
  expect(isSo(), `${spreads().join()}: ${problems().join()}`).toBe(true)
}

const isSpread = () => problems().length === 0 && shardSpreads().join() === 'abc'

/** Starts a node again, which then names this zone. */
async function relabel(node: string, zone: string | undefined): Promise<void> {
  scene.cluster.roster.site(node as NodeId).zone = zone
  await scene.restart(node as NodeId, 100)
}

function join(zone: string): NodeId {
  const node = scene.cluster.roster.add()
  scene.cluster.roster.site(node).zone = zone
  return node
}

/** Notes the voters of each shard that has ever had two of them in one zone, from now on. */
function watchCrowding(): ReadonlySet<string> {
  const crowded = new Set<string>()
  scene.cluster.onEvent = (event) => {
    if (event.type !== 'raft' || event.event.type !== 'reconfigured') return
    for (const spread of shardSpreads()) if (spread !== 'abc') crowded.add(spread)
  }
  return crowded
}

/** Writes to each kind of data, and remembers the acknowledged writes. */
class Writes {
  readonly #numbers: number[] = []
  #next = 0

  async add(troupe: Troupe, count: number): Promise<void> {
    const write = async (at: number): Promise<void> => {
      const key = `${at % 2 === 0 ? 'a' : 'z'}${at}`
      await Promise.all([
        troupe.map(hashed).set(key, at),
        troupe.map(ranged).set(key, at),
        troupe.map(registers).set(key, at),
        troupe.map(eventual).set(key, at),
        troupe.queue(jobs).send(at, { key }),
      ])
      this.#numbers.push(at)
    }
    await scene.settled(Promise.all(Array.from({ length: count }, () => write(this.#next++))))
  }

  /** Returns the values and the number of messages that the cluster has, and those that it should have. */
  async readAll(troupe: Troupe): Promise<readonly [found: unknown, written: unknown]> {
    const read = async (at: number) => {
      const key = `${at % 2 === 0 ? 'a' : 'z'}${at}`
      const maps = [troupe.map(hashed), troupe.map(ranged), troupe.map(registers), troupe.map(eventual)]
      return (await Promise.all(maps.map((map) => map.get(key)))).map((entry) => entry?.value)
    }
    const values = await scene.settled(Promise.all(this.#numbers.map(read)))
    const { waiting } = await scene.settled(troupe.queue(jobs).stats())
    return [
      { values, waiting },
      { values: this.#numbers.map((at) => [at, at, at, at]), waiting: this.#numbers.length },
    ]
  }
}

async function expectAll(writes: Writes, troupe: Troupe): Promise<void> {
  const [found, written] = await writes.readAll(troupe)
  expect(found).toEqual(written)
}

test('nodes in three zones lose a zone with its disks and no data, and later another one', async () => {
  const troupe = await begin('abc'.repeat(NODES).slice(0, NODES), { shards: 2 * NODES })
  const writes = new Writes()
  await writes.add(troupe, 10)
  await scene.settled(troupe.cluster.split(ranged, 'm'))
  await writes.add(troupe, 5 * NODES)
  expect([problems(), shardSpreads()]).toEqual([[], ['abc']])

  for (const node of nodesIn('a')) scene.cluster.crash(node)
  await scene.pass(3000)
  await expectAll(writes, troupe)
  await writes.add(troupe, 5 * NODES)

  for (const node of nodesIn('a')) {
    scene.cluster.replace(node)
    scene.cluster.restart(node)
  }
  await expectEventually(() => running().filter(({ isFounded }) => isFounded).length === NODES && isSpread())
  for (const node of nodesIn('b')) scene.cluster.crash(node)
  await scene.pass(3000)
  await expectAll(writes, troupe)
  await writes.add(troupe, 10)
})

test('the shards of a new cluster begin in three zones, so that none has to move', async () => {
  scene = Scene.unfounded({ nodes: 6, shards: 6, zones: 'aabbcc'.split('') })
  const moved = new Set<number>()
  scene.cluster.onEvent = (event) => {
    if (event.type === 'raft' && event.event.type === 'reconfigured') moved.add(event.group)
  }
  await scene.pass(5000)
  expect([shardSpreads(), spreads()[0]?.length, [...moved]]).toEqual([['abc'], 5, [0]])
})

test('a cluster whose zones differ in size survives the loss of the largest, and changes its members then', async () => {
  const troupe = await begin('aaaabc')
  const writes = new Writes()
  await writes.add(troupe, 10)
  expect([problems(), spreads()[0]]).toEqual([[], 'abc'])
  for (const node of nodesIn('a')) scene.cluster.crash(node)
  await scene.pass(3000)
  await expectAll(writes, troupe)
  const node = join('d')
  await expectEventually(() => status().members.some((member) => member.node === node && member.zone === 'd'))
})

test('a zone that is cut off keeps its replicas, and a shard that was created meanwhile gets one there later', async () => {
  const troupe = await begin('aabbcc')
  const before = spreads().slice(1)
  scene.split(nodesIn('c'))
  await scene.pass(12_000)
  const near = scene.application(nodesIn('a')).troupe
  await scene.settled(near.map(ranged).set('key', 1))
  expect(spreads().slice(1, -1)).toEqual(before)
  expect(problems()).toContainEqual(expect.stringMatching(/^ZONE_CRITICAL .* would stop 1 shard.* Start the nodes/))
  scene.split(nodesIn('c'), false)
  await expectEventually(isSpread)
  expect((await scene.settled(troupe.map(ranged).get('key')))?.value).toBe(1)
})

test('nodes in a new zone take the place of a zone that is gone for good', async () => {
  const troupe = await begin('aabbcc')
  const writes = new Writes()
  await writes.add(troupe, 10)
  const lost = nodesIn('a')
  for (const node of lost) scene.cluster.crash(node)
  join('d')
  await expectEventually(() => scene.cluster.roster.unfinished.length === 0)
  await scene.settled(troupe.cluster.removeNode(lost))
  await expectEventually(() => problems().length === 0 && shardSpreads().join() === 'bcd')
  expect(status().members.filter(({ zone }) => zone === 'a')).toEqual([])
  for (const node of nodesIn('b')) scene.cluster.crash(node)
  await scene.pass(3000)
  await expectAll(writes, troupe)
})

test('with `takeOverAfter`, the other zones take over the replicas of a lost zone until it returns', async () => {
  // The nodes of this seed take over after 12 s.
  await begin('aabbcc', { seed: 9 })
  for (const node of nodesIn('c')) scene.cluster.crash(node)
  await expectEventually(() => spreads().length === 7 && shardSpreads().every((spread) => /^a[ab]b$/.test(spread)))
  for (const node of nodesIn('c')) scene.cluster.restart(node)
  await expectEventually(isSpread)
  expect(problems()).toEqual([])
})

test('no shard has two votes in one zone while all nodes are exchanged for new ones', async () => {
  const troupe = await begin('abc')
  const writes = new Writes()
  await writes.add(troupe, 10)
  const crowded = watchCrowding()
  await scene.settled(troupe.cluster.changeMoves({ action: 'pause' }))
  for (const zone of 'cab') join(zone)
  await expectEventually(() => scene.cluster.roster.unfinished.length === 0)
  await scene.settled(troupe.cluster.changeMoves({ action: 'resume' }))
  await scene.settled(troupe.cluster.removeNode(['n1', 'n2', 'n3']))
  expect([...crowded]).toEqual([])
  expect(spreads()).toEqual(Array(8).fill('abc'))
  await expectAll(writes, scene.application(['n4', 'n5'] as NodeId[]).troupe)
})

test('the nodes of a running cluster get zones one by one, and one of them later gets another', async () => {
  const troupe = await begin('------')
  const writes = new Writes()
  await writes.add(troupe, 10)
  expect([status().criticalZones, problems()]).toEqual([undefined, []])
  await relabel('n1', 'a')
  expect(problems()).toEqual([expect.stringMatching(/^ZONE_MISSING n2, n3, n4, n5.* no zone/)])
  for (const [at, zone] of 'abbcc'.split('').entries()) await relabel(`n${at + 2}`, zone)
  await expectEventually(isSpread)
  await relabel('n3', 'a')
  await expectEventually(isSpread)
  for (const node of nodesIn('a')) scene.cluster.crash(node)
  await scene.pass(3000)
  await expectAll(writes, troupe)
})

test('the cluster remembers the zone of a node that is down, also after all others have restarted', async () => {
  await begin('abc')
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  scene.cluster.restart('n1' as NodeId)
  await scene.pass(1000)
  expect(status().members.map(({ zone }) => zone)).toEqual(['a', 'b', 'c'])
})

test('two zones get a warning, and the plan says that a node in a third one would end it', async () => {
  const troupe = await begin('aab')
  expect(problems()).toEqual([
    'ZONE_CRITICAL the loss of the zone a would stop 6 shards and changes of the members. The nodes are in 2 zones: spread them over at least 3.',
  ])
  const planned = (zone: string) => scene.settled(troupe.cluster.moves({ adding: ['n4'], zones: { n4: zone } }))
  expect((await planned('b')).criticalZones).not.toEqual([])
  const { moves, criticalZones } = await planned('c')
  expect([moves.map(({ to }) => to), criticalZones]).toEqual([Array(6).fill(['n4']), []])
  for (const [zones, code] of [
    [{ n9: 'c' }, 'NOT_FOUND'],
    [{ n1: 'a b' }, 'INVALID_ARGUMENT'],
    ['c', 'INVALID_ARGUMENT'],
  ])
    await expect(scene.settled(troupe.cluster.moves({ zones: zones as never }))).rejects.toMatchObject({ code })
  join('c')
  await expectEventually(isSpread)
})
