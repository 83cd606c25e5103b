import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import type { GroupId, NodeId } from '../../../../src/base/identity.ts'
import { encodeManifest, NO_MANIFEST } from '../../../../src/native/engine/cluster/node/join/manifest.ts'
import { DirectoryLock } from '../../../../src/platform/disk/directory-lock.ts'
import { DirectoryDisk } from '../../../../src/platform/disk/disk.ts'
import { withIdleDirectory } from '../../../../src/platform/disk/idle-directory.ts'
import { openStorage, type StorageSettings } from '../../../../src/platform/disk/storage.ts'
import { open } from '../../../../src/platform/open.ts'

let dataDir = ''
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'troupe-storage-'))
})
afterEach(() => {
  vi.restoreAllMocks()
  rmSync(dataDir, { recursive: true })
})

const settings = (more: Partial<StorageSettings> = {}): StorageSettings => ({
  dataDir,
  durability: 'disk',
  cluster: 'shop',
  node: undefined,
  ...more,
})

function damage(file: string): void {
  const bytes = readFileSync(join(dataDir, file))
  bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 1
  writeFileSync(join(dataDir, file), bytes)
}

describe('a data directory', () => {
  test('a restarted node has the same identity, and its data directory counts one more start', async () => {
    const first = await openStorage(settings())
    await first.close()
    const second = await openStorage(settings())
    await second.close()
    const starts = [...first.identity.starts, second.identity.starts[1]]
    expect(second.identity).toEqual({ ...first.identity, generation: 2, starts })
  })

  test('a start deletes the cold files and images of version 0.2.0 before it needs room on the disk', async () => {
    await (await openStorage(settings())).close()
    const old = ['cold-0', 'image-1-1', 'image-1-9.partial']
    for (const name of old) writeFileSync(join(dataDir, name), 'x')
    vi.spyOn(DirectoryDisk.prototype, 'rename').mockImplementation(() => {
      throw new TroupeError('DISK_FAILED', 'the disk has no room')
    })
    await expect(openStorage(settings())).rejects.toMatchObject({ code: 'DISK_FAILED' })
    expect(readdirSync(dataDir).filter((name) => old.includes(name))).toEqual([])
  })

  test('a node on a full disk takes the room for its lock from its reserve, which a short life keeps small', async () => {
    await (await openStorage(settings())).close()
    const reserved = (): number => statSync(join(dataDir, 'reserve-1')).size
    const before = reserved()
    expect(before).toBeLessThanOrEqual(2 ** 20)
    const acquire = DirectoryLock.acquire.bind(DirectoryLock)
    const spy = vi.spyOn(DirectoryLock, 'acquire').mockImplementation((...all) => {
      if (reserved() < before) return acquire(...all)
      throw new TroupeError('DISK_FAILED', 'the disk has no room', { details: { isFull: true } })
    })
    await (await openStorage(settings()).finally(() => spy.mockRestore())).close()
  })

  test('the tools for a stopped node take their room on a full disk from its reserve', async () => {
    await (await openStorage(settings())).close()
    const reserved = (): number => statSync(join(dataDir, 'reserve-1')).size
    const before = reserved()
    await withIdleDirectory(dataDir, async ({ disk }) => {
      const refuse = (): never => {
        throw new TroupeError('DISK_FAILED', 'the disk has no room', { details: { isFull: true } })
      }
      vi.spyOn(DirectoryDisk.prototype, 'open').mockImplementationOnce(refuse).mockImplementationOnce(refuse)
      disk.open('note', 0).close()
    })
    expect(reserved()).toBeLessThan(before)
    expect(readdirSync(dataDir)).toContain('note')
  })

  test('a node without a configured name takes the name in its data directory', async () => {
    const first = await openStorage(settings({ node: 'ann' as NodeId }))
    await first.close()
    const second = await openStorage(settings())
    await second.close()
    expect(second.identity.node).toBe('ann')
  })

  test('the data directory of another cluster or node is refused without a change', async () => {
    await (await openStorage(settings({ node: 'ann' as NodeId }))).close()
    const identity = readFileSync(join(dataDir, 'identity'))
    await expect(openStorage(settings({ cluster: 'bank' }))).rejects.toMatchObject({ code: 'WRONG_CLUSTER' })
    await expect(openStorage(settings({ node: 'bob' as NodeId }))).rejects.toMatchObject({ code: 'WRONG_CLUSTER' })
    expect(readFileSync(join(dataDir, 'identity'))).toEqual(identity)
    await (await openStorage(settings())).close()
  })

  test('a second node cannot open the data directory until the first has closed it', { tags: 'long' }, async () => {
    const first = await openStorage(settings())
    await expect(openStorage(settings())).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' })
    await first.close()
    await (await openStorage(settings())).close()
  })

  test.each([['identity', 'identity.copy'], ['directory', 'directory.copy'], ['charter']])(
    'a damaged file `%s` without an intact copy is refused, and the error names it',
    async (...files) => {
      const first = await openStorage(settings())
      await new Promise((done) => first.manifest.replace(encodeManifest(NO_MANIFEST), done))
      await first.close()
      for (const file of files) damage(file)
      const [file] = files
      await expect(openStorage(settings())).rejects.toMatchObject({ code: 'DATA_DAMAGED', details: { file } })
    },
  )

  test.each(['identity', 'directory'])('a copy replaces the file `%s` when it is damaged or missing', async (file) => {
    const first = await openStorage(settings())
    await first.close()
    let expected = first.identity
    for (const harm of [damage, (name: string) => rmSync(join(dataDir, name))]) {
      harm(file)
      const notices: string[] = []
      const next = await openStorage({ ...settings(), notice: (text) => notices.push(text) })
      await next.close()
      expect(notices).toEqual([expect.stringContaining(`the file \`${file}\` was damaged or missing`)])
      const { starts } = next.identity
      expect(next.identity).toEqual({ ...expected, generation: expected.generation + 1, starts })
      expect(starts.slice(0, -1)).toEqual(expected.starts)
      expected = next.identity
    }
    rmSync(join(dataDir, `${file}.copy`))
    await (await openStorage(settings())).close()
  })
})

