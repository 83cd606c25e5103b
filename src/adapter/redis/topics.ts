/** Provides topics in Redis: each partition is a stream. */

import { decodeHeaders, encodeHeaders } from '../../base/binary/headers.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { EndableIterator } from '../../call/endable-iterator.ts'
import type {
  CallOptions,
  NamedTopic,
  OutgoingRecord,
  Position,
  Published,
  ReadRecord,
  Receipt,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../contract/contract.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { checkOffset, partitionOf, reportGap } from '../../contract/convention/topic.ts'
import { closed, otherPartitions } from '../../contract/errors.ts'
import { Patience } from '../shared/denial.ts'
import type { StoredText, TextStore } from '../shared/group/record.ts'
import type { Start } from '../shared/group/state.ts'
import { GroupSubscription } from '../shared/group/subscription.ts'
import { warnOfChanges } from '../shared/warning.ts'
import type { Turns } from './batches.ts'
import { waitFor } from './consumer.ts'
import type { Argument, RedisLink, Reply } from './link.ts'
import type { Names } from './names.ts'
import type { Bells } from './notifier.ts'
import { listOf, numberOf, textOf } from './reply.ts'
import { TOPIC_PROGRAMS } from './topic-script.ts'

/** How often a subscription looks for records while none comes, because a notification of Redis can get lost. */
const LOOK_MS: Millis = 1000

interface Parts {
  readonly link: RedisLink
  readonly names: Names
  readonly turns: Turns
  readonly bells: Bells
  readonly receipt: () => Receipt
}

/** Some records of a partition, and what follows them. */
interface Page {
  readonly records: readonly ReadRecord[]
  readonly lag: RecordBatch['lag']
  /** The offset that the next record of the partition will get. */
  readonly end: number
}

export class RedisTopics implements Topics {
  readonly #parts: Parts
  readonly #groups = new Set<GroupSubscription>()
  readonly #known = new KnownRules()
  /** The rules as texts, as Redis keeps them. */
  readonly #texts = new WeakMap<NamedTopic['rules'], string>()
  /** Counts records without a key, to spread them over the partitions. */
  #records = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async publish(
    topic: NamedTopic,
    { key, payload, headers }: OutgoingRecord,
    options: CallOptions,
  ): Promise<Published> {
    const { link, names, turns, receipt } = this.#parts
    const { name, rules } = topic
    const partition = key === '' ? this.#records++ % rules.partitions : partitionOf(key, rules.partitions)
    const shared = { program: TOPIC_PROGRAMS.publish, key: names.topic(name), first: this.#textOf(rules) }
    const given = [partition, key, encodeHeaders(headers), payload]
    if (this.#known.isNew(name, rules)) await link.run(options, (signal) => this.#enter(topic, signal))
    const { reply } = await turns.run({ ...shared, isRepeatable: false }, given, options)
    const [offset, partitions] = listOf(reply).map(numberOf)
    if (partitions !== undefined) throw otherPartitions(name, partitions)
    return { partition, offset: BigInt(offset ?? 0), receipt: receipt() }
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    const { group, from = 'latest', signal } = options
    const all = Array.from({ length: topic.rules.partitions }, (_, partition) => partition)
    return {
      [Symbol.asyncIterator]: () => {
        if (group !== undefined) return this.#join(topic, group, options)
        const read = (end: AbortSignal): AsyncGenerator<RecordBatch, void> =>
          this.#read({ ...options, topic, partitions: all }, () => this.starts(topic, from, end), end)
        return new EndableIterator(this.#parts.link, signal, read)
      },
    }
  }

  /** Finds the offsets of a position, by partition. */
  starts({ name, rules }: NamedTopic, from: Position, signal: AbortSignal): Promise<readonly number[]> {
    const offsetOf = async (_: unknown, partition: number): Promise<number> => {
      if (from === 'earliest') return 0
      if (typeof from === 'object' && 'time' in from)
        return numberOf(await this.run('seek', name, [partition, from.time], signal))
      const end = numberOf(listOf(await this.run('describe', name, [partition, 0], signal))[1])
      if (from === 'latest') return end
      return Number(checkOffset(from.offsets.get(partition) ?? 0n, { topic: name, partition, end: BigInt(end) }))
    }
    return Promise.all(Array.from({ length: rules.partitions }, offsetOf))
  }

  async page(topic: string, [partition, from, limit]: readonly number[], signal: AbortSignal): Promise<Page> {
    const reply = await this.run('read', topic, [partition ?? 0, from ?? 0, limit ?? 0], signal)
    const [end, waited, found] = listOf(reply)
    const records = listOf(found).map((each) => recordOf(topic, partition ?? 0, each))
    const next = Number(records.at(-1)?.offset ?? -1n) + 1
    return { records, end: numberOf(end), lag: { records: Math.max(0, numberOf(end) - next), ms: numberOf(waited) } }
  }

  /** Runs a program that does no harm if Redis executes it twice. */
  async run(
    name: Exclude<keyof typeof TOPIC_PROGRAMS, 'publish'>,
    topic: string,
    given: readonly Argument[],
    signal: AbortSignal,
  ): Promise<Reply> {
    const { link, names } = this.#parts
    const options = { signal, isRepeatable: true }
    return (await link.program(TOPIC_PROGRAMS[name], names.topic(topic), given, options)).reply
  }

  /** Returns the place where Redis keeps the state of a consumer group. */
  groupOf(topic: string, group: string): TextStore {
    const { link, names } = this.#parts
    const storedOf = (text: string): StoredText => ({ text, revision: text })
    return {
      read: async (signal) => {
        const groups = `${names.topic(topic)}:groups`
        return storedOf(textOf((await link.execute((client) => client.hget(groups, group), signal, true)).reply))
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
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#groups, (subscription) => subscription.fail(closed())))
  }

  #join(topic: NamedTopic, group: string, options: SubscribeOptions): GroupSubscription {
    const { from = 'earliest' } = options
    const read = (partition: number, next: Start, signal: AbortSignal): AsyncIterable<RecordBatch> =>
      this.#read(
        { ...options, topic, partitions: [partition] },
        async () => new Map([[partition, Number(next)]]),
        signal,
      )
    const subscription = new GroupSubscription(
      {
        topic: topic.name,
        store: this.groupOf(topic.name, group),
        calls: this.#parts.link.calls,
        read,
        starts: (signal) => this.starts(topic, from, signal),
        wallTime: () => Date.now(),
      },
      group,
      options,
      { begun: () => this.#groups.add(subscription), ended: () => this.#groups.delete(subscription) },
    )
    return subscription
  }

  async *#read(
    reading: Reading,
    starts: () => Promise<readonly number[] | ReadonlyMap<number, number>>,
    signal: AbortSignal,
  ): AsyncGenerator<RecordBatch, void> {
    const {
      topic: { name },
      partitions,
      batch,
    } = reading
    const next = new Map((await starts()).entries())
    const patience = new Patience(`the subscription to '${name}'`)
    const read = async (partition: number): Promise<Page & { readonly partition: number }> => {
      const from = next.get(partition) ?? 0
      const page = await patience.read(() => this.page(name, [partition, from, batch], signal), signal)
      // Begin again if Redis has lost records: the next ones get offsets that this reader has passed.
      if (page.end < from) next.set(partition, 0)
      reportGap(reading, { topic: name, partition }, BigInt(from), page.records[0]?.offset ?? 0n)
      return { partition, ...page }
    }
    let [wake, isDeleted] = [(): void => undefined, false]
    const leave = await this.#parts.bells.listen(`${this.#parts.names.topic(name)}:bell`, (news) => {
      isDeleted ||= news === 'x'
      wake()
    })
    try {
      for (;;) {
        const rung = new Promise<void>((resolve) => {
          wake = resolve
        })
        const pages = await Promise.all(partitions.map(read))
        const found = pages.filter(({ records }) => records.length > 0)
        for (const { partition, records, lag } of found) {
          next.set(partition, Number(records.at(-1)?.offset) + 1)
          yield { topic: name, partition, records, lag, lost: signal, commit: async () => undefined }
        }
        if (isDeleted) throw gone(name)
        if (found.length === 0) await waitFor(rung, LOOK_MS, signal)
        signal.throwIfAborted()
      }
    } finally {
      await leave()
    }
  }

  /** Adds a topic to the list of all topics, and warns if this program is about to replace its rules. */
  async #enter({ name, rules }: NamedTopic, signal: AbortSignal): Promise<void> {
    const { link, names } = this.#parts
    await link.execute((client) => client.sadd(names.topics, name), signal, true)
    const { reply } = await link.execute((client) => client.hget(`${names.topic(name)}:meta`, 'rules'), signal, true)
    const before = reply === null ? undefined : JSON.parse(textOf(reply))
    if (before?.partitions === rules.partitions)
      warnOfChanges(`topic '${name}'`, before, JSON.parse(this.#textOf(rules)))
  }

  /** Writes rules as JSON, without those that set no limit. */
  #textOf(rules: NamedTopic['rules']): string {
    const known = this.#texts.get(rules)
    if (known !== undefined) return known
    const limits = Object.entries(rules).filter(([, value]) => value !== Number.POSITIVE_INFINITY)
    const text = JSON.stringify(Object.fromEntries(limits))
    this.#texts.set(rules, text)
    return text
  }
}

interface Reading extends Pick<SubscribeOptions, 'batch' | 'onSkipped'> {
  readonly topic: NamedTopic
  readonly partitions: readonly number[]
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

function gone(topic: string): TroupeError {
  return new TroupeError('CLOSED', `topic '${topic}' was deleted: subscribe again to read a new topic of this name`)
}
