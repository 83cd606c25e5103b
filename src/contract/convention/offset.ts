import { badArgument } from '../../base/argument.ts'
import type { GroupOffsets, SubscribeOptions } from '../contract.ts'

/**
 * Throws if the offset is beyond the end. Such an offset comes from another topic, perhaps a deleted one: a reader
 * would miss the records before it.
 */
export function checkOffset(
  offset: bigint,
  { topic, partition, end }: { readonly topic: string; readonly partition: number; readonly end: bigint },
): bigint {
  if (offset <= end) return offset
  throw badArgument(`the offset of partition ${partition} of '${topic}'`, `at most ${end}n, where it ends`, offset)
}

/** How many records of a partition a group has not committed. */
export function recordsBehind({ committed, end, lagRecords }: GroupOffsets['partitions'][number]): number {
  return lagRecords ?? Math.max(0, Number(end - committed))
}

/**
 * Reports the offsets before `next` that a reader has expected and will not get. A reader at offset 0 has asked for the
 * oldest record, so it misses none.
 */
export function reportGap(
  { onSkipped }: Pick<SubscribeOptions, 'onSkipped'>,
  { topic, partition }: { readonly topic: string; readonly partition: number },
  expected: bigint,
  next: bigint,
): void {
  if (expected > 0n && next > expected) onSkipped?.({ topic, partition, count: Number(next - expected), next })
}
