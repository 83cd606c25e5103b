/** `troupe log` and `troupe log level`: show the events of all nodes, and choose which events are logged. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defined, unknownName } from '../../../../base/argument.ts'
import { LOG_LEVELS, LOG_MODULES, type LogEvent } from '../../../../telemetry/log/event.ts'
import { CLIENT_FLAGS, callOptions, onCluster } from '../../client/client-command.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result } from '../../line/result.ts'
import { visible } from '../../terminal/text.ts'

const PAUSE_MS = 1_000

const log: Command = {
  name: 'log',
  summary: 'show the newest events of all nodes',
  parameters: [],
  flags: {
    follow: { short: 'f', help: 'go on with later events, until Ctrl-C' },
    level: { value: 'LEVEL', help: `the least important level: ${LOG_LEVELS.join(', ')}` },
    module: { value: 'MODULE', help: "only events of this module, such as 'disk', 'actor' or 'actor:cart'" },
    limit: { value: 'N', help: 'the newest that many events of each node; default 200' },
    ...CLIENT_FLAGS,
  },
  examples: [
    ['troupe log', 'oldest first'],
    ['troupe log --follow --level warn', 'warnings and errors, as they come'],
    ['troupe log --json | jq .message', 'one line of JSON for each event'],
  ],
  notes: [
    `Each node keeps about a thousand events in memory, with those of the program that runs in its process. Times are in
UTC. Events contain no payloads and no texts of the application's errors.`,
  ],
  awaits: () => undefined,
  run: onCluster(readEvents),
}

const MODULES = ['all', ...LOG_MODULES]

const level: Command = {
  name: 'log level',
  summary: 'set from which level on a module logs, on all nodes',
  parameters: ['MODULE', 'LEVEL'],
  flags: CLIENT_FLAGS,
  examples: [
    ['troupe log level actor:cart debug', 'log each start and end of a cart'],
    ['troupe log level raft debug', 'log elections'],
    ['troupe log level all info', 'all modules that have no level of their own'],
  ],
  notes: [
    `Takes effect at once, in nodes and programs, until they restart. The option logLevel (TROUPE_LOG_LEVEL) sets the
levels for the next start.`,
  ],
  run: onCluster(setLevel),
}

export const LOG_COMMANDS: readonly Command[] = [log, level]

async function* readEvents(client: Client, line: CommandLine, terminal: Terminal): AsyncGenerator<Result> {
  const filter = { level: line.choice('level', LOG_LEVELS), module: line.text('module'), limit: line.count('limit', 1) }
  const options = { ...callOptions(line), ...defined(filter) }
  const stop = line.has('follow') ? terminal.interruption() : AbortSignal.abort()
  let { events, next, silent } = await client.cluster.events(options)
  if (silent.length > 0) terminal.printError(`troupe: no answer from ${silent.join(', ')}`)
  else if (events.length === 0)
    yield { jsonLines: [], note: 'troupe: no event of this kind among the newest ones, which the nodes keep' }
  for (;;) {
    yield { jsonLines: events, text: events.map(eventText) }
    if (stop.aborted) return
    await sleep(PAUSE_MS, undefined, { signal: stop }).catch(() => undefined)
    // Show nothing while no node answers. The next question may have an answer.
    const later = await client.cluster.events({ ...options, after: next }).catch(() => ({ events: [], next }))
    events = later.events
    next = later.next
  }
}

function eventText({ time, level: name, node = '-', program = node, code, message }: LogEvent): string {
  const at = new Date(time).toISOString().replace('T', ' ').slice(0, 23)
  return visible(`${at} ${name.toUpperCase().padEnd(5)} ${program} ${code}: ${message}`)
}

async function setLevel(client: Client, line: CommandLine): Promise<Result> {
  const module = line.parameter(0)
  const wanted = LOG_LEVELS.find((each) => each === line.parameter(1))
  if (wanted === undefined)
    throw line.wrong(`LEVEL must be one of ${LOG_LEVELS.join(', ')}, got '${line.parameter(1)}'`)
  const silent = await client.cluster.setLogLevel(module === 'all' ? '' : module, wanted, callOptions(line))
  const [family = ''] = module.split(':')
  const note = MODULES.includes(family) ? undefined : `troupe: ${unknownName('Troupe has no module', family, MODULES)}`
  const json = { module, level: wanted, silent }
  if (silent.length === 0) return { json, text: `${module} logs from ${wanted} on`, note }
  return { json, note: `troupe: no answer from ${silent.join(', ')}: set it there again`, exitCode: EXIT.failed }
}
