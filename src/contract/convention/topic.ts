/** How all drivers treat the partitions, patterns and offsets of topics. */

import { badArgument } from '../../base/argument.ts'
import { hashText } from '../../base/binary/hash.ts'
import type { GroupOffsets, SubscribeOptions } from '../contract.ts'
import { NAMESPACE_MARK } from './namespace.ts'

const HIDDEN = /^troupe\/(?:history\/|events\/|sse$)/

/**
 * The partition of a key is part of the stored format: a change would move the keys of existing topics to other
 * partitions.
 */
export function partitionOf(key: string, partitions: number): number {
  return hashText(key) % partitions
}

/**
 * Whether a pattern matches: `*` stands for one part between dots, `>` at the end for one or more. A pattern matches only
 * topics of its own namespace. It matches a queue's history and events, and `troupe/sse`, only if it begins with `troupe/`.
 */
export function matchesPattern(pattern: string, name: string): boolean {
  const [own, other] = [pattern, name].map((each) => each.indexOf(NAMESPACE_MARK) + 1)
  if (pattern.slice(0, own) !== name.slice(0, other)) return false
  if (HIDDEN.test(name.slice(other)) && !pattern.startsWith('troupe/', own)) return false
  const [wanted, parts] = [pattern.slice(own).split('.'), name.slice(other).split('.')]
  const rest = wanted.indexOf('>')
  if (rest < 0 ? wanted.length !== parts.length : parts.length <= rest) return false
  return wanted.slice(0, rest < 0 ? wanted.length : rest).every((part, at) => part === '*' || part === parts[at])
}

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
 * Reports the offsets before `next` that a reader has expected and will not get. Without a group, a reader at offset 0 has
 * asked for the oldest record, so it misses none.
 */
export function reportGap(
  { onSkipped, group }: Pick<SubscribeOptions, 'onSkipped' | 'group'>,
  { topic, partition }: { readonly topic: string; readonly partition: number },
  expected: bigint,
  next: bigint,
): void {
  if (next > expected && (expected > 0n || group !== undefined))
    onSkipped?.({ topic, partition, count: Number(next - expected), next })
}
