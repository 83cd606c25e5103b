/** The messages of a queue by their state. Payloads and errors are fetched only when somebody asks for them. */

import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { FinishedAnswer } from '../../src/tool/server/schema/answer/history.ts'
import type {
  CausesAnswer,
  MessageItem,
  MessagesAnswer,
  QueueItem,
} from '../../src/tool/server/schema/answer/queues.ts'
import { address, changeList, changeQuery, queryText } from '../address.ts'
import { useEngineHas } from '../api/engine.ts'
import { useLive } from '../api/live.ts'
import { call } from '../api/request.ts'
import { count, counted } from '../number.ts'
import { ActionButton } from './action.tsx'
import { Causes, causeText } from './causes.tsx'
import { ErrorLine } from './error-text.tsx'
import { Missing } from './failure.tsx'
import { Choice, Filter, Menu } from './filter.tsx'
import { History } from './history.tsx'
import { PauseKeyButton } from './holds.tsx'
import {
  Key,
  keyWidth,
  LATEST_MS,
  MessageLink,
  PayloadSwitch,
  REASONS,
  RetryButton,
  showsPayloads,
} from './message-state.tsx'
import { Paged } from './paged.tsx'
import { messagesOf } from './selection.ts'
import { type Column, Table } from './table.tsx'
import { Count, Time } from './text.tsx'
import { LINE_CHARACTERS, ValueLine } from './value.tsx'

/** A longer page would push the charts far down. */
const LIMIT = 25
/** More causes would push the messages off the screen. */
const SHOWN_CAUSES = 8
const TABS = [
  ['waiting', 'Waiting'],
  ['delayed', 'Delayed'],
  ['leased', 'With workers'],
  ['dead', 'Dead letters'],
] as const

type Tab = (typeof TABS)[number]

interface MessagesProps {
  readonly queue: string
  /** The numbers of the queue; undefined while they are on their way. */
  readonly counts: QueueItem | undefined
}

type Selection = { readonly queue: string } & {
  readonly [Name in 'key' | 'filter' | 'reason' | 'error' | 'cause']?: string | undefined
}

export function Messages({ queue, counts: whole }: MessagesProps): VNode {
  const given = Object.fromEntries([...address.value.query].filter(([, value]) => value !== ''))
  const { state = 'waiting', key, filter, reason, after } = given
  const isOpening = useOpening(queue)
  const isHistory = state === 'history'
  const hasCauses = state === 'dead' || state === 'delayed'
  // Each state has its own causes, so each has its own parameter.
  const cause = hasCauses ? given[`${state}Cause`] : undefined
  const filters = { queue, key, filter, ...(state === 'dead' && { reason, error: given.error }) }
  const payloads = showsPayloads.value || undefined
  const range = { order: 'time', after, limit: LIMIT, payloads, valueLimit: LINE_CHARACTERS }
  const { answer, error, isFormer } = useLive<MessagesAnswer>(
    isHistory ? undefined : `messages?${queryText({ ...filters, state, cause, ...range })}`,
  )
  const [limit, setLimit] = useState(SHOWN_CAUSES)
  const causes = useLive<CausesAnswer>(
    hasCauses ? `causes?${queryText({ ...filters, state, payloads, limit: Math.max(50, limit) })}` : undefined,
  ).answer
  const ofKey = useLive<QueueItem>(key === undefined ? undefined : `queue?${queryText({ queue, key })}`).answer
  const counts = key === undefined ? whole : ofKey
  const chosen = causes?.items.find((item) => item.cause === cause)
  if (isHistory) {
    return (
      <section>
        <Head counts={counts} />
        <History queue={queue} />
      </section>
    )
  }
  return (
    <section>
      <Head counts={counts}>
        {/* Show the buttons only when the number of dead letters is that of the present filter. */}
        {state === 'dead' && answer !== undefined && !isFormer && (
          <DeadLetterActions
            selection={{ ...filters, cause }}
            causeName={chosen && causeText(chosen, causes?.items ?? [])}
            answer={answer}
          />
        )}
        {state !== 'dead' && key && <PauseKeyButton queue={queue} ofKey={key} />}
        {state !== 'dead' && key !== undefined && <CancelButton queue={queue} ofKey={key} />}
      </Head>
      <Filters state={state} cause={cause} />
      {hasCauses && causes !== undefined && (
        <Causes
          answer={causes}
          limit={limit}
          showMore={() => setLimit(Math.min(100_000, 10 * limit))}
          chosen={cause}
          choose={(one) => changeList({ [`${state}Cause`]: one })}
        />
      )}
      {answer === undefined || (isOpening && answer.total === 0) ? (
        <Missing error={error} />
      ) : (
        <MessageList queue={queue} state={state} answer={answer} />
      )}
    </section>
  )
}

