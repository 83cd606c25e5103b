/** One message: its state, payload, attempts, errors, flow and trace, and actions. */

import type { ComponentChildren, VNode } from 'preact'
import type { FinishedAnswer, FinishedItem } from '../../src/tool/server/schema/answer/history.ts'
import type { MessageAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { address, linkTo, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { bytes, count } from '../number.ts'
import { ActionButton } from '../part/action.tsx'
import { AddButton, type Original } from '../part/add-message.tsx'
import { ErrorText } from '../part/error-text.tsx'
import { Missing } from '../part/failure.tsx'
import { Flow } from '../part/flow.tsx'
import { tookOf } from '../part/history.tsx'
import { Key, LATEST_MS, type MessagePlace, MessageState, RetryButton } from '../part/message-state.tsx'
import { Empty, Fact, Time } from '../part/text.tsx'
import { Value } from '../part/value.tsx'

/** The headers that the page shows in another form. */
const SHOWN_ELSEWHERE = ['traceparent', 'troupe-parent', 'troupe-child', 'troupe-flow']
const DEATHS: Readonly<Record<string, string>> = {
  attempts: 'all attempts have failed',
  rejected: 'it was rejected',
  expired: 'its time to live was over',
  overflow: 'the queue was full',
  validation: 'its value does not fit the schema',
}

export function MessagePage(): VNode {
  const { queue = '', id = '' } = Object.fromEntries(address.value.query)
  const { answer, error } = useLive<MessageAnswer>(`message?${queryText({ queue, id, payloads: true })}`)
  const isGone = error?.code === 'NOT_FOUND'
  const present = answer?.state === 'done' ? undefined : answer
  const hasEnded = isGone || answer?.state === 'done'
  const history = `queue/history?${queryText({ queue, id, limit: 1, payloads: true })}`
  const entry = useLive<FinishedAnswer>(hasEnded ? history : undefined).answer?.items[0]
  const finished = hasEnded ? entry : undefined
  const state = finished?.state === 'completed' ? 'done' : answer?.state
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('queues')}>Queues</a> <span class="quiet">/</span>{' '}
          <a href={linkTo('queue', { queue, state: finished === undefined ? present?.state : 'history' })}>{queue}</a>
        </p>
        <h1 class="name">Message {id}</h1>
        {state !== undefined && <MessageState state={state} />}
        <Actions queue={queue} id={id} present={present} like={present ?? finished} />
      </header>
      {answer === undefined && !isGone && <Missing error={error} />}
      {isGone && state === undefined && (
        <Empty>The queue does not have this message. It is done, or was removed.</Empty>
      )}
      {present !== undefined && <Message queue={queue} message={present} />}
      {finished !== undefined && <Finished queue={queue} entry={finished} />}
      {!isGone && hasEnded && finished === undefined && <ValuePart title="Result" value={answer?.result} />}
    </>
  )
}

interface MessageProps extends Pick<MessagePlace, 'queue'> {
  readonly message: MessageAnswer
}

interface ActionsProps extends MessagePlace {
  /** Undefined unless the queue has the message. */
  readonly present: MessageAnswer | undefined
  readonly like: Original | undefined
}

function Actions({ queue, id, present, like }: ActionsProps): VNode {
  const state = present?.state
  const mayRetry = state === 'dead' || (present?.state === 'delayed' && present.dueAt < LATEST_MS)
  return (
    <div class="buttons">
      <RetryButton queue={queue} id={id} isHidden={!mayRetry} />
      {like?.value !== undefined && <AddButton queue={queue} like={like} />}
      <ActionButton
        isHidden={present === undefined}
        action={{
          label: 'Remove',
          question: 'Remove this message for good?',
          facts: { Queue: queue, Message: id, ...(state === 'leased' && { Effect: 'Its handler is told to stop.' }) },
          method: 'DELETE',
          path: 'message',
          query: { queue, id },
          done: (changed) => (changed === 0 ? 'The message was gone already.' : 'The message was removed.'),
          isDangerous: true,
        }}
      />
    </div>
  )
}

function Message({ queue, message }: MessageProps): VNode {
  return (
    <>
      <Facts message={message} />
      {message.flowRole !== undefined && <Flow queue={queue} id={message.id} />}
      <Contents content={message} />
    </>
  )
}

