/** The actions on a run. A button is absent if the run's state bars its action, and disabled if the token does. */

import type { VNode } from 'preact'
import type { RunAnswer } from '../../src/tool/server/schema/answer/workflows.ts'
import { linkTo } from '../address.ts'
import { isGranted } from '../api/token.ts'
import { type Call, titleOf, waitsOf } from '../calls.ts'
import { counted } from '../number.ts'
import { type Action, ActionButton } from './action.tsx'
import { hasEnded, type RunPlace } from './run-state.tsx'

export function RunActions({ run, isCancelled }: { readonly run: RunAnswer; readonly isCancelled: boolean }): VNode {
  const { workflow, state } = run
  const isOpen = !hasEnded(state)
  const mayOrder = isGranted('admin', 'workflow', workflow)
  return (
    <div class="buttons">
      <ActionButton
        isHidden={!isOpen}
        isDisabled={!isGranted('write', 'workflow', workflow)}
        action={signalling(run)}
      />
      <ActionButton
        isHidden={state !== 'paused' && state !== 'stuck'}
        isDisabled={!mayOrder}
        action={{
          ...about(run, 'resume', 'The run tries again where it has stopped.'),
          label: 'Resume',
          question: 'Resume this run?',
          done: (changed) => (changed === 0 ? 'The run is not paused or stuck any more.' : 'The run tries again.'),
        }}
      />
      <ActionButton
        isHidden={!isOpen || isCancelled}
        isDisabled={!mayOrder}
        action={{
          ...about(run, 'cancel', 'The run stops, cancels its children and undoes its steps.'),
          label: 'Cancel the run',
          question: 'Cancel this run?',
          dismissal: 'Keep the run',
          done: (changed) => (changed === 0 ? ENDED : 'The run is told to stop.'),
          isDangerous: true,
        }}
      />
      <ActionButton
        isHidden={!isOpen}
        isDisabled={!mayOrder}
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
        isDisabled={!mayOrder}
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
  ['Resume', 'resumed', 'The paused and stuck runs try again.'],
  ['Cancel', 'told to stop', 'The unfinished runs stop, cancel their children and undo their steps.'],
  ['Kill', 'killed', 'The unfinished runs and their children end at once. No step is undone.'],
  ['Delete', 'deleted', 'The finished runs and their histories are deleted. Unfinished runs stay.'],
] as const

const RETRYING: Omit<Action, 'facts' | 'query'> = {
  label: 'Retry these runs',
  question: 'Retry these runs?',
  path: 'runs/retry',
  asks: [
    { label: 'Only with this error code or status, such as 503', name: 'code', pattern: /^/ },
    { label: 'Runs per second', name: 'rate', first: '100', pattern: /^[1-9]\d*$/ },
  ],
  dismissal: 'Leave the runs',
  done: (changed) => `${counted(changed, 'run')} retried.`,
}
const RETRY_EFFECT = 'Failed runs go on, and repeat only their failed and undone steps. Waiting steps try now.'

type Selection = Readonly<Record<'workflow' | 'state' | 'from' | 'until' | 'label', string | undefined>>

/** The actions on all runs that fit the filters of a list, also those on its other pages. */
export function SelectionActions({ selection }: { readonly selection: Selection }): VNode {
  const { workflow, label, state, from, until } = selection
  const isDisabled = !isGranted('admin', 'workflow', workflow ?? '')
  const facts = {
    Workflow: workflow || 'all',
    ...(label && { Label: label }),
    ...(state && { State: state }),
    ...((from || until) && { Started: 'in the chosen period' }),
  }
  return (
    <div class="buttons">
      <ActionButton
        isHidden={!!state && !['failed', 'running', 'waiting'].includes(state)}
        isDisabled={isDisabled}
        action={{ ...RETRYING, facts: { ...facts, Effect: RETRY_EFFECT }, query: { ...selection, background: true } }}
      />
      {label !== undefined &&
        BY_LABEL.map(([verb, participle, effect]) => (
          <ActionButton
            key={verb}
            isDisabled={isDisabled}
            action={{
              label: `${verb} these runs`,
              question: `${verb} the runs with this label?`,
              facts: { ...facts, Effect: effect },
              path: `runs/${verb.toLowerCase()}`,
              query: selection,
              dismissal: 'Leave the runs',
              done: (changed) => `${counted(changed, 'run')} ${participle}.`,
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
      isDisabled={!isGranted('admin', 'workflow', workflow)}
      action={{
        ...common,
        label: 'Fork from this step',
        question: `Start a new run from the step “${titleOf(call)}”?`,
        query: { ...common.query, from: call.name, count: call.count },
        asks: [{ label: 'Id of the new run', name: 'newId', first: `${id}-fork` }],
        done: () => 'The new run is started.',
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
    label: 'Send a signal',
    question: 'Send a signal to this run?',
    asks: [
      { label: 'Name of the signal', name: 'name', first: awaited?.name },
      { label: 'Value as JSON, if it has one', name: 'value', isJson: true },
    ],
    // Pass the typed JSON on as it is, because parsing would round large numbers.
    body: ({ name, value = '' }) => `{"name":${JSON.stringify(name)}${value.trim() === '' ? '' : `,"value":${value}`}}`,
    done: () => 'The signal is stored.',
  }
}
