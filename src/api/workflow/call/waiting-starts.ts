/** Finds the starts that wait in queues. Children and messages become runs only when a program takes them. */

import { isTroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { startsOf } from '../definition/define.ts'
import { type Mail, mailOf } from '../history/mail.ts'
import type { WorkflowParts } from '../run/host.ts'

const QUEUE = /^troupe\/workflow\/(?:start|mail)\/([^@]+)/
/** The most messages that a count reads. The starts of children share their queue with timers and commands. */
const MOST_READ = 1000

type Parts = Pick<WorkflowParts, 'driver' | 'codec'>

/** Names the workflows that have a queue. */
export function workflowsWithQueues({ driver }: Parts, options: CallOptions): Promise<string[]> {
  return ifSupported([], async () =>
    (await driver.queueAdmin.queues(options)).flatMap(({ name }) => QUEUE.exec(name)?.[1] ?? []),
  )
}

export function countStarts({ driver, codec }: Parts, workflow: string, options: CallOptions): Promise<number> {
  return ifSupported(0, async () => {
    let { waiting } = await driver.queueAdmin.stats(startsOf(workflow).name, options)
    const mail = driver.messages.peek(mailOf(workflow).name, 'waiting', { ...options, limit: MOST_READ })
    for await (const { payload } of mail)
      if (payload.length > 0 && (codec.decode(payload) as Mail).type === 'start') waiting++
    return waiting
  })
}

/** Some drivers cannot look into their queues. */
function ifSupported<Result>(otherwise: Result, look: () => Promise<Result>): Promise<Result> {
  return look().catch((error: unknown) => {
    if (isTroupeError(error, 'UNSUPPORTED')) return otherwise
    throw error
  })
}
