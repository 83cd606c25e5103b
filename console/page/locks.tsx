/** Locks, semaphores and elections: who holds them, and how many wait. */

import type { VNode } from 'preact'
import type { LockItem } from '../../src/tool/server/schema/answer/locks.ts'
import { counted } from '../number.ts'
import { List } from '../part/list.tsx'
import type { Column } from '../part/table.tsx'
import { Count, State } from '../part/text.tsx'

export function LocksPage(): VNode {
  return (
    <List<LockItem>
      title="Locks and elections"
      path="locks"
      noun="lock"
      keyOf={({ lock }) => lock}
      isOwn={({ lock }) => /^entity\/.*#\d+$/.test(lock)}
      none="Nobody holds a lock or an office, and nobody waits for one."
      columns={COLUMNS}
    />
  )
}

const NO_VALUES = ['', 'null', '{"$undefined":true}']

const COLUMNS: readonly Column<LockItem>[] = [
  { title: 'Name', sort: 'lock', cell: ({ lock }) => <span class="name">{lock}</span> },
  {
    title: 'State',
    width: 110,
    cell: ({ holders }) => (holders.length > 0 ? <State tone="good">held</State> : <State tone="warning">free</State>),
  },
  { title: 'Held by', cell: ({ holders }) => <Holders holders={holders} /> },
  {
    title: 'Fencing token',
    width: 160,
    cell: ({ holders }) => <span class="code">{holders.map(({ token }) => token).join(', ')}</span>,
  },
  { title: 'Waiting', sort: 'waiting', isNumber: true, width: 100, cell: ({ waiting }) => <Count value={waiting} /> },
]

/** A holder names itself by the option `value`. Its permits say nothing: a lock takes all, and a semaphore one. */
function Holders({ holders }: Pick<LockItem, 'holders'>): VNode {
  const names = holders
    .map(({ value, program }) => shortened(program) ?? (typeof value === 'string' ? value : JSON.stringify(value)))
    .filter((name) => !NO_VALUES.includes(name))
  const others = holders.length - names.length
  return (
    <>
      <span class="code" title={holders.flatMap(({ program }) => program ?? []).join(', ')}>
        {names.join(', ')}
      </span>{' '}
      {others > 0 && <span class="none">{counted(others, 'unnamed holder')}</span>}
    </>
  )
}

/** Cuts a long name of a service, because the instance after it tells the holders apart. */
function shortened(program: string | undefined): string | undefined {
  return program?.replace(/^(.{23})[^@]{2,}@/u, '$1…@')
}
