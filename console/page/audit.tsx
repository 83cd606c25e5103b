/** The changes that somebody has made or tried through the HTTP API or this console. */

import type { VNode } from 'preact'
import type { AuditAnswer, AuditItem } from '../../src/tool/server/schema/answer/cluster.ts'
import { counted } from '../number.ts'
import { Failed } from '../part/failure.tsx'
import { List } from '../part/list.tsx'
import type { Column } from '../part/table.tsx'
import { Count, State, Time } from '../part/text.tsx'

const PARTIAL = { code: 'Incomplete', message: 'The stored entries cannot be read now. These wait to be stored.' }

export function AuditPage(): VNode {
  return (
    <List<AuditItem, AuditAnswer>
      title="Audit"
      path="audit"
      noun="entry"
      plural="entries"
      limit={100}
      search="Search"
      keyOf={(item) => JSON.stringify({ ...item, count: 0 })}
      none="The audit has no entry."
      columns={COLUMNS}
      note={({ isPartial }) =>
        isPartial ? (
          <Failed error={PARTIAL} />
        ) : (
          <p class="note">
            It keeps the latest 10,000 records for 90 days. The actions of programs are counted by the minute.
          </p>
        )
      }
    />
  )
}

function targetOf({ name, key, id, run, labels, selection, count }: AuditItem): string {
  const parts = [key && `key ${key}`, id && `id ${id}`, run && `run ${run}`, labels && `runs with ${labels}`, selection]
  const all = [name === '*' ? 'several' : name, ...parts, count && `${counted(count, 'request')} in a minute`]
  return all.filter(Boolean).join(', ')
}

const COLUMNS: readonly Column<AuditItem>[] = [
  { title: 'Time', width: 170, cell: ({ time }) => <Time at={time} /> },
  { title: 'By', width: 120, cell: ({ by }) => by },
  {
    title: 'Action',
    width: 210,
    isMinor: true,
    cell: ({ action }) => <span class="code">{action === '*' ? 'several' : action}</span>,
  },
  { title: 'On', isProse: true, cell: targetOf },
  {
    title: 'Outcome',
    width: 170,
    cell: ({ error }) =>
      error === 'OUTCOME_UNKNOWN' ? (
        <State tone="warning">begun, end unknown</State>
      ) : (
        <State tone={error === undefined ? 'good' : 'bad'}>{error ?? 'done'}</State>
      ),
  },
  {
    title: 'Changed',
    isNumber: true,
    width: 100,
    isMinor: true,
    cell: ({ changed }) => (changed === undefined ? <span class="none">–</span> : <Count value={changed} />),
  },
  { title: 'Node', width: 100, isMinor: true, cell: ({ node }) => <span class="code">{node}</span> },
]
