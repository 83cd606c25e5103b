/** Finds and creates the streams of topics: each topic has a stream, with a subject for each partition. */

import { TroupeError } from '../../base/error.ts'
import type { NamedTopic, TopicRules } from '../../contract/contract.ts'
import { keptRules } from '../../contract/convention/retention.ts'
import { otherPartitions } from '../../contract/errors.ts'
import { warnOfChanges } from '../shared/warning.ts'
import { NatsCatalog } from './catalog.ts'
import type { Deadline } from './client.ts'
import type { TopicNames } from './names.ts'
import { ageOf, describedIn, describedRules, type Streams } from './streams.ts'

/** A topic whose stream exists. */
export interface TopicStream extends TopicNames {
  readonly name: string
  readonly partitions: number
}

export type TopicCatalog = NatsCatalog<NamedTopic, TopicStream>

export function topicCatalog(streams: Streams): TopicCatalog {
  return new NatsCatalog(streams.api.client, (topic, deadline) => prepareTopic(streams, topic, deadline))
}

async function prepareTopic(
  streams: Streams,
  { name, rules: given }: NamedTopic,
  deadline: Deadline,
): Promise<TopicStream> {
  const names = streams.names.topic(name)
  const wanted = {
    name: names.stream,
    description: JSON.stringify({ topic: name, rules: keptRules(given) }),
    subjects: [`${names.subject}.*`],
    retention: 'limits',
    ...limitsOf(given, streams.maxBytes),
  } as const
  const { config } = await streams.ensure(wanted, { kind: 'topic', name }, deadline)
  const rules = keptRules(given, describedRules(config, {}))
  const description = JSON.stringify({ topic: name, rules })
  const { partitions } = describedRules(config, rules)
  if (partitions !== rules.partitions) throw otherPartitions(name, partitions)
  if (config.description !== description) {
    const limits = limitsOf(rules, raisedLimit(config.max_bytes, streams.maxBytes))
    await streams.update({ ...config, ...limits, description }, deadline)
    warnOfChanges(`topic '${name}'`, describedIn(config).rules && describedRules(config, {}), rules)
  }
  return { ...names, name, partitions }
}

/** Returns the `maxBytes` of a stream that exists. It is never lower than its limit, or NATS would delete records. */
function raisedLimit(present: number | undefined, maxBytes: number | undefined): number | undefined {
  return maxBytes === undefined || present === undefined || present < 0 ? undefined : Math.max(present, maxBytes)
}

/** Only the retention may delete records: at `maxBytes`, a stream refuses new ones. */
function limitsOf({ partitions, keepMs, keepBytes, keepCount }: TopicRules, maxBytes: number | undefined) {
  if (keepBytes !== Number.POSITIVE_INFINITY && partitions > 1) {
    throw new TroupeError(
      'UNSUPPORTED',
      'JetStream cannot limit the bytes of each partition: define the topic with one partition, or use `retention` or `maxRecords` instead of `maxBytes`',
    )
  }
  return {
    ...ageOf(keepMs),
    max_bytes: Number.isFinite(keepBytes) ? keepBytes : (maxBytes ?? -1),
    discard: Number.isFinite(keepBytes) || maxBytes === undefined ? 'old' : 'new',
    max_msgs_per_subject: Number.isFinite(keepCount) ? keepCount : -1,
  } as const
}
