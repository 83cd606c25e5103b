/** One run of a workflow: its state, its relatives, its timeline, and actions. */

import type { VNode } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type {
  OpenCallItem,
  OpenCallsAnswer,
  RunAnswer,
  RunEventItem,
} from '../../src/tool/server/schema/answer/workflows.ts'
import { address, changeQuery, linkTo, queryText } from '../address.ts'
import { useHistory } from '../api/history.ts'
import { freshAt, useLive } from '../api/live.ts'
import { failuresOf } from '../calls.ts'
import { count } from '../number.ts'
import { announce } from '../part/announce.tsx'
import { EventContent } from '../part/event-content.tsx'
import { Failed, Missing } from '../part/failure.tsx'
import { Figures } from '../part/figures.tsx'
import { RunActions } from '../part/run-actions.tsx'
import { hasEnded, RunLink, type RunState, StateOfRun } from '../part/run-state.tsx'
import { Empty, Fact, Time } from '../part/text.tsx'
import { Timeline } from '../part/timeline.tsx'
import { Value } from '../part/value.tsx'
import { duration } from '../time.ts'

const SHOWN_CHILDREN = 5
const SHOWN_CALLS = 10
const NO_CALLS: readonly OpenCallItem[] = []
const ADVICE: Partial<Record<RunState, string>> = {
  queued: 'The run waits for a program that executes its workflow, or for a place within its limit.',
  paused: 'The code has a bug, or does not fit the history. The run goes on when mended code takes it over.',
  stuck: 'The run needs a person. Correct the cause and resume the run, or kill it.',
}

export function RunPage(): VNode {
  const { workflow = '', id = '' } = Object.fromEntries(address.value.query)
  const { answer: run, error } = useLive<RunAnswer>(`run?${queryText({ workflow, id, payloads: true, brief: true })}`)
  const [isCancelled, setIsCancelled] = useState(false)
  useAnnouncement(run?.state)
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('workflows')}>Workflows</a> <span class="quiet">/</span>{' '}
          <a href={linkTo('workflows', { name: workflow })}>{workflow}</a>
        </p>
        <h1 class="name">{id}</h1>
        {run !== undefined && <StateOfRun state={run.state} />}
        {run !== undefined && <RunActions run={run} isCancelled={isCancelled} />}
      </header>
      {/* After a run has expired, another one can have its id. */}
      {run === undefined ? (
        <Missing error={error} />
      ) : (
        <Run key={run.startedAt} run={run} onCancelled={setIsCancelled} />
      )}
    </>
  )
}

/** Tells screen readers when the run ends or needs attention. Its other states change too often. */
function useAnnouncement(state: RunState | undefined): void {
  const former = useRef(state)
  useEffect(() => {
    const isNews = state !== undefined && former.current !== undefined && former.current !== state
    if (isNews && (hasEnded(state) || state in ADVICE)) announce(`The state of the run is now: ${state}.`)
    former.current = state
  }, [state])
}

function Run({ run, onCancelled }: { readonly run: RunAnswer; readonly onCancelled: (is: boolean) => void }): VNode {
  const { workflow, id, state, error, startedAt, changedAt, steps, version } = run
  const history = useHistory(run)
  const { events, total } = history
  const isActive = state === 'running' || state === 'waiting'
  const { items: open = NO_CALLS, isUnknown } =
    useLive<OpenCallsAnswer>(isActive ? `run/calls?${queryText({ workflow, id })}` : undefined).answer ?? {}
  const isPartial = total === undefined || events.length < total
  useEffect(() => onCancelled(events.some(({ type }) => type === 'cancel')), [events])
  const failures = useMemo(() => failuresOf(events), [events])
  return (
    <>
      {error !== undefined && (
        <p class="failed name">
          <b>{[error.code ?? error.name, error.status].join(' ').trim()}</b> {error.message}
        </p>
      )}
      {state in ADVICE && <Empty>{ADVICE[state]}</Empty>}
      {isUnknown && <Empty>No program answers for this run, so its open calls are unknown.</Empty>}
      <Figures
        figures={[
          ['Duration', duration(Math.max(0, (hasEnded(state) ? changedAt : freshAt.value) - startedAt))],
          ['Finished calls', count(steps)],
          ['Failures', isPartial ? '–' : count(failures), failures > 0 ? 'bad' : undefined],
          ['Version', version === undefined ? '–' : `${version}`],
        ]}
      />
      <div class="pair">
        <Facts run={run} events={events} open={open} />
        <Contents run={run} events={events} />
      </div>
      {history.error !== undefined && <Failed error={history.error} />}
      {isPartial && (
        <Empty>Loading events…{total !== undefined && ` ${count(events.length)} of ${count(total)}`}</Empty>
      )}
      {total !== undefined && <Timeline run={run} events={events} open={open} isPartial={isPartial} />}
    </>
  )
}

