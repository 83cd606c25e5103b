/** Keeps the newest value of each key of a topic in memory. */

import { TroupeError } from '../../../base/error.ts'
import type { RetryPorts } from '../../../call/retry.ts'
import type { CallOptions, NamedTopic } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { retryOutages, within } from '../../data/waiting.ts'
import type { TableView, TopicBatch, TroupeTopic } from '../topic.ts'

interface TableSource extends RetryPorts {
  readonly driver: CompleteDriver
  readonly name: NamedTopic
}

/** Opens a view, and resolves when it holds everything that was published before the call. */
export async function openTable<Value, Input>(
  topic: TroupeTopic<Value, Input>,
  source: TableSource,
  options: CallOptions,
): Promise<TableView<Value>> {
  const { driver, name, clock } = source
  const { topicAdmin } = driver
  const { signal, timeout } = options
  const end = timeout === undefined ? {} : { deadline: clock.now() + timeout }
  const missing = new Map<number, bigint>()
  for (const { partition, first, end } of await retryOutages(source, options, (call) =>
    topicAdmin.partitions(name, call),
  )) {
    if (end > first) missing.set(partition, end)
  }
  const view = new OpenTable<Value>(topic, signal, missing)
  try {
    await within(view.caughtUp, `the table of '${name.name}'`, end, source)
  } catch (error) {
    await view.close()
    throw error
  }
  return view
}

class OpenTable<Value> implements TableView<Value> {
  readonly ended: Promise<void>
  readonly caughtUp: Promise<void>
  readonly #values = new Map<string, Value>()
  /** The keys whose newest record cannot be read. Their older values would be wrong. */
  readonly #invalid = new Map<string, { readonly offset: bigint; readonly error: unknown }>()
  readonly #batches: AsyncIterator<TopicBatch<Value>>
  readonly #missing: Map<number, bigint>

  constructor(
    topic: Pick<TroupeTopic<Value>, 'subscribe'>,
    signal: CallOptions['signal'],
    missing: Map<number, bigint>,
  ) {
    const batches = topic.subscribe({
      ...(signal && { signal }),
      from: 'earliest',
      onInvalid: (error, { key, offset }) => {
        if (offset > (this.#invalid.get(key)?.offset ?? -1n)) this.#invalid.set(key, { offset, error })
      },
    })
    this.#batches = batches[Symbol.asyncIterator]()
    this.#missing = missing
    this.caughtUp = this.#catchUp()
    this.ended = this.caughtUp.then(() => this.#follow())
    this.ended.catch(() => undefined)
  }

  get size(): number {
    return this.#readable(this.#invalid.keys()).size
  }

  get(key: string): Value | undefined {
    return this.#readable([key]).get(key)
  }

  entries(): IterableIterator<[string, Value]> {
    return this.#readable(this.#invalid.keys()).entries()
  }

  async close(): Promise<void> {
    await this.#batches.return?.()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #readable(keys: Iterable<string>): Map<string, Value> {
    for (const key of keys) if (this.#invalid.has(key)) throw this.#invalid.get(key)?.error
    return this.#values
  }

  async #catchUp(): Promise<void> {
    while (this.#missing.size > 0) {
      if (!(await this.#read()))
        throw new TroupeError('CLOSED', 'the Troupe has closed before the table had all records: open a new one')
    }
  }

  async #follow(): Promise<void> {
    while (await this.#read());
  }

  async #read(): Promise<boolean> {
    const { done, value: batch } = await this.#batches.next()
    if (done === true) return false
    for (const { key, value, offset } of batch.records) {
      if (offset > (this.#invalid.get(key)?.offset ?? offset)) this.#invalid.delete(key)
      if (value === null) this.#values.delete(key)
      else this.#values.set(key, value)
    }
    const last = batch.records.at(-1)?.offset ?? 0n
    // Compaction may have removed the last records of a partition. So a partition also counts as read to its end when
    // no record follows this batch.
    const end = this.#missing.get(batch.partition)
    if (end !== undefined && (last + 1n >= end || batch.lag.records === 0)) this.#missing.delete(batch.partition)
    return true
  }
}
