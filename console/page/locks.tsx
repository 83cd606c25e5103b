/** Locks, semaphores and elections: who holds them, and who waits. */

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
    width: 90,
    isMinor: true,
    cell: ({ holders }) => (holders.length > 0 ? <State tone="good">held</State> : <State tone="warning">free</State>),
  },
  { title: 'Held by', cell: ({ holders }) => <Callers callers={holders} total={holders.length} /> },
  {
    title: 'Fencing token',
    width: 160,
    isMinor: true,
    cell: ({ holders }) => <span class="code">{holders.map(({ token }) => token).join(', ')}</span>,
  },
  { title: 'Waiting', sort: 'waiting', isNumber: true, width: 100, cell: ({ waiting }) => <Count value={waiting} /> },
  {
    title: 'In line',
    isMinor: true,
    cell: ({ waiters, waiting }) =>
      waiting === 0 ? <span class="none">nobody</span> : <Callers callers={waiters} total={waiting} />,
  },
]

/** A caller names itself by the option `value`. Its permits say nothing: a lock takes all, and a semaphore one. */
function Callers({ callers, total }: { readonly callers: LockItem['waiters']; readonly total: number }): VNode {
  const names = callers
    .map(({ value, program }) => shortened(program) ?? (typeof value === 'string' ? value : JSON.stringify(value)))
    .filter((name) => !NO_VALUES.includes(name))
  const others = total - names.length
  return (
    <>
      <span class="code" title={callers.flatMap(({ program }) => program ?? []).join(', ')}>
        {names.join(', ')}
      </span>{' '}
      {others > 0 && <span class="none">{counted(others, names.length > 0 ? 'other' : 'unnamed caller')}</span>}
    </>
  )
}

/** Cuts a long name of a service, because the instance after it tells the holders apart. */
function shortened(program: string | undefined): string | undefined {
  return program?.replace(/^(.{23})[^@]{2,}@/u, '$1…@')
}
