/**
 * Keeps the state of a consumer group in a stream, because RabbitMQ cannot refuse a write by a condition. Each record
 * names the one that it replaces. All members read the records in the same order, and accept a record only if it names
 * the last accepted one.
 */

import { randomUUID } from 'node:crypto'
import { TroupeError } from '../../base/error.ts'
import { ValueCodec } from '../../base/value/codec.ts'
import { orAborted } from '../../call/pause.ts'
import type { NamedTopic, ReadRecord } from '../../contract/contract.ts'
import type { Calls } from '../shared/calls.ts'
import type { StoredText, TextStore } from '../shared/group/record.ts'
import { PartitionReader, type ReaderParts } from './partition-reader.ts'
import type { Sender } from './sender.ts'
import type { Partition } from './streams.ts'

/** How many bytes of records are kept. A new member reads them all. */
const KEPT_BYTES: number = 1024 * 1024
const NONE: StoredText = { text: '', revision: -1 }
/** The most records to take at once. */
const BATCH = 1000

/** The parts of the driver with which a log is read and written. */
export interface LogParts extends ReaderParts {
  readonly sender: Sender<Partition>
  readonly calls: Calls
}

/** A record of the stream. A record without a text only shows its sender that all earlier ones have arrived. */
interface Entry {
  readonly id: string
  /** The offset of the record that this one replaces; -1 if there is none. */
  readonly replaces?: number
  readonly text?: string
}

interface Waiting {
  /** Called when the record has come back, with the new state if all members accept it. */
  readonly resolve: (accepted: StoredText | undefined) => void
  readonly reject: (error: unknown) => void
}

export class GroupLog implements TextStore {
  readonly #parts: LogParts
  readonly #target: Partition
  readonly #codec = new ValueCodec()
  readonly #ending = new AbortController()
  #isReading = false
  /** The last accepted state; undefined as long as the reader cannot tell it. */
  #state: StoredText | undefined
  /** The texts that were read before the first accepted one, by their offsets. */
  readonly #early = new Map<number, string>()
  readonly #waiting = new Map<string, Waiting>()

  constructor(parts: LogParts, { name, rules }: NamedTopic, group: string) {
    const topic = { name: `${name}.group.${group}`, rules: { ...rules, partitions: 1, keepBytes: KEPT_BYTES } }
    this.#parts = parts
    this.#target = { topic, partition: 0 }
  }

  async read(signal: AbortSignal): Promise<StoredText> {
    await this.#append({}, signal)
    return this.#state ?? NONE
  }

  replace({ revision }: StoredText, text: string, signal: AbortSignal): Promise<StoredText | undefined> {
    return this.#append({ replaces: Number(revision), text }, signal)
  }

  close(): void {
    this.#ending.abort()
  }

  #follow(): void {
    this.#isReading = true
    const reader = new PartitionReader(this.#parts, this.#target, 'earliest', () => {
      for (const record of reader.take(BATCH)) this.#apply(record)
    })
    reader.run(this.#ending.signal).catch((cause: unknown) => {
      // Begin anew with the next call: somebody has deleted the stream.
      this.#isReading = false
      this.#state = undefined
      this.#early.clear()
      const lost = new TroupeError(
        'UNREACHABLE',
        `cannot read the RabbitMQ stream '${this.#target.topic.name}': check that RabbitMQ runs, and try again`,
        { cause },
      )
      for (const { reject } of this.#waiting.values()) reject(lost)
    })
  }

  /**
   * Adds a record, and waits until it has come back. If that takes too long, the caller has to find out whether the
   * record counts.
   */
  async #append(content: Omit<Entry, 'id'>, signal: AbortSignal): Promise<StoredText | undefined> {
    if (!this.#isReading) this.#follow()
    const { sender, envelopes, calls } = this.#parts
    const id = randomUUID()
    const returned = new Promise<StoredText | undefined>((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject })
    })
    returned.catch(() => undefined)
    const record = { key: '', payload: this.#codec.encode({ id, ...content }, Number.POSITIVE_INFINITY), headers: {} }
    const run = async (end: AbortSignal): Promise<StoredText | undefined> => {
      await sender.send(this.#target, envelopes.pack(record, sender.addressOf(this.#target)), { signal: end })
      return orAborted(returned, end)
    }
    try {
      return await calls.run(
        { signal },
        run,
        `RabbitMQ did not deliver a record of '${this.#target.topic.name}' in time`,
      )
    } finally {
      this.#waiting.delete(id)
    }
  }

  #apply({ offset, payload }: ReadRecord): void {
    const { id, replaces = -1, text } = this.#codec.decode(payload) as Entry
    const at = Number(offset)
    if (at === 0) this.#state = NONE
    const present = this.#state
    // The oldest records may be gone. A program replaces only records that it has accepted.
    const isNext = present === undefined ? this.#early.has(replaces) : present.revision === replaces
    const accepted = isNext && text !== undefined ? { text, revision: at } : undefined
    if (accepted !== undefined) {
      this.#state = accepted
      this.#early.clear()
    } else if (present === undefined && text !== undefined) this.#early.set(at, text)
    this.#waiting.get(id)?.resolve(accepted)
  }
}
