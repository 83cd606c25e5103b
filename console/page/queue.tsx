/** One queue: its numbers, charts, messages, workers and schedules, and actions. */

import type { VNode } from 'preact'
import type { QueueAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { address, linkTo } from '../address.ts'
import { useEngineHas } from '../api/engine.ts'
import { useLive } from '../api/live.ts'
import { count, counted } from '../number.ts'
import { type Action, ActionButton } from '../part/action.tsx'
import { AddButton } from '../part/add-message.tsx'
import { Failed, Missing } from '../part/failure.tsx'
import { Figures } from '../part/figures.tsx'
import { Holds } from '../part/holds.tsx'
import { Latency } from '../part/latency.tsx'
import { Messages } from '../part/messages.tsx'
import { Schedules } from '../part/schedules.tsx'
import { messagesOf } from '../part/selection.ts'
import { SeriesChart } from '../part/series.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Tasks } from '../part/tasks.tsx'
import { Count, Empty, Span } from '../part/text.tsx'
import { duration } from '../time.ts'
import { isUntold, QueueState } from './queues.tsx'

type Worker = QueueAnswer['workers'][number]

const LATENCIES = [
  ['Handlers', 'handlers'],
  ['Calls', 'calls'],
] as const

export function QueuePage(): VNode {
  const queue = address.value.query.get('queue') ?? ''
  const { answer, error } = useLive<QueueAnswer>(`queue?${new URLSearchParams({ queue })}`)
  const isMissing = answer === undefined && error !== undefined
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('queues')}>Queues</a>
        </p>
        <h1 class="name">{queue}</h1>
        {answer !== undefined && <QueueState {...answer} />}
        {answer !== undefined && <Actions answer={answer} />}
      </header>
      {isMissing && <Failed error={error} />}
      {/* Show the parts before the answer is there, so that all of them fetch their data at once. */}
      {!isMissing && <Queue name={queue} answer={answer} />}
    </>
  )
}

function Queue({ name, answer }: { readonly name: string; readonly answer: QueueAnswer | undefined }): VNode {
  const number = (of: (known: QueueAnswer) => number): string => (answer === undefined ? '–' : count(of(answer)))
  const has = useEngineHas()
  const hasWorkers = !isUntold(answer, 'consumers')
  const oldest = answer?.oldestWaitingMs ? duration(answer.oldestWaitingMs) : '–'
  return (
    <>
      {has('queues.messages') && <Tasks queue={name} />}
      <Figures
        figures={[
          ['Waiting', number(({ waiting }) => waiting)],
          ...(answer?.held === undefined ? [] : [['Of these held', count(answer.held)] as const]),
          ...(isUntold(answer, 'oldestWaitingMs') ? [] : [['Oldest waits', oldest] as const]),
          ['Delayed', number(({ delayed }) => delayed)],
          ['With workers', number(({ leased }) => leased)],
          ['Dead letters', number(({ dead }) => dead), answer?.dead ? 'bad' : undefined],
          ...(hasWorkers ? [['Workers', number(({ workers }) => workers.length)] as const] : []),
        ]}
      />
      {answer?.holds !== undefined && <Holds queue={name} holds={answer.holds} />}
      {has('queues.messages') && <Messages queue={name} counts={answer} />}
      <div class="pair">
        <SeriesChart title="Messages" lines={depthLines(name)} />
        {has('nodes') && <SeriesChart title="Messages per second" lines={rateLines(name)} />}
      </div>
      {hasWorkers && (
        <section>
          <h2>Workers</h2>
          {answer === undefined ? <Missing error={undefined} /> : <Workers workers={answer.workers} />}
        </section>
      )}
      {answer !== undefined && answer.schedules.length > 0 && (
        <section>
          <h2>Schedules</h2>
          <Schedules schedules={answer.schedules} />
        </section>
      )}
      <Latency charts={LATENCIES} query={{ subject: `queue:${name}` }} />
    </>
  )
}

