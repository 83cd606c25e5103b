import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import { IS_ISOLATED } from '../../campaign.ts'
import type { ProcessCluster } from '../cluster.ts'
import { byLeadership, probes, scenario, writeEverywhere } from '../stage.ts'

/** Enough for some files of the log, which have up to 64 MiB. */
const SIZE = 'size=256m'
const LARGE = 'x'.repeat(128 * 1024)
/** These values have four times the size of the reserve. */
const WRITES = 256
const LONG_TIMEOUT = { timeout: 30_000 }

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

scenario(
  'full-disk',
  'a node with a full disk steps aside, restarts, and catches up when there is room',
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
    const member = async () => (await client.cluster.status()).members.find(({ node }) => node === leader)
    for (let at = 0; at < WRITES; at++) await client.map(probes).set(`large-${at}`, LARGE)
    await expect.poll(member, LONG_TIMEOUT).toMatchObject({ isDiskFull: true })
    await cluster.process(leader).end('SIGKILL')
    await cluster.startNode(leader)
    await expect.poll(member, LONG_TIMEOUT).toMatchObject({ state: 'up', isDiskFull: true })
    await writeEverywhere(client, 'one full disk')

    makeRoom()
    await expect.poll(member, LONG_TIMEOUT).not.toHaveProperty('isDiskFull')
    await cluster.healthy()
    await writeEverywhere(client, 'all nodes')
    await stage.finish(load, client)
  },
)
