/** One call of a run: its attempts with their results and errors, and its child. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { RunEventItem } from '../../src/tool/server/schema/answer/workflows.ts'
import { changeQuery } from '../address.ts'
import { type Call, isFailure, titleOf } from '../calls.ts'
import { count, counted } from '../number.ts'
import { duration } from '../time.ts'
import { Details } from './details.tsx'
import { EventContent } from './event-content.tsx'
import { ForkButton } from './run-actions.tsx'
import { RunLink, type RunPlace } from './run-state.tsx'
import { Fact, State, Time, type Tone } from './text.tsx'

/** How many attempts are listed at first, and after each request for more. */
const ATTEMPTS = 20
const TONES: Partial<Record<Call['outcome'], Tone>> = {
  failed: 'bad',
  'timed out': 'bad',
  retrying: 'warning',
  unread: 'warning',
  waiting: 'good',
  running: 'good',
}
/** The events that can have a value or an error, with its name. */
const CONTENTS: Partial<Record<RunEventItem['type'], string>> = {
  start: 'Input',
  done: 'Result',
  retry: 'Error',
  failed: 'Error',
  cancelled: 'Reason',
  signal: 'Value',
  update: 'Input',
  answer: 'Answer',
  fork: 'Origin',
  retried: 'Former error',
  cancel: 'Reason',
  end: 'Outcome',
}
const WITH_RESULT: ReadonlySet<Call['kind']> = new Set(['step', 'undo', 'child'])

export function Outcome({ call: { outcome, events } }: { readonly call: Call }): VNode | null {
  if (outcome === '') return null
  const attempts = events.at(-1)?.attempt ?? 0
  return (
    <State tone={TONES[outcome] ?? 'quiet'}>
      {outcome} {attempts > 1 && <small>{counted(attempts, 'attempt')}</small>}
    </State>
  )
}

interface DetailsProps {
  readonly run: RunPlace
  readonly call: Call
  readonly mayFork: boolean
}

export function CallDetails({ run, call, mayFork }: DetailsProps): VNode {
  const { key, kind, events, start } = call
  const [most, setMost] = useState(ATTEMPTS)
  const { child, losers = [] } = events[0] ?? {}
  const detached = call.outcome === 'detached' ? call.name : undefined
  const shown = events.filter(({ type }) => type in CONTENTS && (type !== 'done' || WITH_RESULT.has(kind))).reverse()
  return (
    <Details
      label="Call"
      title={`${kind} ${titleOf(call)}`}
      zoom={kind === 'run' ? undefined : key}
      close={() => changeQuery({ call: undefined })}
    >
      <dl class="facts">
        {call.outcome !== '' && (
          <Fact name="State">
            <Outcome call={call} />
          </Fact>
        )}
        {events.length > 0 && (
          <Fact name="Began">
            <Time at={start} />
          </Fact>
        )}
        {call.until !== undefined && (
          <Fact name={kind === 'step' || kind === 'undo' ? 'Next attempt' : 'Ends'}>
            <Time at={call.until} />
          </Fact>
        )}
        {losers.length > 0 && <Fact name="Losers">{losers.join(', ')}</Fact>}
        {child !== undefined && (
          <Fact name="Run">
            <RunLink run={child} />
          </Fact>
        )}
      </dl>
      {mayFork && <ForkButton run={run} call={call} />}
      {shown.slice(0, most).map((event, at) => (
        <EventContent
          key={`${event.index} ${event.at}`}
          run={run}
          event={event}
          detached={detached}
          isFirstOpen={at === 0}
        >
          <Summary event={event} />
        </EventContent>
      ))}
      {shown.length > most && (
        <p class="pages">
          <button type="button" onClick={() => setMost(most + ATTEMPTS)}>
            Show earlier attempts
          </button>
          {count(shown.length - most)} more
        </p>
      )}
    </Details>
  )
}

function Summary({ event }: { readonly event: RunEventItem }): VNode {
  const { type, attempt, at, began = at } = event
  if (attempt === undefined) return <b>{CONTENTS[type]}</b>
  return (
    <>
      <b class={isFailure(event) ? 'bad' : ''}>
        Attempt {count(attempt)} {isFailure(event) ? 'failed' : type === 'cancelled' && type}
      </b>
      <Time at={began} />
      <span>{duration(Math.max(0, at - began))}</span>
    </>
  )
}
