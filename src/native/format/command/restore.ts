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
 *
 * Two more steps need level 5:
 *
 * - `lastEpoch` changes nothing. Its number is the shard's {@link Epoch}.
 * - `inEpoch` `[epoch u53]`, then a whole other step. It gives the shard this epoch, and executes that step. `busy`: the
 *   shard has another epoch of the same round or a later one, and nothing was done.
 */
const RESTORE_STEP = {
  begin: 1,
  load: 2,
  open: 3,
  cancel: 4,
  check: 5,
  claim: 6,
  lastEpoch: 7,
  inEpoch: 8,
} as const

/** Names one run of a restoration or a cancellation: its round times {@link EPOCHS_IN_ROUND}, plus a random part. */
export type Epoch = number
export const NO_EPOCH: Epoch = 0
export const EPOCHS_IN_ROUND: number = 2 ** 30

export function roundOf(epoch: Epoch): number {
  return Math.floor(epoch / EPOCHS_IN_ROUND)
}

/** Whether the body of a `restore` that begins at this position loads a part. */
export function isLoading(command: Uint8Array, at: number): boolean {
  return command[command[at] === RESTORE_STEP.inEpoch ? at + 9 : at] === RESTORE_STEP.load
}

export type RestoreStep = PlainStep & { readonly epoch?: Epoch }

type PlainStep =
  | { readonly type: 'lastEpoch'; readonly backup: number }
  | { readonly type: 'begin'; readonly backup: number; readonly pausesQueues: boolean }
  | { readonly type: 'load'; readonly backup: number; readonly part: number; readonly frames: Uint8Array }
  | { readonly type: 'open'; readonly backup: number; readonly parts: number }
  | { readonly type: 'cancel'; readonly backup: number }
  | { readonly type: 'check'; readonly backup: number }
  | { readonly type: 'claim'; readonly backup: number }

export function encodeRestore(writer: ByteWriter, step: RestoreStep): void {
  if (step.epoch !== undefined && step.epoch !== NO_EPOCH) {
    writer.u8(RESTORE_STEP.inEpoch)
    writer.u53(step.epoch)
  }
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
  const number = reader.u53()
  if (step !== RESTORE_STEP.inEpoch) return readStep(step, number, reader, end)
  const inner = readStep(reader.u8(), reader.u53(), reader, end)
  return inner && { ...inner, epoch: number }
}

function readStep(step: number, backup: number, reader: ByteReader, end: number): PlainStep | undefined {
  if (step === RESTORE_STEP.lastEpoch) return { type: 'lastEpoch', backup }
  if (step === RESTORE_STEP.begin) return { type: 'begin', backup, pausesQueues: reader.u8() === 1 }
  if (step === RESTORE_STEP.load) {
    return { type: 'load', backup, part: reader.u32(), frames: reader.raw(Math.max(0, end - reader.at)) }
  }
  if (step === RESTORE_STEP.open) return { type: 'open', backup, parts: reader.u32() }
  if (step === RESTORE_STEP.check) return { type: 'check', backup }
  if (step === RESTORE_STEP.claim) return { type: 'claim', backup }
  return step === RESTORE_STEP.cancel ? { type: 'cancel', backup } : undefined
}
