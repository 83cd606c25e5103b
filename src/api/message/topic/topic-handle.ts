/** Implements the calls of a topic: checks arguments, validates and encodes values, and calls the driver. */

import {
  badArgument,
  checkFlag,
  checkFunction,
  checkInteger,
  checkIterable,
  invalidArgument,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Encoder } from '../../../base/value/codec.ts'
import { mapStream } from '../../../call/map-stream.ts'
import { publicCall, publicCalls } from '../../../call/public-call.ts'
import { forWriter } from '../../../call/unfinished-writes.ts'
import type {
  CallOptions,
  GroupOffsets,
  NamedTopic,
  OutgoingRecord,
  PartitionStatus,
  Position,
  Published,
  RecordBatch,
  SubscribeOptions,
} from '../../../contract/contract.ts'
import { explicit } from '../../../contract/convention/retention.ts'
import { partitionOf } from '../../../contract/convention/topic.ts'
import { CALL_OPTIONS, checkedCall, checkFence, checkSignal, fencedCallOf, NO_OPTIONS } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { checkBound } from '../../data/key.ts'
import { PARTS } from '../../data/map/map-handle.ts'
import { READING, type Reading } from '../../data/reading.ts'
import { unreadable } from '../../data/schema.ts'
import { orderlyEnd } from '../../data/stream.ts'
import { afterwards, endOfCall, within } from '../../data/waiting.ts'
import { outgoingRecord, PUBLISH_OPTIONS } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'
import { sendAll, type Words } from '../send-all.ts'
import { settleReliably } from '../settlement.ts'
import {
  type DeleteGroupOptions,
  type PatternSubscribeOptions,
  type PeekedRecords,
  type PublishOptions,
  type TableView,
  type TopicBatch,
  type TopicDefinition,
  type TopicPeekOptions,
  type TopicRecord,
  type TopicSubscribeOptions,
  type TroupeTopic,
  topicPattern,
} from '../topic.ts'
import { commitThroughOutages } from './batch-commit.ts'
import { GroupLoop } from './group-loop.ts'
import { endingAtLoss } from './lost-records.ts'
import { purgeUncopied } from './purge.ts'
import { RecordReader } from './record-reader.ts'
import type { StoppedPartitions } from './stopped-partitions.ts'
import { openTable } from './table-view.ts'

const WORDS: Words<Published> = { noun: 'records', verb: 'publish', participle: 'published', item: 'offset' }
const DELETE_GROUP_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'force'])
const PURGE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'key'])
const PEEK_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'partition', 'from', 'limit'])
const SUBSCRIBE_OPTIONS: ReadonlySet<string> = new Set([
  'signal',
  'group',
  'from',
  'batch',
  'autoCommit',
  'retention',
  'onInvalid',
  'onSkipped',
])

