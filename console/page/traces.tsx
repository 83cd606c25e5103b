/** The newest traces that fit the filters. */

import type { VNode } from 'preact'
import type { TraceItem, TracesAnswer } from '../../src/tool/server/schema/answer/telemetry.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { Missing, Silent } from '../part/failure.tsx'
import { Choice, Filter } from '../part/filter.tsx'
import { offsetOf, Paged } from '../part/paged.tsx'
import { type Column, Table } from '../part/table.tsx'
import { NameLink, State, Time } from '../part/text.tsx'
import { duration } from '../time.ts'

const LIMIT = 200
const RESULTS = [
  ['', 'Any'],
  ['true', 'Failed'],
] as const
const SLOWER = [
  ['', 'Any'],
  ['10', '10 ms'],
  ['100', '100 ms'],
  ['1000', '1 s'],
] as const

export function TracesPage(): VNode {
  const { query } = address.value
  const [filter, failed, minDuration] = ['filter', 'failed', 'minDuration'].map((name) => query.get(name) ?? undefined)
  const { answer, error } = useLive<TracesAnswer>(
    `traces?${queryText({ filter, failed, minDuration, offset: offsetOf(), limit: LIMIT })}`,
  )
  const longest = Math.max(1, ...(answer?.items.map(({ durationUs }) => durationUs) ?? []))
  return (
    <>
      <header class="head">
        <h1>Traces</h1>
        <Filter name="filter" label="Contains" />
        <Choice name="failed" label="Result" choices={RESULTS} />
        <Choice name="minDuration" label="Longer than" choices={SLOWER} />
      </header>
      {answer !== undefined && <Silent nodes={answer.silent} />}
      {answer === undefined ? (
        <Missing error={error} />
      ) : (
        <Paged
          noun="trace"
          none="No trace fits. Traces are kept for some minutes."
          shown={answer.items.length}
          next={answer.next}
        >
          <Table caption="Traces" columns={columnsOf(longest)} items={answer.items} keyOf={({ traceId }) => traceId} />
        </Paged>
      )}
    </>
  )
}

function columnsOf(longest: number): readonly Column<TraceItem>[] {
  return [
    {
      title: 'Trace',
      cell: ({ traceId, name }) => (
        <NameLink page="trace" query={{ id: traceId }}>
          {name}
        </NameLink>
      ),
    },
    { title: 'Program', width: 200, cell: ({ service }) => <span class="name">{service}</span> },
    { title: 'Began', width: 170, cell: ({ start }) => <Time at={start} /> },
    { title: 'Spans', isNumber: true, width: 80, cell: ({ spans }) => spans },
    {
      title: 'Result',
      width: 110,
      cell: ({ hasFailed }) => (hasFailed ? <State tone="bad">failed</State> : <State tone="quiet">ok</State>),
    },
    { title: 'Duration', isNumber: true, width: 110, cell: ({ durationUs }) => duration(durationUs / 1000) },
    {
      title: 'Length',
      head: <span class="unseen">Length</span>,
      width: 240,
      // Draw durations on a logarithmic scale: traces last from a millisecond to minutes.
      cell: ({ durationUs }) => (
        <span
          class="bar"
          aria-hidden="true"
          style={{ width: `${(100 * Math.log(1 + durationUs / 100)) / Math.log(1 + longest / 100)}%` }}
        />
      ),
    },
  ]
}
