/** Refuses calls that need a feature which the driver's engine lacks, before anything is sent. */

import { MAX_ATTEMPTS_HEADER } from '../../base/binary/headers.ts'
import { TroupeError } from '../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import type { NamedQueue, QueueRules } from '../contract.ts'
import type { Feature } from '../facet/driver.ts'
import { DEFAULT_QUEUE_RULES } from '../model/rules.ts'
import type { Arguments, Operation } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'
import { failWith, invoke, wrapDriver } from './wrap.ts'

/** Two texts for each feature: what an engine without it cannot do, and what its user can do instead. */
const FEATURES: Readonly<Record<Feature, readonly [ability: string, remedy: string]>> = {
  'queues.order': [
    'keep the messages of a key in order',
    "define the queue with `order: 'none'`, or send without a `key`",
  ],
  'queues.delay': ['delay messages', 'send without `delay` and `at`'],
  'queues.priority': ['put messages first', 'send without `priority`'],
  'queues.ttl': ['let messages expire', 'send without `ttl`'],
  'queues.deduplication': ['recognise duplicates', 'send without `deduplicate`, and make the handler idempotent'],
  'queues.fence': ['check the token of a lock', 'keep the queue and the lock in one engine, or send without `fence`'],
  'queues.limit': ['limit the length of a queue', 'define the queue without `limit` and `overflow`'],
  'queues.concurrency': [
    'limit the handlers of all workers together',
    'define the queue without `concurrency` and `rate`, and limit each worker',
  ],
  'queues.perKey': ['limit or weigh single keys', 'define the queue without `perKey`'],
  'queues.large': ['carry messages above 1 MiB', 'send a smaller message that names the data'],
  'queues.effects': [
    'commit the changes of a handler together with its message',
    'send and write through `troupe` instead of the context',
  ],
  'queues.progress': ['store the progress of a message', 'leave out `progress`'],
  'topics.offsets': [
    'tell the offset of a published record, or how far a reader is behind',
    'use the offsets of the records that you read',
  ],
  'queues.attempts': ['give a message back without counting an attempt', 'allow for it in `maxAttempts`'],
  'queues.maxAttempts': ['limit the attempts of single messages', 'set `maxAttempts` in the definition of the queue'],
  'queues.pause': ['pause a queue', 'end its workers'],
  'queues.revoke': ['take purged messages from their workers', 'end the workers first'],
  'topics.fence': ['check the token of a lock', 'keep topics and locks in one engine, or publish without `fence`'],
  'topics.groups': ['remember the progress of consumer groups', 'subscribe without `group`'],
  'topics.patterns': ['subscribe to a pattern', 'subscribe to each topic'],
  'topics.compact': ['keep only the newest record of each key', 'define the topic without `compact`'],
  'topics.count': ['keep a number of records', 'use `retention` or `maxBytes` instead of `maxRecords`'],
  'maps.fence': ['check the token of a lock', 'keep maps and locks in one engine, or write without `fence`'],
  'maps.linearizable': ['promise the latest value', "read with `read: 'local'`"],
  'maps.entities': [
    'run entities or workflows',
    "keep both maps and locks in Troupe's own engine, or both in PostgreSQL without `codec: 'json'`",
  ],
}

/** The arguments of a call by their roles. */
type Call = Partial<Arguments>

const isFenced = ({ options }: Call): boolean => options?.fence !== undefined

/** Says whether a call uses a feature that its operation may need. Without an entry, each such call uses it. */
const USES: { readonly [Name in Feature]?: (call: Call) => boolean } = {
  'queues.limit': ({ queue }) => {
    const { limit, overflow } = rulesOf(queue)
    return limit !== DEFAULT_QUEUE_RULES.limit || overflow !== DEFAULT_QUEUE_RULES.overflow
  },
  'queues.concurrency': ({ queue }) =>
    Number.isFinite(rulesOf(queue).concurrency) || Number.isFinite(rulesOf(queue).rate),
  'queues.perKey': ({ queue }) => {
    const { keyConcurrency, keyRate, keyLimit, keyWeights } = rulesOf(queue)
    return [keyConcurrency, keyRate, keyLimit].some(Number.isFinite) || Object.keys(keyWeights).length > 0
  },
  'queues.order': ({ queue, message }) => message?.key !== '' && rulesOf(queue).order === 'key',
  'queues.delay': ({ message }) => message?.delay !== 0,
  'queues.priority': ({ message }) => message?.priority !== 0,
  'queues.ttl': ({ message }) => message?.ttl !== Number.POSITIVE_INFINITY,
  'queues.deduplication': ({ message }) => message?.deduplication !== undefined,
  'queues.maxAttempts': ({ message }) => message?.headers[MAX_ATTEMPTS_HEADER] !== undefined,
  'queues.large': ({ message }) => (message?.payload.length ?? 0) > VALUE_LIMIT_BYTES,
  'queues.fence': isFenced,
  'topics.fence': isFenced,
  'topics.compact': ({ topic }) => topic?.rules.compact === true,
  'topics.count': ({ topic }) => Number.isFinite(topic?.rules.keepCount),
  'topics.groups': ({ subscription }) => subscription?.group !== undefined,
  'topics.patterns': ({ topic }) => /[*>]/.test(topic?.name ?? ''),
  'maps.fence': isFenced,
  'maps.linearizable': ({ options }) => (options?.read ?? 'linearizable') === 'linearizable',
}

/**
 * Wraps a driver, so that it refuses calls which need a missing feature.
 *
 * @param refuse called when a call needs one of these features. The call goes on unless it throws.
 */
export function lackingDriver(
  driver: CompleteDriver,
  lacks: readonly Feature[],
  refuse: (feature: Feature) => void = (feature) => unsupported(driver.name, feature),
): CompleteDriver {
  if (lacks.length === 0) return driver
  const lackedBy = ({ needs = [] }: Operation): readonly Feature[] => lacks.filter((feature) => needs.includes(feature))
  return wrapDriver(
    driver,
    (operation) => lackedBy(operation).length > 0,
    (operation, facet) => {
      const features = lackedBy(operation)
      return (...args) => {
        const call: Record<string, unknown> = {}
        for (const [at, role] of operation.args.entries()) call[role] = args[at]
        try {
          for (const feature of usedBy(call, features)) refuse(feature)
          return invoke(operation, facet, args)
        } catch (error) {
          return failWith(operation, error)
        }
      }
    },
  )
}

/** Returns those of these features that a call uses. */
export function usedBy(call: Call, features: readonly Feature[]): readonly Feature[] {
  return features.filter((feature) => USES[feature]?.(call) ?? true)
}

/** Says what an engine with a feature can do, such as `delay messages`. */
export function abilityOf(feature: Feature): string {
  return FEATURES[feature][0]
}

function rulesOf(queue: NamedQueue | undefined): QueueRules {
  return queue?.rules ?? DEFAULT_QUEUE_RULES
}

export function isFeature(name: string): name is Feature {
  return name in FEATURES
}

/** Refuses the use of a feature. A driver calls this where a caller reads what its engine cannot tell. */
export function unsupported(driver: string, feature: Feature): never {
  const [ability, remedy] = FEATURES[feature]
  throw new TroupeError('UNSUPPORTED', `the driver '${driver}' cannot ${ability}: ${remedy}`, {
    details: { driver, feature },
  })
}
