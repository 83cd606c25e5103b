import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap, defineQueue, open } from '../../src/entry/index.ts'
import { ProcessCluster } from './cluster.ts'
import { freePorts, main, OsProcess, troupe } from './os-process.ts'

const things = defineMap<string>('things')
const jobs = defineQueue<string>('jobs')

let cluster: ProcessCluster
let directory: string
let connect: Readonly<Record<string, string>>

beforeAll(async () => {
  cluster = await ProcessCluster.start()
  directory = mkdtempSync(join(tmpdir(), 'troupe-backup-'))
  connect = { TROUPE_CONNECT: cluster.addresses.join(',') }
})
afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true, force: true })
})

/** Starts another cluster of one node, and returns the environment of its clients. */
async function startEmptyNode(): Promise<Readonly<Record<string, string>>> {
  const [port] = await freePorts(1)
  const node = new OsProcess(process.execPath, [main, 'start', '--listen', `127.0.0.1:${port}`, '--cluster', 'other'])
  await node.says('listens on')
  return { TROUPE_CONNECT: `127.0.0.1:${port}` }
}

test('a cluster of three nodes that is written to can be backed up, and restored into one node', async () => {
  const client = await cluster.client()
  const map = client.map(things)
  await Promise.all(Array.from({ length: 500 }, (_, at) => map.set(`key-${at}`, 'x'.repeat(1000))))
  await client.queue(jobs).send('job', { key: 'a' })
  await client.queue(jobs).send('y'.repeat(3_000_000))
  let isOver = false
  const writing = (async () => {
    for (let at = 0; !isOver; at++) await map.set('counter', `${at}`)
  })()
  const file = join(directory, 'monday.backup')
  const saved = await troupe(['backup', file, '--json'], connect)
  isOver = true
  await writing
  expect(saved.stderr).not.toContain('troupe:')
  expect(JSON.parse(saved.stdout)).toMatchObject({ file, bytes: statSync(file).size })
  expect(JSON.parse(saved.stdout).leftOut).toContainEqual(expect.stringContaining("'troupe plan'"))
  expect(existsSync(`${file}.partial`)).toBe(false)

  const other = await startEmptyNode()
  const restored = await troupe(['restore', file, '--paused'], other)
  expect(restored.stderr).not.toContain('troupe:')
  expect(restored.stdout).toMatch(
    /in 16 shards, as of .*\n(left out: .*\n)+QUEUE +WAITING +DELAYED +DEAD\njobs +2 +0 +0\nall queues are paused/,
  )
  expect((await troupe(['map', 'get', 'things', 'key-499'], other)).stdout).toBe(`${'x'.repeat(1000)}\n`)
  expect((await troupe(['maps'], other)).stdout).toContain('things  501')
  expect(JSON.parse((await troupe(['queue', 'stats', 'jobs', '--json'], other)).stdout)).toMatchObject({
    isPaused: true,
  })
  await troupe(['queue', 'resume', 'jobs'], other)
  const worked = await troupe(['queue', 'work', 'jobs', '--limit', '2', '--', 'wc', '-c'], other)
  expect(worked.stdout.match(/\d+/g)?.map(Number).sort()).toEqual(expect.arrayContaining([3_000_000]))

  const again = await troupe(['restore', file], other)
  expect(again).toMatchObject({ code: 0, stderr: 'troupe: this backup was restored before: nothing was changed\n' })
  const [target = ''] = cluster.addresses
  const refused = await troupe(['restore', file, '--connect', target])
  expect(refused.code).toBe(1)
  expect(refused.stderr).toContain('troupe: CONFLICT: the cluster has data already')
})

