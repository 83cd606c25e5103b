/** The actions on a run. A button is absent if the run's state bars its action, and disabled if the token does. */

import type { VNode } from 'preact'
import type { ChangedRunsAnswer, RunAnswer } from '../../src/tool/server/schema/answer/workflows.ts'
import { linkTo } from '../address.ts'
import { type Call, titleOf, waitsOf } from '../calls.ts'
import { jsonProblem } from '../json.ts'
import { count, counted } from '../number.ts'
import { fullTime } from '../time.ts'
import { type Action, ActionButton } from './action.tsx'
import { matching, optional } from './field.tsx'
import { hasEnded, type RunPlace } from './run-state.tsx'
import type { Selection } from './selection.ts'

export function RunActions({ run, isCancelled }: { readonly run: RunAnswer; readonly isCancelled: boolean }): VNode {
  const { workflow, state } = run
  const isOpen = !hasEnded(state)
  const isHalted = state === 'paused' || state === 'stuck'
  return (
    <div class="buttons">
      <ActionButton isHidden={!isOpen} action={signalling(run)} />
      <ActionButton
        isHidden={!isHalted}
        action={{
          ...about(run, 'resume', 'The run tries again where it has stopped.'),
          label: 'Resume',
          question: 'Resume this run?',
          mayDouble: true,
          done: (changed) => (changed === 0 ? 'The run is not paused or stuck any more.' : 'The run tries again.'),
        }}
      />
      <ActionButton
        isHidden={!isOpen || isCancelled}
        action={{
          ...about(run, 'cancel', 'The run stops, cancels its children and undoes its steps.'),
          label: 'Cancel the run',
          question: 'Cancel this run?',
          dismissal: 'Keep the run',
          done: (changed) =>
            changed === 0
              ? ENDED
              : `The run is told to stop.${isHalted ? ' If it stays paused or stuck, resume or kill it.' : ''}`,
          isDangerous: true,
        }}
      />
      <ActionButton
        isHidden={!isOpen}
        action={{
          ...about(run, 'kill', 'The run and its children end at once. No step is undone.'),
          label: 'Kill',
          question: 'Kill this run?',
          done: (changed) => (changed === 0 ? ENDED : 'The run is killed.'),
          isDangerous: true,
        }}
      />
      <ActionButton
        isHidden={isOpen}
        action={{
          ...about(run, 'delete', 'The run and its history are deleted. Its children stay.'),
          label: 'Delete',
          question: 'Delete this run?',
          done: (changed) => (changed === 0 ? 'The run has not ended.' : 'The run is deleted.'),
          after: () => location.assign(linkTo('workflows', { name: workflow })),
          isDangerous: true,
        }}
      />
    </div>
  )
}

const BY_LABEL = [
  ['Resume', 'paused or stuck run', 'resumed', 'The paused and stuck runs try again.'],
  ['Cancel', 'unfinished run', 'told to stop', 'The unfinished runs stop, cancel their children and undo their steps.'],
  ['Kill', 'unfinished run', 'killed', 'The unfinished runs and their children end at once. No step is undone.'],
  ['Delete', 'finished run', 'deleted', 'The finished runs and their histories are deleted. Unfinished runs stay.'],
] as const

const RETRYING: Omit<Action, 'facts' | 'query'> = {
  label: 'Retry these runs',
  question: (runs) => `Retry ${runs}?`,
  path: 'runs/retry',
  asks: [
    { label: 'Only with this error code or status, such as 503', name: 'code', check: optional() },
    {
      label: 'Runs per second',
      name: 'rate',
      first: '100',
      check: matching(/^[1-9]\d*$/, 'Enter a whole number of at least 1.'),
    },
  ],
  dismissal: 'Leave the runs',
  done: (changed) => `${counted(changed, 'run')} retried.`,
}
/** The server could not count more runs again within the time of a request. */
const MOST_RECOUNTED = 10_000
const RETRY_EFFECT = 'Failed runs go on, and repeat only their failed and undone steps. Waiting steps try now.'

type Filters = Readonly<Record<'workflow' | 'state' | 'from' | 'until' | 'label', string | undefined>>

