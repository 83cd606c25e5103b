/** The newest events of all nodes. */

import type { VNode } from 'preact'
import type { LogItem, LogsAnswer } from '../../src/tool/server/schema/answer/telemetry.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { Missing, Silent } from '../part/failure.tsx'
import { Choice, Filter } from '../part/filter.tsx'
import { offsetOf, Paged, pageOf } from '../part/paged.tsx'
import { type Column, Table } from '../part/table.tsx'
import { NameLink, State, Time, type Tone } from '../part/text.tsx'

const LEVELS = [
  ['debug', 'Debug'],
  ['info', 'Info'],
  ['warn', 'Warnings'],
  ['error', 'Errors'],
] as const
const TONES: Readonly<Record<LogItem['level'], Tone>> = { debug: 'quiet', info: 'quiet', warn: 'warning', error: 'bad' }

export function LogsPage(): VNode {
  const { filter, level = 'info' } = Object.fromEntries(address.value.query)
  const { answer, error } = useLive<LogsAnswer>(`logs?${queryText({ level, filter, offset: offsetOf() })}`)
  return (
    <>
      <header class="head">
        <h1>Logs</h1>
        <Filter name="filter" label="Text contains" />
        <Choice name="level" label="From level" choices={LEVELS} usual="info" />
      </header>
      {answer !== undefined && <Silent nodes={answer.silent} />}
      {answer === undefined ? (
        <Missing error={error} />
      ) : (
        <Paged noun="event" none="No event fits." {...pageOf(answer.items, answer.total ?? 0)}>
          <Table
            caption="Events, newest first"
            columns={COLUMNS}
            items={answer.items}
            keyOf={({ time, node, message }) => `${time} ${node} ${message}`}
          />
        </Paged>
      )}
      <p class="note">Each node keeps up to 2,000 events in its memory. Older ones are only in its own log.</p>
    </>
  )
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
  { title: 'Module', isMinor: true, width: 100, cell: ({ module }) => module },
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
