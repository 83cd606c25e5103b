/** The parts that attempts and turns share: the deadline of their call, and their requests to shards. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { LeaderMicros } from '../../format/command/batch.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply } from '../../format/command/command.ts'
import { INTENT_COMMAND } from '../../format/command/intent.ts'
import { encodeValue, idempotentVerb } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import type { Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

const ABORT: Verb<number> = {
  ...idempotentVerb(INTENT_COMMAND.abort, encodeValue, (bytes) => decodeCommandReply(bytes).revision),
  isRelease: true,
}

/** Drops an intent or a reservation. Resolves with its ticket; 0 if it held no keys. */
export function abortIn(router: Router, shard: number, id: number, options: CallOptions): Promise<number> {
  return router.ask(ABORT, shard, options, (writer) => writer.u53(id))
}

/** The arrival of a `prepare` in its shard. */
export interface Arrival {
  readonly ticket: number
  /** The ticket on the calendar that all shards share. A wrong clock can leave a shard's own time ahead of that. */
  readonly date: LeaderMicros
}

export function arrivalOf(reply: Uint8Array): Arrival {
  const { revision: ticket } = decodeCommandReply(reply)
  const lead = reply.length > ANSWER_HEAD_BYTES ? new ByteReader(reply, ANSWER_HEAD_BYTES).u53() : 0
  return { ticket, date: ticket - lead }
}

/** Reads the reply to a `prepare`. Throws unless that has got its keys. */
export function grantOf(reply: Uint8Array): Arrival {
  const { status, revision } = decodeCommandReply(reply)
  if (status === 'ok') return arrivalOf(reply)
  if (status !== 'full') throw refusal(status, revision)
  throw new TroupeError(
    'FULL',
    'a queue of the transaction has reached its `limit`, or too many transactions hold keys of one shard or wait for ' +
      'them: try again later, or add workers',
  )
}

/** Shares the timeout of a call among its requests. */
export class Deadline {
  readonly signal: AbortSignal | undefined
  readonly timeout: Millis
  readonly #router: Router
  readonly #at: Millis

  constructor(router: Router, { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions) {
    this.signal = signal
    this.timeout = timeout
    this.#router = router
    this.#at = router.clock.now() + timeout
  }

  get left(): Millis {
    return Math.max(0, Math.ceil(this.#at - this.#router.clock.now()))
  }

  /** Returns the options of the next request. */
  options(): CallOptions {
    const { signal, left: timeout } = this
    return signal === undefined ? { timeout } : { signal, timeout }
  }
}
