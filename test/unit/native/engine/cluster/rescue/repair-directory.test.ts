import { expect, test } from 'vitest'
import { encodeManifest, NO_MANIFEST } from '../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { examineDirectory, giveUpDamage } from '../../../../../../src/native/engine/cluster/rescue/repair-directory.ts'
import { claimDirectory, ManifestFile } from '../../../../../../src/native/engine/host/directory/data-directory.ts'
import { toPromise } from '../../../../../../src/native/engine/host/port.ts'
import { SnapshotFiles } from '../../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'
import { append, contents, entry, group, node, open, virtualDisk } from '../../host/log/scene.ts'

const SNAPSHOT = 'snapshot-1-0000000000000003'

/** The directory of a single node, with a snapshot of group 1 up to its third entry. */
async function directory() {
  const disk = virtualDisk()
  await claimDirectory(disk, { cluster: 'c', node: node('n1') }, 5)
  const shardMap = createShardMap({ shards: 2 }, [node('n1')])
  await toPromise((done) => new ManifestFile(disk).replace(encodeManifest({ ...NO_MANIFEST, shardMap }), done))
  const log = await open(disk)
  for (let index = 1; index <= 5; index++) append(log, 1, entry(index, 1))
  append(log, 2, entry(1, 1))
  const chain = log.chainAt(group(1), 3) ?? 0
  const header = { position: { index: 3, term: 1 }, chain, configuration: new Uint8Array(0) }
  const writer = new SnapshotFiles(disk).begin(group(1), header)
  writer.write(new Uint8Array(100))
  await toPromise((done) => writer.finish(done))
  log.compact(group(1), { index: 3, term: 1 })
  await toPromise((done) => log.commit(done))
  await new Promise<void>((resolve) => log.close(resolve))
  disk.kill()
  return disk.reopen()
}

test('an operator can give up a shard whose snapshot is damaged, and the other shards keep everything', async () => {
  const disk = await directory()
  expect((await examineDirectory({ disk, salt: 7 })).lost).toEqual([])
  for (const offset of [600, 601]) disk.flip(SNAPSHOT, offset)
  const files = disk.list()
  const lost = [{ shard: 0, file: SNAPSHOT, offset: 512, entries: [1, 5] }]
  expect((await examineDirectory({ disk, salt: 7 })).lost).toEqual(lost)
  expect(disk.list()).toEqual(files)
  await giveUpDamage({ disk, salt: 8 })
  expect((await examineDirectory({ disk, salt: 9 })).lost).toEqual([])
  const log = await open(disk, { salt: 10 })
  expect([contents(log, 1), contents(log, 2), disk.list().includes(SNAPSHOT)]).toEqual([[], ['1@1'], false])
})
