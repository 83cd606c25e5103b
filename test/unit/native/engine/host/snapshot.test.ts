import { describe, expect, test } from 'vitest'
import { crc32 } from '../../../../../src/base/binary/crc.ts'
import { hashBytes } from '../../../../../src/base/binary/hash.ts'
import { isTroupeError, TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { LOCAL_GROUP } from '../../../../../src/native/engine/host/local-log.ts'
import type { GroupStart, SnapshotHeader, SnapshotStore } from '../../../../../src/native/engine/host/log-device.ts'
import type { Done } from '../../../../../src/native/engine/host/port.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { SnapshotFiles } from '../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { VirtualDisk } from '../../../../../src/testing/simulation/world/disk.ts'
import { bytes, group, virtualDisk } from './log/scene.ts'

const header = (index: number): SnapshotHeader => ({
  position: { index, term: 3 },
  chain: 4_000_000_000,
  configuration: bytes('abc'),
})

/** A body in which every byte depends on its offset. */
function body(length: number, salt = 1): Uint8Array {
  return Uint8Array.from({ length }, (_, at) => (at * 7 + (at >> 8) + salt) & 255)
}

/** Comparing large arrays element by element takes the test runner seconds. */
function digest(content: Uint8Array | undefined): string {
  return content === undefined ? 'nothing' : `${content.length} bytes, ${hashBytes(content)}`
}

function save(store: SnapshotStore, index: number, content: Uint8Array): Error | undefined {
  const writer = store.begin(group(1), header(index))
  for (let at = 0; at < content.length; at += 10_000) writer.write(content.subarray(at, at + 10_000))
  let result: { error: Error | undefined } | undefined
  writer.finish((error) => {
    result = { error }
  })
  return result?.error
}

/** A group whose log begins after this index. */
function logAfter(index: number): GroupStart[] {
  return [{ id: group(1), start: { index, term: 3 } }]
}

function load(store: SnapshotStore): Uint8Array | undefined {
  const found = store.newest(group(1))
  const content = found?.read(0, found.bytes)
  found?.close()
  return content
}

function caught(action: () => unknown): unknown {
  try {
    action()
  } catch (error) {
    return error
  }
  return
}

const NO_LOG = { whenDurable: (): void => {} }

/** The error about the only snapshot on a disk, when it is opened or when it is read. */
function damageOf(disk: VirtualDisk): unknown {
  const files = new SnapshotFiles(disk)
  return files.check(logAfter(9))[0]?.error ?? caught(() => load(files))
}

describe.each([
  ['files', () => new SnapshotFiles(virtualDisk())],
  ['memory', () => new MemorySnapshots()],
])('snapshots in %s', (_, make) => {
  test('the header and any part of a snapshot file can be read back', () => {
    const store = make()
    const content = body(200_000)
    expect(save(store, 9, content)).toBeUndefined()
    const found = store.newest(group(1))
    expect(found?.header).toEqual(header(9))
    expect(found?.bytes).toBe(200_000)
    for (const [offset, length] of [
      [0, 10],
      [65_530, 20],
      [60_000, 140_000],
      [199_999, 50],
    ] as const) {
      expect(digest(found?.read(offset, length))).toBe(digest(content.slice(offset, offset + length)))
    }
    expect(store.newest(group(2))).toBeUndefined()
  })

  test('of two snapshots that are written at the same time, the newer one is kept, whichever is finished last', () => {
    const store = make()
    save(store, 9, body(10))
    save(store, 20, body(30))
    save(store, 15, body(20))
    expect(store.newest(group(1))?.header.position.index).toBe(20)
    expect(load(store)).toEqual(body(30))
  })

  test('a snapshot whose writing was given up cannot be found', () => {
    const store = make()
    const writer = store.begin(group(1), header(5))
    writer.write(body(100_000))
    writer.abandon()
    expect(store.newest(group(1))).toBeUndefined()
  })

  test('a snapshot may have an empty body', () => {
    const store = make()
    save(store, 9, new Uint8Array())
    expect(load(store)).toEqual(new Uint8Array())
  })
})

describe('snapshot files', () => {
  test('a damaged snapshot stays on the disk until a newer one replaces it', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 9, body(10))
    disk.flip('snapshot-1-0000000000000009', 30)
    const files = new SnapshotFiles(disk)
    files.follow(NO_LOG)
    expect([files.newest(group(1)), disk.list()]).toEqual([undefined, ['snapshot-1-0000000000000009']])
    save(files, 12, body(10))
    expect(disk.list()).toEqual(['snapshot-1-0000000000000012'])
  })

  test('only the newest snapshot file of each group is kept', () => {
    const disk = virtualDisk()
    const store = new SnapshotFiles(disk)
    for (const index of [9, 20, 15, 20]) save(store, index, body(10))
    expect(disk.list()).toEqual(['snapshot-1-0000000000000020'])
  })

  test('a damaged byte anywhere in a snapshot is reported as DATA_DAMAGED', { tags: 'long' }, () => {
    const disk = virtualDisk()
    const content = body(70_000)
    save(new SnapshotFiles(disk), 9, content)
    const name = 'snapshot-1-0000000000000009'
    const { size } = disk.open(name)
    for (let at = 0; at < size; at += at < 600 ? 1 : 97) {
      const copy = disk.clone()
      copy.flip(name, at, at % 8)
      const error = damageOf(copy)
      expect([isTroupeError(error, 'DATA_DAMAGED') && error.details.file, at]).toEqual([name, at])
    }
  })

  test('a snapshot file under a wrong name counts as damaged, and no file is removed', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 9, body(10))
    const content = disk.open('snapshot-1-0000000000000009').read(0, 100_000)
    for (const [id, index] of [
      [1, 10],
      [2, 9],
      [1, 9_000_000_000_000_009],
    ] as const) {
      const copy = disk.clone()
      const name = `snapshot-${id}-${String(index).padStart(16, '0')}`
      copy.open(name, content.length).write(0, content)
      const files = new SnapshotFiles(copy)
      const [lost] = files.check([{ id: group(id), start: { index, term: 3 } }])
      expect(lost?.error.details.file).toBe(name)
      expect(load(files)).toEqual(body(10))
      expect(copy.list()).toEqual(['snapshot-1-0000000000000009', name])
    }
  })

  test('files that are not named like snapshots are ignored', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 9, body(10))
    for (const name of ['snapshot-', 'snapshot-1-10', 'snapshot-x-1', 'snapshot-1-99999999999999999999'])
      disk.open(name, 3)
    expect(load(new SnapshotFiles(disk))).toEqual(body(10))
  })

  test('when the log begins after the newest snapshot, the error names the missing file', () => {
    const disk = virtualDisk()
    const files = new SnapshotFiles(disk)
    save(files, 9, body(10))
    expect(files.check(logAfter(9))).toEqual([])
    const error = { code: 'DATA_DAMAGED', details: { file: 'snapshot-1-0000000000000010' } }
    expect(files.check(logAfter(10))).toMatchObject([{ id: 1, error }])
  })

  test('outdated and unfinished snapshots are removed only once the log is open', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 20, body(10))
    for (const name of ['snapshot-1-0000000000000009', 'snapshot-1-0000000000000030.1.partial']) disk.open(name, 100)
    const before = disk.list()
    const files = new SnapshotFiles(disk)
    files.check(logAfter(20))
    expect(disk.list()).toEqual(before)
    files.follow(NO_LOG)
    expect(disk.list()).toEqual(['snapshot-1-0000000000000020'])
  })

  test('when a node leaves a group, it deletes the snapshot of the group only after its log has noted that on disk', () => {
    const disk = virtualDisk()
    const tasks: (() => void)[] = []
    const store = new SnapshotFiles(disk)
    store.follow({ whenDurable: (task) => tasks.push(task) })
    save(store, 9, body(100))
    store.remove(group(1))
    expect(store.newest(group(1))).toBeUndefined()
    const restarted = new SnapshotFiles(disk)
    restarted.check(logAfter(9))
    expect(digest(load(restarted))).toBe(digest(body(100)))
    restarted.follow({ whenDurable: (task) => tasks.push(task) })
    restarted.remove(group(1))
    new SnapshotFiles(disk).follow(NO_LOG)
    expect(disk.list()).toEqual([])
    save(store, 12, body(100))
    store.remove(group(1))
    for (const task of tasks) task()
    expect(disk.list()).toEqual([])
  })

  test('a snapshot that is finished after the node has left its group is deleted', () => {
    const disk = virtualDisk()
    const store = new SnapshotFiles(disk)
    const writer = store.begin(group(1), header(9))
    store.remove(group(1))
    let error: unknown = 'open'
    writer.finish((found) => {
      error = found
    })
    expect([error, store.newest(group(1)), disk.list()]).toEqual([undefined, undefined, []])
    save(store, 12, body(10))
    expect(store.newest(group(1))?.header).toEqual(header(12))
  })

  test('an intact snapshot of a newer format is refused with VERSION_SKEW', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 9, body(10))
    const file = disk.open('snapshot-1-0000000000000009')
    const head = file.read(0, 512)
    const view = new DataView(head.buffer)
    view.setUint32(8, 4, true)
    view.setUint32(4, crc32(head.subarray(8)), true)
    file.write(0, head)
    expect(
      isTroupeError(
        caught(() => load(new SnapshotFiles(disk))),
        'VERSION_SKEW',
      ),
    ).toBe(true)
  })

  test('a snapshot file of the wrong length is reported as damaged', () => {
    for (const change of [-1, -5000, 1]) {
      const disk = virtualDisk()
      save(new SnapshotFiles(disk), 9, body(70_000))
      const file = disk.open('snapshot-1-0000000000000009')
      file.truncate(file.size + change)
      expect(isTroupeError(damageOf(disk), 'DATA_DAMAGED')).toBe(true)
    }
  })

  test('a crash at any operation leaves either the old or the new snapshot, and no other file', () => {
    class PowerCut extends Error {}
    const old = body(70_000, 1)
    const fresh = body(150_000, 2)
    for (let at = 1, finished = false; !finished; at++) {
      let operations = Number.NEGATIVE_INFINITY
      const before = () => {
        operations++
        if (operations === at) throw new PowerCut()
      }
      const disk = new VirtualDisk({ random: new SeededRandom(at), before })
      const store = new SnapshotFiles(disk)
      save(store, 9, old)
      operations = 0
      const error = caught(() => save(store, 20, fresh))
      finished = error === undefined && operations < at
      disk.crash()
      const again = disk.reopen({ random: new SeededRandom(at) })
      const files = new SnapshotFiles(again)
      files.follow(NO_LOG)
      const content = load(files)
      expect((finished ? [fresh] : [old, fresh]).map(digest)).toContain(digest(content))
      expect(again.list()).toHaveLength(1)
    }
  })
})

