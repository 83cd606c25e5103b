/** Refuses calls that need a feature which the driver's engine lacks, before anything is sent. */

import { required } from '../../base/assert.ts'
import { TroupeError } from '../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import type {
  Fence,
  Maps,
  NamedQueue,
  NamedTopic,
  OutgoingMessage,
  QueueRules,
  Queues,
  ReadOptions,
  SubscribeOptions,
  Topics,
} from '../contract.ts'
import type { Feature } from '../facet/feature.ts'
import { DEFAULT_QUEUE_RULES } from '../model/rules.ts'
import type { CompleteDriver } from './complete.ts'
import { wrapDriver } from './wrap.ts'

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
  'queues.fence': ['check the token of a lock', 'send without `fence`'],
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
  'queues.pause': ['pause a queue', 'end its workers'],
  'queues.revoke': ['take purged messages from their workers', 'end the workers first'],
  'topics.fence': ['check the token of a lock', 'publish without `fence`'],
  'topics.groups': ['remember the progress of consumer groups', 'subscribe without `group`'],
  'topics.patterns': ['subscribe to a pattern', 'subscribe to each topic'],
  'topics.compact': ['keep only the newest record of each key', 'define the topic without `compact`'],
  'topics.count': ['keep a number of records', 'limit `retention` by `age` or `bytes`'],
  'maps.fence': ['check the token of a lock', 'write without `fence`'],
  'maps.linearizable': ['promise the latest value', "read with `read: 'local'`"],
}

interface Fenced {
  readonly fence?: Fence
}

/** For each feature, a function that says whether a call uses the feature. */
type Uses<Call extends readonly unknown[]> = { readonly [Name in Feature]?: (...call: Call) => boolean }

const IN_RULES: Uses<[QueueRules]> = {
  'queues.limit': ({ limit, overflow }) =>
    limit !== DEFAULT_QUEUE_RULES.limit || overflow !== DEFAULT_QUEUE_RULES.overflow,
  'queues.concurrency': ({ concurrency, rate }) => Number.isFinite(concurrency) || Number.isFinite(rate),
  'queues.perKey': ({ keyConcurrency, keyRate, keyWeights }) =>
    Number.isFinite(keyConcurrency) || Number.isFinite(keyRate) || Object.keys(keyWeights).length > 0,
}
const IN_MESSAGE: Uses<[OutgoingMessage, NamedQueue, Fenced]> = {
  'queues.order': ({ key }, { rules }) => key !== '' && (rules?.order ?? DEFAULT_QUEUE_RULES.order) === 'key',
  'queues.delay': ({ delay }) => delay !== 0,
  'queues.priority': ({ priority }) => priority !== 0,
  'queues.ttl': ({ ttl }) => ttl !== Number.POSITIVE_INFINITY,
  'queues.deduplication': ({ deduplication }) => deduplication !== undefined,
  'queues.fence': (_message, _queue, { fence }) => fence !== undefined,
  'queues.large': ({ payload }) => payload.length > VALUE_LIMIT_BYTES,
}
const IN_RECORD: Uses<[NamedTopic, Fenced]> = {
  'topics.fence': (_topic, { fence }) => fence !== undefined,
  'topics.compact': ({ rules }) => rules.compact,
  'topics.count': ({ rules }) => Number.isFinite(rules.keepCount),
}
const IN_SUBSCRIPTION: Uses<[NamedTopic, SubscribeOptions]> = {
  'topics.groups': (_topic, { group }) => group !== undefined,
  'topics.patterns': ({ name }) => /[*>]/.test(name),
  'topics.compact': ({ rules }) => rules.compact,
  'topics.count': ({ rules }) => Number.isFinite(rules.keepCount),
}
const IN_WRITE: Uses<[Fenced]> = { 'maps.fence': ({ fence }) => fence !== undefined }
const IN_READ: Uses<[ReadOptions]> = {
  'maps.linearizable': ({ read }) => read === undefined || read === 'linearizable',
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
  const checkFor = <Call extends readonly unknown[]>(uses: Uses<Call>): ((...call: Call) => void) => {
    const own = lacks.flatMap((feature) => {
      const isUsed = uses[feature]
      return isUsed === undefined ? [] : [{ feature, isUsed }]
    })
    return (...call) => {
      for (const { feature, isUsed } of own) if (isUsed(...call)) refuse(feature)
    }
  }
  return wrapDriver(driver, {
    maps: (maps) => checkedMaps(maps, checkFor(IN_READ), checkFor(IN_WRITE)),
    queues: (queues) => checkedQueues(queues, checkFor(IN_RULES), checkFor(IN_MESSAGE)),
    queueAdmin: () => ({
      ...(lacks.includes('queues.pause') && { pause: async () => refuse('queues.pause') }),
    }),
    topics: (topics) => checkedTopics(topics, checkFor(IN_RECORD), checkFor(IN_SUBSCRIPTION)),
  })
}

function checkedMaps(
  maps: Maps,
  checkRead: (options: ReadOptions) => void,
  checkWrite: (options: Fenced) => void,
): Partial<Maps> {
  return {
    get: async (map, key, options) => {
      checkRead(options)
      return maps.get(map, key, options)
    },
    getAs: async (map, key, options, convert) => {
      checkRead(options)
      return convert(await maps.get(map, key, options))
    },
    set: async (map, key, value, options) => {
      checkWrite(options)
      return maps.set(map, key, value, options)
    },
    delete: async (map, key, options) => {
      checkWrite(options)
      return maps.delete(map, key, options)
    },
    writeWithAck: async (map, key, value, options) => {
      checkWrite(options)
      return required(maps.writeWithAck?.(map, key, value, options), 'a write with `ack`')
    },
    scan: (map, range, options) => {
      checkRead(options)
      return maps.scan(map, range, options)
    },
  }
}

function checkedQueues(
  queues: Queues,
  checkRules: (rules: QueueRules) => void,
  checkMessage: (message: OutgoingMessage, queue: NamedQueue, options: Fenced) => void,
): Partial<Queues> {
  return {
    send: async (queue, message, options) => {
      if (queue.rules !== undefined) checkRules(queue.rules)
      checkMessage(message, queue, options)
      return queues.send(queue, message, options)
    },
    consume: (queue, options) => {
      if (queue.rules !== undefined) checkRules(queue.rules)
      return queues.consume(queue, options)
    },
  }
}

function checkedTopics(
  topics: Topics,
  checkRecord: (topic: NamedTopic, options: Fenced) => void,
  checkSubscription: (topic: NamedTopic, options: SubscribeOptions) => void,
): Partial<Topics> {
  return {
    publish: async (topic, record, options) => {
      checkRecord(topic, options)
      return topics.publish(topic, record, options)
    },
    subscribe: (topic, options) => {
      checkSubscription(topic, options)
      return topics.subscribe(topic, options)
    },
  }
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
