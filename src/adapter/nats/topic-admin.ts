/** Lists, describes and deletes topics in JetStream, with their consumer groups. */

import type {
  CallOptions,
  GroupOffsets,
  NamedTopic,
  PartitionStatus,
  Position,
  TopicAdmin,
} from '../../contract/contract.ts'
import type { TopicRules } from '../../contract/model/rules.ts'
import { checkNoMembers, deleteGroup, describeGroup, type KnownGroup, resetGroup } from '../shared/group/admin.ts'
import { GroupRecord } from '../shared/group/record.ts'
import type { GroupState, Start } from '../shared/group/state.ts'
import { ERRORS } from './api.ts'
import type { Deadline } from './deadline.ts'
import { GroupStore } from './group-store.ts'
import { describedIn, describedRules, type StreamInfo, type Streams, streamInfo, unless } from './streams.ts'
import type { NatsTopics } from './topics.ts'

const NO_LIMIT = Number.POSITIVE_INFINITY
/** The rules of a topic whose stream does not tell them. */
const RULES: TopicRules = { partitions: 1, keepMs: NO_LIMIT, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }

/** A page of an answer that lists streams. */
interface StreamPage {
  readonly total: number
  readonly streams: readonly StreamInfo[] | null
}

interface FoundMessage {
  readonly message: { readonly seq: number; readonly time: string; readonly data?: string }
}

/** How to find a message: the newest of a subject, or the first from a place on. */
type Search = { readonly last_by_subj: string } | { readonly next_by_subj: string; readonly seq: number }

export class NatsTopicAdmin implements TopicAdmin {
  readonly #streams: Streams
  readonly #topics: NatsTopics

  constructor(streams: Streams, topics: NatsTopics) {
    this.#streams = streams
    this.#topics = topics
  }

  topics(options: CallOptions): Promise<readonly NamedTopic[]> {
    return this.#run(options, async (deadline) => {
      const topics: NamedTopic[] = []
      for (const { config } of await listStreams(this.#streams, 'topics', deadline)) {
        const { topic: name } = describedIn(config)
        if (name !== undefined) topics.push({ name, rules: describedRules(config, RULES) })
      }
      return topics.sort((a, b) => (a.name < b.name ? -1 : 1))
    })
  }

  partitions({ name, rules }: NamedTopic, options: CallOptions): Promise<readonly PartitionStatus[]> {
    return this.#run(options, async (deadline) => {
      const { stream, subject } = this.#streams.names.topic(name)
      const filter = { subjects_filter: `${subject}.*` }
      const { state } = (await streamInfo(this.#streams.api, stream, deadline, filter)) ?? {}
      const describe = async (_: unknown, partition: number): Promise<PartitionStatus> => {
        const own = `${subject}.${partition}`
        const records = state?.subjects?.[own] ?? 0
        const end = BigInt(state?.last_seq ?? 0)
        if (records === 0) return { partition, first: end, end, records, bytes: 0, newest: undefined }
        const first = await this.#find(stream, { next_by_subj: own, seq: 1 }, deadline)
        const last = await this.#find(stream, { last_by_subj: own }, deadline)
        return {
          partition,
          first: BigInt((first?.seq ?? 1) - 1),
          end: BigInt(last?.seq ?? 0),
          records,
          // JetStream counts only the bytes of the whole stream.
          bytes: Math.round(((state?.bytes ?? 0) * records) / (state?.messages ?? 1)),
          newest: last && Date.parse(last.time),
        }
      }
      return Promise.all(Array.from({ length: rules.partitions }, describe))
    })
  }

  groups(topic: string, options: CallOptions): Promise<readonly GroupOffsets[]> {
    return this.#run(options, async (deadline) => {
      const states = await this.#groupsOf(topic, deadline)
      const { stream, subject } = this.#streams.names.topic(topic)
      const progressOf = async (partition: number, next: Start) => {
        const own = `${subject}.${partition}`
        const committed = Number(next)
        const first = await this.#find(stream, { next_by_subj: own, seq: committed + 1 }, deadline)
        const last = first && (await this.#find(stream, { last_by_subj: own }, deadline))
        const end = BigInt(last?.seq ?? committed)
        return {
          committed: BigInt(committed),
          end,
          lagMs: first ? Math.max(0, Date.now() - Date.parse(first.time)) : 0,
        }
      }
      return Promise.all(states.map((state) => describeGroup(state, Date.now(), progressOf)))
    })
  }

  reset(topic: NamedTopic, group: string, to: Position, options: CallOptions): Promise<void> {
    return this.#until(options, async (signal) =>
      resetGroup(this.#group(topic.name, group), await this.#topics.starts(topic, to, signal), signal),
    )
  }

  deleteGroup(topic: string, group: string, options: CallOptions & { readonly force: boolean }): Promise<boolean> {
    return this.#until(options, (signal) => deleteGroup(this.#group(topic, group), options.force, signal))
  }

  delete(topic: string, options: CallOptions): Promise<void> {
    return this.#run(options, async (deadline) => {
      checkNoMembers(topic, await this.#groupsOf(topic, deadline), Date.now())
      const { api, names } = this.#streams
      for (const { stream } of [names.groups(topic), names.topic(topic)]) {
        await unless(api.call(`STREAM.DELETE.${stream}`, undefined, deadline), ERRORS.streamNotFound)
        this.#streams.forget(stream)
      }
      this.#topics.drop(topic)
    })
  }

  #run<Result>(options: CallOptions, call: (deadline: Deadline) => Promise<Result>): Promise<Result> {
    return this.#streams.api.client.run(options, async (deadline) => {
      await this.#streams.api.client.connect(deadline)
      return call(deadline)
    })
  }

  #until<Result>(options: CallOptions, call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.#run(options, (deadline) => this.#streams.api.client.until(deadline, call))
  }

  #group(topic: string, group: string): KnownGroup {
    const record = new GroupRecord(new GroupStore(this.#streams, topic, group))
    return { topic, group, record, now: Date.now() }
  }

  async #groupsOf(topic: string, deadline: Deadline): Promise<readonly GroupState[]> {
    const { stream, subject } = this.#streams.names.groups(topic)
    const info = await streamInfo(this.#streams.api, stream, deadline, { subjects_filter: `${subject}.*` })
    const found = await Promise.all(
      Object.keys(info?.state.subjects ?? {}).map((own) => this.#find(stream, { last_by_subj: own }, deadline)),
    )
    const texts = found.map((message) => Buffer.from(message?.data ?? '', 'base64').toString())
    const states = texts.filter((text) => text !== '').map((text): GroupState => JSON.parse(text))
    return states.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async #find(stream: string, search: Search, deadline: Deadline): Promise<FoundMessage['message'] | undefined> {
    const call = this.#streams.api.call<FoundMessage>(`STREAM.MSG.GET.${stream}`, search, deadline)
    return (await unless(call, ERRORS.noMessage, ERRORS.streamNotFound))?.message
  }
}

/** Lists the streams of a driver for its queues or topics. */
export async function listStreams(
  { api, names }: Streams,
  kind: 'queues' | 'topics',
  deadline: Deadline,
): Promise<readonly StreamInfo[]> {
  const found: StreamInfo[] = []
  for (;;) {
    const request = { offset: found.length, subject: `${names.prefix}.${kind}.>` }
    const { streams, total } = await api.call<StreamPage>('STREAM.LIST', request, deadline)
    found.push(...(streams ?? []))
    if (found.length >= total || !streams?.length) return found
  }
}
