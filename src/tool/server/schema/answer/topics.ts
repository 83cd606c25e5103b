/** Declares the answers about topics and their consumer groups. */

import type { JsonValue } from './basic.ts'

/** An item of `GET /api/topics`, whose answer is a `Page`. */
export interface TopicItem {
  readonly topic: string
  readonly partitions: number
  readonly records: number
  readonly bytes: number
  readonly groups: number
  /** How many records the slowest consumer group is behind. */
  readonly lagRecords: number
  readonly lagMs: number
}

/** The answer of `GET /api/topic?topic=…`, which describes one topic. Offsets are numbers. */
export interface TopicAnswer {
  readonly topic: string
  readonly partitions: readonly PartitionItem[]
  readonly groups: readonly GroupItem[]
}

export interface PartitionItem {
  readonly partition: number
  readonly first: number
  readonly end: number
  readonly records: number
  readonly bytes: number
  /** When the newest record of the partition was published; absent if there never was a record. */
  readonly newest?: number
}

export interface GroupItem {
  readonly group: string
  /** The number of members, with those that have no partition. */
  readonly members: number
  readonly partitions: readonly {
    readonly partition: number
    /** The member of the consumer group that reads this partition. */
    readonly member?: string
    readonly committed: number
    readonly end: number
    readonly lagMs: number
    /** The number of records that the group has not committed. */
    readonly lagRecords: number
  }[]
}

/** The answer of `GET /api/records?topic=…&partition=…&offset=…&limit=…`. */
export interface RecordsAnswer {
  readonly items: readonly RecordItem[]
  /** Gives the next records if the next request has this value as its parameter `offset`; absent at the end. */
  readonly next?: number
}

export interface RecordItem {
  readonly partition: number
  readonly offset: number
  readonly key: string
  readonly time: number
  /** The value of the record; present only if the request asked for payloads with `payloads=true`. */
  readonly value?: JsonValue
  /** Stands instead of a `value` that is longer than `valueLimit`: the beginning of its JSON. */
  readonly valueStart?: string
  /** Comes with `valueStart`: the length of the whole JSON. Absent if JSON cannot hold the value. */
  readonly valueCharacters?: number
  readonly headers?: Readonly<Record<string, string>>
}

export interface PublishedAnswer {
  readonly partition: number
  readonly offset?: number
}

export interface PublishedManyAnswer {
  /** One item for each record, in the order of the request. */
  readonly items: readonly PublishedAnswer[]
}

/** The answer of `POST /api/group/receive`. */
export interface BatchAnswer {
  /** Names this member of the group in its next request. The name changes if the former member has ended. */
  readonly member: string
  /** Names the batch in `POST /api/group/commit`; absent if no batch has come in time. */
  readonly receipt?: string
  /** Consecutive records of one partition. */
  readonly records: readonly DeliveredRecord[]
}

export interface DeliveredRecord extends RecordItem {
  /** Stands instead of a `value` that JSON cannot hold, and names the reason. */
  readonly unreadable?: string
}
