/** Stores the items of a migration in PostgreSQL. Neighbours of the same kind share a statement. */

import { required } from '../../../base/assert.ts'
import { PARENT_HEADER } from '../../../base/binary/headers.ts'
import { planCron } from '../../../base/calendar/cron.ts'
import type { CallOptions, MovedItem, MovedKey, MovedMessage, MovedWindow } from '../../../contract/contract.ts'
import { headerOf, NO_RESULT } from '../../../contract/convention/flow.ts'
import { ScheduleTimes } from '../../../contract/convention/schedule.ts'
import { newGroup } from '../../shared/group/state.ts'
import type { Database, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, newId, numbersArray } from '../connection/encoding.ts'
import { feedValues } from '../part/feeds.ts'
import { rowOf } from '../part/queue-rules.ts'
import { rulesText } from '../part/topic-rules.ts'
import { NEVER } from '../schema/queues.ts'
import { rosterOf } from '../topic/group-store.ts'
import { storable, wholeOf } from '../write/sending.ts'

type Item<Type> = Extract<MovedItem, { readonly type: Type }>

export class Loading {
  readonly #database: Database
  readonly #call: CallOptions
  readonly #step: number

  constructor(database: Database, { step, ...call }: CallOptions & { readonly step: number }) {
    this.#database = database
    this.#call = call
    this.#step = step
  }

  async load(items: readonly MovedItem[]): Promise<void> {
    for (let start = 0, end = 0; start < items.length; start = end) {
      const subject = subjectOf(items[end++])
      while (subject !== undefined && subjectOf(items[end]) === subject) end++
      await this.#store(items.slice(start, end))
    }
  }

  /** The items have the same subject. */
  #store(items: readonly MovedItem[]): Promise<unknown> | undefined {
    const [item] = items
    switch (item?.type) {
      case 'key':
        return this.#keys(item.map, items as readonly MovedKey[])
      case 'message':
        return this.#messages(item.queue, items as readonly MovedMessage[])
      case 'window':
        return this.#windows(item.queue, items as readonly MovedWindow[])
      case 'record':
        return this.#records(item, items as readonly Item<'record'>[])
      case 'schedule':
        return this.#schedule(item)
      case 'group':
        return this.#group(item)
      case 'queue':
        return this.#queue(item)
      case 'topic':
        return this.#run('define_topic', [item.name, rulesText(item.rules)])
      case 'partition':
        return this.#run('load_partition', [item.topic, item.partition, item.first, item.end])
      case 'hold':
        return this.#run('load_hold', [
          newId(),
          bytesOf(item.name),
          item.permits,
          item.of,
          item.value,
          Math.ceil(item.ms),
        ])
      case 'drop':
        return this.#run('erase', [item.kind, item.name])
      case 'feed':
        return this.#run('set_feed', feedValues(item.map, item.feed))
      case 'unlock':
        return this.#run('erase', ['locks', ''])
      case 'floor':
        return this.#run('raise_numbers', [item.number])
      case undefined:
        return undefined
    }
  }

  /** Calls an SQL function in a statement that the mark admits. */
  #run<Result>(name: string, values: Values): Promise<{ readonly result: Result }[]> {
    const parameters = values.map((_, at) => `$${at + 2}`).join(', ')
    const statement = { text: `SELECT @.${name}(${parameters}) AS result FROM @.admit($1)`, isWrite: true }
    return this.#database.query(this.#call, statement, [this.#step, ...values])
  }

  #keys(map: string, all: readonly MovedKey[]): Promise<unknown> {
    const keys = [...new Map(all.map((each) => [each.key, each])).values()]
    return this.#run('load_keys', [
      map,
      bytesArray(keys.map(({ key }) => bytesOf(key))),
      bytesArray(keys.map(({ value }) => value)),
      numbersArray(keys.map(({ ttl }) => wholeOf(ttl))),
      // Revisions are safe integers.
      Math.max(...keys.map(({ revision }) => Number(revision))),
    ])
  }

  async #messages(queue: string, messages: readonly MovedMessage[]): Promise<void> {
    const columns = messageColumns(messages, this.#database)
    const ids = (await this.#run<bigint>('load_messages', [queue, NEVER, ...columns])).map(({ result }) => result)
    for (const [at, { flow }] of messages.entries())
      if (flow !== undefined) await this.#flow(queue, required(ids[at], 'the id of a loaded message'), flow)
    const links = messages.flatMap(({ parents }, at) => parents.map((parent) => ({ ...parent, id: ids[at] })))
    if (links.length === 0) return
    await this.#run('load_links', [
      queue,
      numbersArray(links.map(({ id }) => id)),
      links.map((link) => link.queue),
      bytesArray(links.map(({ flow }) => bytesOf(flow))),
      numbersArray(links.map(({ child }) => child)),
      links.map(({ ifDead }) => ifDead),
    ])
  }

  #flow(queue: string, id: bigint, { name, ends }: NonNullable<MovedMessage['flow']>): Promise<unknown> {
    const dead = ends.map((end) => (end?.state === 'dead' ? end : undefined))
    return this.#run('load_children', [
      queue,
      id,
      bytesOf(name),
      bytesArray(ends.map((end) => end && (end.state === 'done' ? end.result : NO_RESULT))),
      ends.map((end) => end?.state ?? 'done'),
      dead.map((end) => end?.queue ?? ''),
      dead.map((end) => end?.death ?? ''),
      bytesArray(dead.map((end) => end?.lastError)),
    ])
  }

  #windows(queue: string, windows: readonly MovedWindow[]): Promise<unknown> {
    const ids = bytesArray(windows.map(({ deduplication }) => bytesOf(deduplication)))
    return this.#run('load_windows', [queue, ids, numbersArray(windows.map(({ until }) => wholeOf(until)))])
  }

  #records({ topic, partition }: Item<'record'>, records: readonly Item<'record'>[]): Promise<unknown> {
    return this.#run('load_records', [
      topic,
      partition,
      numbersArray(records.map(({ offset }) => offset)),
      numbersArray(records.map(({ time }) => Math.floor(time))),
      bytesArray(records.map(({ key }) => bytesOf(key))),
      bytesArray(records.map(({ payload }) => payload)),
      records.map(({ headers }) => JSON.stringify(headers)),
    ])
  }

  async #queue(queue: Item<'queue'>): Promise<void> {
    await this.#run('load_queue', [queue.name, rowOfQueue(queue), queue.isPaused])
    for (const key of queue.pausedKeys ?? []) await this.#run('pause_key', [queue.name, bytesOf(key), true])
  }

  #schedule(schedule: Item<'schedule'>): Promise<unknown> {
    const { queue, id, rule, until, missed, overlap = 'queue', headers, payload, isPaused, lastFiring } = schedule
    // A paused schedule tells no time, but needs one to go on later.
    const next = isPaused ? new ScheduleTimes(planCron).next(schedule, undefined, Date.now()) : schedule.nextAt
    return this.#run('load_schedule', [
      queue,
      bytesOf(id),
      JSON.stringify({ rule, until, missed, overlap, headers }),
      payload,
      overlap,
      next === undefined ? null : Math.round(next),
      isPaused,
      lastFiring === undefined ? null : bytesOf(lastFiring),
      schedule.missedCount,
      numbersArray(schedule.missedTimes.map(Math.round)),
      schedule.skippedCount ?? 0,
    ])
  }

  #group({ topic, group, offsets, expires }: Item<'group'>): Promise<unknown> {
    const state = {
      ...newGroup(group, offsets.map(Number), Date.now()),
      ...(expires !== undefined && { keepMs: expires }),
    }
    return this.#run('load_group', [
      topic,
      bytesOf(group),
      state.id,
      rosterOf(state),
      numbersArray(offsets),
      Math.ceil(state.keepMs),
    ])
  }
}

