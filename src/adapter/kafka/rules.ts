/** Translates the rules of a topic into Kafka's settings, and back. */

import type { TopicRules } from '../../contract/contract.ts'
import { warn } from '../shared/warning.ts'

/** The least limit of a batch: it has room for a value of 1 MiB with its key and headers. */
const BATCH_BYTES = 1_200_000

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
