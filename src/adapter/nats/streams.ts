/** Creates the streams and consumers of the driver, and creates them again when they are gone. */

import { RecentNames } from '../../base/collection/recent-names.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { ERRORS, type JetStream, JetStreamRefusal } from './api.ts'
import type { Deadline } from './client.ts'
import type { NatsNames } from './names.ts'

/** Tells that something was gone in NATS, and that the driver has created it again. */
export interface NatsWarning {
  /**
   * The kind of thing that was gone. `'stream'`: its messages are gone. `'consumer'`: workers get unfinished messages
   * again, as their first attempt.
   */
  readonly recreated: 'stream' | 'consumer'
  /** The name of the stream in NATS. */
  readonly stream: string
  /** The queue or topic. */
  readonly name: string
  /** A sentence that says what may have been missed. */
  readonly message: string
}

/** The settings that all streams of a driver have in common. */
export interface StreamOptions {
  readonly names: NatsNames
  /** How many copies each stream has; undefined for the default. */
  readonly replicas: number | undefined
  /** The size limit of each new stream; undefined for none. */
  readonly maxBytes: number | undefined
  readonly warn: (warning: NatsWarning) => void
}

/** The settings of a stream that the driver uses. Durations are in nanoseconds. */
export interface StreamConfig {
  readonly name: string
  /** The rules of the queue or topic, in JSON. */
  readonly description?: string
  readonly subjects: readonly string[]
  readonly retention: 'limits' | 'workqueue'
  readonly storage: 'file'
  readonly num_replicas: number
  readonly discard: 'old' | 'new'
  readonly duplicate_window: number
  readonly max_age?: number
  readonly max_bytes?: number
  readonly max_msgs?: number
  readonly max_msgs_per_subject?: number
  readonly allow_msg_schedules?: boolean
  readonly allow_rollup_hdrs?: boolean
}

export interface StreamInfo {
  readonly config: StreamConfig
  /** The number of subjects, if the question has named some. */
  readonly total?: number
  readonly state: {
    readonly messages: number
    readonly bytes: number
    readonly first_seq: number
    readonly last_seq: number
    /** The number of messages of each subject, if the question has named subjects. */
    readonly subjects?: Readonly<Record<string, number>> | null
  }
}

/** The settings of a consumer that the driver uses. Durations are in nanoseconds. */
export interface ConsumerConfig {
  readonly name: string
  readonly durable_name?: string
  readonly ack_policy: 'explicit' | 'none'
  readonly ack_wait?: number
  readonly max_deliver: number
  readonly max_ack_pending?: number
  readonly max_waiting?: number
  /** The most messages of one request. The server sets it if it has such a limit. */
  readonly max_batch?: number
  readonly filter_subject: string
  readonly deliver_policy: 'all' | 'new' | 'by_start_sequence' | 'by_start_time'
  readonly opt_start_seq?: number
  readonly opt_start_time?: string
  readonly replay_policy: 'instant'
  readonly inactive_threshold?: number
  readonly mem_storage?: boolean
  readonly num_replicas?: number
  /** Until when the consumer gets no messages. */
  readonly pause_until?: string
}

/** Turns milliseconds into nanoseconds, in which JetStream counts time. */
export function nanos(duration: Millis): number {
  return Math.round(duration * 1e6)
}

/**
 * Returns the settings for how long a stream keeps messages, and how long it recognises repeated ones. With 0, the server
 * takes 2 minutes, or less if its own limit or `max_age` is lower.
 */
export function ageOf(keep: Millis): Pick<StreamConfig, 'max_age' | 'duplicate_window'> {
  return { duplicate_window: 0, ...(Number.isFinite(keep) && { max_age: nanos(Math.max(keep, 100)) }) }
}

/** The facts that the driver writes into the description of a stream. */
interface Description {
  readonly queue?: string
  readonly topic?: string
  readonly rules?: Readonly<Record<string, number | null>>
}

export function describedIn({ description }: Pick<StreamConfig, 'description'>): Description {
  try {
    return JSON.parse(description ?? '{}')
  } catch {
    // Ignore a description that an operator has written.
    return {}
  }
}

/** Reads the rules from the description of a stream. JSON has no infinity, and writes `null` for it. */
export function describedRules<Rules extends object>(
  config: Pick<StreamConfig, 'description'>,
  defaults: Rules,
): Rules {
  const { rules = {} } = describedIn(config)
  const entries = Object.entries(rules).map(([rule, value]) => [rule, value ?? Number.POSITIVE_INFINITY])
  return { ...defaults, ...Object.fromEntries(entries) }
}

/** Returns the answer to `call`, or undefined if JetStream answers with one of these errors. */
export async function unless<Answer>(
  call: Promise<Answer>,
  ...numbers: readonly number[]
): Promise<Answer | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof JetStreamRefusal && numbers.includes(error.number)) return undefined
    throw error
  }
}

/** @param filter the subjects whose messages are counted one by one */
export function streamInfo(
  api: JetStream,
  stream: string,
  deadline: Deadline,
  filter?: { readonly subjects_filter: string },
): Promise<StreamInfo | undefined> {
  return unless(api.call<StreamInfo>(`STREAM.INFO.${stream}`, filter, deadline), ERRORS.streamNotFound)
}

/** How to find a message: the newest of a subject, the one at a position, or the first of a subject from there on. */
type Search = { readonly last_by_subj: string } | { readonly next_by_subj?: string; readonly seq: number }

