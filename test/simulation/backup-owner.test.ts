import { expect, test } from 'vitest'
import { TroupeError } from '../../src/base/error.ts'
import { pause } from '../../src/call/pause.ts'
import { CATALOGUE } from '../../src/contract/convention/catalogue.ts'
import { BackupEncoder, TITLE } from '../../src/native/client/backup/format.ts'
import { LEASE_MS, RENEW_MS } from '../../src/native/keeper/ownership.ts'
import { SharedRecord } from '../../src/native/keeper/record.ts'
import type { MemoryArchive } from '../workload/memory-archive.ts'
import {
  backedUp,
  begin,
  driverOf,
  type Keeper,
  passInAll,
  read,
  startKeeper,
  successor,
  TAKEOVER_MS,
  write,
} from './keeper-scene.ts'
import type { Scene } from './scene.ts'

const HOURLY = { everyMs: 3_600_000 }
const OFTEN = { everyMs: 2000, keep: 2 }
const REFUSED = { isRestoring: true, failure: { code: 'CONFLICT' } }

function failuresOf(...keepers: readonly Keeper[]): readonly (string | undefined)[] {
  return keepers.map(({ state }) => state?.failure?.code)
}

/** Holds the next backup back before it gets its name, until the returned function is called. */
function stallNext(archive: MemoryArchive): () => void {
  const stalled = new AbortController()
  archive.beforeEnd = () => {
    archive.beforeEnd = async () => {}
    return new Promise((resolve) => stalled.signal.addEventListener('abort', () => resolve()))
  }
  return () => stalled.abort()
}

async function restoreByHand(scene: Scene, archive: MemoryArchive, name = ''): Promise<void> {
  await scene.settled(driverOf(scene).backups.restore(() => archive.read({ name })))
}

test('a new cluster restores nothing while the owner lives, says why, and follows it when it dies', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  const twin = await begin(6)
  const keeper = startKeeper(twin, archive, { restores: true, ...OFTEN })
  await passInAll([scene, twin], 3 * LEASE_MS)
  const failure = { code: 'WRONG_CLUSTER', message: expect.stringContaining('restore=copy') }
  expect(keeper.state).toMatchObject({ isRestoring: true, failure })
  expect(keeper.logged.filter((line) => line.startsWith('WRONG_CLUSTER'))).toHaveLength(1)
  expect([await read(twin), archive.numbers, archive.owners]).toEqual([undefined, [1], [5]])
  await twin.pass(TAKEOVER_MS)
  expect([await read(twin), archive.owners]).toEqual(['first', [6]])
})

test('three nodes renew the record about as often as one, and go on when two of them lose the target', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  const [second] = [1, 2].map((at) => startKeeper(scene, archive, { at, ...HOURLY }))
  await scene.pass(LEASE_MS)
  const [times, { writeNote }] = [[scene.now], archive]
  archive.writeNote = (name, text) => writeNote(name, text).then(() => void times.push(scene.now))
  await scene.pass(10 * RENEW_MS)
  expect(times.length).toBeLessThan(13)
  for (const each of [keeper, second]) each?.halt()
  await scene.pass(10 * RENEW_MS)
  const gaps = times.map((time, at) => (times[at + 1] ?? scene.now) - time)
  expect(Math.max(...gaps)).toBeLessThan(2.1 * RENEW_MS)
})

test('a node that has outlived the majority does not keep a new cluster out', async () => {
  const { scene, archive } = await backedUp()
  for (const node of scene.cluster.nodes.slice(1)) scene.cluster.crash(node)
  const next = await begin(6)
  startKeeper(next, archive, { restores: true })
  await passInAll([scene, next], TAKEOVER_MS)
  expect(await read(next)).toBe('first')
})

test('a new cluster restores from a target that is too full for its record, and reports that', async () => {
  const { archive } = await backedUp()
  archive.writeNote = () => Promise.reject(new TroupeError('FULL', 'no room'))
  const { keeper, value } = await successor(archive)
  expect([value, ...failuresOf(keeper)]).toEqual(['first', 'FULL'])
})

