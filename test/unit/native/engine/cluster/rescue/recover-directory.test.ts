import { expect, test } from 'vitest'
import { isTroupeError, TroupeError } from '../../../../../../src/base/error.ts'
import {
  decodeManifest,
  encodeManifest,
  NO_MANIFEST,
} from '../../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { recoverDirectory } from '../../../../../../src/native/engine/cluster/rescue/recover-directory.ts'
import { planRecovery } from '../../../../../../src/native/engine/cluster/rescue/recovery-plan.ts'
import { AtomicFile } from '../../../../../../src/native/engine/host/atomic-file.ts'
import { claimDirectory, ManifestFile } from '../../../../../../src/native/engine/host/directory/data-directory.ts'
import { toPromise } from '../../../../../../src/native/engine/host/port.ts'
import { SnapshotFiles } from '../../../../../../src/native/engine/host/snapshot/snapshot-files.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { decodeConfiguration } from '../../../../../../src/native/engine/protocol/raft/configuration.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'
import type { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'
import { append, bytes, entry, group, node, open, virtualDisk } from '../../host/log/scene.ts'

const OPERATOR = { user: 'ann', host: 'laptop' }

/** The directory of the node n1, whose cluster has two other members. */
async function directory(): Promise<VirtualDisk> {
  const disk = virtualDisk()
  await toPromise((done) => new AtomicFile(disk, { name: 'directory', format: 1 }).replace(bytes('old'), done))
  await claimDirectory(disk, { cluster: 'c', node: node('n1') }, 5)
  const nodes = [node('n1'), node('n2'), node('n3')]
  const founders = nodes.map((name) => ({ node: name, directory: name === 'n1' ? 'old' : name, address: name }))
  const shardMap = createShardMap({ shards: 2 }, nodes)
  const manifest = { ...NO_MANIFEST, membership: { founders, founded: true }, members: listOf(founders), shardMap }
  await toPromise((done) => new ManifestFile(disk).replace(encodeManifest(manifest), done))
  const log = await open(disk)
  for (const id of [0, 1, 2]) append(log, id, entry(1, 1), entry(2, 1))
  await new Promise<void>((resolve) => log.close(resolve))
  disk.kill()
  return disk.reopen()
}

test('the recovery of a cluster from one node can be repeated after a crash at any of its steps', {
  tags: 'long',
}, async () => {
  const whole = await directory()
  const identity = { directory: 'new', now: 1, ...OPERATOR }
  let steps = 0
  for (let isDone = false; !isDone; steps++) {
    let left = steps
    const before = (): void => {
      if (left-- === 0) throw new TroupeError('DISK_FAILED', 'the process ends here')
    }
    let disk = whole.clone()
    disk.kill()
    disk = disk.reopen({ random: { next: () => 0.5, below: () => 0 }, before })
    const error = await recoverDirectory({ disk, salt: 7 }, identity).then(
      () => undefined,
      (caught: unknown) => caught,
    )
    isDone = error === undefined
    expect(isDone || isTroupeError(error, 'DISK_FAILED')).toBe(true)
    disk.kill()
    disk = disk.reopen({ random: { next: () => 0.5, below: () => 0 } })
    const { others } = await planRecovery({ disk, salt: 8 })
    expect([[], ['n2', 'n3']]).toContainEqual(others)
    if (others.length > 0) await recoverDirectory({ disk, salt: 8 }, { ...identity, directory: 'newer' })
    const log = await open(disk, { salt: 9 })
    for (const id of [0, 1, 2]) {
      const index = log.recovered.get(group(id))?.configurations.at(-1) ?? 0
      const [change] = log.entries(group(id), { from: index, until: index + 1, bytes: 0 })
      expect(change && decodeConfiguration(change.payload).incoming).toEqual(['n1'])
    }
    const manifest = decodeManifest(new ManifestFile(disk).read() ?? new Uint8Array())
    expect(manifest.members.members.map((member) => member.node)).toEqual(['n1'])
  }
  expect(steps).toBeGreaterThan(20)
})

test('a node that is recovered alone keeps a snapshot that is newer than its log, and gets a higher Raft term than any lost node', async () => {
  const disk = await directory()
  // The node crashed after it had stored a snapshot of its leader, and before its log had dropped the entries.
  const header = { position: { index: 5, term: 4 }, chain: 9, configuration: new Uint8Array(0) }
  const writer = new SnapshotFiles(disk).begin(group(1), header)
  for (const chunk of new Shard().freeze().chunks()) writer.write(chunk)
  await toPromise((done) => writer.finish(done))
  const record = await recoverDirectory({ disk, salt: 7 }, { directory: 'new', now: 1, ...OPERATOR })
  expect(record).toEqual({ at: 1, ...OPERATOR, members: ['n1', 'n2', 'n3'], lastIndexes: { 0: 2, 1: 5, 2: 2 } })
  const log = await open(disk, { salt: 8 })
  const recovered = log.recovered.get(group(1))
  expect(recovered).toMatchObject({ start: header.position, configurations: [6], vote: 'n1' })
  expect(recovered?.term).toBeGreaterThan(1000)
})
