/** Provides the administration of topics and consumer groups in Kafka. */

import type { Millis, WallMillis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type {
  CallOptions,
  GroupOffsets,
  NamedTopic,
  PartitionStatus,
  Position,
  ReadRecord,
  RecordRange,
  TopicAdmin,
} from '../../contract/contract.ts'
import { checkUnused, groupInUse, otherPartitions } from '../../contract/errors.ts'
import { REAL_TIME } from '../shared/time.ts'
import { byLeader, type KafkaCluster } from './cluster.ts'
import { kafkaGroup, kafkaTopic, ownGroup, ownTopic } from './names.ts'
import { findPosition, offsetOf } from './position.ts'
import type { Place } from './protocol/call.ts'
import {
  commitOffsets,
  committedOffsets,
  deleteGroup,
  describeGroup,
  leaveGroup,
  listGroups,
  nobodyIn,
} from './protocol/group-calls.ts'
import { type DecodedBatches, type FetchedRecord, readBatches } from './protocol/record-batch.ts'
import { fetchRecords, type ReadPlace } from './protocol/record-calls.ts'
import { isRefusal, KafkaRefusal } from './protocol/refusal.ts'
import { deleteTopic, identifyTopic, readSizes, type TopicMetadata } from './protocol/topic-calls.ts'
import { RULE_SETTINGS, rulesOf, topicSettings } from './settings.ts'
import type { ReadingParts } from './subscription.ts'
import { isReadable, placesIn, placesOf } from './topic-source.ts'

const READ_BYTES: number = 1024 * 1024
/** How long a deletion waits at most until all brokers know of it. */
const SPREAD_MS: Millis = 5000
const PAUSE_MS: Millis = 20
const NO_SIZES =
  'Kafka does not tell the sizes of partitions, so the driver shows 0 bytes: give the user the right Describe for the cluster, if its provider offers that'

export class KafkaTopicAdmin implements TopicAdmin {
  readonly #parts: ReadingParts
  readonly #cluster: KafkaCluster
  readonly #deleted: (topic: string) => void

  /** @param deleted called with the name of each topic that was deleted */
  constructor(parts: ReadingParts, deleted: (topic: string) => void) {
    this.#parts = parts
    this.#cluster = parts.cluster
    this.#deleted = deleted
  }

  topics(options: CallOptions): Promise<readonly NamedTopic[]> {
    return this.#cluster.run(options, 'list the topics', async (signal) => {
      const { topics } = await this.#cluster.describe(undefined, signal)
      const found = topics.filter(isReadable)
      const names = found.map(({ name }) => name)
      const asked = { names, settings: RULE_SETTINGS }
      const settings = names.length === 0 ? undefined : await topicSettings(this.#cluster, asked, signal)
      return found
        .filter(({ name }) => settings?.has(name) === true)
        .map(({ name, partitions }) => ({
          name: ownTopic(name),
          rules: rulesOf(partitions.length, settings?.get(name) ?? new Map()),
        }))
        .sort((a, b) => (a.name < b.name ? -1 : 1))
    })
  }

  partitions({ name, rules }: NamedTopic, options: CallOptions): Promise<readonly PartitionStatus[]> {
    return this.#cluster.run(options, `describe topic '${name}'`, async (signal) => {
      const topic = await this.#find(name, signal)
      if (topic === undefined)
        return Array.from({ length: rules.partitions }, (_, partition) => emptyPartition(partition))
      const places = placesIn(topic)
      if (places.length !== rules.partitions) throw otherPartitions(name, places.length)
      const [firsts, ends, sizes] = await Promise.all([
        findPosition(this.#cluster, places, 'earliest', signal),
        findPosition(this.#cluster, places, 'latest', signal),
        this.#sizes(places, signal),
      ])
      const statuses = places.map(async (place) => {
        const [first, end] = [offsetOf(firsts, place), offsetOf(ends, place)]
        const newest = end > first ? await this.#timeAt({ ...place, offset: end - 1n }, signal) : undefined
        const bytes = sizes.get(place.partition) ?? 0
        return { partition: place.partition, first, end, records: Number(end - first), bytes, newest }
      })
      return Promise.all(statuses)
    })
  }

  groups(name: string, options: CallOptions): Promise<readonly GroupOffsets[]> {
    return this.#cluster.run(options, `list the groups of topic '${name}'`, async (signal) => {
      const topic = await this.#find(name, signal)
      if (topic === undefined) return []
      const places = placesIn(topic)
      const ends = await findPosition(this.#cluster, places, 'latest', signal)
      const names = await this.#groupsOf(topic.name, signal)
      const found = await Promise.all(names.map((group) => this.#group(group, ends, signal)))
      return found.flatMap((group) => group ?? [])
    })
  }

  read(name: string, { partition, from, limit }: RecordRange, options: CallOptions): Promise<readonly ReadRecord[]> {
    return this.#cluster.run(options, `read topic '${name}'`, async (signal) => {
      const topic = await this.#find(name, signal)
      if (topic?.partitions[partition] === undefined) return []
      const place = { topic: topic.name, partition }
      const [[first], [last]] = await Promise.all([
        findPosition(this.#cluster, [place], 'earliest', signal),
        findPosition(this.#cluster, [place], 'latest', signal),
      ])
      const end = last?.offset ?? 0n
      const found: FetchedRecord[] = []
      let next = from > (first?.offset ?? 0n) ? from : (first?.offset ?? 0n)
      while (next < end && found.length < limit) {
        const part = await this.#fetch({ ...place, offset: next }, signal)
        found.push(...part.records)
        next = part.end ?? end
      }
      return found.slice(0, limit).map((record) => this.#parts.format.fromKafka(record, name, partition))
    })
  }

  reset({ name, rules }: NamedTopic, group: string, to: Position, options: CallOptions): Promise<void> {
    return this.#cluster.run(options, `reset group '${group}'`, async (signal) => {
      const topic = kafkaTopic(name)
      const id = kafkaGroup(topic, group)
      const offsets = await findPosition(
        this.#cluster,
        placesOf({ name: topic, partitions: rules.partitions }),
        to,
        signal,
      )
      const members = await this.#cluster.ask({ group: id }, describeGroup(id), signal)
      if (members.length > 0) throw groupInUse(name, group, members.length)
      await this.#cluster.ask({ group: id }, commitOffsets(nobodyIn(id), offsets), signal)
    })
  }

  deleteGroup(
    name: string,
    group: string,
    { force, ...options }: CallOptions & { readonly force: boolean },
  ): Promise<boolean> {
    return this.#cluster.run(options, `delete group '${group}'`, async (signal) => {
      const id = kafkaGroup(kafkaTopic(name), group)
      for (;;) {
        const members = await this.#cluster.ask({ group: id }, describeGroup(id), signal)
        if (members.length > 0 && !force) throw groupInUse(name, group, members.length)
        // Remove all members. One that joins again meanwhile is removed in the next round.
        for (const { member } of members) {
          await this.#cluster.ask({ group: id }, leaveGroup({ group: id, member }), signal).catch(ignoreUnknown)
        }
        try {
          await this.#cluster.ask({ group: id }, deleteGroup(id), signal)
          return true
        } catch (error) {
          if (isRefusal(error, 'GROUP_ID_NOT_FOUND')) return members.length > 0
          if (!force || !isRefusal(error, 'NON_EMPTY_GROUP')) throw error
        }
      }
    })
  }

  delete(name: string, options: CallOptions): Promise<void> {
    return this.#cluster.run(options, `delete topic '${name}'`, async (signal) => {
      const topic = kafkaTopic(name)
      // The answer names the brokers, which the next steps ask.
      await this.#cluster.describe([], signal)
      const topicId = await this.#cluster.ask('any', identifyTopic(topic), signal)
      const groups = await this.#groupsOf(topic, signal)
      const members = await Promise.all(groups.map((id) => this.#cluster.ask({ group: id }, describeGroup(id), signal)))
      checkUnused(`topic '${name}'`, { members: members.flat().length })
      for (const id of groups) await this.#cluster.ask({ group: id }, deleteGroup(id), signal).catch(ignoreUnknown)
      await this.#cluster.ask('controller', deleteTopic(topic), signal).catch((error: unknown) => {
        if (!isRefusal(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
      })
      if (topicId !== undefined) await this.#untilGone(topic, topicId, signal)
      this.#deleted(name)
    })
  }

  /**
   * Waits until no broker has a deleted topic any more. The controller confirms a deletion before the brokers know of
   * it. Until then, they return the old records, and acknowledge new ones that the deletion then removes.
   */
  async #untilGone(topic: string, id: string, signal: AbortSignal): Promise<void> {
    const waits = Array.from(this.#cluster.brokers.values(), (broker) =>
      this.#cluster.run({ signal, timeout: SPREAD_MS }, `forget topic '${topic}'`, async (ending) => {
        while ((await this.#cluster.ask(broker, identifyTopic(topic), ending)) === id)
          await pauseUnlessAborted(REAL_TIME, PAUSE_MS, ending)
      }),
    )
    // Ignore failures, because the topic is deleted even if a broker is down or cut off.
    await Promise.allSettled(waits)
  }

  async #find(name: string, signal: AbortSignal): Promise<TopicMetadata | undefined> {
    const { topics } = await this.#cluster.describe([kafkaTopic(name)], signal)
    const [topic] = topics
    if (topic === undefined || topic.error === 0) return topic
    const refusal = new KafkaRefusal(topic.error)
    if (refusal.code === 'UNKNOWN_TOPIC_OR_PARTITION') return undefined
    throw refusal
  }

  /** Returns the ids of the groups that this driver has made for a topic. */
  async #groupsOf(topic: string, signal: AbortSignal): Promise<readonly string[]> {
    const brokers = [...this.#cluster.brokers.values()]
    const lists = await Promise.all(brokers.map((broker) => this.#cluster.ask(broker, listGroups(), signal)))
    const own = lists.flat().filter((id) => ownGroup(topic, id) !== undefined)
    return [...new Set(own)].sort()
  }

  /** Describes a group. Undefined for a group that has neither members nor offsets. */
  async #group(id: string, ends: readonly ReadPlace[], signal: AbortSignal): Promise<GroupOffsets | undefined> {
    const topic = ends[0]?.topic ?? ''
    const [members, offsets, firsts] = await Promise.all([
      this.#cluster.ask({ group: id }, describeGroup(id), signal),
      this.#cluster.ask({ group: id }, committedOffsets(id, ends), signal),
      findPosition(this.#cluster, ends, 'earliest', signal),
    ])
    if (members.length === 0 && offsets.every(({ offset }) => offset < 0n)) return undefined
    const partitions = ends.map(async ({ partition, offset: end }) => {
      const place = { topic, partition }
      const known = offsetOf(offsets, place)
      const committed = known < 0n ? offsetOf(firsts, place) : known
      const oldest = committed < end ? await this.#timeAt({ ...place, offset: committed }, signal) : undefined
      return { partition, committed, end, lagMs: oldest === undefined ? 0 : Math.max(0, Date.now() - oldest) }
    })
    return {
      group: ownGroup(topic, id) ?? id,
      members: members.map(({ member, places }) => ({ member, partitions: places.map(({ partition }) => partition) })),
      partitions: await Promise.all(partitions),
    }
  }

  /** Returns the time of the first record from this offset on. */
  async #timeAt(place: ReadPlace, signal: AbortSignal): Promise<WallMillis | undefined> {
    const { records } = await this.#fetch(place, signal)
    return records[0]?.time
  }

  async #fetch(place: ReadPlace, signal: AbortSignal): Promise<DecodedBatches> {
    const options = { waitMs: 0, bytes: READ_BYTES, partitionBytes: READ_BYTES }
    const [fetched] = await this.#cluster.askLeaders([place], (led) => fetchRecords(led, options), signal)
    if (fetched === undefined || fetched.error !== 0) throw new KafkaRefusal(fetched?.error ?? -1)
    return readBatches(fetched, place.offset)
  }

  async #sizes(places: readonly Place[], signal: AbortSignal): Promise<ReadonlyMap<number, number>> {
    const leaders = byLeader(this.#cluster, places, (place) => place)
    const sizes = await Promise.all(
      Array.from(leaders, async ([leader, led]) => (leader ? this.#cluster.ask(leader, readSizes(led), signal) : [])),
    ).catch((error: unknown) => {
      if (!isRefusal(error, 'UNSUPPORTED_VERSION', 'CLUSTER_AUTHORIZATION_FAILED')) throw error
      this.#cluster.warnOfLack('sizes', NO_SIZES)
      return []
    })
    return new Map(sizes.flat().map(({ partition, bytes }) => [partition, bytes]))
  }
}

function emptyPartition(partition: number): PartitionStatus {
  return { partition, first: 0n, end: 0n, records: 0, bytes: 0, newest: undefined }
}

function ignoreUnknown(error: unknown): void {
  if (!isRefusal(error, 'GROUP_ID_NOT_FOUND', 'UNKNOWN_MEMBER_ID')) throw error
}
