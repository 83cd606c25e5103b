/** `troupe bench`: measures a running cluster from one client. */

import { defineMap, type TroupeMap } from '../../../../api/data/map/map.ts'
import { allEnded } from '../../../../call/steps.ts'
import { onCluster, UNTIMED_FLAGS } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { forPeople, type Result } from '../../line/result.ts'
import { type MeasuredRow, measure } from './measure.ts'

/** The exit code that shells report after Ctrl-C. */
const INTERRUPTED = 130

const WORKLOADS = ['map.set', 'map.get linearizable'] as const
type Workload = (typeof WORKLOADS)[number]

const MAP = defineMap<Uint8Array>('troupe-bench')
/** The keys of the measured map: enough to use all shards, and few enough to remove them in a moment. */
const KEYS = Array.from({ length: 1000 }, (_, at) => `k${at}`)

const KEYS_AT_ONCE = 50

/** Calls `change` for each key. After a failure, no call is still under way. */
async function forEachKey(change: (key: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < KEYS.length; at += KEYS_AT_ONCE) await allEnded(KEYS.slice(at, at + KEYS_AT_ONCE).map(change))
}

class BenchMap {
  readonly name: string = MAP.name
  readonly #map: TroupeMap<Uint8Array>
  readonly #value: Uint8Array

  constructor(client: Client, valueBytes: number) {
    this.#map = client.map(MAP)
    this.#value = new Uint8Array(valueBytes)
  }

  /** Gives each key a value, so that reads find something. */
  async fill(): Promise<void> {
    await forEachKey((key) => this.#map.set(key, this.#value))
  }

  async remove(): Promise<void> {
    await forEachKey((key) => this.#map.delete(key))
  }

  /** Returns the function that runs one operation of a workload. */
  operation(workload: Workload): (worker: number, sequence: number) => Promise<unknown> {
    const key = (sequence: number): string => KEYS[sequence % KEYS.length] ?? ''
    if (workload === 'map.set') return (_, sequence) => this.#map.set(key(sequence), this.#value)
    return (_, sequence) => this.#map.get(key(sequence))
  }
}

export const BENCH_COMMAND: Command = {
  name: 'bench',
  summary: 'measure throughput and latency of the cluster',
  parameters: [],
  flags: {
    workload: { value: 'NAME,…', help: `any of: ${WORKLOADS.join(', ')}; default all` },
    inflight: { value: 'N,…', help: 'concurrent operations; default 1,64,256' },
    duration: { value: 'DURATION', help: 'how long each measurement takes, after one second of warm-up; default 5s' },
    'value-bytes': { value: 'N', help: 'size of the values; default 256' },
    ...UNTIMED_FLAGS,
  },
  examples: [
    ['troupe bench', 'all workloads, with 1, 64 and 256 concurrent operations'],
    ['troupe bench --workload map.set --inflight 64 --duration 10s', 'one measurement'],
    ['troupe bench --json', 'one JSON document per line'],
  ],
  notes: [
    "The command writes into the map 'troupe-bench' of the cluster, and empties it at the end, even after Ctrl-C or a failure.",
  ],
  awaits: () => undefined,
  run: onCluster(bench),
}

async function* bench(client: Client, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const workloads = workloadsOf(line)
  const inflights = line.counts('inflight', 1) ?? [1, 64, 256]
  const seconds = (line.milliseconds('duration') ?? 5000) / 1000
  const map = new BenchMap(client, line.count('value-bytes') ?? 256)
  const signal = terminal.interruption()
  try {
    await map.fill()
    yield forPeople('workload                in flight       ops/s    p50 ms    p99 ms')
    for (const workload of workloads) {
      for (const inflight of inflights) {
        const operation = map.operation(workload)
        const row = await measure({ system: 'troupe', workload, inflight, seconds, signal, operation })
        if (signal.aborted) return yield { exitCode: INTERRUPTED }
        yield { json: row, text: rowText(row) }
      }
    }
  } finally {
    const left = `troupe: the map '${map.name}' still has keys. The next 'troupe bench' removes them.`
    await map.remove().catch(() => terminal.printError(left))
  }
}

function rowText({ workload, inflight, opsPerSecond, p50Ms, p99Ms }: MeasuredRow): string {
  const cells = [inflight, opsPerSecond, p50Ms.toFixed(2), p99Ms.toFixed(2)]
  return `${workload.padEnd(22)}${cells.map((cell) => String(cell).padStart(10)).join('')}`
}

function workloadsOf(line: CommandLine): readonly Workload[] {
  const names = line.list('workload')
  if (names === undefined) return WORKLOADS
  return names.map((name) => {
    const workload = WORKLOADS.find((candidate) => candidate === name)
    if (workload === undefined) throw line.wrong(`--workload must be any of ${WORKLOADS.join(', ')}, got '${name}'`)
    return workload
  })
}
