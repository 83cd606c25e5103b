/** Executes a bundle (`native/format/command/bundle.ts`): at once if all its parts succeed, and otherwise one by one. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { type BundleHead, bodiesOfBundle } from '../../../format/command/bundle.ts'
import { type CommandHead, isCommitted, type Outcome, STATUS } from '../../../format/command/command.ts'
import type { ShardSession } from '../table/session.ts'

export interface BundleRun extends BundleHead {
  readonly head: CommandHead
  /** At the body of the first part. */
  readonly reader: ByteReader
  readonly outcome: Outcome
}

/**
 * Executes all parts at once, if they are new to the session. Returns false if nothing was done.
 *
 * @param runAll executes all parts or none, and sets the outcome of the last one
 */
export function runTogether(
  { head, count, reader, outcome }: BundleRun,
  session: ShardSession,
  runAll: () => void,
): boolean {
  for (let part = 1; part <= count; part++) if (!session.admits(head.sequence + part, outcome)) return false
  const start = reader.at
  runAll()
  reader.at = start
  if (!isCommitted(outcome.status)) return false
  outcome.revision -= count
  for (let part = 1; part <= count; part++) {
    outcome.revision++
    session.settle(head.sequence + part, outcome)
  }
  return true
}

/**
 * Executes each part as a command of its own, and gives the outcome their replies.
 *
 * @param execute executes the body of a command that has the head of the bundle, and sets the outcome
 */
export function runApart(bundle: BundleRun, execute: (body: ByteReader) => void): void {
  const { head, outcome } = bundle
  const replies = new ByteWriter()
  head.kind = bundle.kind
  for (const body of bodiesOfBundle(bundle.reader, bundle)) {
    head.sequence++
    execute(new ByteReader(body))
    const start = replies.length
    replies.u32(0)
    writeOutcome(replies, outcome)
    replies.patchU32(start, replies.length - start - 4)
  }
  outcome.status = STATUS.conflict
  outcome.revision = 0
  outcome.extra = replies.take(0)
}

export function writeOutcome(reply: ByteWriter, { status, revision, extra }: Outcome): void {
  reply.u8(status)
  reply.u53(revision)
  if (extra !== undefined) reply.raw(extra)
}
