import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { Partition } from '../../../../../../src/native/engine/machine/topic/partition.ts'
import { LEVEL_0_3 } from '../../../../../../src/native/format/command/level.ts'

const NEVER = Number.POSITIVE_INFINITY
const RULES = { partitions: 1, keepMs: NEVER, keepBytes: NEVER, keepCount: NEVER, compact: false }
/** A record without key, headers and payload. */
const CONTENT = new Uint8Array(12)

test('offsets before the origin of a partition, or in the gap of a restoration, count as no deleted records', () => {
  const partition = new Partition(RULES, { topic: 't', partition: 0 })
  partition.begin({ offset: 100, time: 1 })
  for (const time of [1, 2, 3]) partition.publish(time, CONTENT)
  partition.dropBefore(103)
  partition.skip(1000, LEVEL_0_3)
  expect(partition.droppedFrom(0)).toEqual({ count: 3, next: 1103 })
  const head = new ByteWriter()
  partition.encodeHead(head)
  const loaded = new Partition(RULES, { topic: 't', partition: 0 })
  loaded.loadHead(new ByteReader(head.take(0)))
  expect([102, 103].map((offset) => loaded.droppedFrom(offset))).toEqual([{ count: 1, next: 1103 }, undefined])
})
