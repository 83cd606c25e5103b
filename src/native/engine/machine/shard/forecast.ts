/** Tells the replies to plain `set`s before the shard executes them, and changes nothing. See decision 95. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import { BatchReader, type LeaderMicros } from '../../../format/command/batch.ts'
import { readBundle } from '../../../format/command/bundle.ts'
import { COMMAND, type CommandHead, readCondition, readHead } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import { type Predecessor, takePredecessor } from '../../../format/command/predecessor.ts'
import type { FeedTable } from '../key-value/feeds.ts'
import { revisionAfter } from '../key-value/revision.ts'
import type { DatedSessions } from './dated-sessions.ts'

/** The state of a shard in which nothing holds or bars a key. A plain `set` keeps it so. */
export interface CalmState {
  readonly sessions: DatedSessions
  readonly level: Level
  readonly revision: number
  readonly time: LeaderMicros
  /** From this time on, an entry also makes timed changes, which may take revisions. */
  readonly dueAt: LeaderMicros
  /** A feed may refuse the sets of its map. */
  readonly feeds: Pick<FeedTable, 'isEmpty' | 'has'>
}

/** See `Machine.foresee`. */
export function foreseeSets(entry: Uint8Array, state: CalmState): readonly number[] | undefined {
  const batch = new BatchReader(entry)
  const time = Math.max(state.time, batch.time)
  if (batch.level !== state.level || batch.date !== undefined || time >= state.dueAt) return undefined
  try {
    return revisionsOf(batch, state, time)
  } catch (error) {
    if (isTroupeError(error, 'DATA_DAMAGED')) return undefined
    throw error
  }
}

function revisionsOf(batch: BatchReader, state: CalmState, time: LeaderMicros): readonly number[] | undefined {
  const { sessions } = state
  const head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
  const predecessor: Predecessor = { sequence: 0, needsRoom: false }
  /** The last sequence of each session in the earlier commands of the entry. */
  let sequences: Map<number, number> | undefined
  let revision = revisionAfter(state.revision, time) - 1
  const revisions: number[] = []
  while (batch.next()) {
    readHead(batch.reader, head)
    const body = batch.reader.at
    const count = setsOf(batch, head)
    if (count === 0 || (!state.feeds.isEmpty && state.feeds.has(mapOf(batch, head, body)))) return undefined
    const last = head.kind === COMMAND.bundle ? head.sequence + count : head.sequence
    const before = sequences?.get(head.session)
    const isInOrder =
      !takePredecessor(head, predecessor) ||
      (before === undefined ? sessions.hasTaken(head.session, predecessor) : predecessor.sequence === before)
    if (!isInOrder || head.sequence <= (before ?? 0) || !sessions.areNew(head, last, time)) return undefined
    revision += count
    if (revisions.push(revision) === batch.count) return revisions
    sequences ??= new Map()
    sequences.set(head.session, last)
  }
  return undefined
}

/** Reads the map of a plain `set`, or of a bundle, which begins with its kind and its count. */
function mapOf({ reader }: BatchReader, { kind }: CommandHead, body: number): string {
  const own = new ByteReader(reader.bytes, body + (kind === COMMAND.bundle ? 2 : 0))
  readCondition(own)
  return own.text(KEY_LIMIT_BYTES)
}

/** Returns how many keys a command sets without a condition; 0 for any other command. Throws `malformed`. */
function setsOf({ reader, end }: BatchReader, head: CommandHead): number {
  if (head.kind === COMMAND.bundle)
    return reader.bytes[reader.at] === COMMAND.set ? readBundle(reader, end, head).count : 0
  if (head.kind !== COMMAND.set || readCondition(reader) >= 0) return 0
  reader.skipText(KEY_LIMIT_BYTES)
  reader.skipText(KEY_LIMIT_BYTES)
  reader.skipBlob(VALUE_LIMIT_BYTES)
  return reader.at === end ? 1 : 0
}
