import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineMap, open, type Troupe } from '../../src/entry/index.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'

const texts = defineMap<string>('texts')
const ADDRESSES = ['127.0.0.1:7561', '127.0.0.1:7562', '127.0.0.1:7563']
let directory: string
let running: Troupe[] = []
/** The messages that nodes have logged about a recovery of their cluster. */
const records: string[] = []

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-recover-'))
})
afterEach(async () => {
  await Promise.all(running.map((troupe) => troupe.close()))
  rmSync(directory, { recursive: true })
})

function note(fields: object, message: string): void {
  if ('code' in fields && fields.code === 'CLUSTER_RECOVERED') records.push(message)
}

const dataDir = (at: number): string => join(directory, `n${at}`)

async function start(...nodes: readonly number[]): Promise<Troupe[]> {
  const started = await Promise.all(
    nodes.map((at) =>
      open({
        engine: 'inline',
        node: `n${at}`,
        dataDir: dataDir(at),
        listen: ADDRESSES[at - 1] ?? '',
        join: ADDRESSES,
        shards: 2,
        logLevel: 'info',
        logger: { debug: note, info: note, warn: note, error: note },
      }),
    ),
  )
  running.push(...started)
  return started
}

test('after one node was recovered as a cluster of its own, it and the returning lost nodes refuse each other, and both sides keep their data', async () => {
  const [one] = (await start(1, 2, 3)) as [Troupe]
  await one.map(texts).set('key', 'before')
  await Promise.all(running.map((troupe) => troupe.close()))
  running = []
  const terminal = new FakeTerminal()
  const before = Date.now()
  expect(await terminal.run(['recover', dataDir(1), '--without', 'n2,n3', '--json'])).toBe(0)
  const { at, lastIndexes } = JSON.parse(terminal.out.join('')).record
  expect(at).toBeGreaterThanOrEqual(before)
  const [recovered] = (await start(1)) as [Troupe]
  await vi.waitFor(() => expect(records).toHaveLength(1), { timeout: 30_000 })
  expect(records[0]).toBe(
    `user ${userInfo().username} on ${hostname()} ran \`troupe recover\` at ${new Date(at).toISOString()}, on one node ` +
      'of the cluster of n1, n2, n3. Writes after these log entries were lost, if there were any: ' +
      `${lastIndexes[0]} in group 0, ${lastIndexes[1]} in group 1, ${lastIndexes[2]} in group 2`,
  )
  await recovered.map(texts).set('key', 'after')
  const [, lost] = (await start(2, 3)) as [Troupe, Troupe]
  expect((await lost.map(texts).get('key'))?.value).toBe('before')
  await lost.map(texts).set('key', 'old')
  expect((await recovered.map(texts).get('key'))?.value).toBe('after')
  expect((await lost.map(texts).get('key'))?.value).toBe('old')
  expect(records).toHaveLength(1)
})
