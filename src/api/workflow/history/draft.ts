/** The changes of a run that one commit will make. */

import type { WallMillis } from '../../../base/time.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { copyOf, type Head } from './head.ts'
import { History } from './history.ts'
import type { Letter } from './mail.ts'
import { type HistoryRecord, identityOf, type NewRecord, recordOf, sizeOf } from './record.ts'

/** A commit takes no further changes from these sizes on. A transaction has at most 1,023 effects. */
const MOST_RECORDS = 300
const MOST_BYTES = 8192

export class Draft {
  readonly workflow: string
  readonly id: string
  readonly now: WallMillis
  /** Undefined while the run does not exist. */
  head: Head | undefined
  /** The committed records, which `records` will follow. */
  history: History
  records: HistoryRecord[] = []
  readonly letters: Letter[] = []
  /** The writes and messages of a step. */
  effects: readonly TransactionEffect[] = []
  /** Set by a change that needs a further commit, and is then planned again. */
  isPartial = false
  #bytes = 0
  #identities: Set<string> | undefined

  constructor(run: Pick<Draft, 'workflow' | 'id' | 'head' | 'history'>, now: WallMillis) {
    this.workflow = run.workflow
    this.id = run.id
    this.head = run.head
    this.history = run.history
    this.now = now
  }

  get isFull(): boolean {
    return this.records.length >= MOST_RECORDS || this.#bytes >= MOST_BYTES
  }

  has(record: NewRecord): boolean {
    return this.history.has(record) || this.#identities?.has(identityOf(record)) === true
  }

  /** Adds a record. Returns false if the run has it already. */
  add(record: NewRecord): boolean {
    if (this.has(record)) return false
    const added = recordOf(record, this.now)
    this.records.push(added)
    this.#identities ??= new Set()
    this.#identities.add(identityOf(added))
    this.#bytes += sizeOf(added)
    return true
  }

  change(changes: Partial<Head>): void {
    if (this.head !== undefined) this.head = Object.assign(copyOf(this.head), changes)
  }

  /** Begins a new history, which has no records yet. */
  begin(head: Head): void {
    this.head = head
    this.history = new History()
    this.records = []
    this.#identities = undefined
  }

  /** Sends a message of this run's own workflow. */
  post(key: string, mail: Letter['mail'], delay = 0): void {
    this.letters.push({ workflow: this.workflow, key, mail, delay })
  }
}