test('a copy restores beside the living owner, and changes nothing in the target', async () => {
  const { scene, archive, keeper } = await backedUp(HOURLY)
  const staging = await begin(6)
  const copy = startKeeper(staging, archive, { isCopy: true })
  await passInAll([scene, staging], 3000)
  expect([await read(staging), copy.state]).toEqual(['first', { isRestoring: false }])
  expect([archive.numbers, archive.owners, keeper.state?.failure]).toEqual([[1], [5], undefined])
})

test('a cluster that was restored by hand beside the owner stays out, even after the owner has stopped', async () => {
  const { scene, archive } = await backedUp(HOURLY)
  const staging = await begin(6)
  await restoreByHand(staging, archive, archive.names[0])
  const keeper = startKeeper(staging, archive, OFTEN)
  await passInAll([scene, staging], LEASE_MS)
  await staging.pass(2 * LEASE_MS)
  expect([archive.numbers, archive.owners, failuresOf(keeper)]).toEqual([[1], [5], ['WRONG_CLUSTER']])
})

test('a cluster that was refused for minutes makes a backup soon after its restore by hand', async () => {
  const { archive } = await backedUp(HOURLY)
  const twin = await begin(6)
  const keeper = startKeeper(twin, archive, HOURLY)
  await twin.pass(600_000)
  expect(failuresOf(keeper)).toEqual(['WRONG_CLUSTER'])
  await restoreByHand(twin, archive, archive.names[0])
  await twin.pass(2 * TAKEOVER_MS)
  expect([failuresOf(keeper), archive.numbers]).toEqual([[undefined], [1, 2]])
})

test('after a former owner has returned, no backup is deleted, and none is restored until an operator decides', async () => {
  const { scene, archive, keeper } = await backedUp(OFTEN)
  const next = await successor(archive, 6, OFTEN)
  await next.scene.pass(5000)
  const { names } = archive
  await scene.pass(RENEW_MS)
  await passInAll([scene, next.scene], LEASE_MS)
  expect(archive.names.filter((name) => !name.endsWith('6-contested.backup'))).toEqual(names)
  expect(failuresOf(keeper, next.keeper)).toEqual(['WRONG_CLUSTER', 'WRONG_CLUSTER'])
  expect(next.keeper.state?.failure?.message).toContain('delete 00000005*.owner')
  expect((await successor(archive, 7)).keeper.state).toMatchObject(REFUSED)
  for (const name of archive.notes.keys()) if (/^00000005.*owner$/.test(name)) archive.notes.delete(name)
  await next.scene.pass(5000)
  expect([next.keeper.state?.failure, archive.names.length]).toEqual([undefined, 3])
})

test.each(['lives', 'is dead'])(
  'a former owner that returns while its successor %s prevents an automatic choice before any backup is due',
  async (state) => {
    const { scene, archive } = await backedUp(HOURLY)
    const next = await successor(archive, 6, OFTEN)
    await next.scene.pass(5000)
    await (state === 'lives' ? scene.pass(RENEW_MS) : scene.pass(2 * LEASE_MS))
    expect((await successor(archive, 7)).keeper.state).toMatchObject(REFUSED)
  },
)

test('a former owner makes backups again when its successor has died, and deletes none', async () => {
  const { scene, archive } = await backedUp(OFTEN)
  await (await successor(archive, 6, OFTEN)).scene.pass(5000)
  const { names } = archive
  await scene.pass(2 * LEASE_MS)
  expect(archive.names.filter((name) => !name.endsWith('5-contested.backup'))).toEqual(names)
  expect(archive.names.length).toBeGreaterThan(names.length + 2)
})

