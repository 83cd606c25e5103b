/** The causes of a queue's failures. Choosing one filters the list of messages, and the actions on it. */

import type { VNode } from 'preact'
import type { CauseItem, CausesAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { count, counted } from '../number.ts'
import { REASONS } from './message-state.tsx'
import { type Column, Table } from './table.tsx'
import { Count, Time } from './text.tsx'

interface CausesProps {
  readonly answer: CausesAnswer
  /** How many causes are shown. */
  readonly limit: number
  readonly showMore: () => void
  readonly chosen: string | undefined
  readonly choose: (cause: string | undefined) => void
}

export function Causes({ answer, limit, showMore, chosen, choose }: CausesProps): VNode | null {
  const { items, total, read, isPartial } = answer
  const [most] = items
  if (most === undefined) return null
  const shown = items.filter(({ cause }, at) => at < limit || cause === chosen)
  const columns: readonly Column<CauseItem>[] = [
    {
      title: 'Cause',
      isProse: true,
      cell: (item) => (
        <button
          type="button"
          class="cause"
          title={item.message}
          aria-pressed={item.cause === chosen}
          onClick={() => choose(item.cause === chosen ? undefined : item.cause)}
        >
          {causeText(item, items)}
        </button>
      ),
    },
    { title: 'Messages', isNumber: true, width: 84, cell: (item) => <Count value={item.count} /> },
    {
      title: 'Share',
      head: <span class="unseen">Share</span>,
      width: 130,
      cell: (item) => <span class="bar" style={{ width: `${Math.max(2, (100 * item.count) / most.count)}%` }} />,
    },
    ...(most.death === undefined ? [] : DEATH_COLUMNS),
  ]
  return (
    <div class="causes">
      <Table caption="Causes of failures" columns={columns} items={shown} keyOf={({ cause }) => cause} />
      {(isPartial || total > shown.length) && (
        <p class="note">
          {total > shown.length && `The list has ${shown.length} of ${count(total)} causes. `}
          {isPartial && `The numbers cover only the first ${counted(read, 'message')}. `}
          {total > shown.length && (
            <button type="button" onClick={showMore}>
              Show more causes
            </button>
          )}
        </p>
      )}
    </div>
  )
}

/** Without their messages, causes of the same kind are told apart by the beginning of their hash. */
export function causeText({ cause, errorKind, message }: CauseItem, all: readonly CauseItem[]): string {
  if (message !== undefined) return `${errorKind}: ${message}`
  const isShared = all.some((other) => other.cause !== cause && other.errorKind === errorKind)
  return `${errorKind ?? 'No error'}${isShared ? ` #${cause.slice(0, 4)}` : ''}`
}

const DEATH_COLUMNS: readonly Column<CauseItem>[] = [
  { title: 'Reason', width: 100, cell: ({ death = '' }) => REASONS[death] },
  { title: 'Last died', width: 150, cell: ({ lastDiedAt }) => lastDiedAt && <Time at={lastDiedAt} /> },
]
