/** The history of a queue: its finished messages, the newest first, with a search. */

import type { VNode } from 'preact'
import type { FinishedAnswer, FinishedItem } from '../../src/tool/server/schema/answer/history.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { duration } from '../time.ts'
import { ErrorLine } from './error-text.tsx'
import { Missing } from './failure.tsx'
import { Filter, Menu, TimeFilter } from './filter.tsx'
import { Key, keyWidth, MessageLink, MessageState, REASONS, showsPayloads } from './message-state.tsx'
import { Paged } from './paged.tsx'
import { type Column, Table } from './table.tsx'
import { Empty, Time } from './text.tsx'
import { LINE_CHARACTERS, ValueLine } from './value.tsx'

const LIMIT = 50
const OUTCOMES = [
  ['', 'Any'],
  ['completed', 'Done'],
  ['dead', 'Dead'],
] as const

export function History({ queue }: { readonly queue: string }): VNode {
  const { outcome, key, text, from, until, after } = Object.fromEntries(address.value.query)
  const range = { after, limit: LIMIT, payloads: showsPayloads.value || undefined, valueLimit: LINE_CHARACTERS }
  const get = `queue/history?${queryText({ queue, state: outcome, key, text, from, until, ...range })}`
  const { answer, error, isFormer } = useLive<FinishedAnswer>(get)
  if (error?.code === 'NOT_FOUND') {
    return (
      <>
        {key && <Filter name="key" label="Key is" />}
        <Empty>
          This queue keeps no finished messages. To keep them, define it with <code>history: true</code>.
        </Empty>
      </>
    )
  }
  return (
    <>
      <div class="filters">
        <Filter name="text" label="Search" />
        <Filter name="key" label="Key is" />
        <Menu name="outcome" label="Outcome" choices={OUTCOMES} />
        <TimeFilter name="from" label="Finished from" />
        <TimeFilter name="until" label="Before" />
      </div>
      {answer === undefined && <Missing error={error} />}
      {answer !== undefined && (
        <Paged noun="message" none="No finished message fits." shown={answer.items.length} next={answer.next}>
          <Table
            // The table keeps its rows in place while it has the focus, but a new list has its own order.
            key={isFormer}
            caption="Finished messages, newest first"
            columns={columnsOf(queue, answer.items)}
            items={answer.items}
            keyOf={({ cursor }) => cursor}
          />
        </Paged>
      )}
    </>
  )
}

/** The duration of the last attempt; undefined if the history does not tell its start. */
export function tookOf({ startedAt, finishedAt }: FinishedItem): string | undefined {
  return startedAt === undefined ? undefined : duration(Math.max(0, finishedAt - startedAt))
}

function columnsOf(queue: string, items: readonly FinishedItem[]): readonly Column<FinishedItem>[] {
  const isOpen = showsPayloads.value
  const columns: readonly (Column<FinishedItem> | false)[] = [
    { title: 'Message', width: 154, cell: ({ id }) => <MessageLink queue={queue} id={id} /> },
    { title: 'Outcome', width: 104, cell: ({ state }) => <MessageState state={state === 'dead' ? state : 'done'} /> },
    items.some(({ key }) => key !== '') && {
      title: 'Key',
      width: keyWidth(items),
      cell: ({ key }) => <Key>{key}</Key>,
    },
    { title: isOpen ? 'Result or error' : 'Error', isProse: true, cell: (item) => <Ending {...item} /> },
    isOpen && { title: 'Payload', cell: (item) => <ValueLine {...item} /> },
    { title: 'Attempts', isNumber: true, width: 76, cell: ({ attempts }) => attempts },
    { title: 'Took', isNumber: true, width: 84, cell: (item) => tookOf(item) ?? <span class="none">–</span> },
    { title: 'Finished', width: 130, cell: ({ finishedAt }) => <Time at={finishedAt} /> },
  ]
  return columns.filter((column) => column !== false)
}

function Ending(item: FinishedItem): VNode {
  const { death, errorKind, result, resultStart } = item
  if (death === undefined) return <ValueLine value={result} valueStart={resultStart} />
  return errorKind === undefined ? <span>{REASONS[death]}</span> : <ErrorLine {...item} />
}
