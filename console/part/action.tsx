/** Buttons for actions. A dialog names the cluster, the thing and the number before anything runs. */

import type { VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import type { ChangedSome, SelectionAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import type { TaskItem } from '../../src/tool/server/schema/answer/tasks.ts'
import type { SentAnswer } from '../../src/tool/server/schema/answer/work.ts'
import type { ChangedRunsAnswer } from '../../src/tool/server/schema/answer/workflows.ts'
import type { Query } from '../address.ts'
import { type Request, sendOnce } from '../api/change.ts'
import { isLost, useLive } from '../api/live.ts'
import { type ApiError, isInDoubt } from '../api/request.ts'
import type { Need } from '../api/token.ts'
import { count } from '../number.ts'
import { entriesOf } from '../roster.ts'
import { announce } from './announce.tsx'
import { Button, useChange } from './button.tsx'
import { Failed } from './failure.tsx'
import { type Asked, Field, problemOf } from './field.tsx'
import { badFilters } from './filter.tsx'
import { inWords, isNamed, type Selection, type Typed, useCount } from './selection.ts'
import { Task, type TaskPlace, useTasks } from './tasks.tsx'
import { Fact } from './text.tsx'

type Result = ChangedSome & ChangedRunsAnswer & Partial<SentAnswer>

export interface Action {
  /** The text of the button, such as `Send back 344`. */
  readonly label: string
  /** A question such as `Send 344 dead letters back?` A function gets the `selection` in words, as far as it is counted. */
  readonly question: string | ((things: string) => string)
  /** The text of the dialog's button, if it differs from `label`. It gets the number of the `selection`. */
  readonly answer?: (total: number) => string
  /** The things that the action changes. The dialog counts them, and acts on no others. */
  readonly selection?: Selection
  /** The facts that the dialog shows, such as the queue and the filter. */
  readonly facts: Readonly<Record<string, string>>
  /** Default `POST`. */
  readonly method?: 'DELETE'
  readonly path: string
  /** Names the map, queue, topic or workflow on which the action needs its right. */
  readonly query: Query
  /** Default `admin`. */
  readonly right?: 'write'
  /** Describes the result in a sentence. */
  readonly done: (changed: number, result: Partial<Result>) => string
  /** A text that the user has to type before the action runs. */
  readonly confirm?: string
  /** The values that the user has to type. They become parameters, unless the action has `request`. */
  readonly asks?: readonly Asked[]
  /** Makes the body or further parameters. An action that creates something sends `id`, which its repeats share. */
  readonly request?: (typed: Typed, id: string) => Partial<Request>
  /** Whether the server cannot recognise a repeat. */
  readonly mayDouble?: boolean
  /** Whether `CONFLICT` after a lost answer means that the first request has succeeded. */
  readonly isUnique?: boolean
  /** Says what a `CONFLICT` means, in the place of the server's words. */
  readonly conflict?: string
  /** The text of the button that closes the dialog without the action. Default `Cancel`. */
  readonly dismissal?: string
  readonly isDangerous?: boolean
  readonly after?: (typed: Typed) => void
}

interface ActionProps {
  readonly action: Action
  /** Why the button is off. */
  readonly obstacle?: string | false | undefined
  /** Whether the state of the thing bars the action. An open dialog stays, to show its result. */
  readonly isHidden?: boolean
}

export function ActionButton({ action, obstacle, isHidden }: ActionProps): VNode {
  // Keep the action as it was when the dialog opened, although its numbers change meanwhile.
  const [asked, setAsked] = useState<Action>()
  const [badFilter] = action.selection === undefined ? [] : entriesOf(badFilters)
  return (
    <>
      {!isHidden && (
        <Button
          need={needOf(action)}
          obstacle={badFilter ?? obstacle}
          look={action.isDangerous ? 'dangerous' : undefined}
          press={() => setAsked(action)}
        >
          {action.label}
        </Button>
      )}
      {asked !== undefined && <Question action={asked} close={() => setAsked(undefined)} />}
    </>
  )
}

function needOf({ right, query }: Action): Need {
  const kind = ['map', 'queue', 'topic'].find((name) => name in query) ?? 'workflow'
  return [right ?? 'admin', kind, String(query[kind] ?? '')]
}

/** An action on one thing may have a `selection` too, to name the state that the user has seen. */
function isOnMany({ selection, question }: Action): boolean {
  return selection !== undefined && typeof question !== 'string'
}

function fieldsOf({ confirm, asks = [] }: Action): readonly Asked[] {
  if (confirm === undefined) return asks
  const check = (text: string): string | undefined => (text === confirm ? undefined : `Type exactly “${confirm}”.`)
  return [{ label: 'Type the name to confirm', name: 'confirm', check }]
}

interface QuestionProps {
  readonly action: Action
  readonly close: () => void
}

function Question({ action, close }: QuestionProps): VNode {
  const { selection } = action
  const dialog = useRef<HTMLDialogElement>(null)
  const fields = fieldsOf(action)
  const [typed, setTyped] = useState(Object.fromEntries(fields.map(({ name, first = '' }) => [name, first])))
  const { result, task, round, isBusy, error, begin, finish } = useProgress(action, typed)
  const isAsking = result === undefined && task === undefined
  const { selected, error: uncounted } = useCount(isAsking ? selection : undefined, typed, round)
  const total = selected?.next === undefined ? selected?.total : undefined
  const { answer: cluster } = useLive<ClusterAnswer>('cluster')
  useLayoutEffect(() => dialog.current?.showModal(), [])
  const things = selection === undefined ? '' : inWords(selection, selected)
  const question = typeof action.question === 'string' ? action.question : action.question(things)
  const facts = {
    Cluster: cluster?.cluster ?? '',
    ...action.facts,
    ...(total !== undefined && isOnMany(action) && { Number: count(total) }),
  }
  const isCounting = selection !== undefined && !isNamed(selected)
  const obstacle = fields.map((asked) => problemOf(asked, typed[asked.name])).find(Boolean)
  return (
    <dialog
      ref={dialog}
      aria-labelledby="question"
      onClose={close}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <h2 id="question">{result ?? (task === undefined ? question : 'The action has begun.')}</h2>
      <Facts facts={facts} />
      {task !== undefined && result === undefined && <Progress action={action} id={task} finish={finish} />}
      {isAsking &&
        fields.map((asked) => (
          <Field
            key={asked.name}
            asked={asked}
            text={typed[asked.name] ?? ''}
            change={(text) => setTyped({ ...typed, [asked.name]: text })}
          />
        ))}
      {isAsking && isCounting && uncounted === undefined && <p class="note">Counting…</p>}
      <Refusal action={action} error={error} uncounted={uncounted} />
      <form method="dialog" class="buttons answers">
        <button type="submit" disabled={isBusy}>
          {isAsking ? (action.dismissal ?? 'Cancel') : 'Close'}
        </button>
        {isAsking && (
          <Button
            need={needOf(action)}
            obstacle={obstacle ?? (isCounting && (uncounted?.message ?? 'The count is not there yet.'))}
            isBusy={isBusy}
            look={action.isDangerous ? 'dangerous' : 'main'}
            press={() => begin(selected)}
          >
            {total === undefined ? action.label : (action.answer?.(total) ?? action.label)}
          </Button>
        )}
      </form>
    </dialog>
  )
}

function useProgress(action: Action, typed: Typed) {
  const [result, setResult] = useState<string>()
  const [task, setTask] = useState<string>()
  const [round, setRound] = useState(0)
  const { run, ...change } = useChange()
  const finish = (text: string): void => {
    setResult(text)
    announce(text)
    action.after?.(typed)
  }
  const begin = (selected: SelectionAnswer | undefined): void =>
    run(async () => {
      const answer = await perform(action, typed, selected).catch((error: ApiError) => {
        // The things have changed since their count.
        if (error.code === 'CONFLICT') setRound(round + 1)
        throw error
      })
      const done = answer.isDuplicate
        ? `The earlier click ${action.isUnique ? 'may have' : 'has'} succeeded. `
        : answer.next === undefined
          ? ''
          : 'Stopped. '
      if (answer.task === undefined) finish(done + action.done(answer.changed, answer))
      else setTask(answer.task)
    })
  return { ...change, result, task, round, begin, finish }
}

interface RefusalProps {
  readonly action: Action
  readonly error: ApiError | undefined
  readonly uncounted: ApiError | undefined
}

function Refusal({ action, error, uncounted }: RefusalProps): VNode {
  const { mayDouble, conflict } = action
  const repeat = mayDouble
    ? 'Look before you repeat it: it would be done again.'
    : 'It is safe to repeat it now, in this dialog. Later or anywhere else, look first.'
  return (
    <div role="alert">
      {uncounted !== undefined && <Failed error={uncounted} />}
      {error !== undefined && (
        <Failed error={conflict && error.code === 'CONFLICT' ? { code: error.code, message: conflict } : error} />
      )}
      {error !== undefined && isInDoubt(error) && (
        <p class="note">
          The action may have been done{isOnMany(action) && ', or a part of it'}. {repeat}
        </p>
      )}
    </div>
  )
}

function Facts({ facts }: Pick<Action, 'facts'>): VNode {
  return (
    <dl class="facts">
      {Object.entries(facts).map(([name, value]) => (
        <Fact key={name} name={name}>
          {value}
        </Fact>
      ))}
    </dl>
  )
}

interface ProgressProps {
  readonly action: Action
  readonly id: string
  readonly finish: (text: string) => void
}

/** Follows the task in which the server does the rest of an action. */
function Progress({ action, id, finish }: ProgressProps): VNode {
  const { queue, workflow } = action.query as TaskPlace
  const task = useTasks({ queue, workflow }).answer?.items.find((item) => item.id === id)
  const seen = useRef<TaskItem>(undefined)
  seen.current = task ?? seen.current
  useEffect(() => {
    if (task?.state === 'done') finish(action.done(task.changed, task))
    if (task?.state === 'stopped') finish(`Stopped. ${action.done(task.changed, {})}`)
  }, [task?.state])
  if (isLost.value || (task === undefined && seen.current !== undefined)) {
    const { node = 'Its node', changed = 0 } = seen.current ?? {}
    return (
      <p class="failed" role="alert">
        <b>{node} does not report on this action any more.</b> It had changed at least {count(changed)}. If the node has
        stopped, the action has ended too: repeat it for the rest.
      </p>
    )
  }
  if (task === undefined)
    return <p class="note">Waiting for the node of this action. If it has stopped, repeat the action.</p>
  return (
    <>
      <Task queue={queue} workflow={workflow} task={task} />
      {task.state === 'running' && <p class="note">The action goes on if you close this dialog or the page.</p>}
    </>
  )
}

/** Runs an action. The server does one on many things in the background. */
function perform(action: Action, typed: Typed, selected: SelectionAnswer | undefined): Promise<Result> {
  const { method = 'POST', path, selection, asks, request } = action
  const requestOf = (id: string): Request => {
    const { query, ...body } = request?.(typed, id) ?? { query: asks && typed }
    return { ...body, query: { ...action.query, ...query, ...(selected && selection?.bounds(selected)) } }
  }
  const repeated = ({ code }: ApiError): Result | undefined =>
    action.isUnique && code === 'CONFLICT' ? { changed: 1, isDuplicate: true } : undefined
  return sendOnce(method, path, requestOf, repeated)
}
