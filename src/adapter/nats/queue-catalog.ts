/**
 * Finds and creates the streams of queues: each queue has a stream, from which all its workers take messages through one
 * consumer.
 */

import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { NamedQueue } from '../../contract/contract.ts'
import { keptRules, OMITTED } from '../../contract/convention/retention.ts'
import { DEFAULT_QUEUE_RULES, type QueueRules } from '../../contract/model/rules.ts'
import { warnOfChanges } from '../shared/warning.ts'
import { NatsCatalog } from './catalog.ts'
import { hasSchedules } from './check.ts'
import type { Deadline } from './client.ts'
import type { QueueNames } from './names.ts'
import {
  ageOf,
  type ConsumerConfig,
  describedIn,
  describedRules,
  nanos,
  type StreamInfo,
  type Streams,
} from './streams.ts'

/** The rules of a queue that the driver applies itself. */
type KeptRules = Pick<QueueRules, 'leaseMs' | 'maxAttempts' | 'deadKeepMs' | 'attemptMs'>

/** A queue whose stream exists. */
export interface QueueStream extends QueueNames {
  readonly name: string
  readonly rules: KeptRules
  /** Whether the stream can deliver messages later. At a leaf node, the hub may be older than the own server. */
  readonly canDelay: boolean
}

/** A queue to find or create. */
export interface WantedQueue extends NamedQueue {
  /** How long a new queue keeps its messages. Default: for ever. */
  readonly keepMs?: Millis
}

/** The name of the consumer of JetStream that all workers of a queue share. */
export const WORKERS = 'workers'
/**
 * How long the server waits for an acknowledgement beyond the lease. A worker waits at most this long for a message.
 */
export function graceOf({ leaseMs }: KeptRules): Millis {
  return Math.min(5000, Math.max(500, leaseMs / 4))
}
/** How many workers of a queue can wait for messages at the same time. */
const MOST_WAITING = 10_000

export class QueueCatalog extends NatsCatalog<WantedQueue, QueueStream> {
  readonly #streams: Streams

  constructor(streams: Streams) {
    super(streams.api.client, (queue, deadline) => prepareQueue(streams, queue, deadline))
    this.#streams = streams
  }

  /** Creates the consumer of the workers, or gives the present one the lease of the rules. */
  prepareWorkers({ stream, subject, name, rules }: QueueStream, deadline: Deadline): Promise<ConsumerConfig> {
    const consumer = {
      name: WORKERS,
      durable_name: WORKERS,
      ack_policy: 'explicit',
      ack_wait: nanos(rules.leaseMs + graceOf(rules)),
      // Set no limit of deliveries: the driver counts attempts, because it stores a dead letter before the message is
      // gone.
      max_deliver: -1,
      max_ack_pending: -1,
      max_waiting: MOST_WAITING,
      filter_subject: subject,
      deliver_policy: 'all',
      replay_policy: 'instant',
    } as const
    return this.#streams.ensureConsumer(stream, consumer, { kind: 'queue', name }, deadline)
  }
}

async function prepareQueue(streams: Streams, queue: WantedQueue, deadline: Deadline): Promise<QueueStream> {
  const { name, rules, keepMs = Number.POSITIVE_INFINITY } = queue
  const names = streams.names.queue(name)
  // Write only rules that a program has chosen, so that replacing them can be told from setting them first.
  const describe = (stored?: object): string =>
    JSON.stringify({ queue: name, rules: rules && appliedRules(keptRules(rules, stored)) })
  const canDelay = hasSchedules(streams.api.client.server)
  const subjects = [names.subject, `${names.returned}.*`, ...(canDelay ? [`${names.later}.*`] : [])]
  const wanted = {
    name: names.stream,
    description: describe(),
    subjects,
    retention: 'workqueue',
    discard: 'old',
    allow_rollup_hdrs: true,
    ...ageOf(keepMs),
    ...(streams.maxBytes !== undefined && { max_bytes: streams.maxBytes }),
    ...(canDelay && { allow_msg_schedules: true }),
  } as const
  const info = await streams.ensure(wanted, { kind: 'queue', name }, deadline)
  checkStream(info, names, name)
  const { config } = info
  const description = describe(describedRules(config, {}))
  const needsRules = rules !== undefined && config.description !== description
  const needsSchedules = canDelay && config.allow_msg_schedules !== true
  // Earlier versions have given dead letters without a `retention` this age.
  const hasDefaultAge = name.endsWith('.dead') && config.max_age === nanos(OMITTED.deadKeepMs)
  const changed = {
    ...config,
    ...(needsRules && { description }),
    ...(hasDefaultAge && { max_age: 0 }),
    ...(needsSchedules && { subjects, allow_msg_schedules: true }),
  }
  const present = needsRules || needsSchedules || hasDefaultAge ? await streams.update(changed, deadline) : info
  if (needsRules) {
    const before = describedIn(config).rules && describedRules(config, {})
    warnOfChanges(`queue '${name}'`, before, describedRules(changed, {}))
  }
  const kept = describedRules(changed, appliedRules(DEFAULT_QUEUE_RULES))
  return { ...names, name, rules: kept, canDelay: present.config.allow_msg_schedules === true }
}

function checkStream({ config }: StreamInfo, { stream, subject }: QueueNames, name: string): void {
  if (config.retention === 'workqueue' && config.subjects.includes(subject)) return
  throw new TroupeError(
    'CONFLICT',
    `the stream ${stream} cannot serve the queue '${name}': it needs the subject ${subject} and the retention 'workqueue'. Change the stream, or set another \`prefix\`.`,
  )
}

function appliedRules({ leaseMs, maxAttempts, deadKeepMs, attemptMs }: QueueRules): KeptRules {
  return { leaseMs, maxAttempts, deadKeepMs, ...(attemptMs !== undefined && { attemptMs }) }
}
