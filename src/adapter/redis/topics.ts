/** Provides topics in Redis: each partition is a stream. */

import { decodeHeaders, encodeHeaders } from '../../base/binary/headers.ts'
import type { WallMillis } from '../../base/time.ts'
import { EndableIterator } from '../../call/endable-iterator.ts'
import type {
  CallOptions,
  NamedTopic,
  OutgoingRecord,
  Position,
  Published,
  ReadRecord,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../contract/contract.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { checkOffset, partitionOf, reportGap } from '../../contract/convention/topic.ts'
import { otherPartitions } from '../../contract/errors.ts'
import { topicDeleted } from '../shared/errors.ts'
import { OpenFeeds } from '../shared/feeds.ts'
import type { StoredText, TextStore } from '../shared/group/record.ts'
import { subscribe, type TopicReader } from '../shared/group/subscription.ts'
import { Wakeup } from '../shared/wakeup.ts'
import { denialRetry, warnOfChanges } from '../shared/warning.ts'
import type { Argument } from './link.ts'
import type { RedisParts } from './parts.ts'
import { rulesWriter } from './queue-calls.ts'
import { listOf, numberOf, type Reply, textOf } from './reply.ts'
import { TOPIC_SCRIPTS, TRIMMED_RECORDS } from './topic-script.ts'

/** The rules that the stored text leaves out. */
export const NO_LIMITS: object = { keepMs: Infinity, keepBytes: Infinity, keepCount: Infinity }
const rulesText = rulesWriter((rules: NamedTopic['rules']) => rules)

/** Some records of a partition, and what follows them. */
interface Page {
  readonly records: readonly ReadRecord[]
  readonly lag: RecordBatch['lag']
  /** The offset that the next record of the partition will get. */
  readonly end: number
  /** The time of the record before the page, if Redis has it. */
  readonly before: WallMillis | undefined
}

export class RedisTopics implements Topics {
  readonly #parts: RedisParts
  readonly #groups = new OpenFeeds()
  readonly #known = new KnownRules()
  /** The topics that a first record enters. Later records wait too, so that they do not overtake it. */
  readonly #entering = new Map<string, Promise<unknown>>()
  /** Counts records without a key, to spread them over the partitions. */
  #records = 0

  constructor(parts: RedisParts) {
    this.#parts = parts
  }

  async publish(
    topic: NamedTopic,
    { key, payload, headers }: OutgoingRecord,
    options: CallOptions,
  ): Promise<Published> {
    const { link, names, batches, receipt, settings } = this.#parts
    settings.refuseLoss()
    const { name, rules } = topic
    const partition = key === '' ? this.#records++ % rules.partitions : partitionOf(key, rules.partitions)
    const shared = { script: TOPIC_SCRIPTS.publish, key: names.topic(name), first: rulesText(rules) }
    const given = [partition, key, encodeHeaders(headers), payload]
    const isFirst = this.#known.isNew(name, rules)
    const entering = isFirst
      ? link.calls.run(options, (signal) => this.#enter(topic, signal))
      : this.#entering.get(name)
    if (entering !== undefined) {
      this.#entering.set(name, entering)
      try {
        await entering
      } catch (error) {
        if (isFirst) throw error
      } finally {
        if (this.#entering.get(name) === entering) this.#entering.delete(name)
      }
    }
    const { reply } = await batches.run({ ...shared, isRepeatable: false }, given, options)
    const [offset, partitions] = listOf(reply).map(numberOf)
    if (partitions !== undefined) throw otherPartitions(name, partitions)
    return { partition, offset: BigInt(offset ?? 0), receipt: receipt() }
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    const { calls } = this.#parts.link
    const reader: TopicReader = {
      topic: topic.name,
      calls,
      feeds: this.#groups,
      storeOf: (group) => this.groupOf(topic.name, group),
      starts: (from, signal) => this.starts(topic, from, signal),
      read: ({ signal, ...reading }, only) => {
        const read = (end: AbortSignal): AsyncGenerator<RecordBatch, void> => this.#read(topic, reading, only, end)
        return only === undefined || signal === undefined ? new EndableIterator(calls, signal, read) : read(signal)
      },
    }
    return subscribe(reader, options)
  }

  /** Finds the offsets of a position, by partition. */
  starts({ name, rules }: NamedTopic, from: Position, signal: AbortSignal): Promise<readonly number[]> {
    const offsetOf = async (partition: number, known = 0): Promise<number> => {
      if (typeof from === 'object' && 'time' in from)
        return numberOf(await this.run('seek', name, [partition, from.time], signal))
      const [first = 0, end = 0] = listOf(await this.run('describe', name, [partition, 0], signal)).map(numberOf)
      if (from === 'latest') return end
      // Begin after the records that have expired and are not deleted yet, or they would count as lost.
      if (from === 'earliest') return first - known < TRIMMED_RECORDS ? first : offsetOf(partition, first)
      const given = from.offsets.get(partition) ?? BigInt(first)
      return Number(checkOffset(given, { topic: name, partition, end: BigInt(end) }))
    }
    return Promise.all(Array.from({ length: rules.partitions }, (_, partition) => offsetOf(partition)))
  }

  async page(
    topic: string,
    [partition, from, limit]: readonly [number, number, number],
    signal: AbortSignal,
  ): Promise<Page> {
    const reply = await this.run('read', topic, [partition, from, limit], signal)
    const [end, waited, found, before] = listOf(reply)
    const records = listOf(found).map((each) => recordOf(topic, partition, each))
    const next = Number(records.at(-1)?.offset ?? -1n) + 1
    const lag = { records: Math.max(0, numberOf(end) - next), ms: numberOf(waited) }
    return { records, end: numberOf(end), lag, before: numberOf(before) || undefined }
  }

  /** Runs a script that does no harm if Redis executes it twice. */
  async run(
    name: Exclude<keyof typeof TOPIC_SCRIPTS, 'publish'>,
    topic: string,
    given: readonly Argument[],
    signal: AbortSignal,
  ): Promise<Reply> {
    const { link, names } = this.#parts
    return await link.script(TOPIC_SCRIPTS[name], names.topic(topic), given, signal)
  }

  /** Returns the store in which Redis keeps the state of a consumer group. */
  groupOf(topic: string, group: string): TextStore {
    const { link, names } = this.#parts
    const storedOf = (text: string): StoredText => ({ text, revision: text })
    return {
      read: async (signal) => {
        const groups = `${names.topic(topic)}:groups`
        return storedOf(textOf(await link.command(groups, (client) => client.hget(groups, group), signal)))
      },
      replace: async ({ text }, next, signal) =>
        numberOf(await this.run('replace', topic, [group, text, next], signal)) === 1 ? storedOf(next) : undefined,
    }
  }

  /** Forgets a topic that was deleted, so that its next record enters it again. */
  forget(topic: string): void {
    this.#known.forget(topic)
  }

  /** Ends the members of consumer groups with `CLOSED`. Resolves when their groups know it. */
  close(): Promise<void> {
    return this.#groups.close()
  }

  /** @param only the partition that a group reads; undefined for all */
  async *#read(
    topic: NamedTopic,
    reading: SubscribeOptions,
    only: number | undefined,
    signal: AbortSignal,
  ): AsyncGenerator<RecordBatch, void> {
    const { name } = topic
    const { from: start = 'latest', batch } = reading
    const offset = only !== undefined && typeof start === 'object' && 'offsets' in start ? start.offsets.get(only) : 0n
    const next = new Map(
      only === undefined ? (await this.starts(topic, start, signal)).entries() : [[only, Number(offset)]],
    )
    const partitions = [...next.keys()]
    /** The time of the record before `next`, by partition. */
    const times = new Map<number, WallMillis | undefined>()
    const denials = denialRetry(`the subscription to '${name}'`)
    const read = async (partition: number): Promise<Page & { readonly partition: number }> => {
      const from = next.get(partition) ?? 0
      const page = await denials.poll(() => this.page(name, [partition, from, batch], signal), signal)
      // Begin again if Redis has lost records: the next ones get offsets that this reader has passed.
      const known = times.get(partition) ?? page.before
      if (page.end < from || known !== (page.before ?? known)) {
        next.set(partition, 0)
        return read(partition)
      }
      times.set(partition, page.records.at(-1)?.time ?? page.before)
      const first = page.records[0]?.offset ?? BigInt(page.end)
      reportGap(reading, { topic: name, partition }, BigInt(from), first)
      next.set(partition, Number(first))
      return { partition, ...page }
    }
    const wakeup = new Wakeup()
    let isDeleted = false
    const leave = await this.#parts.notifier.listen(`${this.#parts.names.topic(name)}:bell`, (news) => {
      isDeleted ||= news === 'x'
      wakeup.wake()
    })
    try {
      for (;;) {
        const pages = await Promise.all(partitions.map(read))
        const found = pages.filter(({ records }) => records.length > 0)
        for (const { partition, records, lag } of found) {
          next.set(partition, Number(records.at(-1)?.offset) + 1)
          yield { topic: name, partition, records, lag, lost: signal, commit: async () => undefined }
        }
        if (isDeleted) throw topicDeleted(name)
        if (found.length === 0) await wakeup.wait(signal)
        signal.throwIfAborted()
      }
    } finally {
      await leave()
    }
  }

  /** Adds a topic to the list of all topics, and warns if this program is about to replace its rules. */
  async #enter({ name, rules }: NamedTopic, signal: AbortSignal): Promise<void> {
    const { link, names } = this.#parts
    await link.command(names.topics, (client) => client.sadd(names.topics, name), signal)
    const meta = `${names.topic(name)}:meta`
    const reply = await link.command(meta, (client) => client.hget(meta, 'rules'), signal)
    const before = reply === null ? undefined : { ...NO_LIMITS, ...JSON.parse(textOf(reply)) }
    if (before?.partitions === rules.partitions) warnOfChanges(`topic '${name}'`, before, rules)
  }
}

/** @param entry the id of a record in its stream, then names and values of its fields */
function recordOf(topic: string, partition: number, entry: Reply): ReadRecord {
  const [id, fields] = listOf(entry)
  const [, key, , headers, , payload, , time] = listOf(fields)
  return {
    topic,
    partition,
    offset: BigInt(Number.parseInt(textOf(id), 10) - 1),
    key: textOf(key),
    headers: decodeHeaders(new Uint8Array(headers as Buffer)),
    payload: new Uint8Array(payload as Buffer),
    time: numberOf(time),
  }
}
