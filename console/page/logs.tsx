/** The newest events of all nodes. */

import type { VNode } from 'preact'
import type { LogItem, LogsAnswer } from '../../src/tool/server/schema/answer/telemetry.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { Failed, Missing, Silent } from '../part/failure.tsx'
import { Choice, Filter } from '../part/filter.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Empty, NameLink, State, Time, type Tone } from '../part/text.tsx'

const LEVELS = [
  ['debug', 'Debug'],
  ['info', 'Info'],
  ['warn', 'Warnings'],
  ['error', 'Errors'],
] as const
const TONES: Readonly<Record<LogItem['level'], Tone>> = { debug: 'quiet', info: 'quiet', warn: 'warning', error: 'bad' }

export function LogsPage(): VNode {
  const { query } = address.value
  const filter = (query.get('filter') ?? '').toLowerCase()
  const { answer, error } = useLive<LogsAnswer>(`logs?${queryText({ level: query.get('level') ?? 'info' })}`)
  const items = answer?.items.filter((item) => textOf(item).includes(filter)) ?? []
  return (
    <>
      <header class="head">
        <h1>Logs</h1>
        <Filter name="filter" label="Text contains" />
        <Choice name="level" label="From level" choices={LEVELS} usual="info" />
      </header>
      {answer !== undefined && error !== undefined && <Failed error={error} />}
      {answer !== undefined && <Silent nodes={answer.silent} />}
      {answer === undefined ? (
        <Missing error={error} />
      ) : items.length === 0 ? (
        <Empty>No event fits.</Empty>
      ) : (
        <Table
          caption="Events, newest first"
          columns={COLUMNS}
          items={items}
          keyOf={(item) => `${item.time} ${textOf(item)}`}
        />
      )}
    </>
  )
}

function textOf({ code, message, node, program = '', module }: LogItem): string {
  return `${node} ${program} ${module} ${code} ${message}`.toLowerCase()
}

const COLUMNS: readonly Column<LogItem>[] = [
  { title: 'Time', width: 140, cell: ({ time }) => <Time at={time} /> },
  { title: 'Level', width: 90, cell: ({ level }) => <State tone={TONES[level]}>{level}</State> },
  {
    title: 'Where',
    width: 180,
    cell: ({ node, program = node }) => (
      <span class="code" title={program}>
        {program}
      </span>
    ),
  },
  { title: 'Module', width: 100, cell: ({ module }) => module },
  {
    title: 'Event',
    isProse: true,
    cell: ({ code, message, traceId }) => (
      <span title={message}>
        {message} <small class="code">{code}</small>
        {traceId !== undefined && (
          <>
            {' '}
            <NameLink page="trace" query={{ id: traceId }}>
              trace
            </NameLink>
          </>
        )}
      </span>
    ),
  },
]