describe('a manifest', () => {
  test('if a node writes several versions of its manifest file at once, the last one is on disk when all writes are confirmed', async () => {
    const storage = await openStorage(settings())
    const confirmed: number[] = []
    const version = (at: number): Uint8Array => encodeManifest({ ...NO_MANIFEST, left: [at as GroupId] })
    const writes = Array.from({ length: 20 }, (_, at) => {
      return new Promise<void>((resolve, reject) => {
        storage.manifest.replace(version(at), (error) => {
          confirmed.push(at)
          if (error === undefined) resolve()
          else reject(error)
        })
      })
    })
    await Promise.all(writes)
    expect(confirmed).toEqual(Array.from({ length: 20 }, (_, at) => at))
    await storage.close()
    const again = await openStorage(settings())
    expect(again.manifest.read()).toEqual(version(19))
    await again.close()
  })
})

describe('a node with a data directory', () => {
  const users = defineMap('users')

  test('acknowledged writes are there after a restart', { tags: 'long' }, async () => {
    const first = await open({ engine: 'inline', dataDir })
    for (let at = 0; at < 50; at++) await first.map(users).set(`user-${at}`, { at })
    const written = await first.map(users).get('user-49')
    await first.close()
    const second = await open({ engine: 'inline', dataDir })
    expect(await second.map(users).get('user-49')).toMatchObject({ value: { at: 49 }, revision: written?.revision })
    expect((await second.cluster.status()).members[0]).toMatchObject({ generation: 2 })
    await second.close()
  })

  test('a node that fails to start releases its data directory', { tags: 'long' }, async () => {
    const first = await open({ engine: 'inline', dataDir })
    await first.map(users).set('ann', { at: 1 })
    await first.close()
    rmSync(join(dataDir, 'charter'))
    for (const engine of ['inline', 'thread'] as const) {
      await expect(open({ engine, dataDir })).rejects.toMatchObject({
        code: 'DATA_DAMAGED',
        details: { file: 'charter' },
      })
    }
    await (await openStorage(settings({ cluster: 'troupe' }))).close()
  })

  test('a node that fails because its port is in use writes nothing to an empty directory', async () => {
    const other = await open({ engine: 'inline', listen: '127.0.0.1:0' })
    const listen = (await other.cluster.status()).members[0]?.address ?? ''
    await expect(open({ engine: 'inline', dataDir, listen })).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
    expect(readdirSync(dataDir)).toEqual([])
    await other.close()
  })
})