function Finished({ queue, entry }: { readonly queue: string; readonly entry: FinishedItem }): VNode {
  const { key, sentAt, finishedAt, death, attempts, consumer, headers, isTruncated } = entry
  const took = tookOf(entry)
  return (
    <>
      <dl class="facts short">
        <Fact name="Key">
          <Key>{key}</Key>
        </Fact>
        <Fact name="Sent">
          <Time at={sentAt} />
        </Fact>
        <Fact name={death === undefined ? 'Finished' : 'Died'}>
          <Time at={finishedAt} /> {death !== undefined && `because ${DEATHS[death]}`}
        </Fact>
        <Fact name="Attempts">{count(attempts)}</Fact>
        {took !== undefined && <Fact name="Took">{took}</Fact>}
        {consumer !== undefined && <Fact name="Worker">{consumer}</Fact>}
        <TraceFact headers={headers} />
      </dl>
      {isTruncated && <Empty>The history keeps no payload and no result above 64 KiB.</Empty>}
      {headers?.['troupe-flow'] !== undefined && <Flow queue={queue} id={entry.id} />}
      <Contents content={entry} />
    </>
  )
}

type Content = Pick<MessageAnswer, 'value' | 'valueBytes' | 'headers' | 'error' | 'firstError' | 'progress' | 'result'>

function Contents({ content }: { readonly content: Content }): VNode {
  const { value, valueBytes, headers = {}, error, firstError, progress, result } = content
  const own = Object.entries(headers).filter(([name]) => !SHOWN_ELSEWHERE.includes(name))
  return (
    <div class="pair">
      <div>
        {valueBytes !== undefined && (
          <Part title="Payload">
            <Empty>It has {bytes(valueBytes)}. Only workers get values above 1 MiB.</Empty>
          </Part>
        )}
        <ValuePart title="Payload" value={value} />
        <ValuePart title="Headers" value={own.length === 0 ? undefined : Object.fromEntries(own)} />
      </div>
      <div>
        <ValuePart title="Progress" value={progress} />
        <ValuePart title="Result" value={result} />
        {error !== undefined && (
          <Part title="Latest error">
            <ErrorText error={error} />
          </Part>
        )}
        {firstError !== undefined && lineOf(firstError) !== lineOf(error) && (
          <Part title="First error">
            <ErrorText error={firstError} />
          </Part>
        )}
      </div>
    </div>
  )
}

function ValuePart({ title, value }: { readonly title: string; readonly value: Content['value'] }): VNode | null {
  if (value === undefined) return null
  return (
    <Part title={title}>
      <Value value={value} />
    </Part>
  )
}

function lineOf(error: MessageAnswer['error']): string {
  return JSON.stringify(error, ['name', 'message', 'code'])
}

function Part({ title, children }: { readonly title: string; readonly children: ComponentChildren }): VNode {
  return (
    <section>
      <h2>{title}</h2>
      {children}
    </section>
  )
}

function Facts({ message }: Pick<MessageProps, 'message'>): VNode {
  const { key, state, attempts, sentAt, dueAt, diedAt, death, priority, holder, headers } = message
  return (
    <dl class="facts short">
      <Fact name="Key">
        <Key>{key}</Key>
      </Fact>
      <Fact name="Sent">
        <Time at={sentAt} />
      </Fact>
      {state === 'delayed' && (
        <Fact name="Due">{dueAt > LATEST_MS ? 'when its children are done' : <Time at={dueAt} />}</Fact>
      )}
      {death !== undefined && (
        <Fact name="Died">
          {diedAt !== undefined && <Time at={diedAt} />} because {DEATHS[death]}
        </Fact>
      )}
      <Fact name="Failed attempts">{count(attempts)}</Fact>
      {holder !== undefined && (
        <Fact name={`Attempt ${holder.attempt}`}>
          by {holder.consumer}, {holder.startedAt === undefined ? 'not begun' : 'since '}
          {holder.startedAt !== undefined && <Time at={holder.startedAt} />}
        </Fact>
      )}
      {priority > 0 && <Fact name="Priority">{priority}</Fact>}
      <TraceFact headers={headers} />
    </dl>
  )
}

function TraceFact({ headers }: { readonly headers: Content['headers'] }): VNode {
  // Read the trace's id from the W3C trace context: version, trace, span, flags.
  const trace = headers?.traceparent?.split('-')[1]
  return (
    <Fact name="Trace">
      {trace === undefined ? (
        <span class="none">not traced</span>
      ) : (
        <a class="code" href={linkTo('trace', { id: trace })}>
          {trace}
        </a>
      )}
    </Fact>
  )
}