test('a backup can be written to standard output, and `restore --dry-run` checks a backup without a cluster', async () => {
  const { stdout, code } = await new OsProcess(
    'sh',
    ['-c', `${process.execPath} ${main} backup - > ${directory}/piped`],
    {
      ...connect,
    },
  ).ended
  expect([stdout, code]).toEqual(['', 0])
  const checked = await troupe(['restore', join(directory, 'piped'), '--dry-run', '--json'])
  expect(JSON.parse(checked.stdout)).toMatchObject({ cluster: 'test', shards: 16 })
  truncateSync(join(directory, 'piped'), statSync(join(directory, 'piped')).size - 10)
  const cut = await troupe(['restore', join(directory, 'piped'), '--dry-run'])
  expect(cut.code).toBe(74)
  expect(cut.stderr).toContain('DATA_DAMAGED: the backup is damaged: it ends at byte')
  writeFileSync(join(directory, 'other'), '{"key":"a"}\n')
  expect((await troupe(['restore', join(directory, 'other')])).stderr).toContain('the file is no backup')
  expect((await troupe(['restore', join(directory, 'missing')])).stderr).toContain('cannot be read (ENOENT)')
})

test('a restore of a truncated backup fails and changes nothing, so that the whole backup can be restored afterwards', async () => {
  const client = await cluster.client()
  await Promise.all(Array.from({ length: 100 }, (_, at) => client.map(defineMap('cut')).set(`key-${at}`, at)))
  const [whole, cut] = [join(directory, 'whole.backup'), join(directory, 'cut.backup')]
  const [other] = await Promise.all([startEmptyNode(), troupe(['backup', whole], connect)])
  // All shards are complete: only the end of the file is missing.
  writeFileSync(cut, readFileSync(whole).subarray(0, -10))
  const refused = await troupe(['restore', cut], other)
  expect(refused).toMatchObject({ code: 74, stderr: expect.stringContaining('DATA_DAMAGED: the backup is damaged') })
  await using target = await open({ connect: [other.TROUPE_CONNECT ?? ''] })
  const keys = async (): Promise<number> => {
    let count = 0
    for await (const _ of target.map(defineMap('cut')).scan()) count++
    return count
  }
  expect(await keys()).toBe(0)
  expect(await troupe(['restore', whole], other)).toMatchObject({ code: 0 })
  expect(await keys()).toBe(100)
})

test("an interrupted backup leaves no file under the backup's name, and the same command continues it", async () => {
  const file = join(directory, 'night.backup')
  const whole = await troupe(['backup', file], connect)
  expect(whole.code).toBe(0)
  const bytes = readFileSync(file)
  rmSync(file)
  // Write two thirds of a backup, as a killed command would leave them.
  writeFileSync(`${file}.partial`, bytes.subarray(0, (bytes.length * 2) / 3))
  expect(await troupe(['backup', file], connect)).toMatchObject({ code: 0 })
  expect(await troupe(['restore', file, '--dry-run'])).toMatchObject({ code: 0 })
  const full = await troupe(['backup', '/dev/full/x'], connect)
  expect(full.code).toBe(1)
  expect(full.stderr).toContain('/dev/full/x cannot be written (ENOTDIR)')
})

test('`restore --paused` also pauses the queue of a schedule that has never fired, in each namespace', async () => {
  const [source, target] = [await startEmptyNode(), await startEmptyNode()]
  const file = join(directory, 'scheduled.backup')
  const namespaces = [[], ['--namespace', 'shop']]
  for (const flags of namespaces)
    await troupe(['schedule', 'set', 'reports', 'daily', 'all', '--every', '24h', ...flags], source)
  await troupe(['backup', file], source)
  expect(await troupe(['restore', file, '--paused'], target)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('shop~reports'),
  })
  for (const flags of namespaces) {
    await troupe(['schedule', 'trigger', 'reports', 'daily', ...flags], target)
    const { stdout } = await troupe(['queue', 'stats', 'reports', '--json', ...flags], target)
    expect(JSON.parse(stdout)).toMatchObject({ isPaused: true, waiting: 1 })
  }
})

test('a command that waits to connect again stays alive, and ends with its own error', async () => {
  const away = `127.0.0.1:${(await freePorts(1))[0]}`
  const ended = await troupe(['backup', join(directory, 'none.backup'), '--connect', away, '--timeout', '1s'])
  expect(ended).toMatchObject({ stderr: expect.stringContaining('UNREACHABLE') })
})
