/** Measures with real processes how long each kind of work pauses when one of three replicas stops or is killed. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, expect, test } from 'vitest'
import type { ClusterStatus, OpenOptions } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { FAMILIES, LIMIT_MS, longestOf, type Note } from '../deploy-work.mjs'
import { endAll, freePorts, main, OsProcess, root, troupe } from './os-process.ts'

/** The time in which a new cluster gathers its leaders, and the replicas share out their work. */
const SETTLE_MS = 6000
/** All work of this time must have ended within half the limit of a stop, before a replica ends. */
const STEADY = { forMs: 3000, withinMs: LIMIT_MS.stop / 2, latestMs: 60_000 }
const AFTER_MS = 3000

const parent = mkdtempSync(join(tmpdir(), 'troupe-deploy-'))
afterEach(endAll)
afterAll(() => rmSync(parent, { recursive: true, force: true }))

const CASES = ['a client', 'the hub', 'a follower'].flatMap((victim) => [
  { victim, signal: 'SIGTERM' as const, limit: LIMIT_MS.stop },
  { victim, signal: 'SIGKILL' as const, limit: LIMIT_MS.kill },
])
/** The limits are for a quiet machine, and all kinds of work at once overload two cores without any stop. */
const ROUND = Object.entries(FAMILIES).flatMap(([family, kinds]) => CASES.map((row) => ({ ...row, family, kinds })))
const ROUNDS = Array.from({ length: sizeOf('deploy-pauses', 1) }, () => ROUND).flat()

function startReplica(options: OpenOptions, kinds: readonly string[]): OsProcess {
  const json = JSON.stringify({ ...options, waitForCluster: 60_000 })
  return new OsProcess(process.execPath, [join(root, 'test/process/deploy-replica.mjs'), json, ...kinds])
}

/** Starts three nodes, and three replicas in their processes or beside them. */
function startAll(addresses: readonly string[], areClients: boolean, kinds: readonly string[]): readonly OsProcess[] {
  return addresses.map((listen, at) => {
    const [node, dataDir] = [`n${at}`, mkdtempSync(join(parent, 'node-'))]
    if (!areClients) return startReplica({ node, dataDir, listen, join: addresses }, kinds)
    const flags = ['--node', node, '--data-dir', dataDir, '--listen', listen, '--join', addresses.join()]
    new OsProcess(process.execPath, [main, 'start', ...flags])
    return startReplica({ connect: addresses }, kinds)
  })
}

function notesOf({ stdout }: OsProcess): readonly Note[] {
  return (stdout.match(/^\[.*\]$/gm) ?? []).map((line) => JSON.parse(line))
}

/**
 * Waits until the replicas keep up with their work. Before V8 has optimized their code, they need more than two cores.
 * Their backlog then delays work for seconds without any stop.
 */
async function untilSteady(replicas: readonly OsProcess[], kinds: readonly string[]): Promise<void> {
  const deadline = Date.now() + STEADY.latestMs
  let slow: readonly (readonly [string, number])[]
  do {
    await sleep(STEADY.forMs)
    const end = Date.now() - STEADY.withinMs
    const notes = replicas.flatMap(notesOf).filter(([edge, , , at]) => edge === 'end' || at < end)
    slow = Object.entries(longestOf(notes, end - STEADY.forMs, kinds)).filter(([, time]) => time > STEADY.withinMs)
  } while (slow.length > 0 && Date.now() < deadline)
  expect(slow, 'work that is slow without any stop: is the machine busy?').toEqual([])
}

test.for(ROUNDS)(
  'no work with $family pauses for more than $limit ms when $victim gets $signal',
  async ({ victim, signal, limit, kinds }) => {
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const replicas = startAll(addresses, victim === 'a client', kinds)
    await Promise.all(replicas.map((replica) => replica.says('serves')))
    await sleep(SETTLE_MS)
    const { groups }: ClusterStatus = JSON.parse(
      (await troupe(['status', '--json', '--connect', addresses.join()])).stdout,
    )
    const hub = Number(groups[0]?.leader?.slice(1))
    const [ended, driver] = [replicas[(hub + (victim === 'the hub' ? 0 : 1)) % 3], replicas[(hub + 2) % 3]]
    driver?.kill('SIGHUP')
    await untilSteady(replicas, kinds)

    const since = Date.now() - 500
    expect(await ended?.end(signal)).toMatchObject(signal === 'SIGKILL' ? { signal } : { code: 0 })
    await sleep(AFTER_MS)
    driver?.kill('SIGHUP')
    await sleep(AFTER_MS)

    const pauses = Object.entries(longestOf(replicas.flatMap(notesOf), since, kinds))
    console.log(`${victim}, ${signal}: ${pauses.map(([kind, pause]) => `${kind} ${pause} ms`).join(', ')}`)
    expect(pauses.filter(([, pause]) => pause > limit)).toEqual([])
  },
)