function rowOfQueue({ rules, isSingleUnknown }: Item<'queue'>): string | null {
  if (rules === undefined) return null
  return isSingleUnknown === true ? JSON.stringify({ ...JSON.parse(rowOf(rules)), is_single: null }) : rowOf(rules)
}

/** Items with the same subject can share a statement. */
function subjectOf(item: MovedItem | undefined): string | undefined {
  if (item?.type === 'key') return `key ${item.map}`
  if (item?.type === 'message' || item?.type === 'window') return `${item.type} ${item.queue}`
  return item?.type === 'record' ? `record ${item.partition} ${item.topic}` : undefined
}

function messageColumns(messages: readonly MovedMessage[], { values }: Database): Values {
  const bytes = (of: (message: MovedMessage) => Uint8Array | undefined): Uint8Array => bytesArray(messages.map(of))
  const numbers = (of: (message: MovedMessage) => number | undefined): Uint8Array =>
    numbersArray(messages.map((message) => wholeOf(of(message))))
  return [
    messages.map(kindOf),
    bytes(({ key }) => (key === '' ? undefined : bytesOf(key))),
    bytes((message) => storable(message, values).payload),
    messages.map((message) => JSON.stringify(headersOf(message))),
    numbers(({ priority }) => priority),
    numbers(({ sentAt }) => Math.floor(sentAt)),
    numbers(({ dueAt }) => Math.min(dueAt, NEVER)),
    numbers(({ expiresAt }) => expiresAt),
    bytes(({ deduplication }) => (deduplication === undefined ? undefined : bytesOf(deduplication))),
    numbers(({ attempts }) => attempts),
    bytes(({ firstError }) => firstError),
    bytes(({ lastError }) => lastError),
    bytes(({ progress }) => progress),
    numbers(({ death }) => death?.at),
  ]
}

function kindOf({ death, isSuccessor, attempts, blocksKey = attempts > 0 }: MovedMessage): string {
  return death?.reason ?? (isSuccessor ? 'next' : blocksKey ? 'blocking' : '')
}

function headersOf({ headers, parents }: MovedMessage): MovedMessage['headers'] {
  const [parent] = parents
  return parent === undefined ? headers : { ...headers, [PARENT_HEADER]: headerOf({ ...parent, shard: 0 }) }
}