function useTabs(): readonly Tab[] {
  const has = useEngineHas()
  return TABS.filter(([state]) => state !== 'leased' || has('queues.held'))
}

/**
 * Writes the first tab with messages into an address that names none, so that the tab stays when the numbers change.
 * Returns whether the choice is pending.
 */
function useOpening(queue: string): boolean {
  const tabs = useTabs()
  const opened = address.value
  const isOpening = !opened.query.get('state')
  useEffect(() => {
    if (!isOpening) return
    let isWanted = true
    void firstFilled(queue, tabs)
      .catch(() => 'waiting')
      .then((state) => isWanted && changeQuery({ state }, opened))
    return () => {
      isWanted = false
    }
  }, [opened, tabs.length])
  return isOpening
}

/** Asks the server, because a live answer may date from an earlier visit. Rejects for an empty queue without a history. */
async function firstFilled(queue: string, tabs: readonly Tab[]): Promise<string> {
  const counts = await call<QueueItem>('GET', 'queue', { queue })
  const filled = tabs.find(([state]) => counts[state] > 0)
  if (filled !== undefined) return filled[0]
  const { items } = await call<FinishedAnswer>('GET', 'queue/history', { queue, limit: 1 })
  return items.length > 0 ? 'history' : 'waiting'
}

function Filters({ state, cause }: { readonly state: string; readonly cause: string | undefined }): VNode {
  return (
    <div class="filters">
      <Filter name="filter" label="Key contains" />
      <Filter name="key" label="Key is" />
      {state === 'dead' && <Filter name="error" label="Error contains" />}
      {state === 'dead' && <Menu name="reason" label="Reason" choices={[['', 'Any'], ...Object.entries(REASONS)]} />}
      {cause !== undefined && (
        <button type="button" onClick={() => changeList({ [`${state}Cause`]: undefined })}>
          Show all causes
        </button>
      )}
    </div>
  )
}

function Head({ counts, children }: Pick<MessagesProps, 'counts'> & { readonly children?: ComponentChildren }): VNode {
  const choices = useTabs().map(
    ([state, title]) => [state, `${title} ${counts === undefined ? '' : count(counts[state])}`] as const,
  )
  return (
    <header class="head">
      <h2>Messages</h2>
      <Choice name="state" label="State" usual="" choices={[...choices, ['history', 'History']]} />
      <div class="buttons">
        <PayloadSwitch />
        {children}
      </div>
    </header>
  )
}

function CancelButton({ queue, ofKey: key }: { readonly queue: string; readonly ofKey: string }): VNode {
  const selection = { queue, key, what: 'waiting' }
  return (
    <ActionButton
      action={{
        label: 'Remove those of this key',
        question: (messages) => `Remove ${messages} for good?`,
        facts: { Queue: queue, Filter: `key is “${key}”`, Effect: 'Their handlers are aborted. Dead letters stay.' },
        selection: messagesOf(selection),
        path: 'queue/purge',
        query: selection,
        isDangerous: true,
        done: (changed) => `${counted(changed, 'message')} removed.`,
      }}
    />
  )
}

interface ActionsProps {
  readonly selection: Selection
  readonly causeName: string | undefined
  readonly answer: MessagesAnswer
}

const TIMER_EFFECT = 'Only the latest letter of each timer runs its handler. The others are dropped.'

function DeadLetterActions({ selection, causeName, answer }: ActionsProps): VNode {
  const { total, isTotalMinimum = false } = answer
  const least = isTotalMinimum ? 'at least ' : ''
  const { queue, key, filter, reason, error, cause } = selection
  const chosen = [
    key && `key is “${key}”`,
    filter && `key contains “${filter}”`,
    error && `error contains “${error}”`,
    reason && `reason ${reason}`,
    cause && `cause “${causeName ?? cause}”`,
  ].filter(Boolean)
  const common = {
    facts: { Queue: queue, Filter: chosen.join(', ') || 'none' },
    selection: messagesOf({ ...selection, what: 'dead' }),
    path: 'queue/redrive',
    query: selection,
  }
  const has = useEngineHas()
  const obstacle = total === 0 && !isTotalMinimum && 'No dead letter fits.'
  return (
    <>
      <ActionButton
        obstacle={obstacle}
        action={{
          ...common,
          facts: { ...common.facts, ...(queue?.startsWith('troupe/timer/') && { Effect: TIMER_EFFECT }) },
          label: `Send back ${least}${count(total)}`,
          question: (letters) => `Send ${letters} back to the queue?`,
          answer: (number) => `Send back ${count(number)}`,
          done: (changed) => `${counted(changed, 'message')} sent back.`,
        }}
      />
      {has('queues.forget') && (
        <ActionButton
          obstacle={obstacle}
          action={{
            ...common,
            label: 'Move',
            question: (letters) => `Move ${letters} to another queue?`,
            asks: [{ label: 'Name of the other queue', name: 'to' }],
            done: (changed) => `${counted(changed, 'message')} moved.`,
          }}
        />
      )}
      <ActionButton
        obstacle={obstacle}
        action={{
          ...common,
          label: 'Delete',
          question: (letters) => `Delete ${letters} for good?`,
          path: 'queue/purge',
          query: { ...common.query, what: 'dead' },
          isDangerous: true,
          done: (changed) => `${counted(changed, 'message')} deleted.`,
        }}
      />
    </>
  )
}

