/** The holds of a queue and of its keys, and the buttons that begin and end them. */

import type { VNode } from 'preact'
import type { QueueItem } from '../../src/tool/server/schema/answer/queues.ts'
import { ActionButton } from './action.tsx'
import { type Column, Table } from './table.tsx'
import { NameLink, Time } from './text.tsx'

type Hold = NonNullable<QueueItem['holds']>[number]

export function Holds({ queue, holds }: { readonly queue: string; readonly holds: readonly Hold[] }): VNode {
  const columns: readonly Column<Hold>[] = [
    {
      title: 'Key',
      cell: ({ key }) =>
        key === '' ? (
          'The whole queue'
        ) : (
          <NameLink page="queue" query={{ queue, key }}>
            {key}
          </NameLink>
        ),
    },
    { title: 'Cause', width: 110, cell: ({ until }) => (until === undefined ? 'paused' : 'slowDown') },
    { title: 'Ends', width: 190, cell: ({ until }) => (until === undefined ? 'when resumed' : <Time at={until} />) },
    { title: 'Action', width: 110, cell: ({ key }) => <ResumeButton queue={queue} ofKey={key} /> },
  ]
  return (
    <section>
      <h2>Holds</h2>
      <Table caption="Holds" columns={columns} items={holds} keyOf={({ key }) => key} />
    </section>
  )
}

interface OfKey {
  readonly queue: string
  readonly ofKey: string
}

function ResumeButton({ queue, ofKey: key }: OfKey): VNode {
  return (
    <ActionButton
      action={{
        label: 'Resume',
        question:
          key === '' ? 'End all holds of slowDown, and any pause of the queue?' : 'Resume deliveries of this key?',
        facts: { Queue: queue, ...(key !== '' && { Key: key }) },
        path: 'queue/resume',
        query: { queue, ...(key !== '' && { key }) },
        done: () => 'The hold has ended.',
      }}
    />
  )
}

export function PauseKeyButton({ queue, ofKey: key }: OfKey): VNode {
  return (
    <ActionButton
      action={{
        label: 'Pause this key',
        question: 'Pause deliveries of this key?',
        facts: { Queue: queue, Key: key, Effect: 'Sending still works.' },
        path: 'queue/pause',
        query: { queue, key },
        done: () => 'Workers get no new messages of this key.',
      }}
    />
  )
}
