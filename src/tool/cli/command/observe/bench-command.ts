/** `troupe bench`: measures a running cluster from one client. */

import { CLIENT_FLAGS, CREDENTIAL_FLAGS, withClient } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { json } from '../../terminal/text.ts'
import { type MeasuredRow, measure } from './measure.ts'
import { BenchMap, WORKLOADS, type Workload } from './workload.ts'

/** The exit code that shells report after Ctrl-C. */
const INTERRUPTED = 130

export const BENCH_COMMAND: Command = {
  name: 'bench',
  summary: 'measure throughput and latency of the cluster',
  parameters: [],
  flags: {
    workload: { value: 'NAME,…', help: `any of: ${WORKLOADS.join(', ')}; default all` },
    inflight: { value: 'N,…', help: 'concurrent operations; default 1,64,256' },
    seconds: { value: 'N', help: 'duration of each measurement, after one second of warm-up; default 5' },
    'value-bytes': { value: 'N', help: 'size of the values; default 256' },
    connect: CLIENT_FLAGS.connect,
    ...CREDENTIAL_FLAGS,
    namespace: CLIENT_FLAGS.namespace,
    json: CLIENT_FLAGS.json,
    help: CLIENT_FLAGS.help,
  },
  examples: [
    ['troupe bench', 'all workloads, with 1, 64 and 256 concurrent operations'],
    ['troupe bench --workload map.set --inflight 64 --seconds 10', 'one measurement'],
    ['troupe bench --json', 'one JSON document per line'],
  ],
  notes: [
    "The command writes into the map 'troupe-bench' of the cluster, and empties it at the end, even after Ctrl-C or a failure.",
  ],
  run: (line, terminal) => withClient(line, terminal, (client) => bench(client, line, terminal)),
}

async function bench(client: Client, line: CommandLine, terminal: Terminal): Promise<number> {
  const workloads = workloadsOf(line)
  const inflights = line.counts('inflight', 1) ?? [1, 64, 256]
  const seconds = line.count('seconds', 1) ?? 5
  const map = new BenchMap(client, line.count('value-bytes') ?? 256)
  const signal = terminal.interruption()
  try {
    await map.fill()
    if (!line.has('json')) await terminal.print('workload                in flight       ops/s    p50 ms    p99 ms')
    for (const workload of workloads) {
      for (const inflight of inflights) {
        const operation = map.operation(workload)
        const row = await measure({ system: 'troupe', workload, inflight, seconds, signal, operation })
        if (signal.aborted) return INTERRUPTED
        await terminal.print(line.has('json') ? json(row) : rowText(row))
      }
    }
  } finally {
    const left = `troupe: the map '${map.name}' still has keys. The next 'troupe bench' removes them.`
    await map.remove().catch(() => terminal.printError(left))
  }
  return EXIT.done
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