function Workers({ workers }: Pick<QueueAnswer, 'workers'>): VNode {
  if (workers.length === 0) return <Empty>No worker or receiver has asked for messages lately.</Empty>
  return <Table caption="Workers" columns={WORKER_COLUMNS} items={workers} keyOf={({ consumer }) => consumer} />
}

function Actions({ answer }: { readonly answer: QueueAnswer }): VNode {
  const { queue, isPaused, waiting, delayed, leased, dead } = answer
  const has = useEngineHas()
  const all = waiting + delayed + leased + dead
  const facts = { Queue: queue, Filter: 'none' }
  // An engine that shows no single messages cannot count a selection.
  const asking = (question: (messages: string) => string, isWhole = false): Pick<Action, 'question' | 'selection'> =>
    has('queues.messages')
      ? { question, selection: messagesOf({ queue, what: 'all' }, isWhole) }
      : { question: question('all its messages') }
  const pause: Action = isPaused
    ? {
        label: 'Resume',
        question: 'Resume deliveries?',
        facts: { Queue: queue, Messages: `${count(waiting)} waiting` },
        path: 'queue/resume',
        query: { queue },
        done: () => 'Workers get messages again.',
      }
    : {
        label: 'Pause',
        question: 'Pause deliveries?',
        facts: { Queue: queue, Messages: `${count(waiting)} waiting`, Effect: 'Sending still works.' },
        path: 'queue/pause',
        query: { queue },
        done: () => 'Workers get no new messages.',
      }
  return (
    <div class="buttons">
      <AddButton queue={queue} />
      {has('queues.pause') && <ActionButton action={pause} />}
      <ActionButton
        obstacle={all === 0 && 'The queue has no messages.'}
        action={{
          label: 'Remove messages',
          ...asking((messages) => `Remove ${messages} for good?`),
          facts,
          path: 'queue/purge',
          query: { queue, what: 'all' },
          done: (changed) => `${counted(changed, 'message')} removed.`,
          isDangerous: true,
        }}
      />
      <ActionButton
        action={{
          label: 'Delete the queue',
          ...asking((messages) => `Delete the queue with ${messages}?`, true),
          facts: { ...facts, Rules: 'deleted too' },
          path: 'queue/delete',
          query: { queue },
          done: (changed) => `The queue and ${counted(changed, 'message')} were deleted.`,
          confirm: queue,
          isDangerous: true,
          after: () => location.assign(linkTo('queues')),
        }}
      />
    </div>
  )
}

const WORKER_COLUMNS: readonly Column<Worker>[] = [
  { title: 'Worker', cell: ({ consumer }) => <span class="name">{consumer}</span> },
  { title: 'Asked', isNumber: true, width: 120, cell: ({ lastPollMs }) => `${duration(lastPollMs)} ago` },
  { title: 'Messages', isNumber: true, width: 92, cell: ({ unsettled }) => <Count value={unsettled} /> },
  { title: 'Oldest for', isNumber: true, width: 104, cell: (worker) => <Span ms={worker.oldestUnsettledMs} /> },
]

function depthLines(queue: string): readonly (readonly [label: string, colour: string, name: string])[] {
  const name = (state: string): string => `troupe_queue_messages{queue=${JSON.stringify(queue)},state="${state}"}`
  return [
    ['Waiting', 'chart-1', name('waiting')],
    ['Delayed', 'chart-2', name('delayed')],
    ['Dead', 'chart-3', name('dead')],
  ]
}

function rateLines(queue: string): readonly (readonly [label: string, colour: string, name: string])[] {
  const name = (what: string): string => `troupe_queue_${what}_total{queue=${JSON.stringify(queue)}}`
  return [
    ['Sent', 'chart-1', name('sent')],
    ['Done', 'chart-4', name('acknowledged')],
    ['Failed', 'chart-3', name('failed')],
  ]
}
