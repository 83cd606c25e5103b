/** Lists, describes and deletes topics in PostgreSQL, with their consumer groups. */

import type {
  CallOptions,
  GroupOffsets,
  NamedTopic,
  PartitionStatus,
  Position,
  ReadRecord,
  RecordName,
  RecordRange,
  TopicAdmin,
} from '../../../contract/contract.ts'
import { checkNoMembers, deleteGroup, describeGroup, type KnownGroup, resetGroup } from '../../shared/group/admin.ts'
import { type GroupState, isExpired } from '../../shared/group/state.ts'
import { REAL_TIME } from '../../shared/time.ts'
import type { Statement } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { noticesOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'
import { rulesOf, type TopicRow } from '../part/topic-rules.ts'
import { groupStore, readGroups } from './group-store.ts'
import { openCursors, readPages } from './pages.ts'

/** How many records are counted for the lag of a group in a partition whose offsets have gaps. */
const COUNTED_RECORDS = 100_000
const OF_TOPIC = 'FROM @.topics t JOIN @.partitions p ON p.topic = t.id'
const FIRST = 'coalesce((@.record_from(p, 0)).record_offset, p.end_offset)'
const COMMITTED = '($2::bigint[])[p.part + 1]'

const TOPICS: Statement = { text: 'SELECT * FROM @.topics ORDER BY name', isWrite: false }
const ID: Statement = { text: 'SELECT id FROM @.topics WHERE name = $1 AND partitions > $2', isWrite: false }
const PARTITIONS: Statement = {
  text: `SELECT p.part AS partition, ${FIRST} AS first,
      p.end_offset AS end, p.records::float8, p.bytes::float8, p.newest_at::float8 AS newest
    ${OF_TOPIC} WHERE t.name = $1 ORDER BY p.part`,
  isWrite: false,
}
const PROGRESS: Statement = {
  text: `SELECT p.end_offset AS end, l.records::float8 AS "lagRecords", l.ms::float8 AS "lagMs",
      CASE WHEN t.is_compact OR ${COMMITTED} < p.first_offset THEN ${COMMITTED}
        ELSE greatest(${COMMITTED}, ${FIRST}) END AS committed
    ${OF_TOPIC}, @.lag_from(p, ${COMMITTED}, ${COUNTED_RECORDS}) l WHERE t.name = $1 ORDER BY p.part`,
  isWrite: false,
}
const REMOVE: Statement = { text: 'SELECT @.remove_records($1, $2, $3, $4) AS count', isWrite: true }
const DROP: Statement = { text: 'SELECT @.drop_topic($1)', isWrite: true }

type PartitionRow = Omit<PartitionStatus, 'newest'> & { readonly newest: number | null }
type Progress = Pick<GroupOffsets['partitions'][number], 'committed' | 'end' | 'lagRecords' | 'lagMs'>

export class PostgresTopicAdmin implements TopicAdmin {
  readonly #parts: PostgresParts

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  async topics(options: CallOptions): Promise<readonly NamedTopic[]> {
    const rows = await this.#parts.database.query<TopicRow>(options, TOPICS, [])
    return rows.map((row) => ({ name: row.name, rules: rulesOf(row) }))
  }

  async partitions({ name, rules }: NamedTopic, options: CallOptions): Promise<readonly PartitionStatus[]> {
    const rows = await this.#parts.database.query<PartitionRow>(options, PARTITIONS, [name])
    if (rows.length > 0) return rows.map((row) => ({ ...row, newest: row.newest ?? undefined }))
    const empty = { first: 0n, end: 0n, records: 0, bytes: 0, newest: undefined }
    return Array.from({ length: rules.partitions }, (_, partition) => ({ partition, ...empty }))
  }

  read(topic: string, { partition, from, limit }: RecordRange, options: CallOptions): Promise<readonly ReadRecord[]> {
    const { database } = this.#parts
    return database.calls.run(options, async (signal) => {
      const [row] = await database.run<{ id: bigint }>(ID, [topic, partition], signal)
      const records: ReadRecord[] = []
      for (let next = from; row !== undefined && records.length < limit;) {
        const [page] = await readPages(
          database,
          [{ topic, id: row.id, partition, next }],
          { most: limit - records.length },
          signal,
        )
        records.push(...(page?.records ?? []))
        if (page?.next === undefined || page.lag.records === 0) break
        next = page.next
      }
      return records
    })
  }

  async remove(
    topic: string,
    partition: number,
    records: readonly RecordName[],
    options: CallOptions,
  ): Promise<number> {
    const offsets = numbersArray(records.map(({ offset }) => offset))
    const values = [topic, partition, offsets, bytesArray(records.map(({ key }) => bytesOf(key)))]
    return Number((await this.#parts.database.one<{ count: bigint }>(options, REMOVE, values)).count)
  }

  groups(topic: string, options: CallOptions): Promise<readonly GroupOffsets[]> {
    const { database } = this.#parts
    return database.calls.run(options, async (signal) => {
      const described: GroupOffsets[] = []
      for (const state of await readGroups(database, topic, signal))
        if (!isExpired(state, REAL_TIME.clock.wallTime())) described.push(await this.#describe(topic, state, signal))
      return described
    })
  }

  reset(topic: NamedTopic, group: string, to: Position, options: CallOptions): Promise<void> {
    return this.#parts.database.persist(options, async (signal) => {
      const starts = (await openCursors(this.#parts, topic, to, signal)).map(({ next }) => Number(next))
      await resetGroup(this.#group(topic.name, group), starts, signal)
    })
  }

  deleteGroup(topic: string, group: string, options: CallOptions & { readonly force: boolean }): Promise<boolean> {
    const { calls } = this.#parts.database
    return calls.run(options, (signal) => deleteGroup(this.#group(topic, group), options.force, signal))
  }

  delete(topic: string, options: CallOptions): Promise<void> {
    const { database, definedTopics, notifier } = this.#parts
    return database.calls.run(options, async (signal) => {
      checkNoMembers(topic, await readGroups(database, topic, signal), REAL_TIME.clock.wallTime())
      await database.run(DROP, [topic], signal)
      definedTopics.forget(topic)
      for (const notice of noticesOf(topic)) notifier.notify(notice)
    })
  }

  async #describe(topic: string, state: GroupState, signal: AbortSignal): Promise<GroupOffsets> {
    const offsets = numbersArray(state.partitions.map(({ next }) => Number(next)))
    const rows = await this.#parts.database.run<Progress>(PROGRESS, [topic, offsets], signal)
    return describeGroup(state, REAL_TIME.clock.wallTime(), async (partition, next) => {
      const committed = BigInt(Number(next))
      return { committed, end: committed, lagMs: 0, ...rows[partition] }
    })
  }

  #group(topic: string, group: string): KnownGroup {
    return { topic, group, store: groupStore(this.#parts, topic, group), now: REAL_TIME.clock.wallTime() }
  }
}
