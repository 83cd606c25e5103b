/** `troupe import …`: writes JSON Lines from standard input to a map, a queue or a topic. */

import { mapOfKind } from '../../../../api/data/map/map-kind.ts'
import { defined } from '../../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../../base/error.ts'
import { queueNamed, topicNamed } from '../../../server/service/dataset.ts'
import { isPartOfRuns } from '../../../server/workflow/data.ts'
import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import { KIND_FLAG } from '../../client/dataset.ts'
import { meantMap } from '../../client/map-name.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { ENCODING_FLAG } from '../../line/input.ts'
import type { Results } from '../../line/result.ts'
import { sendLines } from '../message/send-lines.ts'
import { VALUES_NOTE } from './export-commands.ts'
import { type Field, type RecordLine, readRecordLine } from './record-line.ts'

/** How many records are under way at once. */
const AT_ONCE = 1024

const FLAGS: Flags = { ...ENCODING_FLAG, ...CLIENT_FLAGS }
const LINES_NOTE = `Lines come from standard input, and blank ones are skipped. If a line is invalid, the error names it, and says from
which line on nothing was sent.`

const importMap: Command = {
  name: 'import map',
  summary: 'write JSON Lines to a map',
  parameters: ['MAP'],
  flags: { ...KIND_FLAG, ...FLAGS },
  examples: [['troupe import map users < users.jsonl', 'each line is {"key":"ann","value":…}']],
  notes: [
    'A key that exists gets the new value. The other keys of the map stay.',
    `A line with "expiresAt", such as "2031-12-24T18:00Z", writes a key that expires then. If this time has passed on the
clock of this machine, the line is left out. Other keys never expire, also in a map that has a \`ttl\`.`,
    'For an eventually consistent map, a line can also have "others": the values that are in conflict with its value.',
    LINES_NOTE,
    VALUES_NOTE,
  ],
  run: (line, terminal) => {
    const fields: Field[] = ['key', 'value', 'expiresAt']
    return importLines(line, terminal, fields, async (client) => {
      const meant = await meantMap(client, line, terminal, { name: line.parameter(0), isChanged: true })
      if (meant.kind === 'eventual') fields.push('others')
      const map = mapOfKind(client, meant)
      const never = meant.ttl === undefined ? undefined : Number.POSITIVE_INFINITY
      return ({ value, others, expiresAt, options }) => {
        const ttl = expiresAt === undefined ? never : expiresAt - Date.now()
        if (ttl !== undefined && ttl < 1) return undefined
        return map.set(options.key ?? '', value, { ...callOptions(line), ...defined({ others, ttl }) })
      }
    })
  },
}

const importQueue: Command = {
  name: 'import queue',
  summary: 'send JSON Lines as messages',
  parameters: ['QUEUE'],
  flags: FLAGS,
  examples: [['troupe import queue emails < emails.jsonl', 'each line is {"value":…}, also with "key"']],
  notes: [
    `A line can also have "headers", "priority" and "at", the time of the delivery. Each message is new: importing a file
twice sends its messages twice.`,
    LINES_NOTE,
    VALUES_NOTE,
  ],
  run: (line, terminal) =>
    importLines(line, terminal, ['value', 'key', 'headers', 'priority', 'at'], async (client) => {
      const queue = client.queue(queueNamed(line.parameter(0)))
      return ({ value, options }) => queue.send(value, { ...callOptions(line), ...options })
    }),
}

const importTopic: Command = {
  name: 'import topic',
  summary: 'publish JSON Lines as records',
  parameters: ['TOPIC'],
  flags: FLAGS,
  examples: [['troupe import topic orders < orders.jsonl', 'each line is {"value":…}, also with "key"']],
  notes: [
    `A line can also have "headers". Records with the same key keep their order. An existing topic keeps its options; a
new one has 8 partitions and keeps records for 7 days.`,
    LINES_NOTE,
    VALUES_NOTE,
  ],
  run: (line, terminal) =>
    importLines(line, terminal, ['value', 'key', 'headers'], async (client) => {
      const topic = client.topic(await topicNamed(client, line.parameter(0), callOptions(line)))
      return ({ value, options }) => topic.publish(value, { ...callOptions(line), ...options })
    }),
}

export const IMPORT_COMMANDS: readonly Command[] = [importMap, importQueue, importTopic]

/** Writes a record. Returns undefined if it leaves the record out, because it has expired. */
type Write = (record: RecordLine) => Promise<unknown> | undefined

function importLines(
  line: CommandLine,
  terminal: Terminal,
  fields: readonly Field[],
  writer: (client: Client) => Promise<Write>,
): Results {
  if (isPartOfRuns(line.parameter(0)))
    throw line.wrong(`${line.parameter(0)} is only a part of the data of workflows: 'troupe restore' loads whole runs`)
  return withClient(line, terminal, async (client) => {
    const write = await writer(client)
    // The writer may have added fields, which depend on the dataset.
    const known = new Set(fields)
    let expired = 0
    const writeOrCount = async (record: RecordLine): Promise<unknown> => write(record) ?? expired++
    const read = await sendLines(line, terminal, {
      parse: (text, what) => readRecordLine(line, { text, what }, known),
      send: (records) => writeAll(records, writeOrCount),
    })
    const lines = read - expired
    if (expired === 0) return { json: { lines }, text: `${lines} imported` }
    return { json: { lines, expired }, text: `${lines} imported, ${expired} had expired` }
  })
}

/** Writes the records in order. After a failure, the error's `details.sent` tells which ones were written. */
async function writeAll(
  records: readonly RecordLine[],
  write: (record: RecordLine) => Promise<unknown>,
): Promise<void> {
  const sent: true[] = []
  for (let from = 0; from < records.length; ) {
    const large = records.slice(from, from + AT_ONCE).findIndex(({ isLarge }) => isLarge)
    const until = Math.min(records.length, from + (large < 0 ? AT_ONCE : large + 1))
    const results = await Promise.allSettled(records.slice(from, until).map(write))
    for (const [at, { status }] of results.entries()) if (status === 'fulfilled') sent[from + at] = true
    const failure = results.find((result) => result.status === 'rejected')
    if (failure !== undefined) throw failureOf(failure.reason, sent)
    from = until
  }
}

function failureOf(reason: unknown, sent: readonly true[]): unknown {
  if (!isTroupeError(reason)) return reason
  return new TroupeError(reason.code, reason.message, { details: { sent }, cause: reason })
}