export class TopicHandle<Value, Input> implements TroupeTopic<Value, Input> {
  static {
    Reflect.set(TopicHandle.prototype, PARTS, (self: TopicHandle<unknown, unknown>) => self.#parts)
    Reflect.set(TopicHandle.prototype, READING, (self: TopicHandle<unknown, unknown>): Reading => {
      return { parts: self.#parts, name: `topic ${self.name}`, rules: self.#definition.schema }
    })
    publicCalls(TopicHandle.prototype, {
      log: (self) => self.#parts.log,
      except: ['publish'],
      writes: { names: ['publishAll'], of: (self) => self.#parts.unfinished },
    })
  }

  readonly name: string
  readonly #definition: TopicDefinition<Value, Input>
  readonly #parts: MessageParts
  readonly #topic: NamedTopic
  readonly #codec: Encoder

  constructor(definition: TopicDefinition<Value, Input>, parts: MessageParts) {
    this.name = definition.name
    this.#definition = definition
    this.#parts = parts
    this.#codec = parts.codec.for(definition).encoder(undefined, parts.pool)
    this.#topic = { name: definition.name, rules: definition.rules }
  }

  publish(value: Input, options: PublishOptions = NO_OPTIONS): Promise<Published> {
    return forWriter(this.#publish(value, options), options?.signal, this.#parts, this.name)
  }

  #publish(value: Input, given: PublishOptions): Promise<Published> {
    try {
      const options = checkedCall('topic.publish', given, PUBLISH_OPTIONS)
      checkFence(options.fence)
      const call = fencedCallOf(options)
      const { topics } = this.#parts.driver
      const record = outgoingRecord(this.#definition, value, options, this.#codec)
      const { sends } = this.#parts
      const { key = '' } = options
      if (!(record instanceof Promise) && (key === '' || sends.isFree(this.name, key)))
        return topics.publish(this.#topic, record, call)
      const publish = (valid: OutgoingRecord, left: typeof call): Promise<Published> =>
        topics.publish(this.#topic, valid, left)
      if (key !== '') return sends.enter({ map: this.name, key, value: record, options: call }, this.#parts, publish)
      return afterwards(
        { promised: Promise.resolve(record), what: `the schema of '${this.name}'` },
        call,
        this.#parts,
        publish,
      )
    } catch (error) {
      return Promise.reject(error)
    }
  }

  async publishAll(values: Iterable<Input>, given: PublishOptions = NO_OPTIONS): Promise<readonly Published[]> {
    checkIterable('values', values)
    const options = checkedCall('topic.publishAll', given, PUBLISH_OPTIONS)
    checkFence(options.fence)
    const { topics } = this.#parts.driver
    const call = fencedCallOf(options)
    // Read all values first, so that nothing is published if the iterable throws.
    const all = Array.from(values)
    const { key = '' } = options
    return sendAll(all, {
      held: key === '' ? undefined : this.#parts.sends.hold(this.name, key),
      prepare: (value) => outgoingRecord(this.#definition, value, options, this.#codec),
      wait: (promised, what) =>
        within(promised, `${what} of '${this.name}'`, endOfCall(this.#parts, options), this.#parts),
      send: (record) => topics.publish(this.#topic, record, call),
      words: WORDS,
    })
  }

  subscribe(options: TopicSubscribeOptions = NO_OPTIONS): AsyncIterable<TopicBatch<Value>> {
    refuseUnknownOptions('topic.subscribe', options, SUBSCRIBE_OPTIONS)
    const { batch = 256, autoCommit = false, onInvalid, onSkipped, retention, ...rest } = options
    const subscribe: typeof rest & { expires?: Millis } = rest
    checkInteger('batch', batch, 1)
    checkFlag('autoCommit', autoCommit)
    checkSignal(options.signal)
    if (onInvalid !== undefined) checkFunction('onInvalid', onInvalid)
    if (onSkipped !== undefined) checkFunction('onSkipped', onSkipped)
    if (options.group !== undefined) this.#checkGroup(options.group)
    if (retention !== undefined) subscribe.expires = checkedRetention(retention, options.group)
    if (options.from !== undefined) this.#checkPosition(options.from)
    const reader = new RecordReader(this.#definition, this.#parts, options)
    const { ending } = this.#parts
    // With the Troupe's own signal, a member would cut off its drain.
    if (options.group !== undefined && options.signal === ending && !ending.aborted) delete subscribe.signal
    const read = (
      more?: { readonly draining: AbortSignal },
      stops?: StoppedPartitions,
    ): AsyncIterable<TopicBatch<Value>> =>
      mapStream(
        () => this.#subscribe({ ...subscribe, ...more, batch, onSkipped: reader.noteSkipped }, onSkipped !== undefined),
        (records) => batchOf(this.#parts, records, reader.read(records, stops), stops),
        orderlyEnd(ending),
      )
    const { group = '' } = options
    const join = (): GroupLoop<Value> =>
      new GroupLoop(this.#parts, group, (draining, stops) => read({ draining }, stops), options.signal)
    const batches = options.group === undefined ? read() : { [Symbol.asyncIterator]: join }
    const { hotReload } = this.#parts
    const name = `group ${options.group} ${this.#definition.name}` as const
    const loops = options.group === undefined || hotReload === undefined ? batches : hotReload.loops(name, batches)
    if (!autoCommit) return loops
    return { [Symbol.asyncIterator]: () => new CommittingIterator(loops[Symbol.asyncIterator](), this.#parts) }
  }

  #subscribe(options: SubscribeOptions, acceptsLoss: boolean): AsyncIterable<RecordBatch> {
    const { topics } = this.#parts.driver
    if (options.group === undefined || acceptsLoss) return topics.subscribe(this.#topic, options)
    return endingAtLoss(options.group, (onSkipped) => topics.subscribe(this.#topic, { ...options, onSkipped }))
  }

  async peek(given: TopicPeekOptions): Promise<PeekedRecords<Value>> {
    const options = checkedCall('topic.peek', given, PEEK_OPTIONS)
    const { partition, from = 0n, limit = 100, ...call } = options
    checkInteger('partition', partition, 0, this.#definition.rules.partitions - 1)
    checkOffset('from', from)
    checkInteger('limit', limit, 0)
    const { name, topicAdmin } = this.#parts.driver
    if (topicAdmin.read === undefined) {
      throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot peek at topics: use \`subscribe\``)
    }
    const records = await topicAdmin.read(this.name, { partition, from, limit: limit + 1 }, call)
    const page = records.slice(0, limit).map(({ payload, ...record }) => {
      try {
        return { ...record, value: (payload.length === 0 ? null : this.#parts.codec.decode(payload)) as Value }
      } catch (error) {
        return unreadable(record, error)
      }
    })
    // The property is not enumerable, so that the page still equals a plain array.
    return Object.defineProperty(page, 'next', { value: records[limit]?.offset })
  }

  async table(given: CallOptions<Duration> = NO_OPTIONS): Promise<TableView<Value>> {
    const options = checkedCall('topic.table', given, CALL_OPTIONS)
    return openTable(this, { name: this.#topic, ...this.#parts }, options)
  }

  async groups(given: CallOptions<Duration> = NO_OPTIONS): Promise<readonly GroupOffsets[]> {
    const options = checkedCall('topic.groups', given, CALL_OPTIONS)
    return this.#parts.driver.topicAdmin.groups(this.name, options)
  }

  async partitions(given: CallOptions<Duration> = NO_OPTIONS): Promise<readonly PartitionStatus[]> {
    const options = checkedCall('topic.partitions', given, CALL_OPTIONS)
    return this.#parts.driver.topicAdmin.partitions(this.#topic, options)
  }

  async reset(group: string, to: Position, given: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    const options = checkedCall('topic.reset', given, CALL_OPTIONS)
    this.#checkGroup(group)
    this.#checkPosition(to)
    const { topicAdmin } = this.#parts.driver
    if (typeof to !== 'object' || !('offsets' in to) || to.offsets.size === this.#definition.rules.partitions)
      return topicAdmin.reset(this.#topic, group, to, options)
    // Drivers move a partition without an offset to its oldest record, so name the present offsets of the others.
    const promised = { promised: topicAdmin.groups(this.name, options), what: `the offsets of the group '${group}'` }
    return afterwards(promised, options, this.#parts, (groups, left) => {
      const present = groups.find((each) => each.group === group)?.partitions ?? []
      const kept = present.map(({ partition, committed }) => [partition, committed] as const)
      return topicAdmin.reset(this.#topic, group, { offsets: new Map([...kept, ...to.offsets]) }, left)
    })
  }

  async deleteGroup(group: string, given: DeleteGroupOptions = NO_OPTIONS): Promise<boolean> {
    const options = checkedCall('topic.deleteGroup', given, DELETE_GROUP_OPTIONS)
    this.#checkGroup(group)
    const { force = false, ...call } = options
    checkFlag('force', force)
    const { name, topicAdmin } = this.#parts.driver
    if (topicAdmin.deleteGroup !== undefined) return topicAdmin.deleteGroup(this.name, group, { ...call, force })
    throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot delete consumer groups: use Troupe's own engine`)
  }

  async purge(given: CallOptions<Duration> & { readonly key: string }): Promise<number> {
    const { key, ...options } = checkedCall('topic.purge', given, PURGE_OPTIONS)
    if (!key) throw badArgument('key', 'a key', key, { remedy: 'call `delete` to delete all records' })
    checkBound('key', key)
    const { driver } = this.#parts
    // The stored number of partitions counts. With another one, the call would search the wrong partition.
    const topic = (await driver.topicAdmin.topics(options)).find(({ name }) => name === this.name) ?? this.#topic
    const partition = partitionOf(key, topic.rules.partitions)
    return purgeUncopied(this.#parts, { topic, partition, isMeant: (record) => record.key === key }, options)
  }

  async delete(given: CallOptions<Duration> = NO_OPTIONS): Promise<void> {
    const options = checkedCall('topic.delete', given, CALL_OPTIONS)
    return this.#parts.driver.topicAdmin.delete(this.name, options)
  }

  #checkGroup(group: string): void {
    checkBound('group', group)
    if (group === '' || group.includes('/')) {
      throw badArgument('group', "a string of at least 1 character, without '/'", group)
    }
    checkBound('the names of topic and group together', `${this.name}/${group}`)
  }

  #checkPosition(position: Position): void {
    if (position === 'earliest' || position === 'latest') return
    if (typeof position === 'object' && position !== null) {
      if ('time' in position) {
        checkDate('time', position.time)
        return
      }
      if (position.offsets instanceof Map) {
        checkOffsets(this.name, position.offsets, this.#definition.rules.partitions)
        return
      }
    }
    throw badArgument(
      'the position',
      `'earliest', 'latest', { time } or { offsets } with a Map from partitions to bigints`,
      position,
    )
  }
}

function checkOffsets(topic: string, offsets: ReadonlyMap<number, bigint>, partitions: number): void {
  for (const [partition, offset] of offsets) {
    checkInteger(`a partition of '${topic}'`, partition, 0, partitions - 1)
    checkOffset(`the offset of partition ${partition}`, offset)
  }
}

function checkOffset(name: string, offset: bigint): void {
  if (typeof offset === 'bigint' && offset >= 0n && offset <= Number.MAX_SAFE_INTEGER) return
  throw badArgument(name, 'a bigint from 0n to 2n ** 53n - 1n', offset)
}

function checkedRetention(retention: Duration, group: string | undefined): Millis {
  if (group === undefined) throw invalidArgument('`retention` applies to a group only: add `group`')
  return explicit('expires', checkedDuration('retention', retention, 1, Number.POSITIVE_INFINITY))
}

function batchOf<Value>(
  parts: MessageParts,
  batch: RecordBatch,
  records: readonly TopicRecord<Value>[] | Promise<readonly TopicRecord<Value>[]>,
  stops: StoppedPartitions | undefined,
): TopicBatch<Value> | Promise<TopicBatch<Value>> {
  if (records instanceof Promise) return records.then((late) => batchOf(parts, batch, late, stops))
  const read = stops?.cut(batch) ?? batch
  const { topic, partition } = batch
  return {
    topic,
    partition,
    records,
    // Read the lag only when it is asked for, because some engines refuse to tell it.
    get lag() {
      return batch.lag
    },
    // Read the signal each time, because the driver's getter checks the clock: after a pause of the process no timer
    // has fired yet.
    get signal() {
      return batch.lost
    },
    commit: publicCall(async (given = NO_OPTIONS) => {
      const options = checkedCall('batch.commit', given, CALL_OPTIONS)
      return options.timeout === undefined ? commitThroughOutages(parts, read, options) : read.commit(options)
    }),
  }
}

/** Implements `autoCommit`: when the loop asks for the next batch, it commits the previous one. */
class CommittingIterator<Value> implements AsyncIterator<TopicBatch<Value>> {
  readonly #batches: AsyncIterator<TopicBatch<Value>>
  readonly #parts: MessageParts
  #given: TopicBatch<Value> | undefined

  constructor(batches: AsyncIterator<TopicBatch<Value>>, parts: MessageParts) {
    this.#batches = batches
    this.#parts = parts
  }

  async next(): Promise<IteratorResult<TopicBatch<Value>>> {
    const done = this.#given
    this.#given = undefined
    if (done !== undefined) await this.#commit(done)
    const result = await this.#batches.next()
    if (result.done !== true) this.#given = result.value
    return result
  }

  /**
   * Commits a batch, also through outages. If another member has taken over the partition, that member reads the batch
   * again.
   */
  async #commit(batch: TopicBatch<Value>): Promise<void> {
    try {
      await settleReliably(this.#parts, { lost: batch.signal }, () => batch.commit())
    } catch (error) {
      // When the Troupe has ended, the subscription itself reports it.
      if (this.#parts.ending.aborted || isTroupeError(error, 'FENCED', 'LEASE_LOST', 'CLOSED')) return
      await this.return()
      throw error
    }
  }

  async return(): Promise<IteratorResult<TopicBatch<Value>>> {
    await this.#batches.return?.()
    return { done: true, value: undefined }
  }
}

const PATTERN_OPTIONS: ReadonlySet<string> = new Set(['signal', 'from', 'batch', 'onSkipped'])

/** Subscribes to all topics whose names match a pattern. */
export function subscribePattern(
  parts: MessageParts,
  pattern: string,
  options: PatternSubscribeOptions,
): AsyncIterable<TopicBatch<unknown>> {
  refuseUnknownOptions('troupe.subscribe', options, PATTERN_OPTIONS)
  const { from } = options
  if (typeof from === 'object' && from !== null && 'offsets' in from) {
    throw badArgument('from', "'earliest', 'latest' or { time } for a pattern", from, {
      remedy: 'offsets belong to one topic',
    })
  }
  return new TopicHandle(topicPattern(pattern), parts).subscribe(options)
}
