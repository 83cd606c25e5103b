import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { open, type Troupe } from '../../src/entry/index.ts'
import { endAll, main, OsProcess, troupe, until, withDevPorts } from './os-process.ts'

let directory: string
let connect: string
let dev: OsProcess
let client: Troupe

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-drill-'))
  dev = new OsProcess(process.execPath, [main, 'dev', '--json', '--data-dir', await withDevPorts(directory)])
  await dev.says('"event":"ready"')
  const ready = dev.stdout.split('\n').find((line) => line.includes('"event":"ready"')) ?? ''
  const { nodes }: { nodes: readonly { address: string }[] } = JSON.parse(ready)
  const addresses = nodes.map(({ address }) => address)
  connect = addresses.join(',')
  client = await open({ connect: addresses })
})

afterAll(async () => {
  await client.close()
  await dev.end('SIGTERM')
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

async function nodesUp(): Promise<number> {
  const status = await client.cluster.status({ timeout: 10_000 }).catch(() => undefined)
  return status?.members.filter(({ state }) => state === 'up').length ?? Number.NaN
}

test('`troupe drill` cuts a node off for a while, and reports which calls each side refused, which reads were stale, and how long the recovery took', async () => {
  const words = ['drill', 'split', 'n3', '--duration', '10s', '--json', '--connect', connect]
  const { code, stdout, stderr } = await troupe(words)
  expect(stderr).toBe('')
  expect(code).toBe(0)
  const { sides, conflicts, recoveredMs, convergedMs } = JSON.parse(stdout)
  const [majority, minority] = sides
  expect(majority).toMatchObject({ nodes: ['n1', 'n2'], eventualWrite: { refused: 0 } })
  for (const call of ['strongWrite', 'strongRead', 'paxosWrite']) expect(majority[call].done).toBeGreaterThan(0)
  expect(minority).toMatchObject({ nodes: ['n3'], eventualWrite: { refused: 0 } })
  expect(minority.eventualWrite.done).toBeGreaterThan(0)
  expect(minority.strongWrite.refused).toBeGreaterThan(0)
  expect(minority.paxosWrite.refused + minority.paxosWrite.unknown).toBeGreaterThan(0)
  expect([minority.strongWrite.done, minority.paxosWrite.done]).toEqual([0, 0])
  expect(minority.strongRead.stale).toBeGreaterThan(0)
  expect(minority.strongRead.oldestMs).toBeGreaterThan(1000)
  expect(conflicts).toEqual(['shared'])
  expect(recoveredMs).toBeGreaterThan(0)
  expect(convergedMs).toBeGreaterThan(0)
})

test('if the `troupe drill` command is killed while it cuts off a node, `troupe status` shows both sides, and the nodes end the cut by themselves', async () => {
  const drill = new OsProcess(process.execPath, [
    main,
    'drill',
    'split',
    'n3',
    '--duration',
    '60s',
    '--connect',
    connect,
  ])
  await drill.says('cannot reach')
  await until(async () => (await nodesUp()) < 3)
  await drill.end('SIGKILL')
  const status = async (): Promise<string> => (await troupe(['status', '--connect', connect])).stdout
  await expect.poll(status).toMatch(/^n1 n2 +yes +yes +yes +yes$/m)
  await expect.poll(status).toMatch(/^n3 +no +yes, .* old +yes +no$/m)
  await until(async () => (await nodesUp()) === 3)
  expect(drill.isRunning).toBe(false)
})

test('`troupe drill` refuses a cluster with another name than the given one, unknown nodes, and a cut of all nodes at once', async () => {
  const refused = async (...words: readonly string[]): Promise<string> => {
    const { code, stderr } = await troupe(['drill', 'split', ...words, '--connect', connect])
    expect(code).not.toBe(0)
    return stderr
  }
  expect(await refused('n3', '--cluster', 'shop')).toContain("must be 'shop', got 'dev'")
  expect(await refused('n9')).toContain("must be one of n1, n2, n3, got 'n9'")
  expect(await refused('n1,n2,n3')).toContain('some of n1, n2, n3, but not all')
  expect(await refused('n3', '--duration', '601s')).toContain('must be at most 10m, got 601s')
  expect(await nodesUp()).toBe(3)
})
