import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { LogJournal } from '../../../../../src/native/engine/cluster/eventual/log-journal.ts'
import { LOCAL_GROUP, LocalLog, type LocalLogOptions } from '../../../../../src/native/engine/host/local-log.ts'
import { LoggedStore } from '../../../../../src/native/engine/host/local-store.ts'
import type { LogOptions } from '../../../../../src/native/engine/host/log/write-ahead-log.ts'
import type { LogDevice } from '../../../../../src/native/engine/host/log-device.ts'
import { SnapshotFiles } from '../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { EventualReplica } from '../../../../../src/native/engine/protocol/eventual/replica.ts'
import type { VirtualDisk } from '../../../../../src/testing/simulation/world/disk.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { testSeeds } from '../../../../seeds.ts'
import { append, bytes, commit, entry, open, virtualDisk } from './log/scene.ts'

const group = LOCAL_GROUP.paxos

async function openLocal(
  disk: VirtualDisk,
  { durability = 'disk', ...options }: Partial<LocalLogOptions & Pick<LogOptions, 'durability'>> = {},
) {
  const snapshots = new SnapshotFiles(disk)
  const log = await open(disk, { limitBytes: 32 * 1024, durability, check: (groups) => snapshots.check(groups) })
  snapshots.follow(log)
  const time = new EventQueue()
  const whenCommitted = (task: () => void): void => {
    if (log.isDirty) commit(log)
    task()
  }
  const guard = (task: () => void): void => task()
  const ports = { log, snapshots, scheduler: time, whenCommitted, guard }
  const local = new LocalLog(ports, { group, isVolatile: false, ...options })
  const settle = (): void => {
    while (time.step(Number.POSITIVE_INFINITY));
  }
  return { log, local, settle }
}

async function openStore(...given: Parameters<typeof openLocal>) {
  const opened = await openLocal(...given)
  return { ...opened, store: new LoggedStore(opened.local) }
}

async function openMaps(disk: VirtualDisk, life: number) {
  const { local, settle } = await openLocal(disk, { group: LOCAL_GROUP.eventual, bytesBetween: 1 })
  const journal = new LogJournal(local)
  const replica = new EventualReplica(life, journal)
  journal.load(replica, 0)
  const set = (key: string, length: number): void => {
    const steps = [{ type: 'newest', value: new Uint8Array(length).fill(65) }] as const
    replica.write({ map: 'map', key, context: [], steps, shown: 0 }, { now: 0, wallTime: 1 })
  }
  return { local, settle, replica, set }
}

function snapshotBytes(disk: VirtualDisk, of: number): number {
  const names = disk.list().filter((name) => name.startsWith(`snapshot-${of}-`))
  return names.reduce((sum, name) => sum + disk.open(name).size, 0)
}

function contentOf(store: LoggedStore): Record<string, string> {
  return Object.fromEntries([...store.entries()].map(([key, value]) => [key, new TextDecoder().decode(value)]))
}

function sync(store: Pick<LocalLog, 'sync'>): void {
  let isDone = false
  store.sync(() => {
    isDone = true
  })
  expect(isDone).toBe(true)
}

function segmentsOf(disk: VirtualDisk): number {
  return disk.list().filter((name) => name.startsWith('log-')).length
}