interface FoundMessage {
  readonly message: { readonly seq: number; readonly time: string; readonly data?: string }
}

/** Reads one message of a stream. Undefined if there is no such message, or no such stream. */
export async function findMessage(
  api: JetStream,
  stream: string,
  search: Search,
  deadline: Deadline,
): Promise<{ readonly seq: number; readonly time: WallMillis; readonly text: string } | undefined> {
  const call = api.call<FoundMessage>(`STREAM.MSG.GET.${stream}`, search, deadline)
  const { message } = (await unless(call, ERRORS.noMessage, ERRORS.streamNotFound)) ?? {}
  if (message === undefined) return undefined
  return {
    seq: message.seq,
    time: Date.parse(message.time),
    text: Buffer.from(message.data ?? '', 'base64').toString(),
  }
}

/** The queue or topic to which a stream belongs. */
export interface Owner {
  readonly kind: 'queue' | 'topic'
  readonly name: string
}

/** Creates the streams of a driver, and warns if a stream was gone. */
export class Streams {
  readonly api: JetStream
  readonly names: NatsNames
  readonly maxBytes: number | undefined
  readonly #replicas: number | undefined
  readonly #warn: (warning: NatsWarning) => void
  /** The streams that this process has seen lately, with the names of their consumers. */
  readonly #seen = new RecentNames<Set<string>>()

  constructor(api: JetStream, { names, replicas, maxBytes, warn }: StreamOptions) {
    this.api = api
    this.names = names
    this.maxBytes = maxBytes
    this.#replicas = replicas
    this.#warn = warn
  }

  /** Returns the stream of this name. Creates it if there is none; otherwise its settings stay as they are. */
  async ensure(
    wanted: Omit<StreamConfig, 'storage' | 'num_replicas'>,
    owner: Owner,
    deadline: Deadline,
  ): Promise<StreamInfo> {
    for (;;) {
      const found = await streamInfo(this.api, wanted.name, deadline)
      if (found !== undefined) {
        this.#consumersOf(wanted.name)
        return found
      }
      // Accept that the stream exists: another process may create it at the same time, with other settings.
      const created = await unless(this.#create(wanted, deadline), ERRORS.nameInUse)
      if (created === undefined) continue
      this.#created(wanted.name, owner)
      return created
    }
  }

  /** By default, a stream has three copies in a cluster. A leaf node does not tell whether its hub is one. */
  async #create(wanted: Omit<StreamConfig, 'storage' | 'num_replicas'>, deadline: Deadline): Promise<StreamInfo> {
    const create = (num_replicas: number): Promise<StreamInfo> =>
      this.api.call(`STREAM.CREATE.${wanted.name}`, { ...wanted, storage: 'file', num_replicas }, deadline)
    if (this.#replicas !== undefined) return create(this.#replicas)
    if (this.api.client.server.cluster === undefined && this.api.domain === undefined) return create(1)
    return (await unless(create(3), ERRORS.noCluster)) ?? create(1)
  }

  /** Forgets a stream that was deleted on purpose, so that nobody is warned when it is created again. */
  forget(stream: string): void {
    this.#seen.delete(stream)
  }

  update(config: StreamConfig, deadline: Deadline): Promise<StreamInfo> {
    return this.api.call(`STREAM.UPDATE.${config.name}`, config, deadline)
  }

  /** Creates a consumer, or gives the present one these settings. Returns the settings that it has then. */
  async ensureConsumer(
    stream: string,
    config: ConsumerConfig,
    owner: Owner,
    deadline: Deadline,
  ): Promise<ConsumerConfig> {
    const info = this.api.call<ConsumerInfo>(`CONSUMER.INFO.${stream}.${config.name}`, undefined, deadline)
    const found = await unless(info, ERRORS.consumerNotFound)
    const { pause_until } = found?.config ?? {}
    // Of the consumer's settings, only `ack_wait` can differ.
    const present =
      found !== undefined && found.config.ack_wait === config.ack_wait
        ? found
        : await createConsumer(this.api, stream, { ...config, ...(pause_until && { pause_until }) }, deadline)
    const seen = this.#consumersOf(stream)
    if (found === undefined && seen.has(config.name)) {
      const message = `the consumer of the ${owner.kind} '${owner.name}' was gone from NATS and has been created again: messages that workers had come again, as their first attempt`
      this.#warn({ recreated: 'consumer', stream, name: owner.name, message })
    }
    seen.add(config.name)
    return present.config
  }

  #consumersOf(stream: string): Set<string> {
    const seen = this.#seen.get(stream) ?? new Set()
    this.#seen.set(stream, seen)
    return seen
  }

  #created(stream: string, { kind, name }: Owner): void {
    if (this.#seen.get(stream) !== undefined) {
      const message = `the stream ${stream} of the ${kind} '${name}' was gone from NATS and has been created again: messages that it had are lost`
      this.#warn({ recreated: 'stream', stream, name, message })
    }
    this.#seen.set(stream, new Set())
  }
}

interface ConsumerInfo {
  readonly config: ConsumerConfig
  /** `stream_seq` is the position of the last message before the first one that the consumer delivers. */
  readonly delivered: { readonly stream_seq: number }
}

export function createConsumer(
  api: JetStream,
  stream: string,
  config: ConsumerConfig,
  deadline: Deadline,
): Promise<ConsumerInfo> {
  const name = `CONSUMER.CREATE.${stream}.${config.name}.${config.filter_subject}`
  return api.call(name, { stream_name: stream, config }, deadline)
}
