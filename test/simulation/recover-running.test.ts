import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { includesPoint, pointOf } from '../../src/base/key/key-interval.ts'
import type { Nodes } from '../../src/contract/contract.ts'
import { crdt, defineMap, defineQueue, defineTopic, type Troupe } from '../../src/entry/index.ts'
import { type ClusterPlan, ClusterRecovery } from '../../src/native/engine/cluster/recovery/cluster-recovery.ts'
import type { RecoveryStep } from '../../src/native/engine/cluster/recovery/step.ts'
import { planRecovery, type Recovery } from '../../src/native/engine/cluster/rescue/recovery-plan.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene, SPREAD } from './scene.ts'

const map = defineMap<number>('m')
const ranged = defineMap<number>('ranged', { sharding: 'range' })
const flags = defineMap<number>('flags', { consensus: 'paxos' })
const visits = defineMap('visits', { consistency: 'eventual', merge: crdt.counter() })
const queue = defineQueue<string>('q')
const topic = defineTopic<number>('t', { partitions: 1 })
const [N1, N2, N3, N4, N5] = ['n1', 'n2', 'n3', 'n4', 'n5'] as [NodeId, NodeId, NodeId, NodeId, NodeId]
const KEYS = Array.from({ length: 60 }, (_, at) => `k${at}`)
const seeds = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1)
let scene: Scene

afterEach(() => scene.close())

type Hook = (step: RecoveryStep, node: string) => void

/** Connects a tool to these nodes. It calls `before` with each step of its recovery. */
function tool(before: Hook = () => {}, to = scene.cluster.nodes): { nodes: Nodes; recovery: ClusterRecovery } {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, `tool-${scene.random.next()}`)
  const nodes = required(cluster.connect(computer, to).nodes, 'nodes')
  const ask: Nodes['ask'] = (node, question, options) => {
    const { step } = question as unknown as { readonly step: RecoveryStep }
    before(step, node)
    if (step.type === 'take-over') cluster.forgetHistory(step.group)
    return nodes.ask(node, question, options)
  }
  const ports = { clock: computer, scheduler: computer, nodes: { ask }, timeout: 120_000, waiting() {} }
  return { nodes, recovery: new ClusterRecovery(ports) }
}

async function run(recovery: ClusterRecovery, without: readonly string[]): Promise<ClusterPlan> {
  let told: ClusterPlan | undefined
  for await (const plan of recovery.run({ without, user: 'ann', host: 'desk' })) told = plan
  return required(told, 'a plan')
}

function recover(without: readonly string[], before?: Hook): Promise<ClusterPlan> {
  return scene.settled(run(tool(before).recovery, without))
}

/** Starts a cluster that chooses roles: n1 to n3 keep the data, and n4 and n5 are spares. */
async function beginWithSpares(seed = 5): Promise<void> {
  scene = Scene.unfounded({ shards: 4, seed })
  scene.cluster.settings = { choosesRoles: true }
  await scene.pass(5000)
  for (const _ of seeds(2)) scene.cluster.restart(scene.cluster.roster.create().id)
  await scene.pass(10_000)
}

async function lose(...nodes: readonly NodeId[]): Promise<void> {
  for (const node of nodes) scene.cluster.crash(node)
  await scene.pass(3000)
}

/** Writes all keys, and returns the shard of each. */
async function fill(troupe: Troupe, value: number): Promise<readonly number[]> {
  const written = await scene.settled(Promise.all(KEYS.map((key) => troupe.map(map).set(key, value))))
  await scene.pass(500)
  return written.map(({ receipt }) => Number(receipt.shard))
}

async function values(troupe: Troupe): Promise<readonly (number | undefined)[]> {
  return (await scene.settled(troupe.map(map).getMany(KEYS))).map((entry) => entry?.value)
}

function members(): readonly string[] | undefined {
  return scene.cluster.status(N1)?.members.map(({ node }) => node)
}

