import { closeSync, existsSync, openSync, readdirSync, readSync, statSync, truncateSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { isTroupeError } from '../../src/base/error.ts'
import { defineMap } from '../../src/index.ts'
import { ProcessCluster } from './cluster.ts'
import { endAll, until } from './os-process.ts'

const PATIENCE_MS = 300_000
const VALUES = 6000
const VALUE_BYTES = 30_000
const WRITERS = 16

afterAll(endAll)

/** Runs a task for each number below `VALUES`, several at once. */
async function forEach(task: (at: number) => Promise<void>): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < VALUES) await task(next++)
  }
  await Promise.all(Array.from({ length: WRITERS }, work))
}

/** Returns the snapshots for which a start would load an image instead. */
function snapshotsWithImage(directory: string): readonly string[] {
  const names = readdirSync(directory)
  const newest = (kind: string, group: string): number =>
    Math.max(...names.map((name) => Number(new RegExp(`^${kind}-${group}-(\\d+)$`).exec(name)?.[1] ?? -1)))
  return names.filter((name) => {
    const [, group, index] = /^snapshot-(\d+)-(\d+)$/.exec(name) ?? []
    return group !== undefined && Number(index) === newest('snapshot', group) && newest('image', group) >= Number(index)
  })
}

/** Damages a bit in the middle of a file, or repairs it again. */
function flip(path: string): void {
  const file = openSync(path, 'r+')
  const [byte, at] = [new Uint8Array(1), Math.floor(statSync(path).size / 2)]
  readSync(file, byte, 0, 1, at)
  writeSync(file, Uint8Array.of((byte[0] ?? 0) ^ 1), 0, 1, at)
  closeSync(file)
}

/** Kills the node at a time when it has an image that is not older than its snapshot. Returns the path of that snapshot. */
async function killWithImage(cluster: ProcessCluster): Promise<string> {
  const directory = cluster.directoryOf('n1')
  for (;;) {
    await until(() => snapshotsWithImage(directory).length > 0, PATIENCE_MS)
    await cluster.process('n1').end('SIGKILL')
    const [snapshot] = snapshotsWithImage(directory)
    if (snapshot !== undefined) return join(directory, snapshot)
    await cluster.startNode('n1')
  }
}

test(
  'a node with a small memory limit keeps more data than fits into it, also after it was killed',
  async () => {
    const environmentOf = () => ({ TROUPE_MEMORY_MB: '256' })
    const cluster = await ProcessCluster.start({ size: 1, environmentOf })
    const contents = (await cluster.client()).map(defineMap<Uint8Array>('contents'))
    const valueOfKey = (at: number): Uint8Array => new Uint8Array(VALUE_BYTES).fill(at)
    const write = async (at: number): Promise<boolean> => {
      try {
        await contents.set(`key-${at}`, valueOfKey(at), { timeout: PATIENCE_MS })
        return true
      } catch (error) {
        // On a busy machine, writers can be faster than the disk.
        if (!isTroupeError(error, 'OVERLOADED')) throw error
        return false
      }
    }
    await forEach((at) => until(() => write(at), PATIENCE_MS))
    const directory = cluster.directoryOf('n1')
    const cold = readdirSync(directory).filter((name) => name.startsWith('cold-'))
    expect(cold.reduce((bytes, name) => bytes + statSync(join(directory, name)).size, 0)).toBeGreaterThan(20_000_000)
    const check = (): Promise<void> =>
      forEach(async (at) => {
        const found = await contents.get(`key-${at}`, { timeout: PATIENCE_MS })
        if (found === undefined || Buffer.compare(found.value, valueOfKey(at)) !== 0)
          throw new Error(`key-${at} differs`)
      })
    await check()
    // Only a node that starts from the image has the data of a damaged snapshot.
    const snapshot = await killWithImage(cluster)
    flip(snapshot)
    await cluster.startNode('n1')
    await check()
    await killWithImage(cluster)
    expect(cluster.logOf('n1').join('\n')).not.toMatch(/image|damaged/)
    if (existsSync(snapshot)) flip(snapshot)
    for (const name of readdirSync(directory)) if (name.startsWith('cold-')) truncateSync(join(directory, name), 1000)
    await cluster.startNode('n1')
    await check()
    expect(cluster.logOf('n1').join('\n')).toContain('the node cannot use its image')
    await cluster.close()
  },
  2 * PATIENCE_MS,
)
