/** Names what holds the disk because no `retention` deletes it: groups that are a week behind, and old dead letters. */

import { askEach } from '../../../api/runtime/engine-measures.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { CallOptions, NamedQueueStats, NamedTopic } from '../../../contract/contract.ts'
import { OMITTED } from '../../../contract/convention/retention.ts'
import { recordsBehind } from '../../../contract/convention/topic.ts'
import { definitionOf, queueNamed } from '../../operation/dataset.ts'
import { counted, type Found } from './problems.ts'

type Asked = Pick<Troupe, 'cluster' | 'queue' | 'topic'>

export async function findHeld(troupe: Asked, now: number, call: CallOptions): Promise<readonly Found[]> {
  const { cluster } = troupe
  const [topics, queues] = await Promise.all([
    cluster.topics(call).catch(() => []),
    cluster.queueStats(call).catch(() => []),
  ])
  const found = await Promise.all([
    askEach(
      topics.filter(({ rules }) => rules.keepMs === OMITTED.keepMs),
      (topic) => slowGroups(troupe, topic, call),
    ),
    askEach(
      queues.filter(({ dead }) => dead > 0),
      (queue) => oldLetters(troupe, queue, now, call),
    ),
  ])
  return found.flatMap(({ items }) => items).map((message) => ({ code: 'DISK_HELD', severity: 'warning', message }))
}

async function slowGroups(troupe: Asked, topic: NamedTopic, call: CallOptions): Promise<readonly string[]> {
  const groups = await troupe.topic(definitionOf(topic)).groups(call)
  return groups.flatMap(({ group, partitions }) => {
    if (partitions.every(({ lagMs }) => lagMs <= OMITTED.keepMs)) return []
    const records = partitions.reduce((sum, partition) => sum + recordsBehind(partition), 0)
    return `the topic '${topic.name}' keeps ${records} records for the group '${group}', which is more than a week behind. Start a subscriber, or run \`troupe topic delete-group ${topic.name} ${group}\`.`
  })
}

async function oldLetters(
  troupe: Asked,
  { name, dead }: NamedQueueStats,
  now: number,
  call: CallOptions,
): Promise<readonly string[]> {
  for await (const { diedAt = now } of troupe.queue(queueNamed(name)).deadLetters({ ...call, limit: 100 }))
    if (now - diedAt > OMITTED.deadKeepMs)
      return [
        `the queue '${name}' keeps ${counted(dead, 'dead letter')}, some for more than 14 days. Look at them with \`troupe queue peek ${name} --state dead\`, then redrive or purge them.`,
      ]
  return []
}
