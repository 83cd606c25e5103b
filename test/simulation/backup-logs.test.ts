import { expect, test, vi } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { TroupeError } from '../../src/base/error.ts'
import { flush } from '../../src/native/keeper/flush.ts'
import { backupAsOf } from '../../src/native/replay/as-of.ts'
import { spansOf } from '../../src/native/replay/spans.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Keepers, replayPortsOf } from '../workload/keepers.ts'
import { MemoryArchive } from '../workload/memory-archive.ts'
import { backedUp, begin, driverOf, read, startKeeper, successor, TAKEOVER_MS, things, write } from './keeper-scene.ts'
import type { Scene } from './scene.ts'

const HOURLY = { everyMs: 3_600_000 }
const AWAY = (): Promise<void> => Promise.reject(new TroupeError('UNREACHABLE', 'the target is away'))
const notes = defineMap<string>('notes', { consistency: 'eventual', merge: 'last-writer-wins' })
const flags = defineMap<string>('flags', { consensus: 'paxos' })

/** Writes each value, and waits until the target has it. Returns a time after each write. */
async function writeAll(scene: Scene, ...values: string[]): Promise<number[]> {
  const times: number[] = []
  for (const value of values) {
    await write(scene, value)
    await scene.pass(4000)
    times.push(Math.floor(new Computer(scene.cluster.queue, 'clock').wallTime()))
  }
  return times
}

/** Restores a target into a new cluster, whose clocks are an hour later. */
async function restored(archive: MemoryArchive, until?: number): Promise<Scene> {
  const scene = await begin(9)
  for (const node of scene.cluster.nodes) scene.cluster.stepClock(node, HOURLY.everyMs)
  await scene.pass(5000)
  const computer = Object.assign(new Computer(scene.cluster.queue, 'replay'), { hasPromises: true })
  const ports = replayPortsOf(scene.cluster, { clock: computer, scheduler: computer }, archive)
  await scene.settled(backupAsOf(ports, until).then((past) => driverOf(scene).backups.restore(past.read)))
  return scene
}

const piecesIn = (archive: MemoryArchive): string[] =>
  [...archive.changes.keys()].filter((name) => name.endsWith('.piece'))

test('a new cluster has the writes after the last backup, and an idle one ships nothing', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  await writeAll(scene, 'second')
  await scene.pass(10_000)
  const names = [...archive.changes.keys()]
  await scene.pass(60_000)
  expect([[...archive.changes.keys()], archive.writes, keeper.state?.behindMs]).toEqual([names, 1, 0])
  const next = await successor(archive)
  expect([next.value, next.keeper.states.some(({ progress }) => progress?.step === 'replaying')]).toEqual([
    'second',
    true,
  ])
})

test('a restore to a time gives out no revision, id, offset or token of the later writes again', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  const numbersOf = async (at: Scene): Promise<readonly bigint[]> => {
    const { troupe } = at.application()
    const { revision } = await at.settled(troupe.map(things).set('other', 'value'))
    const { id } = await at.settled(troupe.queue(defineQueue<number>('jobs')).send(1, { key: 'key' }))
    const { offset } = await at.settled(troupe.topic(defineTopic<number>('events', { partitions: 1 })).publish(1))
    const lock = await at.settled(troupe.lock('lock'))
    await at.settled(lock.release())
    return [revision, BigInt(id.replace(/^.*\D/, '')), BigInt(offset), BigInt(lock.token)]
  }
  await numbersOf(scene)
  const [good = 0] = await writeAll(scene, 'good', 'bad')
  const undone = await numbersOf(scene)
  await scene.pass(4000)
  const next = await restored(archive, good)
  expect(await read(next)).toBe('good')
  expect((await numbersOf(next)).filter((number, at) => number <= (undone[at] ?? 0n))).toEqual([])
})

test('a time before the first backup is refused with the span of the target', async () => {
  const { archive } = await backedUp(HOURLY)
  await expect(restored(archive, 1000)).rejects.toThrow(/after the first backup.* memory covers 2030-\S+ to 2030-/)
})

