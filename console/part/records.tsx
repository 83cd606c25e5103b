/** The newest records of a topic, or those of one partition from an offset. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { PartitionItem, RecordItem, RecordsAnswer } from '../../src/tool/server/schema/answer/topics.ts'
import { address, changeQuery, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { count } from '../number.ts'
import { Missing } from './failure.tsx'
import { Menu } from './filter.tsx'
import { type Column, Table } from './table.tsx'
import { Empty, Time } from './text.tsx'
import { Value } from './value.tsx'

const LIMIT = 50
const VALUE_LIMIT = 1000

export function Records({
  topic,
  partitions,
}: {
  readonly topic: string
  readonly partitions: readonly PartitionItem[]
}): VNode {
  const { query } = address.value
  const partition = partitions.find((each) => `${each.partition}` === query.get('partition'))
  const [isOpen, setIsOpen] = useState(false)
  const { first = 0, end = 0, records = 0 } = partition ?? {}
  const latest = records <= LIMIT ? first : end - LIMIT
  const given = query.get('offset')
  const offset = given === null ? latest : Math.max(first, Math.min(end - 1, Number(given) || 0))
  const payloads = isOpen || undefined
  const common = { topic, limit: LIMIT, payloads, valueLimit: VALUE_LIMIT }
  const get = queryText({ ...common, partition: partition?.partition, offset })
  const { answer, error } = useLive<RecordsAnswer>(
    partition === undefined ? `records/newest?${queryText(common)}` : `records?${get}`,
  )
  const choices = partitions.map((each) => [`${each.partition}`, `${each.partition}`] as const)
  return (
    <section>
      <header class="head">
        <h2>Records</h2>
        <Menu name="partition" label="Partition" choices={[['', 'All'], ...choices]} />
        <div class="buttons">
          {partition !== undefined && (
            <Steps offset={offset} first={first} next={answer?.next} isFollowing={given === null} />
          )}
          <button type="button" aria-pressed={isOpen} onClick={() => setIsOpen(!isOpen)}>
            {isOpen ? 'Hide payloads' : 'Show payloads'}
          </button>
        </div>
      </header>
      {answer === undefined ? (
        <Missing error={error} />
      ) : answer.items.length === 0 ? (
        <Empty>
          The {partition === undefined ? 'topic' : 'partition'} has no records{offset > first && ' from here on'}.
        </Empty>
      ) : (
        <Table
          caption="Records"
          columns={COLUMNS}
          items={partition === undefined ? answer.items : answer.items.toReversed()}
          keyOf={(item) => `${item.partition} ${item.offset}`}
          {...(isOpen ? { detail: (item: RecordItem) => <Content topic={topic} item={item} /> } : {})}
        />
      )}
      {partition === undefined && answer?.items.length === LIMIT && (
        <p class="note">These are the newest {LIMIT}. Choose a partition to see earlier ones.</p>
      )}
    </section>
  )
}

interface StepsProps {
  readonly offset: number
  readonly first: number
  readonly next: number | undefined
  readonly isFollowing: boolean
}

function Steps({ offset, first, next, isFollowing }: StepsProps): VNode {
  return (
    <>
      <button
        type="button"
        disabled={offset <= first}
        onClick={() => changeQuery({ offset: Math.max(first, offset - LIMIT) })}
      >
        Earlier
      </button>
      <button type="button" disabled={next === undefined} onClick={() => changeQuery({ offset: next })}>
        Later
      </button>
      <button
        type="button"
        aria-pressed={isFollowing}
        onClick={() => changeQuery({ offset: isFollowing ? offset : undefined })}
      >
        Follow the end
      </button>
    </>
  )
}

function Content({ topic, item }: { readonly topic: string; readonly item: RecordItem }): VNode {
  const headers = Object.entries(item.headers ?? {}).filter(([name]) => !/^(traceparent|troupe-steps)$/.test(name))
  return (
    <>
      <RecordValue topic={topic} item={item} />
      {headers.length > 0 && <p class="note code">{headers.map(([name, text]) => `${name}: ${text}`).join(', ')}</p>}
    </>
  )
}

/** Shows the beginning of a long value, and fetches the rest on demand. */
function RecordValue({ topic, item }: { readonly topic: string; readonly item: RecordItem }): VNode {
  const { partition, offset, value, valueStart } = item
  const [isWhole, setIsWhole] = useState(false)
  const get = `records?${queryText({ topic, partition, offset, limit: 1, payloads: true })}`
  const { answer, error } = useLive<RecordsAnswer>(isWhole ? get : undefined)
  if (valueStart === undefined) return <Value value={value} />
  if (isWhole && answer === undefined) return <Missing error={error} />
  if (isWhole) return <Value value={answer?.items.find((each) => each.offset === offset)?.value} />
  return (
    <>
      <pre class="value">{valueStart}…</pre>
      <p class="pages">
        <button type="button" onClick={() => setIsWhole(true)}>
          Load the whole value
        </button>
      </p>
    </>
  )
}

const COLUMNS: readonly Column<RecordItem>[] = [
  { title: 'Partition', width: 80, cell: ({ partition }) => partition },
  { title: 'Offset', isNumber: true, width: 120, cell: ({ offset }) => count(offset) },
  { title: 'Key', cell: ({ key }) => (key === '' ? <span class="none">none</span> : <span class="code">{key}</span>) },
  { title: 'Published', width: 200, cell: ({ time }) => <Time at={time} /> },
]
