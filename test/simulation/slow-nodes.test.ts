import { afterEach, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Site } from '../../src/testing/simulation/cluster/site.ts'
import { findProblems } from '../../src/tool/server/diagnosis/problems.ts'
import { Scene, type SceneOptions, SPREAD } from './scene.ts'

let scene: Scene
afterEach(() => scene.close())

/** The nodes that lead a group, also the meta group. */
function leaders(): NodeId[] {
  const isLeading = ({ running }: Site) => [...(running?.node.groups.values() ?? [])].some(({ isLeader }) => isLeader)
  return scene.cluster.roster.present.filter(isLeading).map(({ id }) => id)
}

/** The sum of the terms of all groups, which grows with each change of leader. */
function terms(): number {
  const groups = scene.cluster.roster.present.flatMap(({ running }) => [...(running?.node.groups.values() ?? [])])
  return groups.filter(({ isLeader }) => isLeader).reduce((sum, { core }) => sum + core.term, 0)
}

const others = (node: NodeId) => scene.cluster.nodes.filter((other) => other !== node) as [NodeId, NodeId]

function setRoundTrip(node: NodeId, ms: number, peers: readonly NodeId[] = others(node)): void {
  for (const peer of peers) {
    scene.cluster.network.delay(node, peer, ms / 2)
    scene.cluster.network.delay(peer, node, ms / 2)
  }
}

function problemsAt(node: NodeId) {
  const status = scene.cluster.roster.site(node).running?.node.status()
  return status && findProblems({ status, events: [], queues: [] }).map(({ code, message }) => `${code} ${message}`)
}

/** Starts a cluster, and returns a node that leads. */
async function begin(options: SceneOptions = {}): Promise<NodeId> {
  scene = await Scene.begin({ shards: 6, ...options })
  await scene.pass(5000)
  return scene.leader
}

/** Writes twice a second at a node, and returns how long the last write took. */
async function writeFor(node: NodeId, ms: number): Promise<number> {
  const map = scene.application([node]).troupe.map(defineMap<number>('counts'))
  let tookMs = 0
  for (const end = scene.now + ms; scene.now < end; await scene.pass(400)) {
    const began = scene.now
    await scene.settled(map.set(`${began}`, 1))
    tookMs = scene.now - began
  }
  return tookMs
}

test.each([
  { roundTripMs: 40, options: {} },
  { roundTripMs: 400, options: {} },
  { roundTripMs: 400, options: { shards: 1 } },
  { roundTripMs: 400, options: SPREAD },
  { roundTripMs: 400, options: { nodes: 5 } },
])('a leader whose links take $roundTripMs ms hands over, and is named: $options', async ({ roundTripMs, options }) => {
  const slow = await begin(options)
  setRoundTrip(slow, roundTripMs)
  expect(await writeFor(others(slow)[0], 15_000)).toBeLessThan(15)
  expect(leaders()).not.toContain(slow)
  for (const node of scene.cluster.nodes)
    expect(problemsAt(node)).toEqual([expect.stringMatching(`^SLOW_NODE ${slow} `)])
  const before = terms()
  await scene.pass(20_000)
  expect(terms()).toBe(before)
})

test('the third node leads if the link between the leader and a follower is slow, and the link is named', async () => {
  const hub = await begin()
  const [far, third] = others(hub)
  setRoundTrip(hub, 200, [far])
  expect(await writeFor(far, 15_000)).toBeLessThan(15)
  expect(leaders()).toEqual([third])
  expect(problemsAt(third)).toEqual([expect.stringMatching(`^SLOW_LINK .* ${[hub, far].sort().join(' and ')} `)])
})

test('the followers replace a leader whose link is too thin for a handover, and only that leader is slow', async () => {
  const thin = await begin({ shards: 3 })
  for (const peer of others(thin)) scene.cluster.network.slowDown(thin, peer, 2)
  const map = scene.application([others(thin)[0]]).troupe.map(defineMap<string>('texts'))
  for (let at = 0; at < 120; at++) {
    map.set(`${at}`, 'x'.repeat(2500)).catch(() => {})
    await scene.pass(125)
  }
  const began = scene.now
  await scene.settled(Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map((key) => map.set(key, ''))))
  expect(scene.now - began).toBeLessThan(15)
  expect(scene.events.filter(({ type }) => type === 'slow')).toHaveLength(1)
})

test('the followers replace a slow leader whose handovers fail', async () => {
  const slow = await begin({ shards: 2 })
  for (const { core } of scene.cluster.roster.site(slow).running?.node.groups.values() ?? []) {
    const submit = core.submit.bind(core)
    core.submit = (request, now) => (request.type === 'transfer' ? undefined : submit(request, now))
  }
  setRoundTrip(slow, 400)
  expect(await writeFor(others(slow)[0], 15_000)).toBeLessThan(15)
  expect(leaders()).not.toContain(slow)
})

