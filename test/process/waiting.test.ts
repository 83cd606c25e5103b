import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { OpenOptions } from '../../src/api/runtime/options.ts'
import { defineMap, open, type Troupe } from '../../src/entry/index.ts'
import { freePorts, until } from './os-process.ts'

const FOR_EVER = { waitForCluster: Number.POSITIVE_INFINITY }
const opened: Troupe[] = []
let directory: string
let addresses: string[]
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-waiting-'))
  addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
})
afterEach(async () => {
  await closeAll()
  rmSync(directory, { recursive: true, force: true })
})

async function closeAll(): Promise<void> {
  await Promise.all(opened.splice(0).map((troupe) => troupe.close()))
}

async function start(options: OpenOptions): Promise<Troupe> {
  const troupe = await open(options)
  opened.push(troupe)
  return troupe
}

function node(at: number, options: OpenOptions = {}): Promise<Troupe> {
  const own = { node: `n${at}`, dataDir: join(directory, `n${at}`), listen: addresses[at] ?? '' }
  return start({ ...own, join: addresses, shards: 2, ...options })
}

test('a node and a client wait for longer than the timeout of a call, say for whom, and can then write', async () => {
  const warnings: string[] = []
  const note = (_: object, message: string) => void warnings.push(message)
  const logging = { ...FOR_EVER, logLevel: 'warn', logger: { debug: note, info: note, warn: note, error: note } }
  const waiting = [start({ connect: addresses.slice(2), ...logging }), node(0, logging)]
  const notices = () => warnings.filter((text) => text.startsWith('`open` waits')).sort()
  await until(() => notices().length === 2)
  expect(notices()).toEqual([
    `\`open\` waits for the cluster: no answer comes from ${addresses[1]}, ${addresses[2]}. Start the missing nodes.`,
    `\`open\` waits for the cluster: no node answers at ${addresses[2]}. Start one.`,
  ])
  expect(opened).toEqual([])
  await Promise.all([node(1), node(2)])
  for (const troupe of await Promise.all(waiting)) await troupe.map(defineMap('m')).set('k', 1, { timeout: 180_000 })
})

test('the timeout names the nodes that a new cluster lacks, and frees the directory and the port', async () => {
  await node(1)
  const refusal = { code: 'NO_QUORUM', details: { missing: [addresses[2]] } }
  await expect(node(0, { waitForCluster: 300 })).rejects.toMatchObject(refusal)
  await node(0)
  await expect(start({ connect: addresses, waitForCluster: 300 })).rejects.toMatchObject({
    ...refusal,
    message: expect.stringContaining(`after 300 ms: no answer comes from ${addresses[2]}. Start the missing nodes`),
  })
})

test('after a restart the timeout names the members that are down, and a majority is enough', async () => {
  await Promise.all([0, 1, 2].map((at) => node(at, FOR_EVER)))
  await closeAll()
  const { message } = await node(0, { waitForCluster: 300 }).catch((error) => error)
  for (const address of addresses.slice(1)) expect(message).toContain(address)
  await Promise.all([0, 1].map((at) => node(at, FOR_EVER)))
})

test('a client does not wait for a node that refuses it', async () => {
  await start({ listen: addresses[0] ?? '', secret: 'a'.repeat(32) })
  const client = start({ connect: addresses, secret: 'b'.repeat(32), ...FOR_EVER })
  await expect(client).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})