function runsOf(filters: Filters, action: string, noun: string): Selection {
  return {
    noun,
    path: 'runs/selection',
    query: ({ code }) => ({ ...filters, action, code }),
    bounds: ({ shown, total }) => ({
      shown,
      most: action === 'delete' || total <= MOST_RECOUNTED ? total : undefined,
      background: true,
    }),
  }
}

function restOf({ remaining = 0, halted = 0 }: Partial<ChangedRunsAnswer>): string {
  if (halted > 0) return ` Still paused or stuck: ${count(halted)}. Resume or kill these.`
  return remaining > 0 ? ` Not finished at the count, and so still there: ${count(remaining)}.` : ''
}

function startOf(time: string): string {
  return Number.isNaN(new Date(Number(time)).getTime()) ? time : fullTime(Number(time))
}

/** The actions on all runs that fit the filters of a list, also those on its other pages. */
export function SelectionActions({ selection }: { readonly selection: Filters }): VNode {
  const { workflow, label, state, from, until } = selection
  const facts = {
    Workflow: workflow || 'all',
    ...(label && { Label: label }),
    ...(state && { State: state }),
    ...(from && { 'Started from': startOf(from) }),
    ...(until && { 'Started before': startOf(until) }),
  }
  return (
    <div class="buttons">
      <ActionButton
        isHidden={!!state && !['failed', 'running', 'waiting'].includes(state)}
        action={{
          ...RETRYING,
          selection: runsOf(selection, 'retry', 'run'),
          facts: { ...facts, Effect: RETRY_EFFECT },
          query: selection,
        }}
      />
      {label !== undefined &&
        BY_LABEL.map(([verb, noun, participle, effect]) => (
          <ActionButton
            key={verb}
            action={{
              label: `${verb} these runs`,
              question: (runs) => `${verb} ${runs} with this label?`,
              selection: runsOf(selection, verb.toLowerCase(), noun),
              facts: { ...facts, Effect: effect },
              path: `runs/${verb.toLowerCase()}`,
              query: selection,
              dismissal: 'Leave the runs',
              done: (changed, rest) => `${counted(changed, 'run')} ${participle}.${restOf(rest)}`,
              ...(verb !== 'Resume' && { confirm: label, isDangerous: true }),
            }}
          />
        ))}
    </div>
  )
}

export function ForkButton({ run, call }: { readonly run: RunPlace; readonly call: Call }): VNode {
  const { workflow, id } = run
  const effect = 'The new run takes over the earlier results, and executes this step and all later ones again.'
  const common = about(run, 'fork', effect)
  return (
    <ActionButton
      action={{
        ...common,
        label: 'Fork from this step',
        question: `Start a new run from the step “${titleOf(call)}”?`,
        query: { ...common.query, from: call.name, count: call.count },
        asks: [{ label: 'Id of the new run', name: 'newId', first: `${id}-fork` }],
        isUnique: true,
        done: (_, { isDuplicate }) => (isDuplicate ? 'A run with this id exists.' : 'The new run is started.'),
        after: ({ newId }) => location.assign(linkTo('run', { workflow, id: newId })),
      }}
    />
  )
}

const ENDED = 'The run has ended already.'

function about({ workflow, id }: RunPlace, action: string, effect: string): Pick<Action, 'facts' | 'path' | 'query'> {
  return { facts: { Workflow: workflow, Run: id, Effect: effect }, path: `run/${action}`, query: { workflow, id } }
}

function signalling(run: RunAnswer): Action {
  const awaited = waitsOf(run, [], 0).find(({ kind }) => kind === 'signal')
  return {
    ...about(run, 'signal', 'The run keeps the signal until it asks for it.'),
    right: 'write',
    label: 'Send a signal',
    question: 'Send a signal to this run?',
    asks: [
      { label: 'Name of the signal', name: 'name', first: awaited?.name },
      { label: 'Value as JSON, if it has one', name: 'value', isLong: true, check: optional(jsonProblem) },
    ],
    // Pass the typed JSON on as it is, because parsing would round large numbers.
    request: ({ name, value = '' }, deduplicate) => ({
      body: `{${value.trim() === '' ? '' : `"value":${value},`}${JSON.stringify({ name, deduplicate }).slice(1)}`,
    }),
    done: () => 'The signal is stored.',
  }
}
