import { hashText } from '../../base/binary/hash.ts'

/**
 * The partition of a key is part of the stored format: a change would move the keys of existing topics to other
 * partitions.
 */
export function partitionOf(key: string, partitions: number): number {
  return hashText(key) % partitions
}
