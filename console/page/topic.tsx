/** One topic: how far its groups are behind, its partitions, and records. */

import type { VNode } from 'preact'
import type { GroupItem, PartitionItem, TopicAnswer } from '../../src/tool/server/schema/answer/topics.ts'
import { address, linkTo } from '../address.ts'
import { useEngineHas } from '../api/engine.ts'
import { useLive } from '../api/live.ts'
import { bytes, count, counted } from '../number.ts'
import { type Action, ActionButton } from '../part/action.tsx'
import { Missing } from '../part/failure.tsx'
import { Records } from '../part/records.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Count, Empty, Span, State, Time } from '../part/text.tsx'

type GroupPartition = GroupItem['partitions'][number]

export function TopicPage(): VNode {
  const topic = address.value.query.get('topic') ?? ''
  const { answer, error } = useLive<TopicAnswer>(`topic?${new URLSearchParams({ topic })}`)
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('topics')}>Topics</a>
        </p>
        <h1 class="name">{topic}</h1>
      </header>
      {answer === undefined ? <Missing error={error} /> : <Topic answer={answer} />}
    </>
  )
}

function Topic({ answer }: { readonly answer: TopicAnswer }): VNode {
  const { topic, partitions, groups } = answer
  const has = useEngineHas()
  return (
    <>
      <section>
        <h2>Groups</h2>
        {groups.length === 0 && <Empty>No group reads this topic.</Empty>}
        {groups.map((group) => (
          <Group key={group.group} topic={topic} group={group} />
        ))}
      </section>
      <section>
        <h2>Partitions</h2>
        <Table
          caption="Partitions"
          columns={PARTITION_COLUMNS}
          items={partitions}
          keyOf={({ partition }) => `${partition}`}
        />
      </section>
      {has('topics.records') && <Records topic={topic} partitions={partitions} />}
    </>
  )
}

interface GroupProps {
  readonly topic: string
  readonly group: GroupItem
}

function Group({ topic, group: { group, members, partitions } }: GroupProps): VNode {
  const has = useEngineHas()
  const behind = partitions.reduce((sum, { lagRecords }) => sum + lagRecords, 0)
  const lagMs = Math.max(0, ...partitions.map((partition) => partition.lagMs))
  return (
    <details class="group">
      <summary>
        <b class="name">{group}</b>
        {members === 0 ? (
          <State tone={behind > 0 ? 'bad' : 'quiet'}>no members</State>
        ) : (
          <State tone="good">{counted(members, 'member')}</State>
        )}
        <span>{behind === 0 ? 'has read everything' : `${counted(behind, 'record')} behind`}</span>
        {behind > 0 && <Span ms={lagMs} />}
      </summary>
      <Table
        caption={`Progress of ${group}`}
        columns={PROGRESS_COLUMNS}
        items={partitions}
        keyOf={({ partition }) => `${partition}`}
      />
      {members === 0 && has('topics.deleteGroup') && <ActionButton action={deleting(topic, group)} />}
    </details>
  )
}

function deleting(topic: string, group: string): Action {
  return {
    label: 'Delete group',
    question: 'Delete this group with its offsets?',
    facts: { Topic: topic, Group: group },
    path: 'group/delete',
    query: { topic, group },
    done: (changed) => (changed === 0 ? 'There was no such group.' : 'The group is deleted.'),
    isDangerous: true,
  }
}

const PARTITION_COLUMNS: readonly Column<PartitionItem>[] = [
  { title: 'Partition', width: 110, cell: ({ partition }) => partition },
  { title: 'Records', isNumber: true, width: 130, cell: ({ records }) => <Count value={records} /> },
  { title: 'Size', isMinor: true, isNumber: true, width: 110, cell: (item) => bytes(item.bytes) },
  { title: 'First offset', isMinor: true, isNumber: true, width: 130, cell: ({ first }) => count(first) },
  { title: 'End', isMinor: true, isNumber: true, width: 130, cell: ({ end }) => count(end) },
  {
    title: 'Newest record',
    cell: ({ newest }) => (newest === undefined ? <span class="none">–</span> : <Time at={newest} />),
  },
]

const PROGRESS_COLUMNS: readonly Column<GroupPartition>[] = [
  { title: 'Partition', width: 110, cell: ({ partition }) => partition },
  {
    title: 'Member',
    isMinor: true,
    cell: ({ member }) => (member === undefined ? <span class="none">none</span> : <span class="code">{member}</span>),
  },
  { title: 'Read up to', isMinor: true, isNumber: true, width: 130, cell: ({ committed }) => count(committed) },
  { title: 'Behind', isNumber: true, width: 120, cell: ({ lagRecords }) => <Count value={lagRecords} /> },
  { title: 'Behind for', isNumber: true, width: 120, cell: ({ lagMs }) => <Span ms={lagMs} /> },
]
