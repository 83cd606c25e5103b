import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Troupe } from '../../../src/runtime/troupe.ts'
import type { ProcessCluster } from '../cluster.ts'
import type { OsProcess } from '../os-process.ts'
import { byLeadership, probes, scenario, writeEverywhere } from './stage.ts'

/** Enough for some files of the log, which have up to 64 MiB. */
const SIZE = 'size=256m'
const LARGE = 'x'.repeat(128 * 1024)
/** `npm run examine` sets it if the mounts of this process are its own. */
const hasOwnMounts = process.env.EXAMINE_ISOLATED === '1'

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

/** Writes until a node needs a new file for its log, and ends. */
async function writeUntilFull(client: Troupe, node: OsProcess): Promise<void> {
  while (node.isRunning)
    await client
      .map(probes)
      .set('large', LARGE, { timeout: 1000 })
      .catch(() => undefined)
  const { code, stderr } = await node.ended
  expect({ code, stderr }).toMatchObject({ code: 74, stderr: expect.stringContaining('no room') })
}

scenario(
  'O14',
  'a node with a full disk leaves the work to the others, and returns when there is room',
  async (stage) => {
    stage.needs(hasOwnMounts, 'mounts of its own (`unshare --mount`)')
    const cluster = await stage.cluster()
    const [leader = '', second = ''] = await byLeadership(cluster)
    for (const name of [leader, second])
      stage.afterwards(() => spawnSync('umount', ['--lazy', cluster.directoryOf(name)]))
    const client = await cluster.client()
    const load = stage.load(client)

    await moveToOwnDisk(cluster, leader)
    await cluster.healthy()
    const makeRoom = fill(cluster, leader)
    await writeUntilFull(client, cluster.process(leader))
    stage.measure('fullToWritesMs', await writeEverywhere(client, 'two nodes'), 3000)

    await moveToOwnDisk(cluster, second)
    const makeMoreRoom = fill(cluster, second)
    await writeEverywhere(client, 'two nodes again')
    await writeUntilFull(client, cluster.process(second))
    const refused = client.map(probes).set('probe-1', 'one node', { timeout: 2000 })
    await expect(refused).rejects.toMatchObject({ code: expect.stringMatching(/NO_QUORUM|OUTCOME_UNKNOWN/) })

    makeRoom()
    makeMoreRoom()
    for (const name of [leader, second]) await cluster.startNode(name)
    await cluster.healthy()
    await writeEverywhere(client, 'all nodes')
    await stage.finish(load, client)
  },
)