test('after the loss of two of five nodes, `recover` keeps all keys, while the shards with a majority keep serving', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 8 })
  const { troupe } = scene.application()
  const shards = await fill(troupe, 1)
  await lose(N4, N5)
  const plan = await scene.settled(tool().recovery.plan())
  expect(plan).toMatchObject({ without: [N4, N5], mayLoseRegisters: false, transactions: [], unchecked: [] })
  expect(plan.shards).not.toEqual([])
  expect(members()).toHaveLength(5)
  const served = KEYS.filter((_, at) => plan.shards.every(({ shard }) => shard !== shards[at]))
  const calls: Promise<unknown>[] = []
  const call = () =>
    calls.push(troupe.map(map).set(required(served[calls.length % served.length], 'a key'), 1, { timeout: 500 }))
  expect((await recover([N4, N5], call)).shards).toEqual(plan.shards)
  await scene.settled(Promise.all(calls))
  expect(members()).toEqual([N1, N2, N3])
  expect(scene.events).toContainEqual({
    type: 'rescued',
    record: expect.objectContaining({ user: 'ann', lost: [N4, N5] }),
  })
  await lose(N1)
  expect(await values(troupe)).toEqual(KEYS.map(() => 1))
})

test.each([N1, N2])(
  'without a majority of all nodes, each shard takes its newest copy, although %s has missed writes',
  async (late) => {
    scene = await Scene.begin({ nodes: 5, shards: 16 })
    const { troupe } = scene.application()
    const shards = await fill(troupe, 1)
    await scene.settled(troupe.map(flags).set('a', 1))
    const { groups } = await scene.settled(troupe.cluster.status())
    await lose(late)
    await scene.settled(troupe.map(flags).set('a', 2))
    await scene.settled(troupe.map(visits).change('page', (count) => count.add(2)))
    await fill(troupe, 2)
    await lose(N1, N2, N3, N4, N5)
    for (const node of [N1, N2]) scene.cluster.restart(node)
    await scene.pass(3000)
    const plan = await recover([N3, N4, N5])
    const expected = shards.map((number) => {
      const replicas = groups.find(({ shard }) => shard === number)?.replicas ?? []
      return replicas.includes(late === N1 ? N2 : N1) ? 2 : replicas.includes(late) ? 1 : undefined
    })
    expect(new Set(expected).size).toBe(3)
    expect(await values(troupe)).toEqual(expected)
    const empty = plan.shards.flatMap(({ shard, copy }) => (copy === 'none' ? shard : []))
    expect(shards.map((shard) => empty.includes(shard))).toEqual(expected.map((value) => value === undefined))
    const own = scene.application([late]).troupe
    expect((await scene.settled(own.map(flags).get('a')))?.value).toBe(2)
    expect((await scene.settled(own.map(visits).get('page')))?.value).toBe(2)
    await fill(troupe, 3)
  },
)

test.each([
  [3, [N2, N3]],
  [5, [N4, N5]],
])('of %i nodes, the lost ones %s return after a recovery, and change nothing', async (nodes, lost) => {
  scene = await Scene.begin({ nodes, shards: 8 })
  const { troupe } = scene.application()
  await fill(troupe, 1)
  await lose(...lost)
  await recover(lost)
  await fill(troupe, 2)
  for (const node of lost) scene.cluster.restart(node)
  await scene.pass(10_000)
  expect(await values(troupe)).toEqual(KEYS.map(() => 2))
  expect(await values(scene.application().troupe)).toEqual(KEYS.map(() => 2))
  for (const node of lost) expect(scene.cluster.roster.site(node).running?.node.groups.size ?? 0).toBe(0)
})

test('if a shard has no copy left, `recover` lists the other keys of each of its transactions, and of no others', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 6 })
  const { troupe } = scene.application()
  const pairs = seeds(200).map((at) => [`${at}a`, `${at}b`].map((key) => key.padEnd(2000, '.')))
  const write = (pair: readonly string[]) => troupe.transaction(async (t) => pair.map((key) => t.set(map, key, 1)))
  await scene.settled(Promise.all(pairs.map(write)))
  await scene.pass(500)
  await lose(N3, N4, N5)
  const { transactions } = await recover([N3, N4, N5])
  const found = await scene.settled(Promise.all(pairs.map((pair) => troupe.map(map).getMany(pair))))
  const halves = pairs
    .map((pair, at) => pair.filter((_, side) => found[at]?.[side]))
    .filter(({ length }) => length === 1)
  expect(halves).not.toEqual([])
  expect(transactions.map(({ keys }) => keys.map(({ key }) => key).join()).sort()).toEqual(halves.map(String).sort())
})