test('a node notices that a snapshot of its local store is damaged before it uses any data from it', () => {
  const disk = virtualDisk()
  const id = LOCAL_GROUP.eventual
  const writer = new SnapshotFiles(disk).begin(id, header(5))
  writer.write(body(5000))
  writer.finish(() => {})
  const groups = [{ id, start: { index: 5, term: 3 } }]
  expect(new SnapshotFiles(disk).check(groups)).toEqual([])
  const [name = ''] = disk.list()
  disk.flip(name, 3000)
  expect(new SnapshotFiles(disk).check(groups)).toMatchObject([{ id, error: { code: 'DATA_DAMAGED' } }])
})

describe('a large snapshot', () => {
  /** Writes 4 MiB to a disk whose syncs end only when the test says so. */
  function written() {
    const disk = virtualDisk()
    const syncs: Done[] = []
    const open = disk.open.bind(disk)
    disk.open = (...file) => Object.assign(open(...file), { sync: (done: Done) => void syncs.push(done) })
    const store = new SnapshotFiles(disk)
    const writer = store.begin(group(1), header(5))
    for (let count = 0; count < 4; count++) writer.write(new Uint8Array(2 ** 20))
    const results: (Error | undefined)[] = []
    return { disk, store, writer, syncs, results, finish: () => writer.finish((error) => results.push(error)) }
  }

  test('is synced while it is written, with one sync at a time, and once more at its end', () => {
    const { store, syncs, results, finish } = written()
    expect(syncs).toHaveLength(1)
    finish()
    expect(syncs).toHaveLength(1)
    syncs[0]?.(undefined)
    expect([syncs.length, results]).toEqual([2, []])
    syncs[1]?.(undefined)
    expect(results).toEqual([undefined])
    expect(load(store)).toHaveLength(4 * 2 ** 20)
  })

  test('fails if an early sync has failed, although the last one succeeds', () => {
    const { store, syncs, results, finish } = written()
    const error = new Error('the disk has lost a write')
    syncs[0]?.(error)
    finish()
    syncs[1]?.(undefined)
    expect(results).toEqual([error])
    expect(load(store)).toBeUndefined()
  })

  test('leaves no file if it is abandoned during a sync', () => {
    const { disk, writer, syncs, results, finish } = written()
    finish()
    writer.abandon()
    syncs[0]?.(undefined)
    expect([syncs.length, results, disk.list()]).toEqual([1, [], []])
  })
})

