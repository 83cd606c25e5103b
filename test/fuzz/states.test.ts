/**
 * Checks that each state which a simulation encodes decodes to itself. `Shadow` does so for the snapshots of shards.
 * Only the functions of the sources can be replaced. So if the tests run on `dist/`, this one starts itself again.
 */

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, test, vi } from 'vitest'
import { ByteReader, type ByteWriter } from '../../src/base/binary/bytes.ts'
import { decodeManifest, encodeManifest, StoredManifest } from '../../src/native/engine/cluster/node/join/manifest.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import { simulate } from '../workload/runner/simulate.ts'
import { simulateWorkload, WORKLOADS } from '../workload/runner/simulate-workload.ts'

/**
 * Either both functions of a row take bytes, or they take a writer and a reader. A row may end with members that are no
 * part of its state: the caller writes them, or only the decoder gives them their defaults.
 */
const FORMATS = [
  ['format/command/topic', 'encodeGroupState', 'decodeGroupState'],
  ['format/command/topic', 'encodeTopicSettings', 'decodeTopicSettings'],
  ['format/command/queue', 'encodeSettings', 'decodeSettings'],
  ['format/command/interval', 'writeHandover', 'readHandover', 'revision'],
  ['format/sharding/shard-map', 'encodeShardMap', 'decodeShardMap'],
  ['format/wire/topology', 'writeTopology', 'readTopology'],
  [
    'format/wire/handover-note',
    'encodeHandoverNote',
    'decodeHandoverNote',
    'losses',
    'readsPriorities',
    'readsSentIds',
  ],
  ['format/wire/eventual', 'writeItems', 'readItems'],
  ['format/wire/program', 'writeFacts', 'readFacts'],
  ['engine/wire/introduction', 'writeIntroduction', 'readIntroduction'],
  ['engine/wire/paxos', 'writeAcceptors', 'readAcceptors'],
  ['engine/wire/paxos', 'writePaxosMessage', 'readPaxosMessage'],
  ['engine/protocol/paxos/state', 'encodeState', 'decodeState'],
  ['engine/protocol/raft/configuration', 'encodeConfiguration', 'decodeConfiguration'],
  ['engine/protocol/eventual/message', 'writeMessage', 'readMessage'],
  ['engine/host/log/replay', 'encodeCheckpoint', 'readCheckpoint'],
] as const

type Functions = Record<string, (...given: unknown[]) => unknown>
type Check = (state: string, back: string) => void

const source = (path: string) => import(fileURLToPath(new URL(`../../src/${path}.ts`, import.meta.url)))

afterEach(() => vi.restoreAllMocks())

/** Leaves out the members that formats do not tell from absent ones. */
function textOf(state: unknown, foreign: readonly string[] = []): string {
  return JSON.stringify(state, (key, part: unknown) => {
    if (foreign.includes(key)) return undefined
    if (part instanceof Uint8Array) return Buffer.from(part).toString('hex')
    if (part instanceof Map || part instanceof Set) return [...part]
    if (typeof part === 'bigint' || part === Number.POSITIVE_INFINITY) return String(part)
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part
    const members = Object.entries(part).filter(
      ([name, member]) => member !== false && member?.length !== 0 && !(name === 'trouble' && member === 0),
    )
    return Object.fromEntries(members.sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}

/** Calls `check` with each state that is encoded, and with what it decodes to. */
async function observe([path, encoder, decoder, ...foreign]: (typeof FORMATS)[number], check: Check): Promise<void> {
  const functions: Functions = await source(`native/${path}`)
  const [encode, decode] = [functions[encoder], functions[decoder]]
  vi.spyOn(functions, encoder).mockImplementation((...given) => {
    const writer = given.length > 1 ? (given[0] as ByteWriter) : undefined
    const start = writer?.length
    const result = encode?.(...given)
    const input = writer === undefined ? result : new ByteReader(writer.bytes.slice(start, writer.length))
    try {
      check(textOf(given.at(-1), foreign), textOf(decode?.(input), foreign))
    } catch (error) {
      check(textOf(given.at(-1)), String(error))
    }
    return result
  })
}

/** Manifests are encoded within their own module, where a replaced function has no effect. */
function observeManifests(check: Check): void {
  const remember = Reflect.get(StoredManifest.prototype, 'remember')
  vi.spyOn(StoredManifest.prototype, 'remember').mockImplementation(function (this: StoredManifest, change, then) {
    const facts = { ...this.facts, ...change }
    check(textOf(facts), textOf(decodeManifest(encodeManifest(facts))))
    remember.call(this, change, then)
  })
}

async function runOnSources(): Promise<void> {
  const words = ['node_modules/vitest/vitest.mjs', 'run', '--project', 'core', '--pool=threads', 'test/fuzz/states']
  const cwd = fileURLToPath(new URL('../../', import.meta.url))
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { cwd, encoding: 'utf8', timeout: 500_000 })
  if (status !== 0) throw new Error(stdout + stderr)
}

async function checkStates(): Promise<void> {
  const [findings, seen] = [new Map<string, string>(), new Set<string>()]
  const checkOf = (encoder: string) => (state: string, back: string) => {
    seen.add(encoder)
    if (state !== back) findings.set(encoder, `${encoder}: ${state} became ${back}`)
  }
  for (const format of FORMATS) await observe(format, checkOf(format[1]))
  observeManifests(checkOf('encodeManifest'))
  const seed = Number(optionOf('seed') ?? 1)
  // The rounds of the campaign take the workloads in turn.
  const size = sizeOf('fuzz', 0)
  const workloads = IS_CAMPAIGN
    ? WORKLOADS.filter((_, at) => (at + seed * size) % WORKLOADS.length < size)
    : (['topic', 'drain', 'eventual', 'accounts', 'range', 'actor'] as const)
  for (const workload of workloads) await simulateWorkload({ workload, seed, nodes: 3, duration: '6s' })
  await simulate({ seed, consensus: 'paxos', nodes: 3, duration: '4s' })
  expect([...findings.values()]).toEqual([])
  const needed = IS_CAMPAIGN ? [] : FORMATS.map(([, encoder]) => encoder)
  expect(needed.filter((encoder) => !seen.has(encoder))).toEqual([])
}

test('each state that a simulation encodes decodes to itself', { tags: 'long' }, async () => {
  const isCompiled = (await source('base/binary/bytes')).ByteReader !== ByteReader
  await expect(isCompiled ? runOnSources() : checkStates()).resolves.toBeUndefined()
})