test.each([
  [3, [N2, N3]],
  [5, [N4, N5]],
])(
  'of %i nodes, %s wake up behind a cut network, and get no write of a client that knows of the recovery',
  async (nodes, lost) => {
    scene = await Scene.begin({ nodes, shards: 8, ...SPREAD })
    const { troupe } = scene.application()
    await scene.pass(15_000)
    await fill(troupe, 1)
    for (const node of lost) scene.cluster.pause(node)
    await scene.pass(5000)
    await recover(lost)
    await fill(troupe, 2)
    scene.split(lost)
    for (const node of lost) scene.cluster.giveUp(node)
    for (const node of lost) scene.cluster.resume(node)
    await scene.pass(5000)
    await fill(troupe, 3)
    scene.split(lost, false)
    await scene.pass(15_000)
    expect(await values(scene.application([N1]).troupe)).toEqual(KEYS.map(() => 3))
    for (const node of lost) expect(scene.cluster.roster.site(node).running?.node.groups.size ?? 0).toBe(0)
  },
)

test('in a cluster that chooses roles, spares replace two lost members, which later join again without their data', async () => {
  await beginWithSpares()
  const { troupe } = scene.application()
  await scene.settled(troupe.map(flags).set('a', 1))
  await fill(troupe, 1)
  await lose(N2, N3)
  expect((await recover([N2, N3])).shards).toHaveLength(5)
  expect(await values(troupe)).toEqual(KEYS.map(() => 1))
  await scene.settled(troupe.map(flags).set('a', 2))
  await fill(troupe, 2)
  for (const node of [N2, N3]) scene.cluster.restart(node)
  await scene.pass(20_000)
  expect(members()).toHaveLength(5)
  await lose(N1)
  const returned = scene.application([N2]).troupe
  expect(await values(returned)).toEqual(KEYS.map(() => 2))
  expect((await scene.settled(returned.map(flags).get('a')))?.value).toBe(2)
})

test('two spares go on with empty shards and growing revisions after the loss of all keepers', async () => {
  await beginWithSpares()
  const { troupe } = scene.application([N4])
  const before = await scene.settled(troupe.map(flags).set('a', 1))
  await lose(N1, N2, N3)
  let records = 0
  await recover([N1, N2, N3], ({ type }) => {
    if (type === 'record' && ++records >= 5) throw new Error('the recovery repeats a step without end')
  })
  expect((await scene.settled(troupe.map(flags).set('a', 2))).revision).toBeGreaterThan(before.revision)
  await fill(troupe, 2)
})

test('`recover` takes no older copy while the replica with the newest one has failed', async () => {
  scene = await Scene.begin()
  const { troupe } = scene.application()
  await lose(N1)
  await fill(troupe, 1)
  scene.cluster.breakReplica(N2)
  await lose(N3)
  await scene.restart(N1, 0)
  await expect(recover([N3])).rejects.toThrow('n2 has the newest copy')
  await scene.restart(N2, 0)
  expect(await values(troupe)).toEqual(KEYS.map(() => 1))
})

test('`recover` ends a removal of lost nodes that waits for their shards', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 8 })
  const { troupe } = scene.application()
  await fill(troupe, 1)
  await lose(N4, N5)
  await expect(scene.settled(troupe.cluster.removeNode([N4, N5], { timeout: 10_000 }))).rejects.toHaveProperty('code')
  await recover([N4, N5])
  expect(await values(troupe)).toEqual(KEYS.map(() => 1))
})

test('workers, subscribers and lifetimes go on after a recovery that has lost what they had seen', async () => {
  scene = await Scene.begin({ shards: 4 })
  const { troupe } = scene.application()
  const seen: unknown[] = []
  troupe.queue(queue).work(({ value }) => void seen.push(value))
  const read = async (): Promise<void> => {
    for await (const batch of troupe.topic(topic).subscribe({ group: 'g' })) {
      seen.push(...batch.records.map(({ value }) => value))
      await batch.commit()
    }
  }
  read().catch((error) => seen.push(error))
  const send = async (value: number): Promise<void> => {
    await scene.settled(troupe.topic(topic).publish(value))
    await scene.settled(troupe.queue(queue).send(String(value), { delay: 100 }))
    await scene.pass(15_000)
  }
  await scene.pass(2000)
  await send(1)
  await scene.settled(troupe.map(map).set('a', 1, { ttl: 70_000 }))
  await scene.pass(500)
  await lose(N1)
  await send(2)
  await lose(N2, N3)
  await scene.restart(N1, 0)
  await recover([N2, N3])
  await send(3)
  expect(new Set(seen)).toEqual(new Set([1, '1', 2, '2', 3, '3']))
  expect(await scene.settled(troupe.map(map).get('a'))).toBeDefined()
  await scene.pass(40_000)
  expect(await scene.settled(troupe.map(map).get('a'))).toBeUndefined()
})

