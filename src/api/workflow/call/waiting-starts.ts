/** Finds the starts that wait in queues. Children and messages become runs only when a program takes them. */

import type { CallOptions } from '../../../contract/contract.ts'
import { ifSupported } from '../../../contract/errors.ts'
import { startsOf } from '../definition/define.ts'
import { type Mail, mailOf } from '../history/mail.ts'
import { RunStore } from '../history/store.ts'
import type { WorkflowParts } from '../run/host.ts'
import { SIGNAL_NAME_HEADER } from './committed-signal.ts'

const QUEUE = /^troupe\/workflow\/(?:start|mail)\/([^@]+)/
/** The most messages that a count reads. The starts of children share their queue with timers and commands. */
const MOST_READ = 1000

/** Names the workflows that have a queue. */
export function workflowsWithQueues({ driver }: WorkflowParts, options: CallOptions): Promise<string[]> {
  return ifSupported([], async () =>
    (await driver.queueAdmin.queues(options)).flatMap(({ name }) => QUEUE.exec(name)?.[1] ?? []),
  )
}

export function countStarts(parts: WorkflowParts, workflow: string, options: CallOptions): Promise<number> {
  const { driver, codec } = parts
  const store = new RunStore(workflow, parts)
  return ifSupported(0, async () => {
    const { waiting } = await driver.queueAdmin.stats(startsOf(workflow).name, options)
    const mail = driver.messages.peek(mailOf(workflow).name, 'waiting', { ...options, limit: MOST_READ })
    const ids = new Set<string>()
    for await (const { key, payload } of mail)
      if (payload.length > 0 && (codec.decode(payload) as Mail).type === 'start') ids.add(key)
    // A parent that knows of no program has stored its child already.
    const stored = await Promise.all([...ids].map((id) => store.readHead(id, options)))
    return waiting + stored.filter(({ head }) => head === undefined).length
  })
}

/** Whether the queue of starts has one for this run that is due, and that no worker has finished. */
export async function isStartWaiting({ driver }: WorkflowParts, workflow: string, id: string): Promise<boolean> {
  const { name } = startsOf(workflow)
  const range = { key: id, limit: Number.POSITIVE_INFINITY }
  for (const messages of [driver.messages.peek(name, 'waiting', range), driver.messages.held?.(name, range) ?? []])
    for await (const { key, headers } of messages)
      if (key === id && headers[SIGNAL_NAME_HEADER] === undefined) return true
  return false
}