test('an owner that was paused during a backup deletes nothing, and one of the two clusters goes on', async () => {
  const { scene, archive } = await backedUp(OFTEN)
  const resume = stallNext(archive)
  await scene.pass(2000)
  archive.beforeEnd = () => Promise.reject(new TroupeError('FULL', 'the first backup of the successor has no room'))
  const next = await successor(archive, 6, HOURLY)
  next.keeper.halt()
  archive.beforeEnd = async () => {}
  const { names } = archive
  resume()
  await scene.pass(RENEW_MS)
  expect(archive.names.slice(0, -1)).toEqual(names)
  // The successor lacks the late backup, so it gives way at its next attempt.
  expect(await next.scene.settled(next.keeper.makeLast())).toMatchObject({ code: 'WRONG_CLUSTER' })
  await passInAll([scene, next.scene], LEASE_MS)
  expect(archive.names.at(-1)).toMatch(/5\.backup$/)
  expect(archive.numbers.at(-1)).toBeGreaterThan(names.length + 3)
})

test('the retention spares the last backup from before each loss, but not that of each orderly stop', async () => {
  const { archive } = await backedUp()
  const [beforeLoss] = archive.names
  let beforeStop: string | undefined
  for (const seed of [6, 7, 8]) {
    beforeStop = archive.names.at(-1)
    const { scene, keeper } = await successor(archive, seed, OFTEN)
    await scene.pass(5000)
    await scene.settled(keeper.makeLast())
  }
  expect(archive.names.filter((name) => !name.endsWith('8.backup'))).toEqual([beforeLoss, beforeStop])
})

test('the retention spares the newest backup when an operator has restored an older one', async () => {
  const { archive } = await backedUp({ ...OFTEN, keep: 3 })
  const [older, , newest] = archive.names
  const next = await begin(6)
  await restoreByHand(next, archive, older)
  startKeeper(next, archive, OFTEN)
  await next.pass(2 * LEASE_MS)
  expect(archive.names.slice(0, -2)).toEqual([older, newest])
})

test('the retention spares the last backup from before a cluster has lost the shard with its record', async () => {
  const { scene, archive } = await backedUp(OFTEN)
  const newest = archive.names.at(-1)
  await scene.settled(driverOf(scene).maps.delete(CATALOGUE, 'backups', {}))
  await scene.pass(10_000)
  expect(archive.names.slice(0, -2)).toEqual([newest])
})

/** Leaves two backups as version 0.4.0 does: without a kind, and without a record of ownership. */
async function oldTarget(): Promise<MemoryArchive> {
  const { scene, archive, keeper } = await backedUp(OFTEN)
  keeper.halt()
  await scene.pass(1000)
  const record = new SharedRecord(keeper.driver)
  await scene.settled(
    record.read({}).then(() => record.change({ kind: undefined, number: archive.numbers.at(-1) ?? 0 })),
  )
  const chunks = async function* () {
    const encoder = new BackupEncoder()
    yield TITLE
    for await (const block of keeper.driver.backups.blocks()) yield encoder.encode(block)
  }
  await scene.settled(archive.write(archive.names.at(-1) ?? '', chunks()))
  for (const name of archive.notes.keys()) if (!name.endsWith('.mark')) archive.notes.delete(name)
  return archive
}

test('a target of version 0.4.0 is restored at once, and keeps the backups of that cluster, which may still run', async () => {
  const archive = await oldTarget()
  const { names } = archive
  const next = await begin(6)
  startKeeper(next, archive, { restores: true, ...OFTEN })
  await next.pass(2000)
  expect(await read(next)).toBe('first')
  await next.pass(10_000)
  expect(archive.names.slice(0, -2)).toEqual(names)
})

test('a running cluster of version 0.4.0 writes before its twin, which then leaves the target', async () => {
  const archive = await oldTarget()
  const { writes } = archive
  const twin = await begin(6)
  const keeper = startKeeper(twin, archive, { restores: true, everyMs: 20_000, aheadMs: 20_000 })
  await twin.pass(15_000)
  archive.files.set('00000009-20300101T000030Z-00000005.backup', new Uint8Array())
  await twin.pass(10_000)
  expect([archive.writes, archive.owners.length, failuresOf(keeper)]).toEqual([writes, 0, ['WRONG_CLUSTER']])
})

