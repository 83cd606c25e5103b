/** The call of an application for a register, which waits for its answer. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Millis } from '../../../../base/time.ts'
import {
  type Change,
  type RegisterAnswer,
  type RegisterCall,
  writeRegisterAnswer,
} from '../../../format/wire/register.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Outcome, RegisterRequest } from '../../protocol/paxos/request.ts'
import { refusal } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'

export const NO_QUORUM: Uint8Array = refusal(
  'NO_QUORUM',
  'too few of the nodes that store registers can be reached, and nothing has changed: start missing nodes, or repair the network',
)

const UNKNOWN = { status: 'unknown', revision: 0, value: undefined } as const

interface Caller {
  readonly source: ReplyTarget
  readonly id: number
  readonly now: Millis
  readonly durability: RegisterAnswer['durability']
  /** How many nodes a quorum has now. */
  readonly copies: () => number
  /** Called after the answer. */
  ended(): void
}

export class RegisterCaller implements RegisterRequest {
  readonly key: string
  readonly change: Change
  readonly deadline: Millis
  readonly #caller: Caller

  constructor({ map, key, change, waitMs }: RegisterCall, caller: Caller) {
    // Separate map and key by a character that no name of a map has.
    this.key = `${map}\0${key}`
    this.change = change
    this.deadline = caller.now + waitMs
    this.#caller = caller
  }

  done(outcome: Outcome): void {
    const { source, id, durability, copies } = this.#caller
    if (outcome === 'no-quorum') source.reply(id, REPLY.refused, NO_QUORUM)
    else {
      const answer = outcome === 'unknown' ? UNKNOWN : outcome
      const writer = new ByteWriter(16 + (answer.value?.length ?? 0))
      writeRegisterAnswer(writer, { ...answer, durability, copies: copies() })
      source.reply(id, REPLY.answered, writer.take())
    }
    this.#caller.ended()
  }
}
