/** The changes of a run that one commit will make. */

import type { WallMillis } from '../../../base/time.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { entrySize, sizeOf } from './codec.ts'
import { copyOf, type Head, NONE } from './head.ts'
import { RunHistory } from './history.ts'
import type { Letter } from './mail.ts'
import {
  type HistoryRecord,
  identityOf,
  type NewRecord,
  type Note,
  type RecordKey,
  recordOf,
  type StreamEntry,
} from './record.ts'

/** A commit takes no further changes from these sizes on. A transaction has at most 1,023 effects. */
const MOST_RECORDS = 300
const MOST_LETTERS = 600
const MOST_BYTES = 65_536
/** Letters may have so many times these bytes, because the head does not keep them. */
const LETTER_FACTOR = 16
/** Further notes become records of the history. */
const MOST_NOTE_BYTES = 256 * 1024
const CANCEL = { type: 'cancel' } as const
const CANCEL_IDENTITY = identityOf(CANCEL)

export class Draft {
  readonly workflow: string
  readonly id: string
  readonly now: WallMillis
  /** Undefined while the run does not exist. */
  head: Head | undefined
  /** The nonce of a deleted run with this id, whose start may come again. */
  readonly deleted?: number | undefined
  /** The committed records, which `records` will follow. */
  history: RunHistory
  records: HistoryRecord[] = []
  /** The next entries of the stream. */
  entries: readonly StreamEntry[] = NONE
  readonly letters: Letter[] = []
  /** The writes and messages of a step. */
  effects: readonly TransactionEffect[] = []
  /** Set by a change that needs a further commit, and is then planned again. */
  isPartial = false
  /** Set by a change that ends the run, even if that needs further commits. */
  isStopping = false
  #bytes = 0
  #identities: Set<string> | undefined

  constructor(run: Pick<Draft, 'workflow' | 'id' | 'head' | 'deleted' | 'history'>, now: WallMillis) {
    this.workflow = run.workflow
    this.id = run.id
    this.head = run.head
    this.deleted = run.deleted
    this.history = run.history
    this.now = now
  }

  get isFull(): boolean {
    return this.records.length >= MOST_RECORDS || this.letters.length >= MOST_LETTERS || this.#bytes >= MOST_BYTES
  }

  /** Whether the commit brings the run nearer to its end, so that an engine without room must take it. */
  get isRelief(): boolean {
    return this.isStopping || this.has(CANCEL, CANCEL_IDENTITY)
  }

  has(key: RecordKey, identity: string = identityOf(key)): boolean {
    return this.history.has(key, identity) || this.#identities?.has(identity) === true
  }

  /** Adds a record. Returns false if the run has it already. */
  add(record: NewRecord): boolean {
    const identity = identityOf(record)
    if (this.has(record, identity)) return false
    const added = recordOf(record, this.now)
    this.#identities ??= new Set()
    this.#identities.add(identity)
    this.#bytes += sizeOf(added)
    const { notes = NONE } = this.head ?? {}
    if (this.history.isNote(added) && !this.records.some((other) => endedBy(other) === added.call)) this.#note(added)
    else this.records.push(added)
    const ended = notes.length > 0 && endedBy(added)
    if (ended) this.change({ notes: notes.filter(({ call }) => call !== ended) })
    return true
  }

  #note(note: Note): void {
    const { notes: former = NONE, noted = 0 } = this.head ?? {}
    const isOfStep = ({ call }: Note): boolean => call === note.call
    const notes = [...former.filter((other) => !isOfStep(other) || other.type !== note.type), note]
    const hasRoom = notes.reduce((sum, each) => sum + sizeOf(each), 0) <= MOST_NOTE_BYTES
    if (!hasRoom) this.records.push(...notes.filter(isOfStep))
    this.change({ notes: hasRoom ? notes : notes.filter((other) => !isOfStep(other)), noted: noted + 1 })
  }

  /** Appends entries to the stream of the run. */
  stream(entries: readonly StreamEntry[]): void {
    this.entries = this.entries.concat(entries)
    for (const entry of entries) this.#bytes += entrySize(entry)
  }

  change(changes: Partial<Head>): void {
    if (this.head !== undefined) this.head = Object.assign(copyOf(this.head), changes)
  }

  /** Begins a new history, which has no records yet. */
  begin(head: Head): void {
    this.head = head
    this.history = new RunHistory()
    this.records = []
    this.#identities = undefined
  }

  /** Sends a message of this run's own workflow. */
  post(key: string, mail: Letter['mail'], delay = 0): void {
    this.letters.push({ workflow: this.workflow, key, mail, delay })
  }

  /** Adds a record, and with it a letter that has a value of the application. */
  addWith(record: NewRecord, letter: Letter, value: Uint8Array): void {
    if (!this.add(record)) return
    this.letters.push(letter)
    this.#bytes += value.length / LETTER_FACTOR
  }
}

/** Returns the call that a record ends. */
function endedBy(record: HistoryRecord): string | undefined {
  return record.type === 'done' || record.type === 'failed' ? record.call : undefined
}