test('a message waits for a busy worker while the only idle one is behind a jammed link, but only for 3 s', async () => {
  const hub = await begin({ shards: 1 })
  const [far] = others(hub)
  const jobs = defineQueue<number>('jobs')
  const queue = scene.application([hub]).troupe.queue(jobs)
  const handled: number[] = []
  queue.work(() => new Promise(() => {}))
  await scene.settled(queue.send(0))
  scene
    .application([far])
    .troupe.queue(jobs)
    .work(({ value }) => void handled.push(value))
  await scene.pass(1000)
  setRoundTrip(far, 1500)
  await scene.pass(8000)
  await scene.settled(queue.send(1))
  await scene.pass(2900)
  expect(handled).toEqual([])
  await scene.pass(2000)
  expect(handled).toEqual([1])
})

test('a leader hands over if its link is thin, although its writes do not fill it', async () => {
  const thin = await begin({ shards: 2 })
  for (const peer of others(thin)) scene.cluster.network.slowDown(thin, peer, 100)
  await writeFor(others(thin)[0], 15_000)
  expect(leaders()).not.toContain(thin)
  expect(problemsAt(others(thin)[0])).toEqual([expect.stringMatching(`^SLOW_NODE ${thin} `)])
  for (const peer of others(thin)) scene.cluster.network.slowDown(thin, peer, undefined)
  await scene.pass(12_000)
  expect(problemsAt(thin)).toEqual([])
})

test('no node is slow if all links are equally thin', async () => {
  await begin({ nodes: 7, shards: 1 })
  for (const node of scene.cluster.nodes)
    for (const peer of others(node)) scene.cluster.network.slowDown(node, peer, 100)
  await writeFor(scene.leader, 15_000)
  expect(scene.events.filter(({ type }) => type === 'slow')).toEqual([])
})

/** Cuts all links of these nodes for a time, and then lets them work for a time. */
async function flap(nodes: readonly NodeId[], cutMs: number, upMs: number): Promise<void> {
  for (const isCut of [true, false]) {
    for (const node of nodes) {
      for (const peer of others(node)) {
        scene.cluster.network.impair(node, peer, { isCut })
        scene.cluster.network.impair(peer, node, { isCut })
      }
    }
    await scene.pass(isCut ? cutMs : upMs)
  }
}

test('no node is slow if all links flap together', async () => {
  await begin({ shards: 2 })
  for (let round = 0; round < 8; round++) await flap(scene.cluster.nodes, 450, 1000)
  await scene.pass(20_000)
  expect(scene.events.filter(({ type }) => type === 'slow')).toEqual([])
})

test.each([5, 40, 75])('a leader hands over if it runs for 10 of each 100 ms, in phase %i', async (phase) => {
  const starved = await begin({ shards: 1 })
  const { queue, roster } = scene.cluster
  const first = Math.ceil(scene.now / 100) * 100 + phase
  for (let period = 0; period < 200; period++)
    queue.at(first + 100 * period, () => roster.site(starved).computer.spin(90))
  await writeFor(others(starved)[0], 15_000)
  expect(leaders()).not.toContain(starved)
})

test('a node is slow once it has been cut off twice, but not after one outage', async () => {
  const [node] = others(await begin({ shards: 2 }))
  await flap([node], 3000, 6000)
  expect(scene.events.filter(({ type }) => type === 'slow')).toEqual([])
  await flap([node], 3000, 5000)
  expect(problemsAt(scene.leader)).toEqual([expect.stringMatching(`^SLOW_NODE ${node} `)])
  await scene.pass(15_000)
  expect(problemsAt(scene.leader)).toEqual([])
})

test('the leaders stay if all round trips exceed the election timeout', async () => {
  await begin({ shards: 2 })
  const before = terms()
  for (let ms = 200; ms <= 1200; ms += 200) {
    for (const node of scene.cluster.nodes) setRoundTrip(node, ms)
    await scene.pass(300)
  }
  await scene.pass(65_000)
  expect(terms()).toBe(before)
})

test('a leader with a slow disk hands over', async () => {
  const slow = await begin()
  scene.cluster.roster.site(slow).storage.slowDown(400)
  await writeFor(others(slow)[0], 15_000)
  expect(leaders()).not.toContain(slow)
  expect(problemsAt(others(slow)[0])).toEqual([expect.stringMatching(`^SLOW_NODE ${slow} `)])
})

test('the nodes of a slow zone hand over, although they are near each other', async () => {
  await begin({ nodes: 6, zones: ['a', 'a', 'b', 'b', 'c', 'c'] })
  const [slow, rest] = [scene.cluster.nodes.slice(0, 2), scene.cluster.nodes.slice(2)]
  for (const node of slow) setRoundTrip(node, 400, rest)
  await scene.pass(15_000)
  expect(leaders().filter((node) => slow.includes(node))).toEqual([])
})

test('a node does not seem slow beside one whose disk is just as slow, but idle', async () => {
  const node = await begin({ nodes: 5, shards: 1, syncMs: [25, 30] })
  await writeFor(node, 12_000)
  expect(problemsAt(node)).toEqual([])
})

