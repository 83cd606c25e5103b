/** Asks for the outcome of a write whose caller got no answer. The answer is final: a late write is cancelled. */

import { badArgument } from '../../../base/argument.ts'
import type { SessionId } from '../../../base/identity.ts'
import type { CallOptions, OperationOutcome } from '../../../contract/contract.ts'
import { COMMAND, decodeCommandReply, encodeResolve, NO_SESSION, RESOLUTIONS } from '../../format/command/command.ts'
import { idempotentVerb } from './body.ts'
import { refusal } from './failure.ts'
import { Operation, type Verb } from './operation.ts'

interface Submitter {
  readonly isClosed: boolean
  submit<Answer>(operation: Operation<Answer>, options: CallOptions): Promise<Answer>
}

/**
 * The request for an outcome carries the session and sequence of the write that is asked about, and has none of its
 * own.
 */
const RESOLVE = idempotentVerb(COMMAND.resolve, encodeResolve, (bytes): OperationOutcome => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status === 'expired') return 'unknown'
  if (status !== 'ok') throw refusal(status, revision)
  return RESOLUTIONS[revision] ?? 'unknown'
})

const CANCEL: Verb<unknown> = {
  ...RESOLVE,
  isStandIn: true,
  decode(bytes): void {
    const { status, revision } = decodeCommandReply(bytes)
    if (status === 'moved' || status === 'overloaded') throw refusal(status, revision)
  },
}

/** Makes the operations after which no late copy of a write can run: one for each part of a bundle. */
export function cancellationsOf(write: Operation<unknown>): readonly Operation<unknown>[] {
  const { map, key, shard, isBound, parts } = write
  const sequences = parts?.map((_, at) => write.sequence + 1 + at) ?? [write.sequence]
  return sequences.map((sequence) => {
    const cancellation = new Operation(CANCEL, isBound ? { shard } : { map, key })
    cancellation.name(write.session, sequence)
    return cancellation
  })
}

export function askOutcome(router: Submitter, id: string, options: CallOptions): Promise<OperationOutcome> {
  const asked = readOperationId(id)
  if (asked === undefined && options.signal?.aborted !== true && !router.isClosed) {
    return Promise.reject(badArgument('operationId', 'the string in `error.details.operationId`', id))
  }
  const operation = new Operation(RESOLVE, { shard: asked?.shard ?? 0 })
  operation.name(asked?.session ?? NO_SESSION, asked?.sequence ?? 0)
  return router.submit(operation, options)
}

/** The form of an id: the number of the shard plus 1, as in requests; the session; the sequence. */
const PATTERN = /^(\d{1,10})\.(\d{1,16})\.(\d{1,16})$/

/** Reads the id of an operation. Undefined for a text that is not such an id. */
function readOperationId(text: string): Pick<Operation<unknown>, 'shard' | 'session' | 'sequence'> | undefined {
  const [place = 0, session = 0, sequence = 0] = PATTERN.exec(text)?.slice(1).map(Number) ?? []
  const isValid = [place, session, sequence].every((number) => number > 0 && Number.isSafeInteger(number))
  return isValid ? { shard: place - 1, session: session as SessionId, sequence } : undefined
}