test('revisions, tokens and offsets keep growing, although their last writes are lost and the last clock is behind', async () => {
  scene = await Scene.begin()
  const { troupe } = scene.application()
  const numbers = async (): Promise<readonly bigint[]> => {
    const lock = await troupe.lock('l')
    await lock.release()
    const written = await Promise.all(
      [troupe.map(map), troupe.map(ranged), troupe.map(flags)].map((each) => each.set('a', 1)),
    )
    return [
      ...written.map(({ revision }) => revision),
      lock.token,
      BigInt((await troupe.topic(topic).publish(1)).offset),
    ]
  }
  await scene.settled(numbers())
  await lose(N1)
  await scene.pass(10_000)
  for (const _ of seeds(3)) await scene.settled(numbers())
  const last = await scene.settled(numbers())
  await lose(N2, N3)
  await scene.restart(N1, 0)
  scene.cluster.stepClock(N1, -20_000)
  expect(await recover([N2, N3])).toMatchObject({ mayLoseRegisters: true })
  const next = await scene.settled(numbers())
  expect(next.map((number, at) => number > (last[at] ?? number))).toEqual(last.map(() => true))
})

test('`recover` changes nothing unless it gets exactly the members that are down', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 4 })
  await expect(recover(['n9'])).rejects.toThrow('all members answer')
  await lose(N4, N5)
  await expect(recover([N3, N4, N5])).rejects.toThrow('n3 is up')
  for (const names of [[N4], [N4, N5, 'n9']]) await expect(recover(names)).rejects.toThrow('do not answer, n4,n5, got')
  const { nodes } = tool()
  const steps = ['exclude', 'record', 'give-up', 'take-over', 'examine', 'other'].map((type) => ({ type, group: 1 }))
  for (const step of [...steps, { type: 'exclude', nodes: [N2], version: 0 }])
    await expect(scene.settled(nodes.ask(N1, { type: 'recover', step }, {}))).rejects.toHaveProperty('code')
  for (const node of [N4, N5]) await scene.restart(node, 0)
  expect(scene.cluster.status(N1)?.members.map(({ state }) => state)).toEqual(seeds(5).map(() => 'up'))
})

test.each(seeds(8))(
  'a second run completes a recovery that a power cut has ended before its change %i',
  async (last) => {
    scene = await Scene.begin({ shards: 4 })
    const { troupe } = scene.application()
    await fill(troupe, 1)
    await lose(N2, N3)
    let changes = 0
    const interrupted = recover([N2, N3], ({ type }) => {
      if (type !== 'survey' && type !== 'examine' && ++changes === last) throw new Error('interrupted')
    })
    await expect(interrupted).rejects.toThrow('interrupted')
    await scene.restart(N1, 100)
    await recover([N2, N3])
    expect(await values(troupe)).toEqual(KEYS.map(() => 1))
  },
)

test('two operators who recover at once through different nodes give each shard to the same node', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 6 })
  await fill(scene.application().troupe, 1)
  await lose(N3, N4, N5)
  const successors = new Map<number, Set<string>>()
  const note: Hook = (step, node) => {
    if (step.type === 'take-over')
      successors.set(step.group, (successors.get(step.group) ?? new Set<string>()).add(node))
  }
  const runs = [N1, N2].map((node) => run(tool(note, [node]).recovery, [N3, N4, N5]))
  await scene.settled(Promise.allSettled(runs))
  expect(new Set(Array.from(successors.values(), ({ size }) => size))).toEqual(new Set([1]))
  await Promise.all(runs)
  await fill(scene.application([N1]).troupe, 2)
  expect(await values(scene.application([N2]).troupe)).toEqual(KEYS.map(() => 2))
})

test.each(seeds(4))('a recovery goes on if a power cut undoes the take-over of a shard (seed %i)', async (seed) => {
  scene = await Scene.begin({ seed, syncMs: [50, 50] })
  const { troupe } = scene.application()
  await fill(troupe, 1)
  await lose(N2, N3)
  let steps = 0
  await recover([N2, N3], (step) => {
    if (steps > 0 || (step.type === 'take-over' && step.group > 0)) steps++
    if (steps !== 2) return
    scene.cluster.crash(N1)
    scene.cluster.restart(N1)
  })
  expect(await values(troupe)).toEqual(KEYS.map(() => 1))
})

