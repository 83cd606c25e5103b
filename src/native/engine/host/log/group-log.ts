/** The part of one group in the node's log: its hard state, the position where its log starts, and its entries. */

import { assert } from '../../../../base/assert.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { type LogIndex, type LogPosition, ORIGIN, type Term } from '../../protocol/core.ts'
import type { RecoveredEntry, RecoveredGroup } from '../log-device.ts'
import { EntryTable, type Usage } from './entry-table.ts'
import { nextChain, RECORD } from './format.ts'

/**
 * Invariant: the table begins right after `start`. The exception is recovery from a log whose oldest segments are gone:
 * there `start` lies further back until the record that moved it has been read.
 */
export class GroupLog {
  readonly id: GroupId
  term: Term = 0
  vote: NodeId | undefined = undefined
  start: LogPosition
  /** The hash over all entries up to `start`. */
  startChain: number
  table: EntryTable
  readonly #usage: Usage

  constructor(id: GroupId, usage: Usage, start: LogPosition = ORIGIN, startChain = 0) {
    this.id = id
    this.#usage = usage
    this.start = start
    this.startChain = startChain
    this.table = new EntryTable(start.index + 1, usage)
  }

  get last(): LogPosition {
    const index = this.table.last
    return this.table.has(index) ? { index, term: this.table.term(index) } : this.start
  }

  /** The hash over all entries of the group up to `index`; undefined outside the log. */
  chainAt(index: LogIndex): number | undefined {
    if (index === this.start.index) return this.startChain
    return this.table.has(index) ? this.table.chain(index) : undefined
  }

  /** The hash over all entries up to and including this entry; undefined if the log lacks the entry before it. */
  chainOf(entry: {
    readonly index: LogIndex
    readonly term: Term
    readonly kind: number
    readonly payloadCrc: number
  }): number | undefined {
    const before = this.chainAt(entry.index - 1)
    return before === undefined ? undefined : nextChain(before, entry)
  }

  /** Removes the group's entries from `index` on. */
  truncate(index: LogIndex): void {
    while (this.table.last >= index && this.table.last >= this.table.first) this.table.pop()
  }

  /** Removes the group's entries up to `upTo`, which must be in the log. */
  compact(upTo: LogPosition, chain: number): void {
    while (this.table.first <= upTo.index && this.table.last >= this.table.first) this.table.shift()
    if (this.table.last < this.table.first) this.table = new EntryTable(upTo.index + 1, this.#usage)
    this.start = upTo
    this.startChain = chain
  }

  /** Removes every entry of the group: a snapshot that ends at `position` replaces them. */
  install(position: LogPosition, chain: number): void {
    this.truncate(0)
    this.table = new EntryTable(position.index + 1, this.#usage)
    this.start = position
    this.startChain = chain
  }

  recovered(): RecoveredGroup {
    const log: RecoveredEntry[] = []
    // The result stays in memory, so equal entries share an object. A long log has small entries, and so few sizes.
    const bySize = new Map<number, RecoveredEntry>()
    const configurations: LogIndex[] = []
    assert(this.table.first === this.start.index + 1, "the log's entries begin right after its start")
    for (let index = this.table.first; index <= this.table.last; index++) {
      const term = this.table.term(index)
      const size = this.table.size(index)
      const known = bySize.get(size)
      const entry = known?.term === term ? known : { term, size }
      bySize.set(size, entry)
      log.push(entry)
      if (this.table.kind(index) === RECORD.configuration) configurations.push(index)
    }
    return { term: this.term, vote: this.vote, start: this.start, log, configurations }
  }
}
