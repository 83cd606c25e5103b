/**
 * A request `gets` has several `get` queries for one shard, each as a blob. Its answer is a frame of replies, whose ids are
 * the positions of the queries. Nodes know it from level 7 on.
 */

import { ByteReader, malformed } from '../../../base/binary/bytes.ts'
import { QUERY } from '../command/command.ts'

export const MOST_GETS = 128

/** Throws `malformed`. */
export function readGets(bytes: Uint8Array): readonly Uint8Array[] {
  const reader = new ByteReader(bytes)
  const queries: Uint8Array[] = []
  do queries.push(reader.blob())
  while (reader.remaining > 0 && queries.length < MOST_GETS)
  if (reader.remaining === 0 && queries.every((query) => query[0] === QUERY.get)) return queries
  throw malformed(`a request must have 1 to ${MOST_GETS} queries of the kind \`get\``)
}
