/** Encodes the steps that restore a shard from a backup. */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'

/**
 * The first byte of the body. `[step u8, backup u53, …]` names the backup by its id. Steps may be repeated: one that was
 * done before answers `duplicate`.
 *
 * - `check` changes nothing, and answers like `begin`: `conflict` if the shard has data, but `duplicate` if these come
 *   from this backup; `fenced` if another backup has claimed the cluster. The number is 1 if the shard is closed.
 * - `begin` `[pausesQueues u8]` closes the shard, which must have no data. The answer's number says how many parts of
 *   this backup the shard has already.
 * - `load` `[part u32, frames]` adds the next part; see `native/engine/machine/shard/restore.ts`.
 * - `claim` notes for ever that the cluster gets registers or eventually consistent keys of this backup.
 * - `open` `[parts u32]` lets the shard serve, once it has this many parts.
 * - `cancel` deletes the parts, and opens the shard; of whatever backup if its id is 0.
 */
export const RESTORE_STEP = { begin: 1, load: 2, open: 3, cancel: 4, check: 5, claim: 6 } as const

export type RestoreStep =
  | { readonly type: 'begin'; readonly backup: number; readonly pausesQueues: boolean }
  | { readonly type: 'load'; readonly backup: number; readonly part: number; readonly frames: Uint8Array }
  | { readonly type: 'open'; readonly backup: number; readonly parts: number }
  | { readonly type: 'cancel'; readonly backup: number }
  | { readonly type: 'check'; readonly backup: number }
  | { readonly type: 'claim'; readonly backup: number }

export function encodeRestore(writer: ByteWriter, step: RestoreStep): void {
  writer.u8(RESTORE_STEP[step.type])
  writer.u53(step.backup)
  if (step.type === 'begin') writer.u8(step.pausesQueues ? 1 : 0)
  else if (step.type === 'open') writer.u32(step.parts)
  else if (step.type === 'load') {
    writer.u32(step.part)
    writer.raw(step.frames)
  }
}

/** Reads a step; undefined for one that this version does not know. */
export function readRestore(reader: ByteReader, end: number): RestoreStep | undefined {
  const step = reader.u8()
  const backup = reader.u53()
  if (step === RESTORE_STEP.begin) return { type: 'begin', backup, pausesQueues: reader.u8() === 1 }
  if (step === RESTORE_STEP.load) {
    return { type: 'load', backup, part: reader.u32(), frames: reader.raw(Math.max(0, end - reader.at)) }
  }
  if (step === RESTORE_STEP.open) return { type: 'open', backup, parts: reader.u32() }
  if (step === RESTORE_STEP.check) return { type: 'check', backup }
  if (step === RESTORE_STEP.claim) return { type: 'claim', backup }
  return step === RESTORE_STEP.cancel ? { type: 'cancel', backup } : undefined
}
