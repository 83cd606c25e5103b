/** The commands of transactions over several shards: see docs/decisions/0063-a-home-shard-decides-a-transaction.md. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import type { Millis } from '../../../base/time.ts'
import { anonymousCommand } from './command.ts'
import type { Part } from './transaction.ts'

/**
 * One hash shard is the *home* of a transaction, and the other shards of its keys are *participants*. An *intent* holds
 * the keys of a participant until the home has decided. A shard numbers its intents with growing *tickets*. All kinds
 * need level 4, and only the transaction with `decide` needs a session.
 *
 * - `prepare` `[id u53, home u32, flags u8]`, then the body of a transaction, checks the conditions and stores an intent.
 *   Number: its ticket. `busy`: another transaction holds a key. `moved`: the shard drains, or lacks a key.
 * - `decide` `[id u53]`, then `[shard u32, isRanged u8, ticket u53]` for each participant, is the first part of a
 *   transaction in the home. If that commits, the outbox carries `finish` to the participants. `busy`: the home has given
 *   up on a ticket, or another transaction holds one of its keys.
 * - `finish` `[isRanged u8, id u53]` applies an intent.
 * - `abort` `[id u53]` drops an intent for which the client will send no `decide`. Number: its ticket.
 * - `giveUp` `[shard u32, isRanged u8, ticket u53]` makes the home refuse all tickets of a participant up to this one. The
 *   outbox carries `sweep` to the participant, behind each `finish` that was decided before.
 * - `sweep` `[isRanged u8, ticket u53]` drops the intents of the sending home up to this ticket.
 * - `drain` `[ms u32]` refuses new intents for so long. Number: how many intents and waiting commands are left.
 * - `redeem` `[id u53, ticket u53]` is the first part of a transaction that uses the keys of an intent in its own shard.
 *   It drops the intent without applying it. `busy`: the intent has ended, even if a late `prepare` has stored another.
 */
export const INTENT_COMMAND = {
  prepare: 192,
  decide: 193,
  finish: 194,
  abort: 195,
  giveUp: 196,
  sweep: 197,
  drain: 198,
  redeem: 207,
} as const

/** How long after the arrival of a `prepare` the participant asks the home to give the transaction up. */
export const INTENT_MS: Millis = 3000
/** The longest time for which one command drains a shard. */
export const DRAIN_MS: Millis = 1000

export interface Preparation {
  /** A random number for one attempt to commit a transaction. */
  readonly id: number
  readonly home: number
  /** Whether to wait for held keys. Such a client prepares its shards one by one, in their order, so no cycle forms. */
  readonly waits: boolean
  /** Whether the transaction acknowledges a message. That frees memory, so a node that lacks memory accepts it. */
  readonly settles: boolean
}

const [WAITS, SETTLES] = [1, 2]
/** The size of a {@link Preparation}. */
export const PREPARATION_BYTES = 13

export function writePreparation(writer: ByteWriter, { id, home, waits, settles }: Preparation): void {
  writer.u53(id)
  writer.u32(home)
  writer.u8((waits ? WAITS : 0) | (settles ? SETTLES : 0))
}

export function readPreparation(reader: ByteReader): Preparation {
  const [id, home, flags] = [reader.u53(), reader.u32(), reader.u8()]
  if (id === 0) throw malformed('the id of a transaction must not be 0')
  return { id, home, waits: (flags & WAITS) !== 0, settles: (flags & SETTLES) !== 0 }
}

/** An intent, as its home knows it. */
export interface Ticket {
  readonly shard: number
  /** Whether the participant is a range shard. */
  readonly isRanged: boolean
  readonly number: number
}

function writeTicket(writer: ByteWriter, { shard, isRanged, number }: Ticket): void {
  writer.u32(shard)
  writer.u8(isRanged ? 1 : 0)
  writer.u53(number)
}

export function readTicket(reader: ByteReader): Ticket {
  return { shard: reader.u32(), isRanged: reader.u8() === 1, number: reader.u53() }
}

export function decidePart(id: number, tickets: readonly Ticket[]): Part {
  return {
    kind: INTENT_COMMAND.decide,
    encode(writer) {
      writer.u53(id)
      for (const ticket of tickets) writeTicket(writer, ticket)
    },
  }
}

export function redeemPart(id: number, ticket: number): Part {
  return {
    kind: INTENT_COMMAND.redeem,
    encode(writer) {
      writer.u53(id)
      writer.u53(ticket)
    },
  }
}

/** Makes a `finish` with an id, or a `sweep` with a ticket. */
export function verdictPart(kind: number, { isRanged }: Ticket, number: number): Part {
  return {
    kind,
    encode(writer) {
      writer.u8(isRanged ? 1 : 0)
      writer.u53(number)
    },
  }
}

export function giveUpCommand(ticket: Ticket): Uint8Array {
  return anonymousCommand(INTENT_COMMAND.giveUp, (writer) => writeTicket(writer, ticket))
}
