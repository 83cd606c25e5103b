/** `troupe console`: serves the console, the HTTP API, health checks and metrics without an application. */

import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../../../../api/runtime/address.ts'
import { type OpenOptions, parseOptions, type Settings } from '../../../../api/runtime/options.ts'
import { defined } from '../../../../base/argument.ts'
import { TroupeError } from '../../../../base/error.ts'
import { aborted } from '../../../../call/aborts.ts'
import { combineDrivers } from '../../../../contract/middleware/combined.ts'
import { ProcessLog } from '../../../../platform/log/process-log.ts'
import { Telemetry } from '../../../../platform/telemetry/telemetry.ts'
import { addressesOf, CLIENT_FLAGS, CREDENTIAL_FLAGS, clientOptions } from '../../client/client-command.ts'
import { engineOptions, enginesOf } from '../../client/engines.ts'
import type { Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { flagOf } from '../../line/option-flag.ts'
import type { Result } from '../../line/result.ts'

const DEFAULT_HTTP = '127.0.0.1:7480'
const NOTICE_MS = 5_000
/** The variables that this command reads besides those of a client. */
const VARIABLES = /^TROUPE_(SECRET|SECRET_FILE|CLUSTER|TLS_\w+)$/

export const CONSOLE_COMMAND: Command = {
  name: 'console',
  summary: 'serve the console, the HTTP API, health checks and metrics',
  parameters: [],
  flags: {
    http: flagOf('http', DEFAULT_HTTP),
    'http-hosts': flagOf('httpHosts'),
    connect: CLIENT_FLAGS.connect,
    ...CREDENTIAL_FLAGS,
    json: { help: 'print the ready line as JSON' },
    help: CLIENT_FLAGS.help,
  },
  examples: [
    ['troupe console --engine postgres://app@db/shop', 'until Ctrl-C; at a terminal it prints a link with a token'],
    ['TROUPE_SECRET=… troupe console --engine redis://cache --http 0.0.0.0:7480', 'for other machines too'],
  ],
  notes: [
    `Requests need a token: 'troupe token' makes one with the same TROUPE_SECRET. An address that other machines can
reach needs this secret. --http is also TROUPE_HTTP, and --http-hosts is TROUPE_HTTP_HOSTS.`,
    'The command creates no tables and fires no schedules. Start the application first.',
  ],
  awaits: () => undefined,
  run: serve,
}

async function* serve(line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const settings = await settingsOf(line, terminal)
  const driver = settings.driver ?? (settings.drivers && combineDrivers(settings.drivers))
  const stop = terminal.interruption()
  let telemetry: Telemetry | undefined
  try {
    await driver?.connect?.({})
    // This file provides the server for other engines.
    await import('../../line/clients.ts')
    telemetry = new Telemetry(settings, new ProcessLog(settings), undefined)
    const url = await telemetry.opened
    if (url === undefined) throw cannotListen(settings)
    const text = `the console is at ${url}; 'troupe token' makes a token for it`
    yield { json: { event: 'ready', http: url, pid: process.pid }, text }
    await telemetry.announce()
    await aborted(stop)
    // Go on serving requests until load balancers have noticed that this server stops.
    if (telemetry.retire()) await sleep(NOTICE_MS)
  } finally {
    await telemetry?.close()
    await driver?.close()
  }
}

async function settingsOf(line: CommandLine, terminal: Terminal): Promise<Settings> {
  const { environment } = terminal
  const engines = enginesOf(line, terminal)
  const { namespace: _namespace, ...credentials } = clientOptions(line, terminal)
  const options = {
    ...credentials,
    ...(engines && (await engineOptions(engines, line.name))),
    ...(engines?.hasNodes !== false && { connect: await addressesOf(line, terminal) }),
    http: line.text('http') ?? (environment.TROUPE_HTTP || DEFAULT_HTTP),
    ...defined({ httpHosts: line.list('http-hosts') ?? environment.TROUPE_HTTP_HOSTS?.match(/[^\s,]+/g) ?? undefined }),
  }
  const variables = Object.fromEntries(Object.entries(environment).filter(([name]) => VARIABLES.test(name)))
  return { ...parseOptions(options as OpenOptions, variables), hasEngine: engines?.hasNodes !== false }
}

function cannotListen({ http }: Settings): TroupeError {
  const address = http === undefined ? '' : formatAddress(http)
  return new TroupeError('ADDRESS_IN_USE', `cannot listen on ${address}: give --http another address`)
}
