/** The part of the native driver that `troupe migrate` uses: see docs/decisions/0075-a-migration-marks-each-shard.md. */

import { checkInteger } from '../../../base/argument.ts'
import { ByteReader } from '../../../base/binary/bytes.ts'
import { lazy } from '../../../base/lazy.ts'
import type { Millis } from '../../../base/time.ts'
import type {
  CallOptions,
  ChangedPlaces,
  MarkSubject,
  Migration,
  MigrationMark,
  MovedHold,
  MovedItem,
  MovedKey,
  MovedMessage,
  MovedQueue,
  MovedWindow,
  PauseOptions,
  Place,
} from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import { type Marking, MIGRATION_QUERY, readMarking } from '../../format/command/migration.ts'
import { decodeGroupState, encodeGroup, GROUP_MAP, TOPIC_QUERY } from '../../format/command/topic.ts'
import { LargePayloads, type PieceSizes } from '../queue/large.ts'
import type { Router } from '../route/router.ts'
import { findKeys, readChanges, readKeys } from './keys.ts'
import { Load } from './load.ts'
import { askProgress, markAll, pauseAll } from './marking.ts'
import { QueueReader, type ReaderPorts, readQueues } from './messages.ts'
import { type Listing, MigrationShards } from './shards.ts'

const MOST_ITEMS = 10_000

const MARKS: Listing<Marking> = {
  kind: MIGRATION_QUERY.marks,
  encode: (writer, after) => writer.text(after),
  read: readMarking,
  nameOf: ({ subjects }) => subjects.at(-1) ?? '',
}

const HOLDS: Listing<MovedHold> = {
  kind: MIGRATION_QUERY.holds,
  encode: (writer, after) => writer.text(after),
  read(reader) {
    const [name, permits, of] = [reader.text(), reader.u32(), reader.u32()]
    return { type: 'hold', name, permits, of, value: reader.blob(), ms: reader.u53() }
  },
  nameOf: ({ name }) => name,
}

export class NativeMigration implements Migration {
  readonly #shards: MigrationShards
  readonly #ports: () => ReaderPorts

  constructor(router: Router, flows: () => ReaderPorts['flows'], sizes: PieceSizes | undefined) {
    this.#shards = new MigrationShards(router)
    this.#ports = lazy(() => ({ shards: this.#shards, large: new LargePayloads(router, sizes), flows: flows() }))
  }

  async marks(options: CallOptions): Promise<ReadonlyMap<MarkSubject, MigrationMark>> {
    const markings = await this.#shards.list(MARKS, (await this.#shards.router.whenReady(options)).slice(0, 1), options)
    return new Map(markings.flatMap(({ subjects, mark }) => subjects.map((subject) => [subject, mark] as const)))
  }

  mark(subjects: readonly MarkSubject[], mark: MigrationMark, options: CallOptions): Promise<void> {
    return markAll(this.#shards, { subjects, mark }, options)
  }

  pause(queue: string, isPaused: boolean, options: PauseOptions): Promise<void> {
    return pauseAll(this.#shards, queue, isPaused, options)
  }

  keys(map: string, options: CallOptions): AsyncIterable<readonly MovedKey[]> {
    return readKeys(this.#shards, map, options)
  }

  find(places: readonly Place[], options: CallOptions): Promise<readonly MovedKey[]> {
    return findKeys(this.#shards, places, options)
  }

  changes(since: string | undefined, options: CallOptions): Promise<ChangedPlaces> {
    return readChanges(this.#shards, since, options)
  }

  queues(options: CallOptions): Promise<readonly MovedQueue[]> {
    return readQueues(this.#shards, options)
  }

  messages(queue: string, options: CallOptions): AsyncIterable<readonly (MovedMessage | MovedWindow)[]> {
    return new QueueReader(this.#ports(), queue, options).pages()
  }

  async expiry(topic: string, group: string, options: CallOptions): Promise<Millis | undefined> {
    await this.#shards.router.whenReady(options)
    const shard = this.#shards.router.shardOf(GROUP_MAP, `${topic}/${group}`)
    const answer = await this.#shards.ask(TOPIC_QUERY.group, shard, options, (writer) =>
      encodeGroup(writer, topic, group),
    )
    const reader = new ByteReader(answer, ANSWER_HEAD_BYTES)
    if (reader.remaining === 0) return undefined
    decodeGroupState(reader)
    return reader.u53()
  }

  async holds(options: CallOptions): Promise<readonly MovedHold[]> {
    return this.#shards.list(HOLDS, await this.#shards.router.whenReady(options), options)
  }

  async highest(options: CallOptions): Promise<bigint> {
    await this.#shards.router.whenReady(options)
    const all = await Promise.all(this.#shards.all.map((shard) => askProgress(this.#shards, shard, options)))
    return BigInt(Math.max(...all.map(({ revision }) => revision)))
  }

  async load(items: readonly MovedItem[], options: CallOptions & { readonly step: number }): Promise<void> {
    checkInteger('the number of items', items.length, 0, MOST_ITEMS)
    checkInteger('step', options.step, 1, Number.MAX_SAFE_INTEGER)
    await this.#shards.router.whenReady(options)
    await new Load(this.#ports(), options).run(items)
  }
}
