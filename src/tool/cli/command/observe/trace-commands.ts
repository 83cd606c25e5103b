/** `troupe trace` and `traces`: show the steps of a request in all programs and nodes. */

import { LIST_TRACES, SHOW_TRACE, unknownTrace } from '../../../operation/cluster.ts'
import type { TraceReader } from '../../../telemetry/trace-reader.ts'
import { addressesOf, callOptions, clientOptions } from '../../client/client-command.ts'
import { commandOf, type Target } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { closing } from '../../line/result.ts'
import { loadLayout } from '../../terminal/layout.ts'
import { elapsed, visible } from '../../terminal/text.ts'
import { waterfall } from './waterfall.ts'

const KEEPS = `Nodes with the option http keep the traces of the last minutes; 'troupe dev' sets this option.`

const ON_TRACES: Target<TraceReader> = {
  open: (use) => (line, terminal) => {
    const open = async () => terminal.openTraces(await addressesOf(line, terminal), clientOptions(line, terminal))
    return closing(open, (reader) => use(reader, line, terminal))
  },
}

const trace = commandOf(SHOW_TRACE, ON_TRACES, {
  name: 'trace',
  parameters: ['ID'],
  examples: [
    ['troupe trace 4bf92f3577b34da6a3ce929d0e0e4736', 'by its id, or by the beginning of it'],
    ['troupe trace 4bf92f --json | jq .spans', 'with all attributes'],
  ],
  notes: [`Each line is a span, below the one that caused it. ${KEEPS}`],
  run: async ({ perform, subject: reader, line, terminal }) => {
    const found = await perform({ id: await wholeId(reader, line) })
    return { json: found, text: async () => waterfall(found, await loadLayout(terminal.width)).map(visible) }
  },
})

const traces = commandOf(LIST_TRACES, ON_TRACES, {
  name: 'traces',
  parameters: ['[WORD…]'],
  names: { minDuration: 'slow' },
  flags: { limit: { value: 'N', help: 'the most traces to list; default 20' } },
  examples: [
    ['troupe traces --failed', 'the last failures'],
    ['troupe traces orders --slow 1s', "slow ones with 'orders' in a name"],
  ],
  notes: [KEEPS],
  run: async ({ perform, line, terminal }) => {
    const { items } = await perform({ text: line.parameters(0).join(' '), limit: line.count('limit', 1) ?? 20 })
    const rows = items.map(({ traceId, start, durationUs, hasFailed, spans, name }) => [
      traceId.slice(0, 12),
      new Date(start).toISOString().slice(11, 23),
      elapsed(durationUs / 1000),
      hasFailed ? 'failed' : 'ok',
      String(spans),
      name,
    ])
    const table = [['TRACE', 'AT (UTC)', 'TOOK', 'END', 'SPANS', 'NAME'], ...rows]
    return { jsonLines: items, text: async () => (await loadLayout(terminal.width)).fitted(table).join('\n') }
  },
})

export const TRACE_COMMANDS: readonly Command[] = [trace, traces]

async function wholeId(reader: TraceReader, line: CommandLine): Promise<string> {
  const id = line.parameter(0).toLowerCase()
  if (!/^[0-9a-f]{4,32}$/.test(id))
    throw line.wrong(`ID must be 4 to 32 hexadecimal digits, got '${line.parameter(0)}'`)
  if (id.length === 32) return id
  const { items } = await reader.list({ text: id, limit: 100 }, callOptions(line))
  const matching = items.filter(({ traceId }) => traceId.startsWith(id))
  if (matching.length > 1) throw line.wrong(`${matching.length} traces begin with ${id}: give more digits`)
  const [found] = matching
  if (found === undefined) throw unknownTrace(id)
  return found.traceId
}
