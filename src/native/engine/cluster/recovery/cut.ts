/** A *cut* is the state in which the best copy of a shard ends. The lost nodes may have had later entries. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { KeyInterval } from '../../../../base/key/key-interval.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { INTENT_COMMAND, readPreparation } from '../../../format/command/intent.ts'
import type { Lane } from '../../machine/table/leader-view.ts'
import { type GroupCopy, replay, type Steps } from './replay.ts'
import { keysOf, type WrittenKey } from './written-keys.ts'

export interface Cut {
  readonly shard: number
  /** The shard's time, and how far that is ahead of the calendar. The time is 0 if nothing of the shard is left. */
  readonly time: LeaderMicros
  readonly lead: LeaderMicros
  /** The last sequence of the shard's outbox. */
  readonly emitted: number
  /** The last command that the shard has executed of each lane. A lane without a name stands for all others of its sender. */
  readonly received: readonly { readonly shard: number; readonly name?: string | undefined; readonly last: number }[]
  readonly lastTicket: number
  readonly intents: readonly { readonly id: number; readonly home: number; readonly keys: readonly WrittenKey[] }[]
  /** The keys that a range shard owns. */
  readonly owned: readonly KeyInterval[]
}

export function* cutsOf(copy: GroupCopy): Steps<readonly Cut[]> {
  const set = yield* replay(copy)
  const cuts = Array.from(
    set.shards,
    ([
      shard,
      {
        time,
        calendar,
        view: { outbox, intents, intervals },
      },
    ]) => ({
      shard,
      time,
      lead: calendar.lead,
      emitted: outbox.newest,
      received: Array.from(outbox.received(), ([lane, sender, last]) => ({ shard: sender, name: lane?.name, last })),
      lastTicket: intents.lastTicket,
      intents: intents.preparedBodies().map((body) => {
        const { id, home } = readPreparation(new ByteReader(body))
        return { id, home, keys: keysOf({ kind: INTENT_COMMAND.prepare, body: new ByteReader(body) }) }
      }),
      owned: intervals.owned,
    }),
  )
  set.discard()
  return cuts
}

/** Returns the sequence up to which a cut has the commands of an incoming lane. */
export function lastReceived({ received }: Cut, lane: Lane): number {
  const last = (name?: string): number | undefined =>
    received.find((known) => known.shard === lane.shard && known.name === name)?.last
  return last(lane.name) ?? last() ?? 0
}
