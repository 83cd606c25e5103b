/**
 * Finds out whether steps have run between a bug and the end of the code, as those of a `catch` or `finally` do. An error
 * does not tell when it was made. So the code is replayed once more, and from its last step on, new errors get no stack.
 */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { Head } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import { callTitle, largeOf } from '../history/record.ts'
import type { Replay } from '../replay/replay.ts'
import { needsBreak, type RunHost, replayFor, takeBreak } from './host.ts'

/** Returns the cause with which a bug pauses its run. */
export async function explained(host: RunHost, paused: Replay, head: Head, history: RunHistory): Promise<unknown> {
  const { id, bug, lastStep } = paused
  if (lastStep === undefined) return bug
  let loaded = NO_BYTES
  const again = replayFor(host, { id, head, history, load: async () => loaded })
  while (again.isBehind && !again.hasCodeEnded) {
    const record = history.records[again.position]
    const large = record && largeOf(record)
    if (large !== undefined) loaded = await paused.load(large)
    const isLate = again.position >= lastStep.position
    // In a turn of its own, no other code makes an error.
    if (isLate || needsBreak(again, host.parts)) await takeBreak(host.parts)
    await (isLate ? withoutStacks(() => again.advance()) : again.advance())
  }
  if (again.bug?.stack === undefined) return bug
  const record = failureRecord(bug)
  const message = `${record.message.slice(0, 200)} (${callTitle(lastStep.key)} has run after this error, as in a \`catch\` or \`finally\`: unless mended code asks for such steps, \`fork\` the run from the first of them, and kill this one)`
  return { ...record, message, stack: record.stack?.replace(record.message, () => message) }
}

async function withoutStacks(work: () => Promise<void>): Promise<void> {
  const limit: unknown = Reflect.get(Error, 'stackTraceLimit')
  if (limit === undefined) return work()
  Reflect.set(Error, 'stackTraceLimit', undefined)
  await work().finally(() => Reflect.set(Error, 'stackTraceLimit', limit))
}