describe('a snapshot that is fetched', () => {
  const content = body(300_000)
  const PART = 100_000

  /** Fetches each part of the only snapshot on a disk before it reads that part. */
  function loadFetched(disk: VirtualDisk): Uint8Array {
    const found = new SnapshotFiles(disk).newest(group(1))
    const loaded = new Uint8Array(content.length)
    for (let at = 0; at < content.length; at += PART)
      found?.fetch?.(at, PART, () => loaded.set(found.read(at, PART), at))
    return loaded
  }

  test('has the same bytes, and needs no further read', () => {
    const operations: string[] = []
    const reads = (): number => operations.filter((operation) => operation === 'read').length
    const disk = virtualDisk({ before: (operation) => void operations.push(operation) })
    save(new SnapshotFiles(disk), 9, content)
    new SnapshotFiles(disk).newest(group(1))
    const ofHeaders = reads()
    expect(digest(loadFetched(disk))).toBe(digest(content))
    expect(reads()).toBe(2 * ofHeaders + content.length / PART)
  })

  test('reports a damaged block when that is read', () => {
    const disk = virtualDisk()
    save(new SnapshotFiles(disk), 9, content)
    disk.flip(disk.list()[0] ?? '', 250_000)
    expect(caught(() => loadFetched(disk))).toMatchObject({ code: 'DATA_DAMAGED' })
  })

  test('is read again if the fetch has failed', () => {
    let fails = false
    const before = (): void => {
      if (!fails) return
      fails = false
      throw new TroupeError('DISK_FAILED', 'the read has failed')
    }
    const files = new SnapshotFiles(virtualDisk({ before }))
    save(files, 9, content)
    const found = files.newest(group(1))
    found?.fetch?.(0, PART, () => {})
    fails = true
    found?.fetch?.(2 * PART, PART, () => {})
    expect(digest(found?.read(0, content.length))).toBe(digest(content))
  })
})
