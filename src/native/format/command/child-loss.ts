/** Encodes how a child of a flow has ended without being done, for the flow and for its handler. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { CHILD_RESULT_LIMIT_BYTES, KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { type ChildName, DEATHS, encodeMessageId, type MessageName, oneOf, QUEUE_QUERY } from './queue.ts'

/** A child of a flow that is a dead letter, or was removed. */
export interface ChildLoss extends MessageName {
  /** Why the child became a dead letter; undefined if it was removed. */
  readonly death: (typeof DEATHS)[number] | undefined
  /** The last error of the child; empty if there is none. */
  readonly error: Uint8Array
}

/** The loss of a child as its flow stores it. */
export interface StoredLoss extends ChildLoss {
  readonly shard: number
}

export function encodeChildLost(writer: ByteWriter, name: ChildName, isFatal: boolean, loss: ChildLoss): void {
  writer.text(name.queue)
  writer.text(name.flow)
  writer.u16(name.child)
  writer.u8(isFatal ? 1 : 0)
  writeLoss(writer, loss)
}

/**
 * The format of a lost child: `[death u8, queue text, id u53, error blob]`; `death` is a position in `DEATHS` plus one,
 * 0 for a removed child.
 */
function writeLoss(writer: ByteWriter, { death, queue, id, error }: ChildLoss): void {
  writer.u8(death === undefined ? 0 : DEATHS.indexOf(death) + 1)
  writer.text(queue)
  writer.u53(id)
  writer.blob(error)
}

export function readLoss(reader: ByteReader): ChildLoss {
  const code = reader.u8()
  return {
    death: code === 0 ? undefined : oneOf(DEATHS, code - 1),
    queue: reader.text(KEY_LIMIT_BYTES),
    id: reader.u53(),
    error: reader.blob(CHILD_RESULT_LIMIT_BYTES).slice(),
  }
}

export function writeStoredLoss(writer: ByteWriter, loss: StoredLoss): void {
  writer.u32(loss.shard)
  writeLoss(writer, loss)
}

export function readStoredLoss(reader: ByteReader): StoredLoss {
  return { shard: reader.u32(), ...readLoss(reader) }
}

export function encodeOutcomesQuery(writer: ByteWriter, name: MessageName, from: number): void {
  writer.u8(QUEUE_QUERY.outcomes)
  encodeMessageId(writer, name.queue, name.id)
  writer.u16(from)
}

/** How a child of a flow has ended: with a result, or lost. Undefined if it has not ended. */
export type EncodedOutcome = Uint8Array | StoredLoss | undefined

export function writeOutcome(writer: ByteWriter, outcome: EncodedOutcome): void {
  writer.u8(outcome === undefined ? 0 : outcome instanceof Uint8Array ? 1 : 2)
  if (outcome instanceof Uint8Array) writer.blob(outcome)
  else if (outcome !== undefined) writeStoredLoss(writer, outcome)
}

/**
 * The answer to the query `outcomes`: the number of a flow's children, and the outcomes of some from the requested one
 * on. Undefined if the message is not a flow. Format: `[count u16]`, then for each child `[kind u8, content]`.
 */
export function decodeOutcomes(
  answer: Uint8Array,
): { readonly count: number; readonly outcomes: readonly EncodedOutcome[] } | undefined {
  // Skip the head with which each answer begins: `[status u8, number u53]`.
  const reader = new ByteReader(answer, Math.min(9, answer.length))
  if (reader.remaining === 0) return undefined
  const count = reader.u16()
  const outcomes: EncodedOutcome[] = []
  while (reader.remaining > 0) {
    const kind = reader.u8()
    outcomes.push(kind === 0 ? undefined : kind === 1 ? reader.blob() : readStoredLoss(reader))
  }
  return { count, outcomes }
}
