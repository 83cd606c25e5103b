/** Compares a definition of a topic with the number of partitions that a shard knows. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import { decodeTopicSettings, encodePage, TOPIC_QUERY } from '../../format/command/topic.ts'
import { ASK } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import { refusal } from '../route/refusal.ts'
import type { Router } from '../route/router.ts'

/**
 * Rejects with `CONFLICT` if the shard knows the topic with another number of partitions, and changes nothing. Shards
 * without records forget an idle topic, and would accept any number.
 *
 * @param definition the body of `topicConfigure`
 */
export async function checkPartitions(
  router: Router,
  shard: number,
  definition: Uint8Array,
  options: CallOptions,
): Promise<void> {
  const wanted = readTopic(new ByteReader(definition))
  const query = new ByteWriter()
  query.u8(TOPIC_QUERY.topics)
  encodePage(query, justBefore(wanted.name), 1)
  const answer = await router.submit(new Operation(ASK, { shard, value: query.take(0) }), options)
  const page = new ByteReader(answer, ANSWER_HEAD_BYTES + 1)
  const known = page.u32() === 0 ? undefined : readTopic(page)
  if (known?.name === wanted.name && known.partitions !== wanted.partitions) throw refusal('conflict', known.partitions)
}

function readTopic(reader: ByteReader): { readonly name: string; readonly partitions: number } {
  return { name: reader.text(), partitions: decodeTopicSettings(reader).partitions }
}

/** Returns a text that sorts directly before this name. */
function justBefore(name: string): string {
  return name.slice(0, -1) + String.fromCharCode(name.charCodeAt(name.length - 1) - 1, 0xffff)
}
