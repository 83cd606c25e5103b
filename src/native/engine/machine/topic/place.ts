/** Reads the topic and the partition that a command, a query or a snapshot names. */

import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { PARTITIONS_LIMIT } from '../../../format/command/topic.ts'

export function readName(reader: ByteReader): string {
  const name = reader.text(KEY_LIMIT_BYTES)
  if (name === '') throw malformed('a topic must have a name')
  return name
}

export function readPartition(reader: ByteReader): number {
  const partition = reader.u32()
  if (partition >= PARTITIONS_LIMIT)
    throw malformed(`a partition must be 0 to ${PARTITIONS_LIMIT - 1}, got ${partition}`)
  return partition
}
