/** The requests to read or change a register, and what the parts of a proposer share. */

import type { Pauses } from '../../../../base/backoff.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Random } from '../../../../base/random.ts'
import type { Millis } from '../../../../base/time.ts'
import type { Change, Result } from '../../../format/wire/register.ts'
import type { Registers } from './acceptor.ts'
import { type Acceptors, allAcceptors } from './acceptors.ts'
import type { PaxosMessage } from './message.ts'
import type { Ballot } from './state.ts'

/**
 * The end of a request. `'no-quorum'`: too few acceptors have answered in time, and nothing has changed. `'unknown'`:
 * the change may have happened, or may still happen.
 */
export type Outcome = Result | 'no-quorum' | 'unknown'

export interface RegisterRequest {
  readonly key: string
  readonly change: Change
  readonly deadline: Millis
  /** For a read: whether every acceptor should have the same state, not only a quorum. */
  readonly isWhole?: true
  /** Called once. `accepted` is the ballot of the state that a read has found. */
  done(outcome: Outcome, accepted?: Ballot): void
}

/** The parts of its node that a proposer uses. */
export interface ProposerPorts {
  /** A random number that no other proposer has, and no earlier start of this one. */
  readonly proposer: number
  readonly random: Random
  readonly registers: Registers
  /** The acceptors of the present epoch; undefined before the first. */
  readonly acceptors: Acceptors | undefined
  nextId(): number
  send(to: NodeId, message: PaxosMessage): void
}

/** How often stuck requests are reviewed. */
export const REVIEW_MS: Millis = 100
/** How long to wait for answers before a message is sent again. The wait doubles with each repetition. */
export const TIMEOUTS: Pauses = { firstMs: 250, longestMs: 2000 }

/** Sends a message to all acceptors except those that have answered. */
export function sendToAcceptors(ports: ProposerPorts, message: PaxosMessage, answered: readonly number[] = []): void {
  if (ports.acceptors === undefined) return
  for (const { node, life } of allAcceptors(ports.acceptors)) if (!answered.includes(life)) ports.send(node, message)
}
