/** `troupe start`: runs one node in this process, without an application. */

import { setFlagsFromString } from 'node:v8'
import { isLoopback } from '../../../../api/runtime/address.ts'
import { giveNotice } from '../../../../api/runtime/health.ts'
import { OPTIONS, type OptionName } from '../../../../api/runtime/option-table.ts'
import type { Environment, Settings } from '../../../../api/runtime/options.ts'
import { checkedDuration } from '../../../../base/duration.ts'
import { TroupeError } from '../../../../base/error.ts'
import { DEFAULT_DRAIN_MS } from '../../../../base/time.ts'
import { aborted } from '../../../../call/aborts.ts'
import { refuseVanishingData } from '../../../../platform/disk/vanishing-data.ts'
import type { InlineEngine } from '../../../../platform/engine/inline-engine.ts'
import { ProcessLog } from '../../../../platform/log/process-log.ts'
import { checkEnvironment, readSettings } from '../../../../platform/settings.ts'
import { realPorts } from '../../../../platform/system/ports.ts'
import { RUNTIME } from '../../../../platform/system/runtime.ts'
import { STOP_NOTICE_MS } from '../../../../platform/system/stop.ts'
import { startTelemetry } from '../../../../platform/telemetry/telemetry.ts'
import { HELP_FLAG } from '../../client/client-command.ts'
import { START_ADDRESS } from '../../client/local-cluster.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { flagName, flagOf } from '../../line/option-flag.ts'
import type { Result } from '../../line/result.ts'

/**
 * The options of `open` that `troupe start` lacks: they do not apply to a plain node, or must stay out of process
 * lists.
 */
const NOT_FLAGS: ReadonlySet<OptionName> = new Set<OptionName>([
  'connect',
  'driver',
  'drivers',
  'engine',
  'entities',
  'logger',
  'secret',
  'waitForCluster',
  'workflows',
])
const ONLY_HERE =
  'only this machine reaches the console: for others, or in a container, use --http 0.0.0.0:7480 and TROUPE_SECRET'
/** By how many percent the heap may grow before a full garbage collection starts (docs/decisions/0011). */
export const HEAP_GROWTH = '--heap-growing-percent=100'
const FLAG_OPTIONS = (Object.keys(OPTIONS) as OptionName[]).filter((name) => !NOT_FLAGS.has(name))

const UNSAVED = 'this node has stopped with the only copy of data, and without a last backup: keep its data directory'

export const START_COMMAND: Command = {
  name: 'start',
  summary: 'run one node in this process',
  parameters: [],
  flags: {
    ...Object.fromEntries(
      FLAG_OPTIONS.map((name) => [flagName(name), flagOf(name, name === 'listen' ? START_ADDRESS : undefined)]),
    ),
    'stop-timeout': { value: 'DURATION', help: 'the longest time for a stop; default: POD_STOP_TIMEOUT, or 25s' },
    json: { help: 'print the ready line as JSON' },
    ...HELP_FLAG,
  },
  examples: [
    ['troupe start --data-dir ./data', "a single node; other commands find it, unless 'troupe dev' runs too"],
    [
      'troupe start --data-dir ./n1 --listen 127.0.0.1:7401 --join 127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403',
      'the first of three nodes',
    ],
    [
      'TROUPE_SECRET=… troupe start --listen 10.0.0.1:7400 --join 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400',
      'with nodes on other machines',
    ],
  ],
  notes: [
    `Each option is also an environment variable: --data-dir is TROUPE_DATA_DIR, and so on. The secret itself has no
option: set TROUPE_SECRET, at least 32 bytes and the same on all nodes and clients, or --secret-file.`,
    `Prints one line when the node listens. On SIGTERM and Ctrl-C the node finishes its work, hands over its shards and
ends with exit code 0. If a load balancer asks for /ready, the node first answers 503 there for 2 s. A later signal ends
the node at once. If the node needs a last backup and gets none, the exit code is not 0.
Exit code 74 means that the disk failed or its data is damaged, 70 a bug in Troupe: please report it.`,
  ],
  run: start,
}

async function* start(line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  if (RUNTIME !== 'Bun') setFlagsFromString(HEAP_GROWTH)
  // Ignore TROUPE_CONNECT and TROUPE_ENGINE, which are for other commands in the same shell.
  const environment = { ...terminal.environment, TROUPE_CONNECT: undefined, TROUPE_ENGINE: undefined }
  const settings = readSettings(optionsOf(line, environment), environment)
  refuseVanishingData(settings, environment)
  const stopMs =
    line.milliseconds('stop-timeout') ??
    checkedDuration('POD_STOP_TIMEOUT', terminal.environment.POD_STOP_TIMEOUT || DEFAULT_DRAIN_MS)
  const stop = terminal.interruption()
  const log = new ProcessLog(settings)
  checkEnvironment(settings, log)
  const telemetry = startTelemetry(settings, log)
  // Load the engine only here: other commands start faster without it.
  const { startInlineEngine } = await import('../../../../platform/engine/inline-engine.ts')
  const engine = await startInlineEngine({ ...settings, loaded: telemetry?.loaded }, log, true).catch(
    async (error: unknown) => {
      await telemetry?.close()
      throw error
    },
  )
  try {
    telemetry?.attach(engine)
    yield ready(engine, settings, await telemetry?.opened)
    await telemetry?.announce()
    await aborted(stop, engine.failed)
    if (engine.failed.aborted) throw engine.failed.reason
    engine.announceStop(stopMs)
    // Go on serving requests until load balancers have noticed that this node stops.
    const noticeMs = telemetry?.retire() === true ? Math.min(STOP_NOTICE_MS, stopMs / 4) : 0
    await giveNotice(realPorts(), noticeMs, async () => engine.status())
    if (!(await engine.drain(stopMs - noticeMs))) throw new TroupeError('CONFLICT', UNSAVED)
  } finally {
    await telemetry?.close()
    await engine.close()
  }
}

function ready({ node, cluster, address }: InlineEngine, { dataDir, http }: Settings, url: string | undefined): Result {
  const { pid } = process
  const data = dataDir === undefined ? 'in memory (use --data-dir to keep it)' : `in ${dataDir}`
  const console = url === undefined ? '' : `\nits console is at ${url}; 'troupe token' makes a token for it`
  const reach = url !== undefined && http !== undefined && isLoopback(http) ? `\n${ONLY_HERE}` : ''
  const text = `node ${node} of cluster ${cluster} listens on ${address} (pid ${pid}); its data is ${data}${console}${reach}`
  return { json: { event: 'ready', node, cluster, address, http: url, dataDir, pid }, text }
}

/**
 * Returns the options of `open` that the command line has. Without an address nobody could reach this node, so the node
 * gets the default address.
 */
function optionsOf(line: CommandLine, environment: Environment): Record<string, unknown> {
  const options: Record<string, unknown> = environment.TROUPE_LISTEN ? {} : { listen: START_ADDRESS }
  for (const name of FLAG_OPTIONS) {
    const flag = flagName(name)
    if (!line.has(flag)) continue
    const { kind, type } = OPTIONS[name]
    if (type.startsWith('duration')) options[name] = line.milliseconds(flag)
    else options[name] = kind === 'list' ? line.list(flag) : kind === 'number' ? line.count(flag) : line.text(flag)
  }
  return options
}
