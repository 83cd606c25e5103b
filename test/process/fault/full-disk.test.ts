import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { IS_ISOLATED } from '../../campaign.ts'
import type { ProcessCluster } from '../cluster.ts'
import { byLeadership, probes, scenario, writeEverywhere } from '../stage.ts'

/** Enough for some files of the log, which have up to 64 MiB. */
const SIZE = 'size=256m'
const LARGE = 'x'.repeat(128 * 1024)

function mount(...words: readonly string[]): void {
  const { status, stderr } = spawnSync('mount', ['-t', 'tmpfs', ...words])
  expect({ status, stderr: String(stderr) }).toEqual({ status: 0, stderr: '' })
}

/** Restarts a node with its data on a disk of its own. */
async function moveToOwnDisk(cluster: ProcessCluster, name: string): Promise<void> {
  await cluster.process(name).end('SIGTERM')
  const directory = cluster.directoryOf(name)
  const copy = mkdtempSync(join(tmpdir(), 'troupe-moved-'))
  cpSync(directory, copy, { recursive: true })
  mount('-o', SIZE, 'tmpfs', directory)
  cpSync(copy, directory, { recursive: true })
  rmSync(copy, { recursive: true })
  await cluster.startNode(name)
}

/** Leaves no free space on the disk of a node. Returns how to make room again. */
function fill(cluster: ProcessCluster, name: string): () => void {
  const directory = cluster.directoryOf(name)
  const { blocks, bfree, bsize } = statfsSync(directory)
  mount('-o', `remount,size=${(blocks - bfree) * bsize}`, 'tmpfs', directory)
  return () => mount('-o', `remount,${SIZE}`, 'tmpfs', directory)
}

/** Writes until the cluster refuses. */
async function writeUntilFull(client: Troupe): Promise<void> {
  for (let at = 0, code = ''; code !== 'OVERLOADED'; at++)
    await client
      .map(probes)
      .set(`large-${at}`, LARGE, { timeout: 1000 })
      .catch((error) => {
        code = error.code
      })
}

scenario(
  'full-disk',
  'a node with a full disk refuses writes, serves deletions, and goes on when there is room',
  async (stage) => {
    stage.needs(IS_ISOLATED, 'mounts of its own (`unshare --mount`)')
    const cluster = await stage.cluster()
    const [leader = ''] = await byLeadership(cluster)
    stage.afterwards(() => spawnSync('umount', ['--lazy', cluster.directoryOf(leader)]))
    const client = await cluster.client()
    const load = stage.load(client)

    await moveToOwnDisk(cluster, leader)
    await cluster.healthy()
    const makeRoom = fill(cluster, leader)
    await writeUntilFull(client)
    await client.map(probes).delete('large-0')
    expect(cluster.process(leader).isRunning).toBe(true)

    makeRoom()
    await expect.poll(async () => (await client.health()).isWritable, { timeout: 30_000 }).toBe(true)
    await writeEverywhere(client, 'all nodes')
    await stage.finish(load, client)
  },
)