test('a last backup has all writes, waits for no lock of a dead node, and lets a successor restore at once', async () => {
  const { scene, archive, keeper } = await backedUp(OFTEN)
  stallNext(archive)
  await scene.pass(2000)
  scene.cluster.abandon(keeper.computer)
  const last = startKeeper(scene, archive, { at: 1, ...OFTEN })
  await write(scene, 'last')
  const began = scene.now
  expect(await scene.settled(last.makeLast())).toBeUndefined()
  expect(scene.now - began).toBeLessThan(1000)
  const next = await begin(6)
  startKeeper(next, archive, { restores: true })
  await next.pass(2000)
  expect(await read(next)).toBe('last')
})

test('a last backup counts although the target delays the deletions that follow it', async () => {
  const { scene, archive, keeper } = await backedUp(OFTEN)
  await scene.pass(10_000)
  const [{ remove }, delayed] = [archive, [] as string[]]
  archive.remove = (name) => (!name.endsWith('.backup') ? remove(name) : new Promise(() => delayed.push(name)))
  await scene.until(scene.now + 5000, () => delayed.length > 0)
  expect(await scene.settled(keeper.makeLast())).toBeUndefined()
  expect([delayed.length, archive.owners.length]).toEqual([2, 0])
})

test('a last backup succeeds while another node gives up its own attempt', async () => {
  const { scene, archive, keeper } = await backedUp(OFTEN)
  const last = startKeeper(scene, archive, { at: 1, ...HOURLY })
  const { writes } = archive
  await scene.until(scene.now + 5000, () => archive.writes > writes)
  keeper.halt()
  expect(await scene.settled(last.makeLast())).toBeUndefined()
  await scene.pass(LEASE_MS)
  expect([archive.writes - writes, archive.owners.length]).toEqual([2, 0])
})

test('a last backup fails at once if the target has another owner, and leaves its record alone', async () => {
  const { scene, archive, keeper } = await backedUp()
  await successor(archive)
  const began = scene.now
  expect(await scene.settled(keeper.makeLast())).toMatchObject({ code: 'WRONG_CLUSTER' })
  expect([scene.now - began < 1000, archive.numbers, archive.owners.includes(6)]).toEqual([true, [1, 2], true])
})

test('a last backup reports a full target, and a cluster without a majority', async () => {
  const { scene, archive, keeper } = await backedUp()
  archive.beforeEnd = () => Promise.reject(new TroupeError('FULL', 'no room'))
  expect(await scene.settled(keeper.makeLast())).toMatchObject({ code: 'FULL' })
  for (const node of scene.cluster.nodes.slice(1)) scene.cluster.crash(node)
  expect(await scene.settled(keeper.makeLast())).toBeDefined()
})

test('all nodes show the steps of a restore, and the restoring one logs them', async () => {
  const { archive } = await backedUp()
  // Without changes, each step reads the target, which is slow here.
  archive.changes.clear()
  const scene = await begin(6)
  const [first, other] = [0, 1].map((at) => startKeeper(scene, archive, { at, restores: true }))
  archive.afterReading = () => pause({ clock: scene.cluster.queue, scheduler: scene.cluster.queue }, 6000)
  await scene.pass(TAKEOVER_MS + 12_000)
  const stepsOf = (keeper?: Keeper) => [...new Set(keeper?.states.flatMap(({ progress }) => progress?.step ?? []))]
  expect(stepsOf(first)).toEqual(['waiting', 'checking', 'loading'])
  expect(stepsOf(other)).toEqual(stepsOf(first))
  expect(first?.logged.join('\n')).toMatch(/RESTORING .*waits.*\nRESTORING .*checked.*\nRESTORING .*loaded 0% of 1 MB/)
  await scene.pass(10_000)
  expect(first?.logged).toContainEqual(expect.stringMatching(/^RESTORED .*\(info\)$/))
})