interface PartProps {
  readonly run: RunAnswer
  readonly events: readonly RunEventItem[]
}

type OpenProps = { readonly open: readonly OpenCallItem[] }

function Facts({ run, events, open }: PartProps & OpenProps): VNode {
  const { state, startedAt, changedAt, parent, traceId } = run
  const children = useMemo(() => events.flatMap(({ child }) => child ?? []), [events])
  return (
    <dl class="facts run">
      <Fact name="Started">
        <Time at={startedAt} />
      </Fact>
      <Fact name={hasEnded(state) ? 'Ended' : 'Changed'}>
        <Time at={changedAt} />
      </Fact>
      <OpenCalls run={run} open={open} />
      <Unread run={run} />
      <Labels run={run} />
      {parent !== undefined && (
        <Fact name="Parent">
          <RunLink run={parent} /> <small>{parent.workflow}</small>
        </Fact>
      )}
      {children.length > 0 && (
        <Fact name="Children">
          {children.slice(0, SHOWN_CHILDREN).map((child) => (
            <p key={`${child.workflow} ${child.id}`}>
              <RunLink run={child} /> <small>{child.workflow}</small>
            </p>
          ))}
          {children.length > SHOWN_CHILDREN && (
            <button type="button" class="plain" onClick={() => changeQuery({ show: 'children' })}>
              Show all {count(children.length)} in the timeline
            </button>
          )}
        </Fact>
      )}
      {traceId !== undefined && (
        <Fact name="Trace">
          <a class="code" href={linkTo('trace', { id: traceId })}>
            {traceId}
          </a>
        </Fact>
      )}
    </dl>
  )
}

function OpenCalls({ run: { state, waitsFor }, open }: Pick<PartProps, 'run'> & OpenProps): VNode {
  const titleOf = ({ kind, name, count }: OpenCallItem): string =>
    `${kind}${name && ` '${name}'`}${count > 1 ? ` #${count}` : ''}`
  const executing = state === 'running' ? open.filter(({ isExecuting }) => isExecuting).map(titleOf) : []
  const waits = state === 'running' ? open.filter(({ isExecuting }) => !isExecuting).map(titleOf) : waitsFor
  const more = executing.length > SHOWN_CALLS && ', …'
  return (
    <>
      {executing.length > 0 && (
        <Fact name="Executes">
          {executing.slice(0, SHOWN_CALLS).join(', ')}
          {more}
        </Fact>
      )}
      {waits.length > 0 && (
        <Fact name="Waits for">
          {waits.slice(0, SHOWN_CALLS).map((title) => {
            const { kind, until } = open.find((item) => titleOf(item) === title) ?? {}
            return (
              <p key={title}>
                {title}
                {until !== undefined && (kind === 'step' || kind === 'undo' ? ', next attempt at ' : ', until ')}
                {until !== undefined && <Time at={until} />}
              </p>
            )
          })}
          {waits.length >= SHOWN_CALLS && <p class="quiet">This list stops at {SHOWN_CALLS}.</p>}
        </Fact>
      )}
    </>
  )
}

function Unread({ run }: Pick<PartProps, 'run'>): VNode | null {
  const signals = Object.entries(run.unread).map(([name, times]) => `signal '${name}' (${count(times)})`)
  return signals.length === 0 ? null : <Fact name="Unread">{signals.join(', ')}</Fact>
}

function Labels({ run }: Pick<PartProps, 'run'>): VNode | null {
  const labels = Object.entries(run.labels).map(([name, value]) => `${name}=${value}`)
  if (labels.length === 0) return null
  return (
    <Fact name="Labels">
      {labels.map((label) => (
        <p key={label}>
          <a class="name" href={linkTo('workflows', { label })}>
            {label}
          </a>
        </p>
      ))}
    </Fact>
  )
}

function Contents({ run, events }: PartProps): VNode {
  const [first, last] = [events[0], events.at(-1)]
  return (
    <div class="contents">
      {first !== undefined && (
        <EventContent key={first.at} run={run} event={first}>
          <b>Input</b>
        </EventContent>
      )}
      {last?.type === 'end' && (
        <EventContent key={`end ${last.at}`} run={run} event={last}>
          <b>{run.state === 'completed' ? 'Result' : 'Error'}</b>
        </EventContent>
      )}
      {run.progress !== undefined && (
        <details class="group event" open>
          <summary>
            <b>Progress</b>
          </summary>
          <Value value={run.progress} />
        </details>
      )}
    </div>
  )
}
