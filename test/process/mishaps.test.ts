import { cpSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Troupe } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { ProcessCluster } from './cluster.ts'
import { Load } from './load.ts'
import { freePorts, main, OsProcess } from './os-process.ts'

/** How often each mishap happens. */
const ROUNDS = sizeOf('mishaps', 1)
const ROUND_MS = 240_000

let cluster: ProcessCluster
let client: Troupe
beforeAll(async () => {
  cluster = await ProcessCluster.start()
  client = await cluster.client()
})
afterAll(() => cluster.close())

/** The mishaps of one node while the others work. */
const MISHAPS: Readonly<Record<string, (name: string) => Promise<void>>> = {
  /** The process is suspended for longer than an election takes, like a paused container. */
  async suspended(name) {
    cluster.process(name).kill('SIGSTOP')
    await sleep(4000)
    cluster.process(name).kill('SIGCONT')
  },
  /** A second process starts on a copy of the data directory. It is refused, and the original continues. */
  async copied(name) {
    const copy = copyOf(name)
    const [port = 0] = await freePorts(1)
    const address = `127.0.0.1:${port}`
    const members = cluster.addresses.map((member) => (member === cluster.addressOf(name) ? address : member))
    const place = ['--node', name, '--cluster', 'test', '--listen', address, '--data-dir', copy]
    const duplicate = new OsProcess(process.execPath, [main, 'start', ...place, '--join', members.join(',')])
    const { code, stderr } = await duplicate.ended
    expect(stderr).not.toBe('')
    expect(code).not.toBe(0)
    expect(cluster.process(name).isRunning).toBe(true)
  },
  /** The node restarts with an older copy of its data directory. */
  async restored(name) {
    const copy = copyOf(name)
    await sleep(1000)
    await cluster.process(name).end('SIGKILL')
    const directory = cluster.directoryOf(name)
    rmSync(directory, { recursive: true })
    cpSync(copy, directory, { recursive: true })
    await cluster.startNode(name)
    // The node knows its loss only when a leader has compared their logs. The next mishap must not come before that.
    await expect.poll(() => cluster.process(name).stderr, { timeout: 60_000 }).toContain('is an older copy')
  },
  /** The node restarts after half of its newest log file was cut off. */
  async truncated(name) {
    await cluster.process(name).end('SIGKILL')
    const directory = cluster.directoryOf(name)
    const logs = readdirSync(directory).filter((file) => file.startsWith('log-'))
    const newest = join(directory, logs.sort().at(-1) ?? '')
    truncateSync(newest, Math.floor(statSync(newest).size / 2))
    await cluster.startNode(name)
  },
}

let copies = 0
/** Copies a running node's data directory, without its lock. The node pauses, so that it renames no file meanwhile. */
function copyOf(name: string): string {
  const copy = join(cluster.directory, `copy-${++copies}`)
  cluster.process(name).kill('SIGSTOP')
  cpSync(cluster.directoryOf(name), copy, { recursive: true, filter: (file) => !/[\\/]lock[^\\/]*$/.test(file) })
  cluster.process(name).kill('SIGCONT')
  return copy
}

test(
  'no acknowledged write is lost when nodes are suspended, run from copies of their directories, start from an older copy, or lose half a log file',
  async () => {
    const load = new Load(client)
    let victims = 0
    for (let round = 0; round < ROUNDS; round++) {
      for (const befall of Object.values(MISHAPS)) {
        await befall(cluster.names[victims++ % cluster.names.length] ?? '')
        await cluster.healthy()
        const written = load.acknowledgedWrites
        await expect.poll(() => load.acknowledgedWrites, { timeout: 60_000 }).toBeGreaterThan(written + 100)
      }
    }
    const { acknowledgedWrites, lost, verdict } = await load.finish(client)
    const mishaps = Object.keys(MISHAPS).join(', ')
    console.log(JSON.stringify({ mishaps, rounds: ROUNDS, acknowledgedWrites, lost: lost.length, verdict }))
    expect(lost).toEqual([])
    expect(verdict.verdict).toBe('linearizable')
  },
  ROUND_MS * ROUNDS,
)