test('the same command succeeds again after new disks have joined under the names of the lost ones', async () => {
  await beginWithSpares()
  const { troupe } = scene.application()
  await fill(troupe, 1)
  for (const node of [N2, N3]) scene.cluster.wipe(node)
  for (const node of [N2, N3]) await scene.restart(node, 1000)
  await recover([N2, N3])
  await scene.pass(10_000)
  expect(await recover([N2, N3])).toMatchObject({ shards: [] })
  expect(members()).toHaveLength(5)
  expect(await values(scene.application([N2]).troupe)).toEqual(KEYS.map(() => 1))
})

test.each(['emptied', 'dropped'])('`recover` asks for a member if it reaches only a node that was %s', async (fate) => {
  await beginWithSpares()
  await lose(N5)
  await scene.pass(45_000)
  if (fate === 'emptied') scene.cluster.wipe(N5)
  await lose(N2, N3)
  await scene.restart(N5, 1000)
  await expect(scene.settled(tool(undefined, [N5]).recovery.plan())).rejects.toThrow('--connect')
  expect(await scene.settled(tool(undefined, [N5, N1]).recovery.plan())).toMatchObject({ without: [N2, N3] })
})

/** Runs transactions that each write three new keys and send a message, until `stop` is called. */
function transact(troupe: Troupe): { readonly names: readonly string[]; stop(): Promise<unknown> } {
  const names: string[] = []
  let isStopped = false
  const loops = seeds(6).map(async () => {
    while (!isStopped) {
      const name = `t${names.length}`
      names.push(name)
      const done = troupe.transaction(
        async (t) => {
          for (const part of ['a', 'b']) t.set(map, `${name}/${part}`, 1)
          t.set(ranged, `${name}/c`, 1)
          t.emit(queue, name)
        },
        { timeout: 30_000 },
      )
      await done.catch(() => {})
    }
  })
  const stop = (): Promise<unknown> => {
    isStopped = true
    return Promise.all(loops)
  }
  return { names, stop }
}

/** Returns the remaining keys of the transactions that are neither whole nor absent. */
async function tornKeys(troupe: Troupe, names: readonly string[]): Promise<readonly string[]> {
  const sent = new Set<string>()
  troupe.queue(queue).work(({ value }) => void sent.add(value))
  await scene.pass(15_000)
  const found = await scene.settled(
    Promise.all(
      names.map(async (name) => {
        const keys = ['a', 'b', 'c'].map((part) => `${name}/${part}`)
        const entries = await Promise.all(keys.map((key, at) => troupe.map(at < 2 ? map : ranged).get(key)))
        return { name, left: keys.filter((_, at) => entries[at] !== undefined) }
      }),
    ),
  )
  return found.flatMap(({ name, left }) => (left.length < 3 || !sent.has(name) ? left : []))
}

/** Lets the remaining nodes miss the last entries of some leaders, and then loses the others. */
async function loseAfterLag(lost: readonly NodeId[]): Promise<void> {
  const { cluster, random } = scene
  await scene.pass(200 + random.below(300))
  for (const far of lost) {
    for (const node of cluster.nodes) if (!lost.includes(node) && random.next() < 0.6) cluster.network.cut(far, node)
    await scene.pass(random.below(200))
  }
  await lose(...lost)
}

const LOSSES = [
  { nodes: 5, lost: [N4, N5], form: 'running' },
  { nodes: 5, lost: [N3, N4, N5], form: 'running' },
  { nodes: 3, lost: [N2, N3], form: 'running' },
  { nodes: 3, lost: [N2, N3], form: 'stopped' },
]

async function recoverStopped(): Promise<Recovery> {
  let plan: Recovery | undefined
  scene.cluster.crash(N1)
  await scene.cluster.storageOf(N1).whileStopped(async (disk) => {
    plan = await planRecovery({ disk, salt: 1 })
  })
  await scene.cluster.recover(N1)
  scene.cluster.restart(N1)
  return required(plan, 'a plan')
}

