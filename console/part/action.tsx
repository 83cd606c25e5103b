/** Buttons for actions. A dialog names the cluster, the thing and the number before anything runs. */

import type { VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import type { ChangedSome, SelectionAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import type { Query } from '../address.ts'
import { useLive } from '../api/live.ts'
import { type ApiError, call } from '../api/request.ts'
import { count, counted } from '../number.ts'
import { announce } from './announce.tsx'
import { Failed } from './failure.tsx'
import { Task, type TaskPlace, useTasks } from './tasks.tsx'
import { Fact } from './text.tsx'

export interface Action {
  /** The text of the button, such as `Send back 344`. */
  readonly label: string
  /** A question such as `Send 344 dead letters back?` A function gets the `selection` in words, as far as it is counted. */
  readonly question: string | ((messages: string) => string)
  /** The text of the dialog's button, if it differs from `label`. It gets the number of the `selection`. */
  readonly answer?: (total: number) => string
  /** The query of the messages that the action changes. The dialog counts them, and acts on no others. */
  readonly selection?: Query
  /** The facts that the dialog shows, such as the queue and the filter. */
  readonly facts: Readonly<Record<string, string>>
  /** Default `POST`. */
  readonly method?: 'DELETE'
  readonly path: string
  readonly query: Query
  /** Describes the result in a sentence. `id` names the thing that the action has made. */
  readonly done: (changed: number, id?: string) => string
  /** A name that the user has to type before the action runs. */
  readonly confirm?: string
  /** The values that the user has to type. They become parameters, unless the action has a `body`. */
  readonly asks?: readonly Asked[]
  /** Makes the body of the request from the typed values. */
  readonly body?: (typed: Typed) => string
  /** The text of the button that closes the dialog without the action. Default `Cancel`. */
  readonly dismissal?: string
  /** Whether the server does the action at once or refuses it, so that it takes no `limit`. */
  readonly isWhole?: boolean
  readonly isDangerous?: boolean
  readonly after?: (typed: Typed) => void
}

type Typed = Readonly<Record<string, string>>

interface Asked {
  readonly label: string
  readonly name: string
  /** Whether the field takes JSON. Such a field may stay empty, unless it `isNeeded`. */
  readonly isJson?: boolean
  readonly isNeeded?: boolean
  /** The form of another field's text. Default: any text that is not empty. */
  readonly pattern?: RegExp
  /** The text with which the field begins. */
  readonly first?: string | undefined
}

export function ActionButton({
  action,
  isDisabled,
  isHidden,
}: {
  readonly action: Action
  readonly isDisabled?: boolean
  /** Whether the state of the thing bars the action. An open dialog stays, to show its result. */
  readonly isHidden?: boolean
}): VNode {
  // Keep the action as it was when the dialog opened, although its numbers change meanwhile.
  const [asked, setAsked] = useState<Action>()
  return (
    <>
      {!isHidden && (
        <button
          type="button"
          class={action.isDangerous ? 'dangerous' : ''}
          disabled={isDisabled}
          onClick={() => setAsked(action)}
        >
          {action.label}
        </button>
      )}
      {asked !== undefined && <Question action={asked} close={() => setAsked(undefined)} />}
    </>
  )
}

const CONFIRMATION: Asked = { label: 'Type the name to confirm', name: 'confirm' }

interface QuestionProps {
  readonly action: Action
  readonly close: () => void
}

function Question({ action, close }: QuestionProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  const asks: readonly Asked[] = action.confirm === undefined ? (action.asks ?? []) : [CONFIRMATION]
  const [typed, setTyped] = useState(Object.fromEntries(asks.map(({ name, first = '' }) => [name, first])))
  const [result, setResult] = useState<string>()
  const [error, setError] = useState<ApiError>()
  const [isRunning, setIsRunning] = useState(false)
  const [task, setTask] = useState<string>()
  const isAsking = result === undefined && task === undefined
  const selected = useSelection(isAsking ? action.selection : undefined, setError)
  const total = selected?.next === undefined ? selected?.total : undefined
  const isSelecting = action.selection !== undefined && !isNamed(selected)
  const { answer: cluster } = useLive<ClusterAnswer>('cluster')
  useLayoutEffect(() => dialog.current?.showModal(), [])
  const finish = (text: string): void => {
    setResult(text)
    announce(text)
    action.after?.(typed)
  }
  const run = async (): Promise<void> => {
    setIsRunning(true)
    setError(undefined)
    try {
      const { changed, id, next, task } = await perform(action, typed, selected)
      if (task === undefined) finish(`${next === undefined ? '' : 'Stopped. '}${action.done(changed, id)}`)
      else setTask(task)
    } catch (cause) {
      setError(cause as ApiError)
    }
    setIsRunning(false)
  }
  const question = typeof action.question === 'string' ? action.question : action.question(inWords(action, selected))
  const facts = {
    Cluster: cluster?.cluster ?? '',
    ...action.facts,
    ...(total !== undefined && { Messages: count(total) }),
  }
  const isTyped = typed.confirm === action.confirm && asks.every((asked) => isValid(asked, typed[asked.name]))
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={close}>
      <h2 id="question">{result ?? (task === undefined ? question : 'The action has begun.')}</h2>
      <Facts facts={facts} />
      {task !== undefined && result === undefined && <Progress action={action} id={task} finish={finish} />}
      {isAsking &&
        asks.map((asked) => (
          <Field
            key={asked.name}
            asked={asked}
            text={typed[asked.name] ?? ''}
            change={(text) => setTyped({ ...typed, [asked.name]: text })}
          />
        ))}
      {error !== undefined && <Failed error={error} />}
      <form method="dialog" class="buttons answers">
        <button type="submit" disabled={isRunning}>
          {isAsking ? (action.dismissal ?? 'Cancel') : 'Close'}
        </button>
        {isAsking && (
          <button
            type="button"
            class={action.isDangerous ? 'dangerous' : 'main'}
            disabled={isRunning || isSelecting || !isTyped}
            onClick={() => void run()}
          >
            {total === undefined ? action.label : (action.answer?.(total) ?? action.label)}
          </button>
        )}
      </form>
    </dialog>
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
  useEffect(() => {
    if (task?.state === 'done') finish(action.done(task.changed))
    if (task?.state === 'stopped') finish(`Stopped. ${action.done(task.changed)}`)
  }, [task?.state])
  if (task === undefined)
    return <p class="note">Waiting for the node of this action. If it has stopped, repeat the action.</p>
  return (
    <>
      <Task queue={queue} workflow={workflow} task={task} />
      {task.state === 'running' && <p class="note">The action goes on if you close this dialog or the page.</p>}
    </>
  )
}

interface FieldProps {
  readonly asked: Asked
  readonly text: string
  readonly change: (text: string) => void
}

function Field({ asked, text, change }: FieldProps): VNode {
  const Control = asked.isJson ? 'textarea' : 'input'
  const id = `asked-${asked.name}`
  return (
    <div class="typed">
      <label htmlFor={id}>{asked.label}</label>
      <Control
        id={id}
        value={text}
        autocomplete="off"
        spellcheck={false}
        onInput={(event: Event) => change((event.currentTarget as HTMLInputElement).value)}
      />
      {asked.isJson && text !== '' && !isValid(asked, text) && (
        <p class="note" role="alert">
          This is not JSON. Enter a value such as "text" or {'{"name": "Ann"}'}.
        </p>
      )}
    </div>
  )
}

function isValid({ isJson, isNeeded, pattern = /./s }: Asked, text = ''): boolean {
  if (!isJson) return pattern.test(text)
  try {
    return (text.trim() === '' && !isNeeded) || JSON.parse(text) !== undefined
  } catch {
    return false
  }
}

/** Whether `shown` names all messages of the action. A time does so before they are counted. */
function isNamed(selected: SelectionAnswer | undefined): boolean {
  return selected !== undefined && (selected.next === undefined || selected.shown.startsWith('until-'))
}

function inWords({ selection }: Action, selected: SelectionAnswer | undefined): string {
  const noun = selection?.what === 'dead' ? 'dead letter' : 'message'
  if (selected !== undefined && selected.next === undefined) return counted(selected.total, noun)
  return selected?.total ? `at least ${counted(selected.total, noun)}` : `these ${noun}s`
}

/** Counts the messages of an action once. The answer has `next` while the count goes on. */
function useSelection(query: Query | undefined, failed: (error: ApiError) => void): SelectionAnswer | undefined {
  const [selected, setSelected] = useState<SelectionAnswer>()
  useEffect(() => {
    const stop = new AbortController()
    const countAll = async (): Promise<void> => {
      let all: SelectionAnswer | undefined
      do {
        const more = { ...query, quick: true, after: all?.next, shown: all?.shown }
        const some = await call<SelectionAnswer>('GET', 'selection', more, { signal: stop.signal })
        all = { ...some, total: some.total + (all?.total ?? 0) }
        setSelected(all)
      } while (all.next !== undefined)
    }
    if (query !== undefined) countAll().catch((cause: unknown) => stop.signal.aborted || failed(cause as ApiError))
    return () => stop.abort()
  }, [query, failed])
  return selected
}

/** Runs an action. The server does one on many messages in the background. */
function perform(
  action: Action,
  typed: Typed,
  selected: SelectionAnswer | undefined,
): Promise<ChangedSome & { readonly id?: string }> {
  const options = action.body === undefined ? {} : { body: action.body(typed) }
  const parameters = action.asks === undefined || action.body !== undefined ? {} : typed
  const limit = selected?.next === undefined ? selected?.total : undefined
  const range = selected === undefined || action.isWhole ? {} : { limit, background: true }
  const query = { ...action.query, ...parameters, shown: selected?.shown, ...range }
  return call(action.method ?? 'POST', action.path, query, options)
}
