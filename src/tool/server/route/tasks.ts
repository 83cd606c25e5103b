/** Runs actions on many messages as tasks, and shows and stops the tasks of all nodes. */

import { defined } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { notFound, QUEUE } from '../../operation/dataset.ts'
import { type Field, flag, text } from '../../operation/field.ts'
import type { ChangedSome } from '../schema/answer/queues.ts'
import type { TaskItem } from '../schema/answer/tasks.ts'
import type { Services } from '../service/services.ts'
import { type Call, type Routes, route } from './route.ts'
import { LIMIT } from './selection.ts'

export const BACKGROUND: Field<boolean> = flag(
  'Whether the server does the whole action, also after the client has gone. If that takes long, the answer names a `task`.',
)

export const TASK_ROUTES: Routes = {
  'GET /api/tasks': route({
    summary: 'List the long actions on a queue with their progress.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: { queue: QUEUE },
    answer: async ({ nodes, namespace, nodeNames }, { query: { queue }, options }) => {
      const { answers, silent } = await nodes.ask('tasks', { namespace, queue }, await nodeNames(options))
      return { items: [...answers.values()].flat().sort((one, other) => other.startedAt - one.startedAt), silent }
    },
  }),
  'POST /api/task/stop': route({
    summary: 'Stop a long action. Its changes so far stay.',
    access: { right: 'admin', kind: 'queue', name: 'queue' },
    query: { queue: QUEUE, id: text('The id of the task.') },
    answer: async ({ nodes, namespace, nodeNames }, { query: { queue, id }, options }) => {
      const { answers, silent } = await nodes.ask('stopTask', { namespace, queue, id }, await nodeNames(options))
      if ([...answers.values()].includes(true)) return { changed: 1 }
      if (silent.length === 0) throw notFound(`no task '${id}' runs on queue '${queue}': it may have ended`)
      throw new TroupeError('UNREACHABLE', `task '${id}' was not found, and ${silent.join(', ')} did not answer`)
    },
  }),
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
  const total = limit === LIMIT.schema.default ? undefined : limit
  return tasks.start({
    namespace,
    queue,
    action,
    ...defined({ total }),
    portion: ({ changed, next = after }, signal) =>
      change({ after: next, limit: limit - changed }, { ...options, signal }),
  })
}
