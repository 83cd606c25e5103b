/** Runs a table of topics or schedules without a shard, and records what it requests from its services. */

import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import type { TopicRules } from '../../../../../../src/contract/model/rules.ts'
import type {
  Announcement,
  Enqueued,
  ShardServices,
  Table,
} from '../../../../../../src/native/engine/machine/table/table.ts'
import { type CommandReply, decodeCommandReply } from '../../../../../../src/native/format/command/command.ts'
import { FIRST_LEVEL } from '../../../../../../src/native/format/command/level.ts'
import {
  decodePartitionOffsets,
  decodeRecords,
  encodeFetch,
  encodeOffsets,
  encodePublish,
  encodeTopicConfigure,
  type PartitionOffsets,
  TOPIC_COMMAND,
  TOPIC_QUERY,
  type TopicRecord,
} from '../../../../../../src/native/format/command/topic.ts'
import { bytes } from '../operations.ts'

export interface RecordedServices extends ShardServices {
  readonly leases: Set<number>
  readonly announced: Announcement[]
  readonly sent: (Enqueued & { readonly time: number })[]
}

export function recordedServices(): RecordedServices {
  let revision = 0
  const leases = new Set<number>()
  const announced: Announcement[] = []
  const sent: (Enqueued & { readonly time: number })[] = []
  return {
    leases,
    announced,
    sent,
    revise: (time) => {
      revision = Math.max(revision + 1, time)
      return revision
    },
    announce: (announcement) => announced.push(announcement),
    enqueue: (message, time) => sent.push({ ...message, time }),
    emit: () => {},
    deleteKey: () => {},
    leaseEnded: () => {},
    reportNextChange: () => undefined,
    calendar: { lead: 0, doubt: 0 },
    isLive: () => false,
    isMigrating: () => false,
    isOrdered: () => false,
    hasLease: (lease) => leases.has(lease),
  }
}

/** Executes a command as a shard would: first it advances the table, if that is due. */
export function give(table: Table, time: number, kind: number, encode: (writer: ByteWriter) => void): CommandReply {
  return giveAt(1, table, time, { kind, encode })
}

/** Like `give`, for an entry of this level. */
export function giveAt(
  level: number,
  table: Table,
  time: number,
  { kind, encode }: { readonly kind: number; readonly encode: (writer: ByteWriter) => void },
): CommandReply {
  if (table.dueAt <= time) table.advance(time, FIRST_LEVEL)
  const body = bytes(encode)
  const outcome = { status: 0, revision: 0 }
  table.run({ kind, reader: new ByteReader(body), end: body.length, time, outcome, level })
  return decodeCommandReply(
    bytes((writer) => {
      writer.u8(outcome.status)
      writer.u53(outcome.revision)
    }),
  )
}

/** The answer after its status; undefined unless that is `ok`. */
export function ask(table: Table, kind: number, encode: (writer: ByteWriter) => void): ByteReader | undefined {
  const reply = new ByteWriter()
  if (!table.query(kind, new ByteReader(bytes(encode)), reply)) return undefined
  const reader = new ByteReader(reply.take())
  return reader.u8() === 1 ? reader : undefined
}

export const sectionsOf = (table: Table): Uint8Array[] => [...table.freeze().sections()]

export function restored<Restored extends Table>(sections: Iterable<Uint8Array>, table: Restored): Restored {
  for (const section of sections) table.load(new ByteReader(section))
  return table
}

const KEEP_ALL: TopicRules = {
  partitions: 1,
  keepMs: Number.POSITIVE_INFINITY,
  keepBytes: Number.POSITIVE_INFINITY,
  keepCount: Number.POSITIVE_INFINITY,
  compact: false,
}

export const configure = (table: Table, settings: Partial<TopicRules>, topic = 't') =>
  give(table, 0, TOPIC_COMMAND.topicConfigure, (writer) =>
    encodeTopicConfigure(writer, topic, { ...KEEP_ALL, ...settings }),
  )

export const publish = (table: Table, time: number, payload: Uint8Array, key = '') =>
  give(table, time, TOPIC_COMMAND.publish, (writer) =>
    encodePublish(writer, { topic: 't', partition: 0, key, headers: {}, payload }),
  )

/** Reads all records from an offset on, with as many fetches as necessary. */
export function readAll(table: Table, offset = 0, limitBytes = 1000): TopicRecord[] {
  const records: TopicRecord[] = []
  for (let from = offset; ;) {
    const reply = ask(table, TOPIC_QUERY.fetch, (writer) =>
      encodeFetch(writer, { topic: 't', partition: 0, offset: from, limitBytes }),
    )
    if (reply === undefined) return records
    from = reply.u53()
    const count = reply.u32()
    const page = decodeRecords(reply.raw(reply.remaining))
    if (page.length !== count) throw new Error(`${count} records were announced, ${page.length} came`)
    if (count === 0) return records
    records.push(...page)
  }
}

export function offsetsOf(table: Table, time = 0): PartitionOffsets {
  const reply = ask(table, TOPIC_QUERY.offsets, (writer) => encodeOffsets(writer, 't', 0, time))
  if (reply === undefined) throw new Error('no offsets')
  return decodePartitionOffsets(reply)
}