interface ListProps {
  readonly queue: string
  readonly state: string
  readonly answer: MessagesAnswer
}

function MessageList({ queue, state, answer }: ListProps): VNode {
  const { items, total, next } = answer
  return (
    <>
      {state === 'dead' && answer.sortedBy === 'sentAt' && items[0]?.state === 'dead' && (
        <p class="note">So many dead letters are listed in the order in which they were sent.</p>
      )}
      {answer.isOrderPartial === true && (
        <p class="note">The list is too long to sort at once, so it is sorted in sections.</p>
      )}
      <Paged
        noun="message"
        none="No message fits."
        shown={items.length}
        total={total}
        next={next}
        isMinimum={answer.isTotalMinimum}
        remark={total > 1 && (answer.sortedBy === 'diedAt' ? ', latest first' : ', oldest first')}
      >
        <Table caption="Messages" columns={columnsOf(queue, state, items)} items={items} keyOf={({ id }) => id} />
      </Paged>
    </>
  )
}

/** A list has the columns of keys and errors only if one of its messages has any. */
function columnsOf(queue: string, state: string, items: readonly MessageItem[]): readonly Column<MessageItem>[] {
  const hasErrors = items.some(({ errorKind }) => errorKind !== undefined)
  const columns: readonly (Column<MessageItem> | false)[] = [
    {
      title: 'Message',
      width: items.some(({ flowRole }) => flowRole !== undefined) ? 184 : 154,
      cell: ({ id, flowRole }) => (
        <>
          <MessageLink queue={queue} id={id} /> <small>{flowRole}</small>
        </>
      ),
    },
    items.some(({ key }) => key !== '') && {
      title: 'Key',
      width: keyWidth(items),
      cell: ({ key }) => <Key>{key}</Key>,
    },
    hasErrors && { title: 'Latest error', isProse: true, cell: (item) => <ErrorLine {...item} /> },
    showsPayloads.value && { title: 'Payload', cell: (item) => <ValueLine {...item} /> },
    { title: 'Failures', isNumber: true, width: 76, cell: ({ attempts }) => <Count value={attempts} /> },
    ...(STATE_COLUMNS[state] ?? [SENT]),
    (state === 'delayed' || state === 'dead') && {
      title: 'Action',
      head: <span class="unseen">Action</span>,
      width: 64,
      cell: ({ id, dueAt }) => (state === 'dead' || dueAt < LATEST_MS) && <RetryButton queue={queue} id={id} />,
    },
  ]
  return columns.filter((column) => column !== false)
}

const SENT: Column<MessageItem> = { title: 'Sent', width: 150, cell: ({ sentAt }) => <Time at={sentAt} /> }

const STATE_COLUMNS: Readonly<Record<string, readonly Column<MessageItem>[]>> = {
  delayed: [
    SENT,
    { title: 'Due', width: 150, cell: ({ dueAt }) => (dueAt > LATEST_MS ? 'after its children' : <Time at={dueAt} />) },
  ],
  leased: [
    SENT,
    { title: 'Worker', cell: ({ holder }) => <span class="name">{holder?.consumer}</span> },
    {
      title: 'Began',
      width: 150,
      cell: ({ holder }) => (holder?.startedAt === undefined ? 'not yet' : <Time at={holder.startedAt} />),
    },
  ],
  dead: [
    { title: 'Reason', width: 84, cell: ({ death = '' }) => REASONS[death] },
    { title: 'Died', width: 130, cell: ({ diedAt }) => (diedAt === undefined ? '–' : <Time at={diedAt} />) },
  ],
}
