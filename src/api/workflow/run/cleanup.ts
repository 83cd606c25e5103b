/** Tells people how a `catch` or `finally` has come between a bug and the end of the code. */

import { failureRecord } from '../../message/failure-record.ts'
import { callTitle } from '../history/record.ts'
import type { Replay } from '../replay/replay.ts'
import { type ReplayedRun, type RunHost, replayOf, takeBreak } from './host.ts'

/** Returns the cause with which a bug or a divergence pauses its run. */
export async function explained(host: RunHost, paused: Replay, run: ReplayedRun): Promise<unknown> {
  const { bug, divergence, lastStep } = paused
  if (bug === undefined ? divergence?.details.recorded === undefined : lastStep === undefined) return bug ?? divergence
  const again = await replayOf(host, { ...run, load: (value) => paused.load(value) }, bug && lastStep?.position)
  // In a turn of its own, no other code makes an error.
  await takeBreak(host.parts)
  const held = await again.probe()
  if (bug === undefined || lastStep === undefined) return held ?? divergence
  // An error that the code throws in each replay is older than all steps.
  if (held === undefined || held === bug) return bug
  const record = failureRecord(bug)
  const message = `${record.message.slice(0, 200)} (${callTitle(lastStep.key)} has run after this error, as in a \`catch\` or \`finally\`: unless mended code asks for such steps, \`fork\` the run from the first of them, and kill this one)`
  return { ...record, message, stack: record.stack?.replace(record.message, () => message) }
}
