/** `troupe log` and `troupe log level`: show the events of all nodes, and choose which events are logged. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defined, unknownName } from '../../../../base/argument.ts'
import { LOG_MODULES, type LogEvent } from '../../../../telemetry/log/event.ts'
import { READ_LOG, SET_LOG_LEVEL } from '../../../operation/cluster.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import { EXIT } from '../../line/failure.ts'
import { visible } from '../../terminal/text.ts'

const PAUSE_MS = 1_000

const log = commandOf(READ_LOG, ON_CLUSTER, {
  name: 'log',
  parameters: [],
  flags: {
    follow: { short: 'f', help: 'go on with later events, until Ctrl-C' },
    limit: { value: 'N', help: 'the newest N events of each node; default 200' },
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
  run: async function* ({ perform, line, terminal }) {
    const options = defined({ limit: line.count('limit', 1) })
    const stop = line.has('follow') ? terminal.interruption() : AbortSignal.abort()
    let { events, next, silent } = await perform(options)
    if (silent.length > 0) terminal.printError(`troupe: no answer from ${silent.join(', ')}`)
    else if (events.length === 0)
      yield { jsonLines: [], note: 'troupe: no event of this kind among the newest ones, which the nodes keep' }
    for (;;) {
      yield { jsonLines: events, text: events.map(eventText) }
      if (stop.aborted) return
      await sleep(PAUSE_MS, undefined, { signal: stop }).catch(() => undefined)
      // Show nothing while no node answers. The next question may have an answer.
      const later = await perform({ ...options, after: next }).catch(() => ({ events: [], next }))
      events = later.events
      next = later.next
    }
  },
})

const MODULES = ['all', ...LOG_MODULES]

const level = commandOf(SET_LOG_LEVEL, ON_CLUSTER, {
  name: 'log level',
  parameters: ['MODULE', 'LEVEL'],
  examples: [
    ['troupe log level actor:cart debug', 'log each start and end of a cart'],
    ['troupe log level raft debug', 'log elections'],
    ['troupe log level all info', 'all modules that have no level of their own'],
  ],
  notes: [
    `Takes effect at once, in nodes and programs, until they restart. The option logLevel (TROUPE_LOG_LEVEL) sets the
levels for the next start.`,
  ],
  run: async ({ perform, input: { module, level: wanted } }) => {
    const silent = await perform()
    const [family = ''] = module.split(':')
    const note = MODULES.includes(family)
      ? undefined
      : `troupe: ${unknownName('Troupe has no module', family, MODULES)}`
    const json = { module, level: wanted, silent }
    if (silent.length === 0) return { json, text: `${module} logs from ${wanted} on`, note }
    return { json, note: `troupe: no answer from ${silent.join(', ')}: set it there again`, exitCode: EXIT.failed }
  },
})

export const LOG_COMMANDS: readonly Command[] = [log, level]

function eventText({ time, level: name, node = '-', program = node, code, message }: LogEvent): string {
  const at = new Date(time).toISOString().replace('T', ' ').slice(0, 23)
  return visible(`${at} ${name.toUpperCase().padEnd(5)} ${program} ${code}: ${message}`)
}