describe('a local store', () => {
  test('the local store of a node keeps what was synced before a crash, and has no deleted keys', async () => {
    const disk = virtualDisk()
    const { store } = await openStore(disk)
    for (const key of ['a', 'b', 'ü']) store.set(key, bytes(`value of ${key}`))
    store.set('a', undefined)
    store.set('b', bytes(''))
    sync(store)
    store.set('late', bytes('not synced'))
    disk.crash()
    const { store: next } = await openStore(disk.reopen())
    expect(contentOf(next)).toEqual({ b: '', ü: 'value of ü' })
    expect([next.get('a'), next.bytes]).toEqual([undefined, 13])
  })

  test('if a caller changes bytes after it has stored them in the local store of a node, the stored value stays the same', async () => {
    const { store } = await openStore(virtualDisk())
    const value = bytes('before')
    store.set('key', value)
    value.fill(0)
    expect(contentOf(store)).toEqual({ key: 'before' })
  })

  test('the local store replaces its log by a snapshot, and loses no change that is made meanwhile', async () => {
    const disk = virtualDisk()
    const { store, local, settle } = await openStore(disk, { bytesBetween: 100 })
    // Each value fills a turn of the snapshot's writing.
    for (let key = 0; key < 5; key++) store.set(`large ${key}`, new Uint8Array(600_000).fill(65))
    for (let change = 0; change < 100; change++) store.set('counter', bytes(String(change)))
    sync(store)
    local.review()
    store.set('large 4', undefined)
    store.set('large 0', bytes('small'))
    store.set('new', bytes('value'))
    settle()
    sync(store)
    expect(disk.list().some((name) => name.startsWith(`snapshot-${group}-`))).toBe(true)
    disk.kill()
    const { store: next, log } = await openStore(disk.reopen())
    expect([...next.entries()].map(([key, { length }]) => [key, length])).toEqual(
      [...store.entries()].map(([key, { length }]) => [key, length]),
    )
    expect(contentOf(next)).toMatchObject({ 'large 0': 'small', counter: '99', new: 'value' })
    // The log has the three later changes in one entry.
    expect(log.recovered.get(group)?.log.length).toBe(1)
  })

  test('a snapshot of the eventually consistent maps has all keys, also those that change while it is written', {
    tags: 'long',
  }, async () => {
    const disk = virtualDisk()
    const { local, settle, replica, set } = await openMaps(disk, 1)
    // Each value fills a turn of the snapshot's writing.
    for (let key = 0; key < 5; key++) set(`large ${key}`, 600_000)
    for (let again = 0; again < 6; again++) set('large 0', 600_000)
    sync(local)
    local.review()
    set('large 4', 1)
    set('new', 2)
    settle()
    sync(local)
    expect(disk.list().some((name) => name.startsWith(`snapshot-${LOCAL_GROUP.eventual}-`))).toBe(true)
    disk.kill()
    const { replica: next } = await openMaps(disk.reopen(), 2)
    const lengths = Array.from(next.entries.from('map', ''), ({ key, items }) => [key, items[0]?.value.length])
    expect(lengths).toEqual([...[0, 1, 2, 3].map((key) => [`large ${key}`, 600_000]), ['large 4', 1], ['new', 2]])
    expect(next.entries.digests.ofParts()).toEqual(replica.entries.digests.ofParts())
  })

  test('a snapshot of the eventually consistent maps waits, and omits the keys that the log has changed meanwhile', async () => {
    const disk = virtualDisk()
    const { local, settle, replica, set } = await openMaps(disk, 1)
    const change = (keys: number[]): number => {
      for (const key of keys) set(`key ${key}`, 2000)
      sync(local)
      local.review()
      settle()
      sync(local)
      return Math.floor(snapshotBytes(disk, LOCAL_GROUP.eventual) / 2000)
    }
    expect(change([0, 1, 2, 3, 4, 0])).toBe(0)
    expect(change([0, 1])).toBe(0)
    // Only the keys 3 and 4 have stayed as they were at the first review.
    expect(change([2, 0, 1])).toBe(2)
    disk.kill()
    const { replica: next } = await openMaps(disk.reopen(), 2)
    expect(next.entries.sizeOf('map')).toBe(5)
    expect(next.entries.digests.ofParts()).toEqual(replica.entries.digests.ofParts())
  })

  test.each([false, true])(
    'the local store gives the disk back after most keys were deleted (restarted before: %s)',
    { tags: 'long' },
    async (isRestarted) => {
      let disk = virtualDisk()
      let opened = await openStore(disk)
      const review = (): number => {
        sync(opened.store)
        opened.local.review()
        opened.settle()
        return snapshotBytes(disk, group)
      }
      for (let at = 0; at < 200; at++) opened.store.set(`key ${at % 10}`, new Uint8Array(100_000))
      const full = review()
      expect(full).toBeGreaterThan(1_000_000)
      if (isRestarted) {
        disk.kill()
        disk = disk.reopen()
        opened = await openStore(disk)
      }
      for (let key = 0; key < 4; key++) opened.store.set(`key ${key}`, undefined)
      expect(review()).toBe(full)
      for (let key = 4; key < 9; key++) opened.store.set(`key ${key}`, undefined)
      expect(review()).toBeLessThan(110_000)
    },
  )

  test('the local store of a node deletes its old log files, although it rarely changes', async () => {
    const disk = virtualDisk()
    const { store, local, log, settle } = await openStore(disk)
    store.set('key', bytes('value'))
    sync(store)
    fill(log)
    const before = segmentsOf(disk)
    log.compact(1 as never, { index: 60, term: 1 })
    commit(log)
    expect(segmentsOf(disk)).toBe(before)
    local.review()
    settle()
    commit(log)
    for (const now of [0, 60_000]) log.review?.(now)
    expect(segmentsOf(disk)).toBeLessThan(before / 2)
  })

  test('if the disk has damaged the local store of a node, the store begins empty, and the old data does not return at the next start', async () => {
    const disk = virtualDisk()
    const first = await openStore(disk, { bytesBetween: 1 })
    for (const key of ['a', 'b', 'c']) first.store.set(key, bytes('old'))
    sync(first.store)
    first.local.review()
    first.settle()
    disk.kill()
    const damaged = disk.reopen()
    const { store } = await openStore(damaged, { isDamaged: true })
    expect(contentOf(store)).toEqual({})
    store.set('a', bytes('new'))
    sync(store)
    damaged.kill()
    expect(contentOf((await openStore(damaged.reopen())).store)).toEqual({ a: 'new' })
  })

  testSeeds(
    'after a power failure, the local store has all changes up to some moment and none after it, even if its commits do not wait for the disk',
    5,
    async (seeds) => {
      for (const seed of seeds) {
        const disk = virtualDisk({ random: new SeededRandom(seed) })
        const { store, local, settle } = await openStore(disk, { durability: 'os', bytesBetween: 1 })
        for (let change = 0; change < 3; change++) store.set('first', bytes('old'))
        // The snapshot is written in several turns, so it contains changes that are made meanwhile.
        for (let key = 0; key < 3; key++) store.set(`large ${key}`, new Uint8Array(600_000).fill(65))
        store.set('last', bytes('old'))
        sync(store)
        local.review()
        store.set('first', bytes('new'))
        store.set('last', bytes('new'))
        settle()
        disk.crash()
        const { first, last } = contentOf((await openStore(disk.reopen(), { durability: 'os' })).store)
        expect([seed, first === 'old' && last === 'new']).toEqual([seed, false])
      }
    },
  )

  test('the local store writes nothing to the log on a node that keeps everything in memory', async () => {
    const { store, log } = await openStore(virtualDisk(), { isVolatile: true })
    store.set('key', bytes('value'))
    expect([log.isDirty, contentOf(store)]).toEqual([false, { key: 'value' }])
    sync(store)
  })
})

/** Fills several segments with entries of another group. */
function fill(log: LogDevice): void {
  for (let index = 1; index <= 60; index++) append(log, 1, entry(index, 1, 'x'.repeat(3000)))
}
