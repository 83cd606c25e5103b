/** A flow as a tree: its message, and below it each child with its state. */

import type { VNode } from 'preact'
import type { ChildItem, FlowAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { count, counted } from '../number.ts'
import { ErrorLine } from './error-text.tsx'
import { Missing } from './failure.tsx'
import { Key, MessageLink, type MessagePlace, MessageState } from './message-state.tsx'
import { type Column, Table } from './table.tsx'
import { Count, Empty, NameLink } from './text.tsx'
import { ValueLine } from './value.tsx'

/** `number` is 0 for the flow, and counts its children from 1. */
type Row = Omit<ChildItem, 'state'> & { readonly state: ChildItem['state'] | 'gone'; readonly number: number }

export function Flow({ queue, id }: MessagePlace): VNode {
  const { answer, error } = useLive<FlowAnswer>(`flow?${queryText({ queue, id, payloads: true })}`)
  const children = answer?.children ?? []
  const done = children.filter(({ state }) => state === 'done').length
  return (
    <section>
      <header class="head">
        <h2>Flow</h2>
        {answer !== undefined && (
          <p class="total">
            {answer.isPartial
              ? `It has ended, so only its dead letters are known: ${count(children.length)}`
              : `${count(done)} of ${counted(children.length, 'child', 'children')} done`}
          </p>
        )}
      </header>
      {error?.code === 'NOT_FOUND' ? (
        <Empty>The flow was not found. It may be done.</Empty>
      ) : answer === undefined ? (
        <Missing error={error} />
      ) : (
        <Table<Row>
          caption="The flow and its children"
          columns={columnsOf({ queue, id }, children.at(-1)?.number ?? children.length)}
          items={[answer, ...children].map((row, number) => ({ number, ...row }))}
          keyOf={({ number }) => `${number}`}
        />
      )}
    </section>
  )
}

function columnsOf(present: MessagePlace, last: number): readonly Column<Row>[] {
  return [
    {
      title: 'Queue',
      width: 200,
      cell: ({ number, queue }) => (
        <span class={number === 0 ? '' : number === last ? 'branch last' : 'branch'}>
          {number > 0 && <small>{number} </small>}
          {queue !== undefined && (
            <NameLink page="queue" query={{ queue }}>
              {queue}
            </NameLink>
          )}
        </span>
      ),
    },
    { title: 'State', width: 130, cell: ({ state }) => <MessageState state={state} /> },
    {
      title: 'Message',
      width: 154,
      cell: ({ queue, id }) => {
        if (queue === undefined || id === undefined) return <span class="none">–</span>
        return queue === present.queue && id === present.id ? 'this one' : <MessageLink queue={queue} id={id} />
      },
    },
    { title: 'Key', width: 140, cell: ({ key }) => <Key>{key}</Key> },
    {
      title: 'Failures',
      isNumber: true,
      width: 84,
      cell: ({ attempts }) => attempts !== undefined && <Count value={attempts} />,
    },
    {
      title: 'Result or error',
      isProse: true,
      cell: (row) => (row.state === 'done' ? <ValueLine {...row} /> : <ErrorLine {...row} />),
    },
  ]
}