test.each(LOSSES.flatMap((loss) => [1, 4].map((seed) => ({ ...loss, seed }))))(
  'each transaction is whole, absent or listed after $nodes $form nodes have lost $lost (seed $seed)',
  async ({ nodes, lost, form, seed }) => {
    const hasShortLogs = seed % 4 === 0
    scene = await Scene.begin({
      nodes,
      shards: 6,
      seed,
      delayMs: 3,
      ...SPREAD,
      ...(hasShortLogs && { logBytes: 65_536 }),
    })
    const { troupe } = scene.application()
    await scene.settled(troupe.map(ranged).set('first', 1))
    await scene.pass(15_000)
    const load = transact(troupe)
    await loseAfterLag(lost)
    const stopped = load.stop()
    const { transactions, unchecked } = form === 'running' ? await recover(lost) : await recoverStopped()
    await scene.settled(stopped)
    const later = scene.application([N1]).troupe
    const torn = await tornKeys(later, load.names)
    const listed = [...transactions, ...unchecked].flatMap(({ keys }) => keys.map(({ key }) => key))
    expect(torn.filter((key) => !listed.includes(key))).toEqual([])
    const vague = [...unchecked, ...transactions.filter(({ keys }) => keys.length === 0)]
    expect(hasShortLogs ? [] : vague).toEqual([])
    // New transactions pass all lanes of the outboxes.
    const writes = KEYS.map((key) =>
      later.transaction(async (t) => {
        for (const each of [key, `${key}+`, `+${key}`]) t.set(map, each, 2)
      }),
    )
    await scene.settled(Promise.all(writes))
    expect(
      await scene.settled(later.map(map).getMany(KEYS.flatMap((key) => [key, `${key}+`, `+${key}`]))),
    ).not.toContain(undefined)
  },
)

test.each([-3_600_000, 3_600_000])(
  'no waiting transaction commits in part, and new ones commit, if the last clock is wrong by %i ms',
  async (by) => {
    scene = await Scene.begin({ shards: 4, seed: 2 })
    const { troupe } = scene.application()
    await scene.settled(troupe.map(ranged).set('first', 1))
    const [last = N1] = scene.followers
    const lost = scene.cluster.nodes.filter((node) => node !== last)
    scene.cluster.stepClock(last, by)
    const load = transact(troupe)
    await scene.pass(100)
    scene.split([last])
    await scene.pass(20)
    const stopped = load.stop()
    await lose(...lost)
    const listed = (await recover(lost)).transactions.flatMap(({ keys }) => keys.map(({ key }) => key))
    await scene.settled(troupe.transaction(async (t) => KEYS.map((key) => t.set(map, key, 1)), { timeout: 1000 }))
    await scene.settled(stopped)
    expect((await tornKeys(troupe, load.names)).filter((key) => !listed.includes(key))).toEqual([])
  },
)

test.each(LOSSES.slice(0, 3).flatMap((loss) => seeds(2).map((seed) => ({ ...loss, seed }))))(
  'each key of a range map is kept or listed after $nodes nodes have lost $lost during splits and merges (seed $seed)',
  async ({ nodes, lost, seed }) => {
    scene = await Scene.begin({ nodes, seed, delayMs: 2, ...SPREAD })
    const { troupe } = scene.application()
    const keys = ['a', 'c', 'e', 'g', 'i', 'k']
    for (const key of keys) await scene.settled(troupe.map(ranged).set(key, 1))
    let isMoving = true
    const move = async (): Promise<void> => {
      while (isMoving) {
        const type = scene.random.next() < 0.6 ? 'split' : 'merge'
        await troupe.cluster[type](ranged, keys[1 + scene.random.below(5)] ?? '', { timeout: 1000 }).catch(() => {})
      }
    }
    const moving = move()
    await scene.pass(8000)
    await loseAfterLag(lost)
    isMoving = false
    await scene.settled(moving)
    const { lostKeys } = await recover(lost)
    for (const key of keys) {
      const isListed = lostKeys.some((interval) => includesPoint(interval, pointOf(ranged.name, key)))
      expect(isListed || (await scene.settled(troupe.map(ranged).get(key))) !== undefined, `the key ${key}`).toBe(true)
      await scene.settled(troupe.map(ranged).set(key, 2))
    }
    for (const type of ['merge', 'split'] as const)
      for (const key of keys.slice(1)) await scene.settled(troupe.cluster[type](ranged, key))
    expect((await scene.settled(troupe.map(ranged).getMany(keys))).map((entry) => entry?.value)).toEqual(
      keys.map(() => 2),
    )
  },
)
