/** Defines requests about brokers and topics. */

import { ConfigResourceTypes } from '@platformatic/kafka'
import {
  createTopicsV3,
  deleteTopicsV3,
  describeConfigsV3,
  describeLogDirsV2,
  metadataV7,
  metadataV10,
} from '@platformatic/kafka/apis'
import { malformed } from '../../../base/binary/bytes.ts'
import { byPlace, byTopic, type Call, callOf, type Place } from './call.ts'
import type { Address } from './connection.ts'
import { accept, KafkaRefusal } from './refusal.ts'

export interface BrokerMetadata extends Address {
  readonly id: number
}

export interface PartitionMetadata {
  readonly partition: number
  /** The id of the broker that leads the partition; -1 if none does. */
  readonly leader: number
  readonly replicas: readonly number[]
}

export interface TopicMetadata {
  readonly name: string
  /** The code of the error for this topic; 0 for none. */
  readonly error: number
  readonly isInternal: boolean
  /** The partitions of the topic, in the order of their numbers. */
  readonly partitions: readonly PartitionMetadata[]
}

export interface ClusterMetadata {
  readonly cluster: string
  readonly controller: number
  readonly brokers: readonly BrokerMetadata[]
  readonly topics: readonly TopicMetadata[]
}

/** The broker must not create missing topics: it does not know their number of partitions. */
const CREATES_TOPICS = false

function clusterIn({ brokers, clusterId, controllerId, topics }: metadataV7.MetadataResponse): ClusterMetadata {
  return {
    cluster: clusterId ?? '',
    controller: controllerId,
    brokers: brokers.map(({ nodeId, host, port }) => ({ id: nodeId, host, port })),
    topics: topics.map(({ errorCode, name, isInternal, partitions }) => ({
      error: errorCode,
      name: name ?? '',
      isInternal,
      partitions: partitions.map(partitionIn).sort((a, b) => a.partition - b.partition),
    })),
  }
}

function partitionIn(given: metadataV7.MetadataResponsePartition): PartitionMetadata {
  const { partitionIndex, leaderId, replicaNodes } = given
  return { partition: partitionIndex, leader: leaderId, replicas: replicaNodes }
}

/**
 * Asks for the partitions of topics and their leaders. Redpanda 24 lacks version 9 of the request.
 *
 * @param topics undefined for all
 */
export function describeTopics(topics: readonly string[] | undefined): Call<ClusterMetadata> {
  return callOf(metadataV7.api, [topics === undefined ? null : [...topics], CREATES_TOPICS, false], clusterIn)
}

/**
 * Asks for the id of a topic, which differs from the ids of earlier topics with this name. The answer is undefined if
 * the broker does not know the topic. A broker without ids, such as Kafka before 2.8, answers with an empty text.
 */
export function identifyTopic(name: string): Call<string | undefined> {
  return {
    ...callOf(metadataV10.api, [[name], CREATES_TOPICS, false, false], ({ topics: [one] }) =>
      one?.errorCode === 0 ? one.topicId : undefined,
    ),
    older: callOf(metadataV7.api, [[name], CREATES_TOPICS, false], ({ topics: [one] }) =>
      one?.errorCode === 0 ? '' : undefined,
    ),
  }
}

export interface NewTopic {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly settings: Readonly<Record<string, string>>
}

const ADMIN_MS = 5000

export function createTopic({ name, partitions, replicas, settings }: NewTopic): Call<void> {
  const configs = Object.entries(settings).map(([setting, value]) => ({ name: setting, value }))
  const topic = { name, numPartitions: partitions, replicationFactor: replicas, assignments: [], configs }
  return callOf(createTopicsV3.api, [[topic], ADMIN_MS, false], ({ topics }) => acceptOne(topics), ADMIN_MS)
}

export function deleteTopic(name: string): Call<void> {
  return callOf(deleteTopicsV3.api, [[{ name }], ADMIN_MS], ({ responses }) => acceptOne(responses), ADMIN_MS)
}

function acceptOne([result]: readonly Pick<
  createTopicsV3.CreateTopicsResponseTopic,
  'errorCode' | 'errorMessage'
>[]): void {
  if (result === undefined) throw malformed('an answer of Kafka lacks the topic of its request')
  accept(result.errorCode, result.errorMessage)
}

/** Names topics or brokers whose settings are wanted, and the wanted settings. */
export interface SettingsOf {
  readonly kind: 'topic' | 'broker'
  readonly names: readonly string[]
  readonly settings: readonly string[]
}

/** The values of settings by their names, or the reason why the broker does not tell them. */
export type FoundSettings = ReadonlyMap<string, string> | KafkaRefusal

/** Returns the settings by the name of their topic or broker. Leaves out the topics that the broker does not know. */
export function readSettings(asked: SettingsOf): Call<ReadonlyMap<string, FoundSettings>> {
  const resourceType = asked.kind === 'topic' ? ConfigResourceTypes.TOPIC : ConfigResourceTypes.BROKER
  const configurationKeys = [...asked.settings]
  const resources = asked.names.map((resourceName) => ({ resourceType, resourceName, configurationKeys }))
  return callOf(describeConfigsV3.api, [resources, false, false], ({ results }) => {
    const found = new Map<string, FoundSettings>()
    for (const { errorCode, errorMessage, resourceName, configs } of results) {
      const refusal = errorCode === 0 ? undefined : new KafkaRefusal(errorCode, errorMessage)
      if (refusal?.code === 'UNKNOWN_TOPIC_OR_PARTITION') continue
      if (refusal?.isPassing === true && asked.kind === 'topic') throw refusal
      const values = configs.flatMap(({ name, value }) => (typeof value === 'string' ? [[name, value] as const] : []))
      found.set(resourceName, refusal ?? new Map(values))
    }
    return found
  })
}

const CLUSTER_AUTHORIZATION_FAILED = 31

/** Returns how many bytes a broker stores of each partition. */
export function readSizes(places: readonly Place[]): Call<readonly (Place & { readonly bytes: number })[]> {
  return callOf(describeLogDirsV2.api, [byTopic(places, ({ partition }) => partition)], ({ results }) => {
    // This version has no error code for a user without the right, who gets no directory instead.
    if (results.length === 0) throw new KafkaRefusal(CLUSTER_AUTHORIZATION_FAILED)
    return results.flatMap(({ errorCode, topics }) => {
      accept(errorCode)
      return byPlace(topics, (place, { partitionSize, isFutureKey }) => ({
        ...place,
        bytes: isFutureKey ? 0 : Number(partitionSize),
      }))
    })
  })
}