test('a cut link is not called slow', async () => {
  const hub = await begin({ shards: 3 })
  const [one, other] = others(hub)
  scene.cluster.network.cut(one, other)
  await scene.pass(20_000)
  expect(scene.events.filter(({ type }) => type === 'slow')).toEqual([])
})

test('a slow leader hands over to nodes that were slow a moment ago', async () => {
  const hub = await begin({ shards: 3 })
  const [one, other] = others(hub)
  setRoundTrip(one, 100, [other])
  await scene.pass(12_000)
  setRoundTrip(one, 0, [other])
  await scene.pass(8000)
  setRoundTrip(hub, 400)
  await scene.pass(15_000)
  expect(leaders()).not.toContain(hub)
})

test('no leader moves for a slow follower, for links that are all slow, or for a few slow seconds', async () => {
  const hub = await begin()
  const [follower] = others(hub)
  const before = terms()
  setRoundTrip(hub, 300)
  await scene.pass(2000)
  setRoundTrip(hub, 0)
  await scene.pass(10_000)
  setRoundTrip(follower, 300)
  await scene.pass(20_000)
  for (const node of scene.cluster.nodes) setRoundTrip(node, 300)
  await scene.pass(30_000)
  expect([terms(), problemsAt(hub)]).toEqual([before, []])
})

test('a node that was slow gets its shards back only after a calm time, which doubles after a relapse', async () => {
  const slow = await begin(SPREAD)
  const calmTimes: number[] = []
  for (const _ of [1, 2]) {
    setRoundTrip(slow, 200)
    await scene.pass(15_000)
    setRoundTrip(slow, 0)
    const began = scene.now
    await scene.until(began + 100_000, () => leaders().includes(slow))
    calmTimes.push(Math.floor((scene.now - began) / 15_000) * 15)
  }
  expect(calmTimes).toEqual([30, 60])
})

test('leaders move ever more rarely if each node becomes slow as soon as it leads', async () => {
  await begin({ shards: 3 })
  const moves = { early: 0, late: 0 }
  for (let [second, hub] = [0, '']; second < 600; second++) {
    const [leader] = leaders()
    if (leader !== undefined && leader !== hub && leaders().length === 1) {
      moves[second < 300 ? 'early' : 'late']++
      for (const node of scene.cluster.nodes) setRoundTrip(node, 0)
      setRoundTrip(leader, 200)
      hub = leader
    }
    await scene.pass(1000)
  }
  expect(moves.late).toBeLessThanOrEqual(3)
  expect(moves.early).toBeGreaterThan(2 * moves.late)
})

test.each([{}, { shards: 1 }, SPREAD])('the preferred zone leads, unless its node is slow: %o', async (options) => {
  await begin({ zones: ['a', 'b', 'c'], leaderZone: 'c', ...options })
  const preferred = scene.cluster.nodes[2] as NodeId
  await scene.pass(5000)
  expect(leaders()).toEqual([preferred])
  setRoundTrip(preferred, 200)
  await scene.pass(15_000)
  expect(leaders()).not.toContain(preferred)
  setRoundTrip(preferred, 0)
  await scene.pass(50_000)
  expect(leaders()).toEqual([preferred])
})

test('an operator can take the shards from the only node of the preferred zone', async () => {
  await begin({ zones: ['a', 'b', 'c'], leaderZone: 'c' })
  const preferred = scene.cluster.nodes[2] as NodeId
  await scene.pass(5000)
  await scene.settled(scene.application().troupe.cluster.transferLeadership({ node: preferred }))
  const before = terms()
  await scene.pass(70_000)
  expect([leaders().includes(preferred), terms()]).toEqual([false, before])
})

const transfer = (change: { node: NodeId; to?: NodeId }) =>
  scene.settled(scene.application().troupe.cluster.transferLeadership(change))

test('an operator can relieve a leader, although the link between the others is slow', async () => {
  const hub = await begin({ shards: 3 })
  setRoundTrip(others(hub)[0], 100, [others(hub)[1]])
  await scene.pass(15_000)
  await transfer({ node: hub })
  expect(leaders()).not.toContain(hub)
})

test('an operator can relieve a node that leads in place of a slow one, but not in favour of that one', async () => {
  const slow = await begin({ shards: 1 })
  setRoundTrip(slow, 100)
  await scene.pass(15_000)
  const node = scene.leader
  await expect(transfer({ node, to: slow })).rejects.toThrow(`${slow} is slow`)
  await transfer({ node })
  expect([node, slow]).not.toContain(scene.leader)
})

test('a transfer that the preferred zone would undo is refused', async () => {
  await begin({ shards: 1, zones: ['a', 'b', 'c'], leaderZone: 'c' })
  await expect(transfer({ node: scene.cluster.nodes[2] as NodeId })).rejects.toThrow('outside the `leaderZone`')
})

test('a preferred zone without a member is reported', async () => {
  const node = await begin({ shards: 1, leaderZone: 'c' })
  expect(problemsAt(node)).toEqual([expect.stringMatching(/^ZONE_MISSING .*'c'/)])
})
