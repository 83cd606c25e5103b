/** The schedules of a queue, with their next firings. */

import type { VNode } from 'preact'
import type { ScheduleItem } from '../../src/tool/server/schema/answer/schedules.ts'
import { useEngineHas } from '../api/engine.ts'
import { duration, timeIn } from '../time.ts'
import { ActionButton } from './action.tsx'
import { type Column, Table } from './table.tsx'
import { Count, State, Time } from './text.tsx'

export function Schedules({ schedules }: { readonly schedules: readonly ScheduleItem[] }): VNode {
  return <Table caption="Schedules" columns={COLUMNS} items={schedules} keyOf={({ id }) => id} />
}

const COLUMNS: readonly Column<ScheduleItem>[] = [
  {
    title: 'Schedule',
    cell: ({ id }) => (
      <span class="name" title={id}>
        {id}
      </span>
    ),
  },
  { title: 'Rule', isMinor: true, width: 170, cell: (item) => <Rule {...item} /> },
  { title: 'Next', isMinor: true, width: 220, cell: (item) => <Next {...item} /> },
  {
    title: 'Missed',
    isMinor: true,
    isNumber: true,
    width: 60,
    cell: (item) => <Count value={item.missedCount} tone="warning" />,
  },
  { title: 'Skipped', isMinor: true, isNumber: true, width: 64, cell: (item) => <Count value={item.skippedCount} /> },
  {
    title: 'Action',
    head: <span class="unseen">Action</span>,
    width: 140,
    cell: (item) => (
      <>
        <TriggerButton {...item} /> <PauseButton {...item} />
      </>
    ),
  },
]

function Rule({ rule }: ScheduleItem): VNode {
  if ('cron' in rule) {
    return (
      <span title={`${rule.cron} ${rule.timeZone}`}>
        <span class="code">{rule.cron}</span> <small>{rule.timeZone}</small>
      </span>
    )
  }
  return 'every' in rule ? <span>every {duration(rule.every)}</span> : <span>once</span>
}

/**
 * Shows the next firing of a schedule in the reader's time zone and in that of the schedule. A click shows later
 * firings.
 */
function Next({ isPaused, next: [first, ...later], rule }: ScheduleItem): VNode {
  if (isPaused) return <State tone="warning">paused</State>
  if (first === undefined) return <State tone="quiet">ended</State>
  const elsewhere = 'cron' in rule ? timeIn(first, rule.timeZone) : undefined
  const shown = (
    <span>
      <Time at={first} />
      {elsewhere !== undefined && <small> = {elsewhere}</small>}
    </span>
  )
  if (later.length === 0) return shown
  return (
    <details>
      <summary>{shown}</summary>
      {later.map((at) => (
        <div key={at}>
          <Time at={at} />
        </div>
      ))}
    </details>
  )
}

function TriggerButton({ id, queue }: ScheduleItem): VNode {
  const mayDouble = !useEngineHas()('queues.deduplication')
  return (
    <ActionButton
      action={{
        label: 'Run now',
        question: `Send the message of the schedule ${id} now?`,
        facts: { Queue: queue, Schedule: id, Effect: 'Its next times stay as they are.' },
        path: 'schedule/trigger',
        query: { queue, id },
        request: (_, deduplicate) => ({ query: mayDouble ? {} : { deduplicate } }),
        mayDouble,
        done: (_, sent) => `Message ${sent.id} was sent.`,
      }}
    />
  )
}

function PauseButton({ id, queue, isPaused }: ScheduleItem): VNode {
  const verb = isPaused ? 'Resume' : 'Pause'
  return (
    <ActionButton
      action={{
        label: verb,
        question: `${verb} the schedule ${id}?`,
        facts: { Queue: queue, Schedule: id },
        path: `schedule/${verb.toLowerCase()}`,
        query: { queue, id },
        done: () => (isPaused ? 'The schedule sends messages again.' : 'The schedule sends no messages.'),
      }}
    />
  )
}
