/** All topics, with the group that is furthest behind. */

import type { VNode } from 'preact'
import type { TopicItem } from '../../src/tool/server/schema/answer/topics.ts'
import { bytes } from '../number.ts'
import { List } from '../part/list.tsx'
import type { Column } from '../part/table.tsx'
import { Count, NameLink, Span } from '../part/text.tsx'

export function TopicsPage(): VNode {
  return (
    <List<TopicItem>
      title="Topics"
      path="topics"
      noun="topic"
      keyOf={({ topic }) => topic}
      none="There is no topic yet."
      columns={TOPIC_COLUMNS}
    />
  )
}

export const TOPIC_COLUMNS: readonly Column<TopicItem>[] = [
  {
    title: 'Topic',
    sort: 'topic',
    cell: ({ topic }) => (
      <NameLink page="topic" query={{ topic }}>
        {topic}
      </NameLink>
    ),
  },
  {
    title: 'Partitions',
    isMinor: true,
    sort: 'partitions',
    isNumber: true,
    width: 110,
    cell: ({ partitions }) => partitions,
  },
  { title: 'Records', sort: 'records', isNumber: true, width: 120, cell: ({ records }) => <Count value={records} /> },
  { title: 'Size', isMinor: true, sort: 'bytes', isNumber: true, width: 110, cell: (item) => bytes(item.bytes) },
  {
    title: 'Groups',
    isMinor: true,
    sort: 'groups',
    isNumber: true,
    width: 92,
    cell: ({ groups }) => <Count value={groups} />,
  },
  {
    title: 'Most behind',
    sort: 'lagRecords',
    isNumber: true,
    width: 120,
    cell: (item) => <Count value={item.lagRecords} />,
  },
  { title: 'Behind for', sort: 'lagMs', isNumber: true, width: 120, cell: ({ lagMs }) => <Span ms={lagMs} /> },
]
