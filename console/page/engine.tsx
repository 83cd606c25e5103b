/** The overview of an engine without nodes of Troupe: problems first, then the queues and topics that are behind. */

import type { VNode } from 'preact'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import type { TopicItem } from '../../src/tool/server/schema/answer/topics.ts'
import { type Ability, useEngineHas } from '../api/engine.ts'
import { useLive } from '../api/live.ts'
import { Missing } from '../part/failure.tsx'
import { Latency } from '../part/latency.tsx'
import { Table } from '../part/table.tsx'
import { Empty } from '../part/text.tsx'
import { summaryOf } from '../summary.ts'
import { Fullest, OverviewPage, PROGRAM_LATENCIES, Problems } from './overview.tsx'
import { TOPIC_COLUMNS } from './topics.tsx'

const KINDS: readonly Ability[] = ['maps', 'queues', 'schedules', 'topics', 'locks', 'workflows', 'actors']

export function FirstPage(): VNode {
  const { answer } = useLive<ClusterAnswer>('cluster')
  const has = useEngineHas()
  if (answer === undefined || has('nodes')) return <OverviewPage />
  const unlisted = (['queues', 'topics'] as const).filter((kind) => has(kind) && !has(`${kind}.list`))
  return (
    <>
      <h1 class="summary">{summaryOf(answer)}</h1>
      <Problems problems={answer.problems} now={answer.now} />
      <p class="note">
        The engine has {KINDS.filter(has).join(', ')}.{' '}
        {unlisted.length > 0 && `It cannot list its ${unlisted.join(' and ')}.`}
      </p>
      {has('queues.list') && (
        <section>
          <h2>Fullest queues</h2>
          <Fullest />
        </section>
      )}
      {has('topics.list') && (
        <section>
          <h2>Topics whose groups are furthest behind</h2>
          <Behind />
        </section>
      )}
      <Latency charts={PROGRAM_LATENCIES} />
    </>
  )
}

function Behind(): VNode {
  const { answer, error } = useLive<Page<TopicItem>>('topics?sort=lagRecords&order=desc&limit=8')
  if (answer === undefined) return <Missing error={error} />
  if (answer.total === 0) return <Empty>There is no topic yet.</Empty>
  const columns = TOPIC_COLUMNS.map(({ sort: _sort, ...column }) => column)
  return <Table caption="Topics" columns={columns} items={answer.items} keyOf={({ topic }) => topic} />
}
