import type { TimePorts } from '../../base/time.ts'
import type { Effect, EndOfChild, OutgoingMessage, QueueRules } from '../../contract/contract.ts'
import type { MemoryCalls } from './calls.ts'
import { dueTime, type Incoming, type MemoryMessage } from './message.ts'

/** Executes the effects that are committed with an acknowledgement. */
export interface EffectPort {
  check(effects: readonly Effect[], message: MemoryMessage): void
  apply(effects: readonly Effect[], message: MemoryMessage): void
  /** Tells a flow how a child has ended. `parent` is written as in `troupe-parent`. */
  arrive(parent: string, end: EndOfChild): void
}

export interface QueueParts extends TimePorts {
  readonly name: string
  readonly calls: MemoryCalls
  readonly effects: EffectPort
  /** The shard of a message. `beside` is the shard of the message or flow that it is sent with, if any. */
  readonly placeOf: (rules: QueueRules, message: OutgoingMessage, beside?: number) => number
  /** Whether the later messages of a key wait while this message of the key waits for its retry. */
  readonly holdsKey: (message: MemoryMessage) => boolean
  /** Returns the number for a new message. */
  readonly nextNumber: () => number
  /** Remembers that a message was removed before it was done. */
  readonly noteRemoval: (number: number) => void
}

/** Gives a message that is being sent its times and its shard. */
export function incomingOf(
  { clock, placeOf }: QueueParts,
  rules: QueueRules,
  message: OutgoingMessage,
  beside?: number,
): Incoming {
  const shard = placeOf(rules, message, beside)
  return { message, dueAt: dueTime(clock, message.delay), expiresAt: clock.now() + message.ttl, shard }
}
