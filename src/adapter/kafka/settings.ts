/**
 * Translates the rules of a topic into Kafka's settings, and back. Refuses settings with which Kafka can lose
 * acknowledged records while only one broker fails.
 */

import { TroupeError } from '../../base/error.ts'
import type { TopicRules } from '../../contract/contract.ts'
import { warn } from '../shared/warning.ts'
import type { KafkaCluster } from './cluster.ts'
import { isRefusal, KafkaRefusal } from './protocol/refusal.ts'
import { type FoundSettings, readSettings, type SettingsOf } from './protocol/topic-calls.ts'

/** The least limit of a batch: it has room for a value of 1 MiB with its key and headers. */
export const BATCH_BYTES = 1_200_000

/** Returns Kafka's settings for a new topic with these rules. */
export function settingsOf({ keepMs, keepBytes, compact }: TopicRules): Readonly<Record<string, string>> {
  const limit = (value: number): string => (value === Number.POSITIVE_INFINITY ? '-1' : `${Math.ceil(value)}`)
  const isLimited = keepMs !== Number.POSITIVE_INFINITY || keepBytes !== Number.POSITIVE_INFINITY
  return {
    'max.message.bytes': `${BATCH_BYTES}`,
    'retention.ms': limit(keepMs),
    'retention.bytes': limit(keepBytes),
    'cleanup.policy': compact ? (isLimited ? 'compact,delete' : 'compact') : 'delete',
  }
}

/** The names of the settings that `rulesOf` needs. */
export const RULE_SETTINGS = ['retention.ms', 'retention.bytes', 'cleanup.policy'] as const

export function rulesOf(partitions: number, settings: ReadonlyMap<string, string>): TopicRules {
  const policy = settings.get('cleanup.policy') ?? 'delete'
  const limit = (name: string): number => {
    const value = Number(settings.get(name) ?? -1)
    return value < 0 || policy === 'compact' ? Number.POSITIVE_INFINITY : value
  }
  return {
    partitions,
    keepMs: limit('retention.ms'),
    keepBytes: limit('retention.bytes'),
    keepCount: Number.POSITIVE_INFINITY,
    compact: policy.includes('compact'),
  }
}

/** Warns if the settings of a queue's topic let Kafka delete messages that wait. */
export function warnOfDeletion(topic: string, settings: ReadonlyMap<string, string>): void {
  const { keepMs, keepBytes, compact } = rulesOf(1, settings)
  if (!compact && !Number.isFinite(Math.min(keepMs, keepBytes))) return
  const message = `Kafka may delete messages of '${topic}' that no worker has handled: give this topic \`retention.ms=-1\`, \`retention.bytes=-1\` and \`cleanup.policy=delete\``
  warn('TROUPE_KAFKA', message)
}

/** The number of copies that topics have. */
export interface Replication {
  /** How many copies each partition of a new topic has. Default: 3, or the number of brokers if that is less. */
  readonly replicas?: number | undefined
  /** The least `min.insync.replicas` that the driver accepts for topics with several copies. */
  readonly minInSyncReplicas: number
}

const SETTINGS = ['default.replication.factor', 'min.insync.replicas'] as const

/** Rejects unless a broker answers, and its defaults for new topics keep acknowledged records. */
export async function checkBrokers(
  cluster: KafkaCluster,
  replication: Replication,
  signal: AbortSignal,
): Promise<void> {
  const { brokers } = await cluster.describe([], signal)
  const [broker] = brokers
  if (broker === undefined) return
  if (brokers.length === 1) warnOfOneBroker()
  const asked = { kind: 'broker', names: [`${broker.id}`], settings: SETTINGS } as const
  const settings = (await cluster.ask(broker, readSettings(asked), signal).catch(refusalFor(asked))).get(`${broker.id}`)
  // Go on if the broker does not tell its defaults: the check of each topic is enough.
  if (settings === undefined || settings instanceof KafkaRefusal) return
  const [replicas, inSync] = SETTINGS.map((name) => settings.get(name))
  if (Number(replicas) > 1 && inSync !== undefined) checkInSync('by default, a topic', Number(inSync), replication)
}

/**
 * Returns the settings of topics. For a topic whose settings Kafka does not tell, it warns, and returns `undefined`:
 * the usual rights of producers and consumers do not include them. It leaves out topics that the broker does not know.
 */
export async function topicSettings(
  cluster: KafkaCluster,
  wanted: Omit<SettingsOf, 'kind'>,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, ReadonlyMap<string, string> | undefined>> {
  const asked = { ...wanted, kind: 'topic' } as const
  const found = await cluster.ask('any', readSettings(asked), signal).catch(refusalFor(asked))
  const known = new Map<string, ReadonlyMap<string, string> | undefined>()
  for (const [topic, settings] of found) {
    known.set(topic, settings instanceof KafkaRefusal ? undefined : settings)
    if (!(settings instanceof KafkaRefusal)) continue
    const message = `Kafka does not tell the settings of topic '${topic}' (${settings.message}), so the driver cannot check its \`min.insync.replicas\` and retention, and lists it without limits: give the user the right DescribeConfigs for topics`
    cluster.warnOfLack('settings', message)
  }
  return known
}

/** Takes the refusal of a whole request for the answer about each topic or broker. */
function refusalFor({ names }: SettingsOf): (error: unknown) => ReadonlyMap<string, FoundSettings> {
  return (error) => {
    if (!isRefusal(error) || error.isPassing) throw error
    return new Map(names.map((name) => [name, error]))
  }
}

function warnOfOneBroker(): void {
  const message =
    'Kafka has a single broker: acknowledged records do not survive the loss of its disk, nor a power failure in topics without `flush.messages=1`. Run three brokers to keep them.'
  warn('TROUPE_KAFKA', message)
}

/**
 * Refuses a `min.insync.replicas` with which acknowledged records can be lost.
 *
 * @param what has several replicas, such as "topic 'orders'"
 */
export function checkInSync(what: string, inSync: number, { minInSyncReplicas }: Replication): void {
  if (inSync >= minInSyncReplicas) return
  throw new TroupeError(
    'UNSUPPORTED',
    `${what} of this Kafka has several replicas and \`min.insync.replicas=${inSync}\`, so acknowledged records can be lost with a broker: set it to ${minInSyncReplicas} in Kafka, or accept the loss with the option \`minInSyncReplicas: ${inSync}\``,
    { details: { setting: 'min.insync.replicas', value: inSync } },
  )
}
