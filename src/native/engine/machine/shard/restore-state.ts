/** How far the restoration of a shard from a backup has come. Snapshots contain it. */

import type { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Epoch, NO_EPOCH } from '../../../format/command/restore.ts'

export interface RestoreState {
  /** The id of the backup that is being restored; 0 for none. */
  readonly backup: number
  /** The number of parts that the shard has. */
  readonly parts: number
  /** The shard's time in the backup; 0 before the first part. */
  readonly savedAt: LeaderMicros
  readonly pausesQueues: boolean
  /** The id of the backup from which the shard was restored last; 0 for none. */
  readonly done: number
  /**
   * The id of the backup whose registers or eventually consistent keys the cluster has got; 0 for none. Nobody can tell
   * them from the keys of programs, so they stay, and the shard refuses all other backups.
   */
  readonly claimed: number
  /** The run that may restore the shard, or cancel that. */
  readonly epoch: Epoch
  /** How much more this shard's time leads its calendar than that in the backup did. `savedAt` includes it. */
  readonly shift: LeaderMicros
}

export const NOT_RESTORED: RestoreState = {
  backup: 0,
  parts: 0,
  savedAt: 0,
  pausesQueues: false,
  done: 0,
  claimed: 0,
  epoch: NO_EPOCH,
  shift: 0,
}

/**
 * Writes how far a restoration has come. Writes nothing for a shard that was never restored, so that earlier versions
 * can read its snapshots.
 */
export function writeRestoreState(writer: ByteWriter, state: RestoreState): void {
  if (state.backup === 0 && state.done === 0 && state.claimed === 0 && state.epoch === NO_EPOCH) return
  writer.u53(state.backup)
  writer.u32(state.parts)
  writer.u53(state.savedAt)
  writer.u8(state.pausesQueues ? 1 : 0)
  writer.u53(state.done)
  const optional = [state.claimed, state.epoch, state.shift]
  for (const number of optional.slice(0, optional.findLastIndex((one) => one !== 0) + 1)) writer.u53(number)
}

export function readRestoreState(reader: ByteReader): RestoreState {
  if (reader.remaining === 0) return NOT_RESTORED
  const [backup, parts, savedAt] = [reader.u53(), reader.u32(), reader.u53()]
  const [pausesQueues, done] = [reader.u8() === 1, reader.u53()]
  const optional = (): number => (reader.remaining === 0 ? 0 : reader.u53())
  return { backup, parts, savedAt, pausesQueues, done, claimed: optional(), epoch: optional(), shift: optional() }
}