test.each([
  ['damaged', (archive: MemoryArchive, name: string) => archive.changes.set(name, Uint8Array.of(1, 2, 3))],
  ['missing', (archive: MemoryArchive, name: string) => archive.changes.delete(name)],
])('a %s piece stops the automatic restore, which offers the last whole moment', async (word, harm) => {
  const { scene, archive } = await backedUp(HOURLY)
  await writeAll(scene, 'second')
  const whole = piecesIn(archive).length
  await writeAll(scene, 'third', 'fourth')
  const [name = '', next = ''] = piecesIn(archive).slice(whole)
  harm(archive, name)
  const later = await begin(6)
  const keeper = startKeeper(later, archive, { restores: true })
  await later.pass(TAKEOVER_MS)
  const { code, message = '' } = keeper.state?.failure ?? {}
  expect([keeper.state?.isRestoring, code]).toEqual([true, 'DATA_DAMAGED'])
  expect(message).toContain(word === 'damaged' ? `${name} is damaged` : `${next} are missing`)
  expect(await read(await restored(archive, Date.parse(/--until (\S+)`/.exec(message)?.[1] ?? '')))).toBe('second')
})

test('an earlier backup and its pieces stand in for a damaged backup', async () => {
  const { scene, archive } = await backedUp({ everyMs: 10_000 })
  await writeAll(scene, 'second', 'third', 'fourth')
  archive.files.set(archive.names.at(-1) ?? '', new Uint8Array())
  expect([archive.names.length, await read(await restored(archive))]).toEqual([2, 'fourth'])
})

test('a cluster that has gone back in time, and is lost before its first backup, does not get the mistake back', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  const [good = 0, bad = 0] = await writeAll(scene, 'good', 'bad')
  const back = await restored(archive, good)
  archive.beforeEnd = AWAY
  startKeeper(back, archive, HOURLY)
  await back.pass(TAKEOVER_MS + 5000)
  expect([archive.names.length, (await successor(archive, 7)).value]).toEqual([1, 'good'])
  expect(await read(await restored(archive, bad))).toBe('bad')
})

test('a new cluster restores again if the owner has shipped more changes during its replay', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  await writeAll(scene, 'second')
  const target = archive.copy()
  await writeAll(scene, 'third')
  target.afterReading = async () => {
    for (const [name, bytes] of archive.changes) target.changes.set(name, bytes)
  }
  expect((await successor(target)).value).toBe('third')
})

test('a restore whose load gets no answer goes on without a second replay', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  await writeAll(scene, 'second')
  const [next, reads] = [await begin(6), vi.spyOn(archive, 'read')]
  const { driver } = startKeeper(next, archive, { restores: true })
  const restore = vi.spyOn(driver.backups, 'restore').mockRejectedValueOnce(new TroupeError('TIMEOUT', 'no answer'))
  await next.pass(TAKEOVER_MS + 5000)
  const pieces = reads.mock.calls.flatMap(([{ name }]) => (name.endsWith('.piece') ? name : []))
  expect([await read(next), restore.mock.calls.length, pieces.length > 0]).toEqual(['second', 2, true])
  expect(pieces).toEqual([...new Set(pieces)])
})

test('a restored cluster deletes no changes before it has a backup of its own', async () => {
  const plan = { everyMs: 10_000, keep: 1 }
  const { scene, archive } = await backedUp(plan)
  archive.beforeEnd = AWAY
  await writeAll(scene, 'a', 'b', 'c', 'd', 'e', 'last')
  const names = [...archive.changes.keys()]
  await successor(archive, 6, plan)
  expect(names.filter((name) => !archive.changes.has(name))).toEqual([])
})

test('a time is restored although its changes have reached the target only two backups later', async () => {
  const { scene, archive } = await backedUp({ everyMs: 10_000, keep: 9 })
  archive.beforeChange = AWAY
  const [wanted = 0] = await writeAll(scene, 'wanted', 'b', 'c', 'd', 'e', 'f')
  archive.beforeChange = async () => {}
  await scene.pass(5000)
  expect(await read(await restored(archive, wanted))).toBe('wanted')
})

test('the target counts as behind while a shard without a majority keeps all logs from it', async () => {
  const { scene, keeper } = await backedUp(HOURLY)
  await scene.pass(10_000)
  const look = vi.spyOn(keeper.driver.backups.tails(), 'look').mockRejectedValue(new TroupeError('NO_QUORUM', 'away'))
  await scene.pass(20_000)
  expect(keeper.state?.behindMs).toBeGreaterThan(10_000)
  look.mockRestore()
  await scene.pass(10_000)
  expect(keeper.state?.behindMs).toBe(0)
})

test('a time at which a clock was a day ahead hides no later moment', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  keeper.computer.stepWall(86_400_000)
  await writeAll(scene, 'ahead')
  keeper.computer.stepWall(-86_400_000)
  const [right = 0] = await writeAll(scene, 'right', 'later')
  expect(await read(await restored(archive, right))).toBe('right')
})

test('the changes expire with their backups', async () => {
  const { scene, archive } = await backedUp({ everyMs: 10_000, keep: 2 })
  await scene.pass(40_000)
  const folders = (await archive.folders()).filter((name) => name.endsWith('.changes/'))
  expect(folders.map((name) => Number.parseInt(name, 10))).toEqual(archive.numbers)
  expect([archive.numbers, (await spansOf(archive)).length]).toEqual([[4, 5], 1])
})

test('eventually consistent maps and registers are copied when they change, and only then', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  const { troupe } = scene.application()
  await scene.settled(Promise.all([troupe.map(notes).set('key', 'note'), troupe.map(flags).set('key', 'flag')]))
  await scene.pass(10_000)
  const copies = (): number => archive.changes.size - piecesIn(archive).length
  const made = copies()
  await scene.pass(60_000)
  expect(copies()).toBe(made)
  const next = await restored(archive)
  const other = next.application().troupe
  const found = await next.settled(Promise.all([other.map(notes).get('key'), other.map(flags).get('key')]))
  expect(found).toMatchObject([{ value: 'note' }, { value: 'flag' }])
})

test('a copy from a time at which a clock was a day ahead hides no later copy', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  for (const [value, step] of Object.entries({ ahead: 86_400_000, right: -86_400_000 })) {
    keeper.computer.stepWall(step)
    await scene.settled(scene.application().troupe.map(notes).set('key', value))
    await scene.pass(10_000)
  }
  const next = await restored(archive)
  expect((await next.settled(next.application().troupe.map(notes).get('key')))?.value).toBe('right')
})

test('registers are copied although the first of seven nodes stores none', async () => {
  const [scene, archive] = [await begin(5, { nodes: 7 }), new MemoryArchive()]
  const [first = scene.leader, ...others] = scene.cluster.nodes
  const map = scene.application(others).troupe.map(flags)
  scene.cluster.crash(first)
  await scene.pass(5000)
  await scene.settled(map.set('key', 'old'))
  await scene.restart(first, 0)
  for (const at of scene.cluster.nodes.keys()) startKeeper(scene, archive, { ...HOURLY, at })
  await scene.pass(20_000)
  await scene.settled(map.set('key', 'new'))
  await scene.pass(10_000)
  expect(scene.leaderless(first).registers.hasRegisters).toBe(false)
  const next = await restored(archive)
  expect((await next.settled(next.application().troupe.map(flags).get('key')))?.value).toBe('new')
})

/** A cluster whose nodes know of their keepers, and so keep their logs for them. */
async function withKeepers(logBytes: number, plan = HOURLY) {
  const [scene, archive] = [await begin(5, { logBytes }), new MemoryArchive()]
  const keepers = new Keepers(scene.cluster, { ...plan, keep: 1 }, () => archive)
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  scene.cluster.start()
  await scene.pass(10_000)
  return { scene, archive, keepers }
}

async function writeMuch(scene: Scene, bytes: number): Promise<void> {
  const map = scene.application().troupe.map(things)
  for (let written = 0; written < bytes; written += 10_000) {
    await scene.settled(map.set('filler', 'x'.repeat(10_000)))
    await scene.pass(200)
  }
  await writeAll(scene, 'last', 'last', 'last')
}

test('the log keeps the backlog of a target that is away, and all nodes say how far behind it is', async () => {
  const { scene, archive, keepers } = await withKeepers(500_000)
  archive.beforeChange = AWAY
  await writeMuch(scene, 400_000)
  for (const { state } of keepers.running.values()) expect(state.behindMs).toBeGreaterThan(10_000)
  archive.beforeChange = async () => {}
  await scene.pass(15_000)
  expect([...keepers.running.values()].map(({ state }) => state.behindMs)).toEqual([0, 0, 0])
  expect([archive.writes, await read(await restored(archive))]).toEqual([1, 'last'])
})

test('a backlog beyond the limit leaves a gap, and its full backup shortens no history', async () => {
  const { scene, archive, keepers } = await withKeepers(100_000)
  const [before = 0] = await writeAll(scene, 'before')
  const store = archive.write.bind(archive)
  archive.write = () => AWAY().then(() => ({ name: '', bytes: 0 }))
  await writeMuch(scene, 400_000)
  archive.write = store
  await scene.pass(20_000)
  expect(keepers.logged.filter((line) => line.startsWith('BACKUP_GAP'))).toHaveLength(1)
  expect([archive.names.length, (await spansOf(archive)).length]).toEqual([2, 2])
  expect([await read(await restored(archive, before + 5000)), await read(await restored(archive))]).toEqual([
    'before',
    'last',
  ])
})

test('the node that makes a backup notices a gap that opens meanwhile', async () => {
  const { scene, archive, keepers } = await withKeepers(100_000, { everyMs: 20_000 })
  archive.beforeEnd = () => new Promise(() => {})
  await scene.pass(20_000)
  const store = archive.write.bind(archive)
  archive.write = () => AWAY().then(() => ({ name: '', bytes: 0 }))
  await writeMuch(scene, 400_000)
  archive.write = store
  await scene.pass(20_000)
  expect(keepers.logged.filter((line) => line.startsWith('BACKUP_GAP'))).toHaveLength(1)
  for (const { state } of keepers.running.values()) expect(state.behindMs).toBeGreaterThan(30_000)
})

test('another node ships a write within ten seconds if the shipper dies', async () => {
  const { scene, archive } = await withKeepers(500_000)
  for (const node of scene.cluster.nodes) {
    scene.cluster.crash(node)
    await write(scene, `without ${node}`)
    await scene.pass(9000)
    expect(await read(await restored(archive))).toBe(`without ${node}`)
    scene.cluster.restart(node)
    await scene.pass(8000)
  }
})

test('a cluster that has lost entries which the target has makes a full backup', async () => {
  const { scene, archive } = await withKeepers(500_000)
  const [survivor = scene.leader] = scene.followers
  await writeAll(scene, 'kept')
  scene.cluster.crash(survivor)
  await writeAll(scene, 'lost', 'lost', 'lost', 'lost', 'lost')
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  await scene.cluster.recover(survivor)
  scene.cluster.restart(survivor)
  await scene.pass(2 * TAKEOVER_MS)
  expect([archive.names.length, await read(await restored(archive))]).toEqual([2, 'kept'])
})

test('a flush ends only when the target has all earlier writes', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  keeper.halt()
  archive.beforeChange = AWAY
  await write(scene, 'second')
  let isFlushed = false
  const ports = { ...keeper.ports, signal: new AbortController().signal }
  void flush(ports, keeper.ownership).then(() => (isFlushed = true))
  await scene.pass(2000)
  expect(isFlushed).toBe(false)
  archive.beforeChange = async () => {}
  await scene.pass(500)
  expect([isFlushed, await read(await restored(archive))]).toEqual([true, 'second'])
})

test('a new backup has no byte of a deleted key of a range shard, although it has the snapshot of that shard', async () => {
  const { scene, archive } = await backedUp({ everyMs: 10_000 })
  const map = scene.application().troupe.map(defineMap<string>('people', { sharding: 'range' }))
  const newest = (): string => new TextDecoder().decode(archive.files.get(archive.names.at(-1) ?? ''))
  await scene.settled(Promise.all([map.set('ann', 'the address of ann'), map.set('bob', 'the address of bob')]))
  await scene.settled(map.delete('ann'))
  await scene.pass(12_000)
  expect(['of ann', 'of bob'].map((text) => newest().split(text).length - 1)).toEqual([0, 2])
})
