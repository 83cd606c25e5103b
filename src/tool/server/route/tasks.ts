/** Runs actions on many messages or runs as tasks, and shows and stops the tasks of all nodes. */

import type { RunRetryOptions } from '../../../api/workflow/definition/handle.ts'
import { defined } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { notFound, QUEUE } from '../../operation/dataset.ts'
import { type Field, flag, text, textOrEmpty } from '../../operation/field.ts'
import { MissingGrants } from '../access/grant.ts'
import type { Changed } from '../schema/answer/basic.ts'
import type { ChangedSome } from '../schema/answer/queues.ts'
import type { TaskItem, TasksAnswer } from '../schema/answer/tasks.ts'
import type { ChangedRunsAnswer } from '../schema/answer/workflows.ts'
import type { Services } from '../service/services.ts'
import type { TaskPlan } from '../service/tasks.ts'
import { type Call, type Route, type Routes, route } from './route.ts'
import { givenLimit } from './selection.ts'

export const BACKGROUND: Field<boolean> = flag(
  'Whether the server does the whole action, also after the client has gone. If that takes long, the answer names a `task`.',
)

const PORTION_MS = 1000
const WORKFLOW = textOrEmpty('The `workflow` of the action. Default: any.')

export const TASK_ROUTES: Routes = {
  'GET /api/tasks': listing('queue', { queue: QUEUE }),
  'POST /api/task/stop': stopping('queue', { queue: QUEUE }),
  'GET /api/runs/tasks': listing('workflow', { workflow: WORKFLOW }),
  'POST /api/runs/task/stop': stopping('workflow', { workflow: WORKFLOW }),
}

function listing(kind: 'queue' | 'workflow', fields: Record<string, Field<string>>): Route<TasksAnswer> {
  return route({
    summary: `List the long actions on a ${kind} with their progress.`,
    access: { right: 'read', kind, name: kind },
    query: fields,
    answer: async ({ nodes, namespace, nodeNames }, { query, options, may }) => {
      if (!may('read', kind, query[kind] ?? '')) throw new MissingGrants([`read:${kind}`])
      const { answers, silent } = await nodes.ask('tasks', { namespace, ...query }, await nodeNames(options))
      return { items: [...answers.values()].flat().sort((one, other) => other.startedAt - one.startedAt), silent }
    },
  })
}

function stopping(kind: 'queue' | 'workflow', fields: Record<string, Field<string>>): Route<Changed> {
  return route({
    summary: 'Stop a long action. Its changes so far stay.',
    access: { right: 'admin', kind, name: kind },
    query: { ...fields, id: text('The id of the task.') },
    answer: async ({ nodes, namespace, nodeNames }, { query, options, may }) => {
      const given: Partial<Record<string, string>> = query
      const { id = '', [kind]: name = '' } = given
      if (!may('admin', kind, name)) throw new MissingGrants([`admin:${kind}`])
      const { answers, silent } = await nodes.ask('stopTask', { namespace, ...query, id }, await nodeNames(options))
      if ([...answers.values()].includes(true)) return { changed: 1 }
      if (silent.length === 0) throw notFound(`no task '${id}' runs on ${kind} '${name}': it may have ended`)
      throw new TroupeError('UNREACHABLE', `task '${id}' was not found, and ${silent.join(', ')} did not answer`)
    },
  })
}

/** An action on runs is one call, so each portion only reports its progress. */
export function inBackground(
  { tasks, namespace, ports }: Services,
  plan: Pick<TaskPlan, 'workflow' | 'action'>,
  change: (signal: AbortSignal, progress: Pick<RunRetryOptions, 'onProgress'>) => Promise<ChangedRunsAnswer>,
): Promise<ChangedRunsAnswer> {
  let progress = { changed: 0, total: 0 }
  let changing: Promise<ChangedRunsAnswer | undefined> | undefined
  const portion: TaskPlan['portion'] = async ({ changed }, signal) => {
    const onProgress = (latest: typeof progress): unknown => (progress = latest)
    changing ??= change(signal, { onProgress }).catch((error) => (signal.aborted ? undefined : Promise.reject(error)))
    const result = await Promise.race([changing, pause(ports, PORTION_MS)])
    return { ...(result ?? { next: '', total: progress.total }), changed: (result ?? progress).changed - changed }
  }
  return tasks.start({ ...plan, namespace, portion })
}

interface Range {
  readonly after: string | undefined
  readonly limit: number
}

/** Does one portion of an action. With `background`, a task does all of them. */
export function inPortions(
  { tasks, namespace }: Services,
  { query, options }: Call<Range & { readonly queue: string; readonly background: boolean }>,
  action: TaskItem['action'],
  change: (range: Range, options: CallOptions) => Promise<ChangedSome>,
): Promise<ChangedSome> {
  const { queue, after, limit, background } = query
  if (!background) return change({ after, limit }, options)
  return tasks.start({
    namespace,
    queue,
    action,
    ...defined({ total: givenLimit(limit) }),
    portion: ({ changed, next = after }, signal) =>
      change({ after: next, limit: limit - changed }, { ...options, signal }),
  })
}
