/**
 * Counts the costs of a cluster that do not depend on the speed of a machine, as it grows. The campaign `capacity` prints
 * the figures of docs/reference/operate/capacity.md.
 */

import { expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import { FRAME } from '../../src/native/format/wire/request.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { Scene } from './scene.ts'

const SIZES = [3, 8, 16, 32, 64].filter((nodes) => nodes <= sizeOf('capacity', 8))
const SHARDS_PER_NODE = 4
const IDLE_SECONDS = 10
const IN_FLIGHT = 256
const VALUE = new Uint8Array(256)
const strong = defineMap<Uint8Array>('strong')
const eventual = defineMap<Uint8Array>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })

interface Costs {
  frames: number
  bytes: number
  syncs: number
  /** The pairs of nodes that have exchanged frames. */
  readonly pairs: Set<string>
  /** The bytes that each node has sent and received. */
  readonly traffic: Map<string, number>
}

const noCosts = (): Costs => ({ frames: 0, bytes: 0, syncs: 0, pairs: new Set(), traffic: new Map() })

/** Counts the frames between nodes, and the commits of their logs. On a disk, each commit is one sync. */
class Meter {
  #costs = noCosts()
  #type: number | undefined

  constructor({ cluster }: Scene) {
    cluster.network.onSend((from, to, frame) => {
      if (this.#type !== undefined && frame[0] !== this.#type) return
      const costs = this.#costs
      costs.frames++
      costs.bytes += frame.length
      costs.pairs.add(from < to ? `${from} ${to}` : `${to} ${from}`)
      for (const node of [from, to]) costs.traffic.set(node, (costs.traffic.get(node) ?? 0) + frame.length)
    })
    for (const { running } of cluster.roster.present) {
      const { log } = required(running, 'a running node')
      const commit = log.commit.bind(log)
      log.commit = (done) => {
        this.#costs.syncs++
        commit(done)
      }
    }
  }

  /** @param type the type of the frames that count; default: all */
  async of(task: () => Promise<unknown>, type?: number): Promise<Costs> {
    const costs = noCosts()
    this.#costs = costs
    this.#type = type
    await task()
    this.#costs = noCosts()
    return costs
  }
}

/** Makes so many calls, of which `inFlight` are under way at a time. */
async function repeat(count: number, inFlight: number, call: (key: string) => Promise<unknown>): Promise<void> {
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < count) await call(`key-${next++}`)
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
}

/** Kills the node that leads the most shards. Returns the virtual time until writes to all shards have succeeded. */
async function recoveryMs(scene: Scene, troupe: Troupe, shards: number): Promise<number> {
  const busiest = scene.cluster.nodes.toSorted((one, other) => leadsOf(scene, other) - leadsOf(scene, one))[0]
  const begun = scene.now
  scene.cluster.crash(required(busiest, 'a node'))
  await scene.settled(repeat(10 * shards, 10 * shards, (key) => troupe.map(strong).set(key, VALUE)))
  return scene.now - begun
}

function groupsOn(scene: Scene, node: string) {
  const groups = scene.cluster.roster.present.find(({ id }) => id === node)?.running?.node.groups.values() ?? []
  return [...groups].filter(({ id }) => id > 0)
}

const leadsOf = (scene: Scene, node: string): number => groupsOn(scene, node).filter(({ isLeader }) => isLeader).length

async function measure(nodes: number) {
  const shards = SHARDS_PER_NODE * nodes
  const zones = Array.from({ length: nodes }, (_, at) => 'abc'.charAt(at % 3))
  const scene = await Scene.begin({ nodes, shards, zones })
  const { troupe } = scene.application()
  const write = (count: number, inFlight: number) => () =>
    scene.settled(repeat(count, inFlight, (key) => troupe.map(strong).set(key, VALUE)))
  // The program opens its sessions, and the nodes end the announcements that follow their start.
  await write(10 * shards, IN_FLIGHT)()
  await scene.pass(7000)
  const meter = new Meter(scene)
  const idle = await meter.of(() => scene.pass(IDLE_SECONDS * 1000))
  const [few, many] = [200, 20 * IN_FLIGHT]
  const lone = await meter.of(write(few, 1), FRAME.envelope)
  const busy = await meter.of(write(many, IN_FLIGHT), FRAME.envelope)
  const spreading = await meter.of(async () => {
    await scene.settled(repeat(few, 1, (key) => troupe.map(eventual).set(key, VALUE)))
    await scene.pass(200)
  }, FRAME.eventual)
  const replicas = scene.cluster.nodes.map((node) => groupsOn(scene, node).length)
  const leads = scene.cluster.nodes.map((node) => leadsOf(scene, node))
  const figures = {
    nodes,
    shards,
    connections: idle.pairs.size,
    fewestReplicas: Math.min(...replicas),
    mostReplicas: Math.max(...replicas),
    fewestLeads: Math.min(...leads),
    mostLeads: Math.max(...leads),
    idleFrames: idle.frames / IDLE_SECONDS / nodes,
    idleBytes: idle.bytes / IDLE_SECONDS / nodes,
    idleSyncs: idle.syncs / IDLE_SECONDS / nodes,
    loneFrames: lone.frames / few,
    loneBytes: lone.bytes / few,
    loneSyncs: lone.syncs / few,
    busyFrames: busy.frames / many,
    busyBytes: busy.bytes / many,
    busySyncs: busy.syncs / many,
    busiestToMean: Math.max(...busy.traffic.values()) / ((2 * busy.bytes) / nodes),
    eventualBytes: spreading.bytes / few,
    recoveryMs: await recoveryMs(scene, troupe, shards),
  }
  scene.close()
  return figures
}

test('a write costs a large cluster at most a third more bytes than a small one, and about three syncs', async () => {
  const all: Awaited<ReturnType<typeof measure>>[] = []
  for (const nodes of SIZES) {
    const figures = await measure(nodes)
    all.push(figures)
    const texts = Object.entries(figures).map(([name, figure]) => `${name} ${Number(figure.toFixed(2))}`)
    if (IS_CAMPAIGN) process.stdout.write(`${texts.join(', ')}\n`)
  }
  const [smallest] = all
  for (const { nodes, loneBytes, loneSyncs, idleFrames, idleSyncs, recoveryMs: pauseMs } of all) {
    expect(loneBytes / (smallest?.loneBytes ?? 0)).toBeLessThan(4 / 3)
    // Each copy syncs once. A node that falls idle between two writes also marks the end of its log.
    expect(loneSyncs).toBeLessThan(3 + nodes / 64)
    expect(idleFrames / (nodes - 1)).toBeLessThan(15)
    expect(idleSyncs).toBe(0)
    expect(pauseMs).toBeLessThan(3000)
  }
})
