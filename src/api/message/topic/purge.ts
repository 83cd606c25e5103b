/** Deletes single records of a topic. The application finds them, because only it can decode values. */

import { type Outcome, TroupeError } from '../../../base/error.ts'
import { inSteps } from '../../../call/steps.ts'
import type { CallOptions, MigrationMark, NamedTopic, ReadRecord } from '../../../contract/contract.ts'
import { ALL_NAMESPACES, Namespace } from '../../../contract/convention/namespace.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import type { MessageParts } from '../parts.ts'
import { recordsOf } from './stretch.ts'

export interface Purge {
  readonly topic: NamedTopic
  readonly partition: number
  readonly isMeant: (record: ReadRecord) => boolean
}

/**
 * Deletes the oldest records first, so that no older value of a key becomes its newest after a failure. Records that are
 * published during the call stay. Resolves with the number of deleted records.
 */
export function purgeRecords(driver: CompleteDriver, purge: Purge, options: CallOptions): Promise<number> {
  const { topic, partition, isMeant } = purge
  return inSteps(async (step) => {
    const { topicAdmin, name } = driver
    if (topicAdmin.remove === undefined) {
      const remedy = "let the topic's retention delete them, or use Troupe's own engine or PostgreSQL"
      throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot delete the records of a key: ${remedy}`)
    }
    const { first = 0n, end = 0n } = (await topicAdmin.partitions(topic, options))[partition] ?? {}
    let count = 0
    for await (const page of recordsOf(
      { driver },
      { topic: topic.name, partition, from: first, until: end },
      options,
    )) {
      const meant = page.filter(isMeant)
      if (meant.length > 0) count += await step(topicAdmin.remove(topic.name, partition, meant, options))
    }
    return count
  })
}

/** The part of a mark's note that says whether a migration has begun, and has neither switched nor been cancelled. */
export interface CopyNote {
  readonly isCopying?: boolean | undefined
}

/**
 * Refuses a purge whose records could survive in the copy of a migration. A move of the whole engine counts the records,
 * and so notices a purge itself, unless the topic is compacted.
 */
export async function purgeUncopied(parts: MessageParts, purge: Purge, options: CallOptions): Promise<number> {
  const { driver, migrationOfTopics, namespace = '' } = parts
  const { name, rules } = purge.topic
  const own = `topic ${namespace === ALL_NAMESPACES ? name : new Namespace(namespace).full(name)}`
  const marks = async (): Promise<MigrationMark[]> =>
    [...((await migrationOfTopics?.marks(options)) ?? [])]
      .filter(([subject]) => (subject === 'engine' ? rules.compact : subject === own))
      .map(([, mark]) => mark)
  const conflict = (outcome: Outcome): TroupeError => {
    const remedy = 'purge again when `troupe migrate` has switched, or repeat that command with `--cancel`'
    const fact = `a migration may keep a copy of the records of the topic '${name}'`
    return new TroupeError('CONFLICT', `${fact}: ${remedy}`, { outcome })
  }
  const stepsOf = (all: readonly MigrationMark[]): number => all.reduce((sum, { step }) => sum + step, 0)
  const before = await marks()
  if (before.some(({ note }) => (JSON.parse(note) as CopyNote).isCopying)) throw conflict('failed')
  const count = await purgeRecords(driver, purge, options)
  if (stepsOf(await marks()) !== stepsOf(before)) throw conflict('unknown')
  return count
}
