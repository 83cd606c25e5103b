/** Lists, describes and deletes topics in Redis, with their consumer groups. */

import type {
  CallOptions,
  GroupOffsets,
  NamedTopic,
  PartitionStatus,
  Position,
  ReadRecord,
  RecordRange,
  TopicAdmin,
  TopicRules,
} from '../../contract/contract.ts'
import { keptRules } from '../../contract/convention/retention.ts'
import { checkNoMembers, deleteGroup, describeGroup, type KnownGroup, resetGroup } from '../shared/group/admin.ts'
import { type GroupState, isExpired, type Start } from '../shared/group/state.ts'
import type { RedisLink } from './link.ts'
import type { RedisKeys } from './names.ts'
import { listOf, numberOf, textOf } from './reply.ts'
import { NO_LIMITS, type RedisTopics } from './topics.ts'

export class RedisTopicAdmin implements TopicAdmin {
  readonly #link: RedisLink
  readonly #names: RedisKeys
  readonly #topics: RedisTopics

  constructor(link: RedisLink, names: RedisKeys, topics: RedisTopics) {
    this.#link = link
    this.#names = names
    this.#topics = topics
  }

  topics(options: CallOptions): Promise<readonly NamedTopic[]> {
    return this.#link.calls.run(options, async (signal) => {
      const reply = await this.#link.command(
        this.#names.topics,
        (client) => client.smembers(this.#names.topics),
        signal,
      )
      const names = listOf(reply).map(textOf).sort()
      const rulesOf = async (name: string): Promise<readonly NamedTopic[]> => {
        const meta = `${this.#names.topic(name)}:meta`
        const text = textOf(await this.#link.command(meta, (client) => client.hget(meta, 'rules'), signal))
        return text === '' ? [] : [{ name, rules: keptRules({ ...NO_LIMITS, ...(JSON.parse(text) as TopicRules) }) }]
      }
      return (await Promise.all(names.map(rulesOf))).flat()
    })
  }

  partitions({ name, rules }: NamedTopic, options: CallOptions): Promise<readonly PartitionStatus[]> {
    return this.#link.calls.run(options, (signal) =>
      Promise.all(
        Array.from({ length: rules.partitions }, async (_, partition) => {
          const reply = listOf(await this.#topics.run('describe', name, [partition, 0], signal))
          const [first = 0, end = 0, records = 0, bytes = 0, newest] = reply.map(numberOf)
          const time = records === 0 ? undefined : newest
          return { partition, first: BigInt(first), end: BigInt(end), records, bytes, newest: time }
        }),
      ),
    )
  }

  read(topic: string, { partition, from, limit }: RecordRange, options: CallOptions): Promise<readonly ReadRecord[]> {
    return this.#link.calls.run(options, async (signal) => {
      const page = await this.#topics.page(topic, [partition, Number(from), limit], signal)
      return page.records
    })
  }

  groups(topic: string, options: CallOptions): Promise<readonly GroupOffsets[]> {
    return this.#link.calls.run(options, async (signal) => {
      const progressOf = async (partition: number, next: Start) => {
        const reply = listOf(await this.#topics.run('describe', topic, [partition, Number(next)], signal))
        const end = BigInt(numberOf(reply[1]))
        // A group is at the end if all later records are gone.
        const isDone = reply[5] === null
        return { committed: isDone ? end : BigInt(Number(next)), end, lagMs: numberOf(reply[5]) }
      }
      const states = await this.#groupsOf(topic, signal)
      const present = states.filter((state) => !isExpired(state, Date.now()))
      return Promise.all(present.map((state) => describeGroup(state, Date.now(), progressOf)))
    })
  }

  reset(topic: NamedTopic, group: string, to: Position, options: CallOptions): Promise<void> {
    return this.#link.calls.run(options, async (signal) =>
      resetGroup(this.#group(topic.name, group), await this.#topics.starts(topic, to, signal), signal),
    )
  }

  deleteGroup(topic: string, group: string, options: CallOptions & { readonly force: boolean }): Promise<boolean> {
    return this.#link.calls.run(options, (signal) => deleteGroup(this.#group(topic, group), options.force, signal))
  }

  delete(topic: string, options: CallOptions): Promise<void> {
    return this.#link.calls.run(options, async (signal) => {
      checkNoMembers(topic, await this.#groupsOf(topic, signal), Date.now())
      await this.#topics.run('delete', topic, [], signal)
      await this.#link.command(this.#names.topics, (client) => client.srem(this.#names.topics, topic), signal)
      this.#topics.forget(topic)
    })
  }

  #group(topic: string, group: string): KnownGroup {
    return { topic, group, store: this.#topics.groupOf(topic, group), now: Date.now() }
  }

  async #groupsOf(topic: string, signal: AbortSignal): Promise<readonly GroupState[]> {
    const groups = `${this.#names.topic(topic)}:groups`
    const reply = await this.#link.command(groups, (client) => client.hvals(groups), signal)
    const states = listOf(reply).map((text): GroupState => JSON.parse(textOf(text)))
    return states.sort((a, b) => (a.name < b.name ? -1 : 1))
  }
}
