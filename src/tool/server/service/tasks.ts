/** A task is a long action that goes on after its request. Only the memory of the server that runs it knows it. */

import { defined } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Clock, Millis, WallMillis } from '../../../base/time.ts'
import { failureOf } from '../http/failure.ts'
import type { AuditItem } from '../schema/answer/cluster.ts'
import type { ChangedSome } from '../schema/answer/queues.ts'
import type { TaskItem } from '../schema/answer/tasks.ts'

const MOST_RUNNING = 16
const MOST_KEPT = 100
const KEEP_MS: Millis = 600_000

export interface TaskPlace {
  readonly namespace: string
  readonly queue?: string
  /** Empty for all workflows. */
  readonly workflow?: string
}

export interface TaskPlan extends TaskPlace, Pick<TaskItem, 'action' | 'total'> {
  /** Works for a few seconds, behind the work that is done. Returns early when the signal aborts. */
  readonly portion: (done: ChangedSome, signal: AbortSignal) => Promise<Portion>
}

type Portion = ChangedSome & Pick<TaskItem, 'total' | 'remaining' | 'halted'>
type End = Pick<AuditItem, 'changed' | 'error'>

interface Task {
  readonly plan: TaskPlan
  readonly stop: AbortController
  item: TaskItem
  endedAt?: WallMillis
  /** Resolves when the task has ended, in whatever way. */
  end?: Promise<End>
}

interface Ports {
  readonly clock: Clock
  readonly random: Random
}

export class Tasks {
  readonly #node: string
  readonly #ports: Ports
  readonly #tasks = new Map<string, Task>()

  constructor(node: string, ports: Ports) {
    this.#node = node
    this.#ports = ports
  }

  /** Resolves after the first portion, so that a short or refused action leaves no task. */
  async start(plan: TaskPlan): Promise<ChangedSome> {
    const task = this.#add(plan)
    const { id } = task.item
    const first = await plan.portion({ changed: 0 }, task.stop.signal).catch((error: unknown) => {
      this.#tasks.delete(id)
      throw error
    })
    if (first.next === undefined) {
      this.#tasks.delete(id)
      return first
    }
    task.end = this.#finish(task, first)
    return { changed: first.changed, task: id }
  }

  list(place: TaskPlace): readonly TaskItem[] {
    this.#forgetOld()
    return [...this.#tasks.values()].filter((task) => isAt(task, place)).map(({ item }) => item)
  }

  /** Returns false if this server does not run the task. */
  stop(place: TaskPlace, id: string): boolean {
    const task = this.#tasks.get(id)
    if (task === undefined || !isAt(task, place) || task.endedAt !== undefined) return false
    task.stop.abort()
    return true
  }

  /** Waits for the end of a task, and tells what it has done. */
  endOf(id: string): Promise<End> | undefined {
    return this.#tasks.get(id)?.end
  }

  #add(plan: TaskPlan): Task {
    this.#forgetOld()
    if ([...this.#tasks.values()].filter(({ endedAt }) => endedAt === undefined).length >= MOST_RUNNING)
      throw new TroupeError('OVERLOADED', `this server runs ${MOST_RUNNING} tasks already: wait for one, or stop it`)
    const { clock, random } = this.#ports
    const { action, total } = plan
    const id = randomId(random).toString(36)
    const facts = {
      id,
      action,
      node: this.#node,
      startedAt: clock.wallTime(),
      ...defined({ total, workflow: plan.workflow || undefined }),
    }
    const task: Task = { plan, stop: new AbortController(), item: { ...facts, state: 'running', changed: 0 } }
    this.#tasks.set(id, task)
    return task
  }

  async #finish(task: Task, first: Portion): Promise<End> {
    const { plan, stop } = task
    try {
      let done = first
      for (;;) {
        const { changed, total, remaining, halted } = done
        task.item = { ...task.item, changed, ...defined({ total: total || undefined, remaining, halted }) }
        if (done.next === undefined || stop.signal.aborted) break
        const more = await plan.portion(done, stop.signal)
        done = { ...more, changed: done.changed + more.changed }
      }
      task.item = { ...task.item, state: done.next === undefined ? 'done' : 'stopped' }
    } catch (error) {
      const changed = Math.max(task.item.changed, changedDespite(error) ?? 0)
      task.item = { ...task.item, state: 'failed', changed, ...failureOf(error) }
    }
    task.endedAt = this.#ports.clock.wallTime()
    return { changed: task.item.changed, ...defined({ error: task.item.error?.code }) }
  }

  #forgetOld(): void {
    const oldest = this.#ports.clock.wallTime() - KEEP_MS
    for (const [id, { endedAt }] of this.#tasks)
      if (endedAt !== undefined && (endedAt < oldest || this.#tasks.size > MOST_KEPT)) this.#tasks.delete(id)
  }
}

/** How many things an action has changed before it failed, if its error tells that. */
export function changedDespite(error: unknown): number | undefined {
  return isTroupeError(error) ? (error.details as Pick<AuditItem, 'changed'>).changed : undefined
}

function isAt({ plan }: Task, { namespace, queue, workflow }: TaskPlace): boolean {
  return plan.namespace === namespace && plan.queue === queue && (workflow === '' || plan.workflow === workflow)
}
