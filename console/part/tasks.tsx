/** The progress of long actions, which the server runs by itself. */

import type { VNode } from 'preact'
import type { TaskItem, TasksAnswer } from '../../src/tool/server/schema/answer/tasks.ts'
import { queryText } from '../address.ts'
import { type Live, useLive } from '../api/live.ts'
import { call } from '../api/request.ts'
import type { Need } from '../api/token.ts'
import { count, counted } from '../number.ts'
import { Button, useChange } from './button.tsx'
import { Failed } from './failure.tsx'
import { State, Time, type Tone } from './text.tsx'

const TITLES: Readonly<Record<TaskItem['action'], string>> = {
  redrive: 'Sending back',
  move: 'Moving',
  purge: 'Removing',
  retry: 'Retrying',
  cancel: 'Cancelling',
  kill: 'Killing',
  resume: 'Resuming',
  delete: 'Deleting',
}
const TONES: Readonly<Record<TaskItem['state'], Tone>> = {
  running: 'good',
  done: 'quiet',
  stopped: 'warning',
  failed: 'bad',
}

/** A task without a queue changes runs: those of one workflow, or of all. */
export type TaskPlace = Readonly<Partial<Record<'queue' | 'workflow', string | undefined>>>

export function useTasks({ queue, workflow }: TaskPlace): Live<TasksAnswer> {
  return useLive<TasksAnswer>(`${queue === undefined ? 'runs/' : ''}tasks?${queryText({ queue, workflow })}`)
}

export function Tasks(place: TaskPlace): VNode {
  const items = useTasks(place).answer?.items ?? []
  return (
    <>
      {items.map((task) => (
        <Task key={task.id} {...place} task={task} />
      ))}
    </>
  )
}

export function Task({ queue, workflow, task }: TaskPlace & { readonly task: TaskItem }): VNode {
  const { id, action, state, changed, total, startedAt } = task
  const { isBusy, error, run } = useChange()
  const [path, noun] = queue === undefined ? ['runs/task/stop', 'run'] : ['task/stop', 'message']
  const stop = (): void => run(() => call('POST', path, { queue, workflow, id }))
  const need: Need = ['admin', queue === undefined ? 'workflow' : 'queue', queue ?? workflow ?? '']
  const failure = task.error ?? error
  return (
    <>
      <div class="task">
        <b>{TITLES[action]}</b>
        {task.workflow !== workflow && <span class="name">{task.workflow}</span>}
        <State tone={TONES[state]}>{state}</State>
        <span>{total === undefined ? counted(changed, noun) : `${count(changed)} of ${counted(total, noun)}`}</span>
        {state === 'running' ? (
          <>
            <progress aria-label={TITLES[action]} {...(total === undefined ? {} : { max: total, value: changed })} />
            <Button need={need} isBusy={isBusy} press={stop}>
              Stop
            </Button>
          </>
        ) : (
          <span class="quiet">
            began <Time at={startedAt} />
          </span>
        )}
      </div>
      {failure !== undefined && <Failed error={failure} />}
    </>
  )
}
