/** Declares the answers about tasks: long actions that go on after their request. */

import type { Failure, Gathered } from './basic.ts'
import type { ChangedRunsAnswer } from './workflows.ts'

/** The answer of `GET /api/tasks?queue=…`: the running tasks and those of the last 10 minutes, the newest first. */
export interface TasksAnswer extends Gathered {
  readonly items: readonly TaskItem[]
}

export interface TaskItem extends Pick<ChangedRunsAnswer, 'remaining' | 'halted'> {
  readonly id: string
  readonly action: 'redrive' | 'move' | 'purge' | 'retry' | 'cancel' | 'kill' | 'resume' | 'delete'
  /** Set if the task is on the runs of one workflow. */
  readonly workflow?: string
  /** The node that runs the task. The task ends if this node stops. */
  readonly node: string
  readonly state: 'running' | 'done' | 'stopped' | 'failed'
  readonly startedAt: number
  /** How many messages or runs the task has changed. A task that has failed may have changed more. */
  readonly changed: number
  /** The `limit` of the request, if it had one, or the number of the selected runs. */
  readonly total?: number
  readonly error?: Failure['error']
}
