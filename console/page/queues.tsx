/** All queues. The server filters and sorts the whole list; the page asks for the rows that are on the screen. */

import type { VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import type { QueueItem } from '../../src/tool/server/schema/answer/queues.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { counted } from '../number.ts'
import { Missing } from '../part/failure.tsx'
import { Filter } from '../part/filter.tsx'
import { type Column, type Range, Table } from '../part/table.tsx'
import { Count, Empty, NameLink, Span, State } from '../part/text.tsx'

/** How many rows a request covers, so that scrolling does not need a request all the time. */
const BLOCK_ROWS = 100
const UNTOLD = <span class="none">unknown</span>

export function QueuesPage(): VNode {
  const [{ first, end }, setRange] = useState<Range>({ first: 0, end: BLOCK_ROWS })
  const { query } = address.value
  const [filter, sort, order] = ['filter', 'sort', 'order'].map((name) => query.get(name) ?? undefined)
  const offset = Math.floor(first / BLOCK_ROWS) * BLOCK_ROWS
  const limit = Math.max(1, Math.ceil((end - offset) / BLOCK_ROWS)) * BLOCK_ROWS
  const get = `queues?${queryText({ filter, sort, order, offset, limit })}`
  const { answer, error, isFormer } = useLive<Page<QueueItem>>(get)
  // Keep the former block of rows at its own offset until the next one arrives.
  const shownOffset = useRef(offset)
  if (!isFormer) shownOffset.current = offset
  return (
    <>
      <header class="head">
        <h1>Queues</h1>
        <Filter name="filter" label="Name contains" />
        {answer !== undefined && <p class="total">{counted(answer.total, 'queue')}</p>}
      </header>
      {answer === undefined ? (
        <Missing error={error} />
      ) : answer.total === 0 ? (
        <Empty>{filter === undefined ? 'There is no queue yet.' : `No queue has “${filter}” in its name.`}</Empty>
      ) : (
        <Table
          caption="Queues"
          columns={queueColumns(true)}
          items={answer.items}
          offset={shownOffset.current}
          total={answer.total}
          keyOf={({ queue }) => queue}
          onRange={setRange}
        />
      )}
    </>
  )
}

export function queueColumns(isSorted: boolean): readonly Column<QueueItem>[] {
  const sort = (by: keyof QueueItem): { readonly sort?: string } => (isSorted ? { sort: by } : {})
  const number = { isNumber: true, width: 112 }
  return [
    {
      title: 'Queue',
      ...sort('queue'),
      cell: ({ queue }) => (
        <NameLink page="queue" query={{ queue }}>
          {queue}
        </NameLink>
      ),
    },
    { title: 'State', width: 132, cell: (item) => <QueueState {...item} /> },
    { title: 'Waiting', ...sort('waiting'), ...number, cell: ({ waiting }) => <Count value={waiting} /> },
    {
      title: 'Oldest waits',
      isMinor: true,
      ...sort('oldestWaitingMs'),
      ...number,
      cell: (item) => (isUntold(item, 'oldestWaitingMs') ? UNTOLD : <Span ms={item.oldestWaitingMs} />),
    },
    {
      title: 'Delayed',
      isMinor: true,
      ...sort('delayed'),
      ...number,
      cell: ({ delayed }) => <Count value={delayed} />,
    },
    {
      title: 'With workers',
      isMinor: true,
      ...sort('leased'),
      ...number,
      cell: ({ leased }) => <Count value={leased} />,
    },
    {
      title: 'Dead letters',
      ...sort('dead'),
      ...number,
      cell: ({ queue, dead }) =>
        dead === 0 ? (
          <Count value={0} />
        ) : (
          <NameLink page="queue" query={{ queue, state: 'dead' }}>
            <Count value={dead} tone="bad" />
          </NameLink>
        ),
    },
    {
      title: 'Workers',
      isMinor: true,
      ...sort('consumers'),
      ...number,
      cell: (item) => (isUntold(item, 'consumers') ? UNTOLD : <Count value={item.consumers} />),
    },
  ]
}

export function isUntold(item: QueueItem | undefined, figure: 'oldestWaitingMs' | 'consumers'): boolean {
  return item?.unknown?.includes(figure) === true
}

export function QueueState(item: QueueItem): VNode {
  const { isPaused, consumers, waiting, holds } = item
  if (isPaused) return <State tone="warning">paused</State>
  if (holds?.[0]?.key === '') return <State tone="warning">held</State>
  if (holds !== undefined && consumers > 0) return <State tone="warning">keys held</State>
  if (isUntold(item, 'consumers')) return <State tone="quiet">open</State>
  if (consumers > 0) return <State tone="good">running</State>
  return waiting > 0 ? <State tone="bad">no workers</State> : <State tone="quiet">idle</State>
}
