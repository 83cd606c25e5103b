/**
 * Keeps the messages of one partition of a queue that a worker has read: those that it may handle, and those that wait.
 */

import type { Cursor } from './fetcher.ts'
import { Progress } from './progress.ts'
import type { GroupOffset } from './protocol/group-calls.ts'
import type { QueueLetter } from './queue-letter.ts'

/** A message that a worker has read. */
export interface Entry {
  readonly lane: QueueLane
  readonly offset: bigint
  readonly letter: QueueLetter
  /** The number of this attempt: 1 for the first delivery. */
  attempt: number
  /** Takes the message from the consumer that has it. */
  revoke: ((reason: Error) => void) | undefined
  isDone: boolean
}

/** How many bytes of messages that are not done a worker keeps of a partition, before it reads no further. */
const LANE_BYTES: number = 16 * 1024 * 1024

export class QueueLane {
  readonly cursor: Cursor
  readonly progress: Progress
  readonly #isOrdered: boolean
  /** The messages that wait behind an earlier one of their key. */
  readonly #waiting = new Map<string, Entry[]>()
  /** The callbacks that run when the present offset is stored, or cannot be stored any more. */
  #commits: ((error: unknown) => void)[] = []
  isLost = false
  #bytes = 0

  /** @param isOrdered whether the messages of a key are handled one after the other */
  constructor(cursor: Cursor, start: GroupOffset, isOrdered: boolean) {
    this.cursor = cursor
    this.progress = new Progress(start)
    this.#isOrdered = isOrdered
  }

  get isFull(): boolean {
    return this.progress.isFull || this.#bytes >= LANE_BYTES
  }

  /** Adds a message. Returns it if it can be handled now. */
  add(offset: bigint, letter: QueueLetter): Entry | undefined {
    if (!this.progress.begin(offset)) return undefined
    const attempt = letter.attempt + this.progress.failuresOf(offset)
    const entry: Entry = { lane: this, offset, letter, attempt, revoke: undefined, isDone: false }
    const { key, payload } = letter.message
    this.#bytes += payload.length
    if (!this.#isOrdered || key === '') return entry
    const waiting = this.#waiting.get(key)
    if (waiting === undefined) this.#waiting.set(key, [])
    else waiting.push(entry)
    return waiting === undefined ? entry : undefined
  }

  /** Marks a message as done. Returns the next message of its key. */
  finish(entry: Entry): Entry | undefined {
    if (entry.isDone) return undefined
    entry.isDone = true
    this.progress.finish(entry.offset)
    const { key, payload } = entry.letter.message
    this.#bytes -= payload.length
    const next = this.#waiting.get(key)?.shift()
    if (next === undefined) this.#waiting.delete(key)
    return next
  }

  /** Resolves when Kafka has stored which messages are done now. */
  stored(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#commits.push((error) => (error === undefined ? resolve() : reject(error)))
    })
  }

  takeCommits(): readonly ((error: unknown) => void)[] {
    const commits = this.#commits
    this.#commits = []
    return commits
  }
}
