/** Reads topics in PostgreSQL for one subscription. One statement asks for all partitions that wait for records. */

import type { Millis } from '../../../base/time.ts'
import { orAborted, pause } from '../../../call/pause.ts'
import type { NamedTopic, Position, RecordBatch, SubscribeOptions } from '../../../contract/contract.ts'
import { matchesPattern } from '../../../contract/convention/topic.ts'
import { topicDeleted } from '../../shared/errors.ts'
import { REAL_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import { denialRetry } from '../../shared/warning.ts'
import { ANY_TOPIC, topicOf } from '../connection/notifier.ts'
import type { Question } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'
import { SUM_LIMIT } from '../schema/poll.ts'
import { type Bounds, type Cursor, cursorAt, openCursors, type Page, readBounds, readPages } from './pages.ts'

/** The least pause of a pattern that has found nothing. The records of all topics wake it. */
const PATTERN_GAP_MS: Millis = 20
/** Sorts after each character of a name. */
const LAST_CHARACTER = '\u{10FFFF}'
const FOR_EVER = Number.POSITIVE_INFINITY

interface Waiter {
  readonly resolve: (page: Page) => void
  readonly reject: (error: unknown) => void
}

export class PostgresSubscription {
  readonly #parts: PostgresParts
  readonly #topic: NamedTopic
  readonly #options: SubscribeOptions
  readonly #denials: ReturnType<typeof denialRetry>
  /** The partitions of a group's member that wait for their next page, those that have waited longest first. */
  readonly #waiting = new Map<Cursor, Waiter>()
  /** Wakes the loop that reads for `#waiting`; undefined while there is no such loop. */
  #wakeup: Wakeup | undefined
  #opened: Promise<readonly Cursor[]> | undefined

  constructor(parts: PostgresParts, topic: NamedTopic, options: SubscribeOptions) {
    this.#parts = parts
    this.#topic = topic
    this.#options = options
    this.#denials = denialRetry(`the subscription to '${topic.name}'`)
  }

  /** Reads all partitions of the topic. */
  async *readAll(signal: AbortSignal): AsyncGenerator<RecordBatch, void> {
    const { notifier, starts } = this.#parts
    const notice = topicOf('topic', this.#topic.name)
    const wakeup = notifier.add(notice)
    try {
      const cursors = new Set(await starts.add(notice, this.open(this.#options.from ?? 'latest', signal)))
      for (;;) {
        const pages = await this.#read([...cursors], signal)
        for (const page of pages) {
          if (page.next === undefined) throw topicDeleted(this.#topic.name)
          // Ask for this partition last next time, so that large pages starve no other one.
          if (cursors.delete(page.cursor)) cursors.add(page.cursor)
          yield* this.#take(page, signal)
        }
        if (pages.length === 0) await notifier.until(wakeup, Array.from(cursors, questionOf), signal)
        signal.throwIfAborted()
      }
    } finally {
      notifier.remove(notice, wakeup)
    }
  }

  /** Reads all topics that match the pattern. */
  async *readMatching(signal: AbortSignal): AsyncGenerator<RecordBatch, void> {
    const { notifier, starts } = this.#parts
    const from = this.#options.from ?? 'latest'
    const wakeup = notifier.add(ANY_TOPIC)
    try {
      const first = await starts.add(ANY_TOPIC, this.#matching(from, signal))
      let cursors = new Map(first.found.map((bounds) => [placeOf(bounds), cursorAt(bounds, from)]))
      for (let round = 0; ; round++) {
        const [known, behind]: [typeof cursors, Cursor[]] = [cursors, []]
        cursors = new Map()
        const { found, question } = await this.#matching('earliest', signal)
        for (const bounds of found) {
          // A topic that is new is read from its first offset on.
          const cursor = known.get(placeOf(bounds)) ?? { ...bounds, next: 0n }
          cursors.set(placeOf(bounds), cursor)
          if (cursor.next !== bounds.end) behind.push(cursor)
        }
        if (behind.length === 0) {
          await pause(REAL_TIME, PATTERN_GAP_MS, signal)
          await notifier.until(wakeup, [question], signal)
        } else {
          // Begin with another partition each time, so that large pages starve none.
          behind.push(...behind.splice(0, round % behind.length))
          for (const page of await this.#read(behind, signal)) yield* this.#take(page, signal)
        }
        signal.throwIfAborted()
      }
    } finally {
      notifier.remove(ANY_TOPIC, wakeup)
    }
  }

  /** Reads one partition for a group. */
  async *readOne(partition: number, next: bigint, lost: AbortSignal): AsyncGenerator<RecordBatch, void> {
    this.#opened ??= this.open('earliest', this.#parts.database.calls.closing)
    const opened = (await orAborted(this.#opened, lost))[partition]
    if (opened === undefined) return
    const cursor = { ...opened, next }
    try {
      for (;;) {
        const page = await orAborted(this.#nextPage(cursor), lost)
        if (page.next === undefined) throw topicDeleted(this.#topic.name)
        yield* this.#take(page, lost)
      }
    } finally {
      this.#waiting.delete(cursor)
      this.#wakeup?.wake()
    }
  }

  /** Finds a position in each partition, through outages. */
  open(from: Position, signal: AbortSignal): Promise<Cursor[]> {
    return this.#persist(signal, (end) => openCursors(this.#parts, this.#topic, from, end))
  }

  #nextPage(cursor: Cursor): Promise<Page> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(cursor, { resolve, reject })
      if (this.#wakeup === undefined) void this.#serve()
      else this.#wakeup.wake()
    })
  }

  /** Reads pages as long as a partition waits for one. */
  async #serve(): Promise<void> {
    const { database, notifier } = this.#parts
    const { closing } = database.calls
    const notice = topicOf('topic', this.#topic.name)
    const wakeup = notifier.add(notice)
    this.#wakeup = wakeup
    try {
      while (this.#waiting.size > 0) {
        const pages = await this.#read([...this.#waiting.keys()], closing)
        for (const page of pages) {
          this.#waiting.get(page.cursor)?.resolve(page)
          this.#waiting.delete(page.cursor)
        }
        if (pages.length === 0) await notifier.until(wakeup, Array.from(this.#waiting.keys(), questionOf), closing)
        closing.throwIfAborted()
      }
    } catch (error) {
      for (const { reject } of this.#waiting.values()) reject(error)
      this.#waiting.clear()
    }
    this.#wakeup = undefined
    notifier.remove(notice, wakeup)
  }

  /** Moves the cursor behind a page, and returns its records as a batch if it has any. */
  #take({ cursor, records, next, skipped, lag }: Page, lost: AbortSignal): readonly RecordBatch[] {
    const { topic, partition } = cursor
    cursor.next = next ?? cursor.next
    if (skipped > 0)
      this.#options.onSkipped?.({ topic, partition, count: skipped, next: records[0]?.offset ?? cursor.next })
    return records.length === 0 ? [] : [{ topic, partition, records, lag, lost, commit: async () => undefined }]
  }

  #read(cursors: readonly Cursor[], signal: AbortSignal): Promise<Page[]> {
    const options = { most: this.#options.batch, subscribed: this.#topic.name }
    return this.#denials.poll(() => readPages(this.#parts.database, cursors, options, signal), signal)
  }

  /** Lists the partitions of the pattern, with the question whether they have changed since. */
  async #matching(from: Position, signal: AbortSignal): Promise<{ found: Bounds[]; question: Question }> {
    const pattern = this.#topic.name
    const prefix = pattern.slice(0, pattern.search(/[*>]/))
    const names = [prefix, prefix + LAST_CHARACTER] as const
    const all = await this.#persist(signal, (end) => readBounds(this.#parts.database, names, from, end))
    const numbers = (['id', 'end'] as const).map(
      (name) => all.reduce((sum, bounds) => sum + bounds[name], 0n) % SUM_LIMIT,
    )
    const found = all.filter(({ topic }) => matchesPattern(pattern, topic))
    return { found, question: { kind: 'pattern', name: prefix, numbers } }
  }

  #persist<Result>(signal: AbortSignal, attempt: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.#denials.poll(() => this.#parts.database.persist({ signal, timeout: FOR_EVER }, attempt), signal)
  }
}

function questionOf({ topic, id, partition, next }: Cursor): Question {
  return { kind: 'partition', name: topic, numbers: [id, partition, next] }
}

function placeOf({ id, partition }: Bounds): string {
  return `${id} ${partition}`
}
