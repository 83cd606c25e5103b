/** The log as Raft needs it: the term and size of each entry after the snapshot. The host keeps the payloads. */

import { assert } from '../../../../base/assert.ts'
import { RowQueue } from '../../../../base/collection/row-queue.ts'
import type { LogIndex, LogPosition, Term } from '../core.ts'
import { Terms } from './terms.ts'

/** The words of a total size. */
const [LOW, HIGH] = [0, 1]
const WORD: number = 2 ** 32

/**
 * The snapshot's last position has a term and a row too, so the entry before the first one needs no special case.
 *
 * Invariant: snapshotIndex <= lastIndex.
 * Invariant: terms never decrease.
 */
export class RaftLog {
  #snapshotIndex: LogIndex
  #lastIndex: LogIndex
  #terms = new Terms()
  /**
   * For each entry, the total size of all entries up to it since the log was opened. A difference is a range's size.
   */
  #ends = new RowQueue(2)

  constructor(snapshot: LogPosition, entries: readonly { readonly term: Term; readonly size: number }[]) {
    this.#snapshotIndex = snapshot.index
    this.#lastIndex = snapshot.index
    this.#put(snapshot.index, snapshot.term, 0)
    for (const entry of entries) this.append(entry.term, entry.size)
  }

  /** The last position of the newest snapshot: the entries up to it are no longer in the log. */
  get snapshot(): LogPosition {
    return { index: this.#snapshotIndex, term: this.#term(this.#snapshotIndex) }
  }

  get snapshotIndex(): LogIndex {
    return this.#snapshotIndex
  }

  get last(): LogPosition {
    return { index: this.#lastIndex, term: this.#term(this.#lastIndex) }
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get lastTerm(): Term {
    return this.#term(this.#lastIndex)
  }

  /**
   * Returns the term of an entry, or of the snapshot's last position; `undefined` before the snapshot and after the
   * end.
   */
  termAt(index: LogIndex): Term | undefined {
    return index < this.#snapshotIndex || index > this.#lastIndex ? undefined : this.#term(index)
  }

  holds(position: LogPosition): boolean {
    return this.termAt(position.index) === position.term
  }

  /** Whether a candidate with a log up to `last` may lead: its log is as up to date as this one (Raft thesis §3.6.1). */
  isCoveredBy(last: LogPosition): boolean {
    return last.term > this.lastTerm || (last.term === this.lastTerm && last.index >= this.#lastIndex)
  }

  /** Returns the size of the entries in (after, upTo], as far as the log has them. */
  bytes(after: LogIndex, upTo: LogIndex): number {
    const from = Math.max(after, this.#snapshotIndex)
    const until = Math.min(upTo, this.#lastIndex)
    return until <= from ? 0 : this.#end(until) - this.#end(from)
  }

  /** Returns the end (exclusive) of the longest range from `from` that fits into `bytes`, but at least one entry. */
  rangeEnd(from: LogIndex, bytes: number): LogIndex {
    if (from > this.#lastIndex) return from
    const most = this.#end(from - 1) + bytes
    if (this.#end(this.#lastIndex) <= most) return this.#lastIndex + 1
    return (
      Math.max(
        this.#lastWhere(from, (index) => this.#end(index) <= most),
        from,
      ) + 1
    )
  }

  /**
   * Returns the last index up to `index` whose term is at most `term`. After it, this log cannot agree with a log whose
   * entry at `index` has the term `term`, because terms never decrease.
   */
  lastIndexWithin(index: LogIndex, term: Term): LogIndex {
    const end = Math.min(index, this.#lastIndex)
    if (end < this.#snapshotIndex || this.#term(end) <= term) return end
    return this.#lastWhere(this.#snapshotIndex, (at) => at <= end && this.#term(at) <= term)
  }

  append(term: Term, size: number): void {
    assert(term >= this.lastTerm, 'terms in a log never decrease')
    const end = this.#end(this.#lastIndex) + size
    this.#lastIndex++
    this.#put(this.#lastIndex, term, end)
  }

  truncate(lastKept: LogIndex): void {
    assert(lastKept >= this.#snapshotIndex && lastKept <= this.#lastIndex, 'only entries of the log are truncated')
    this.#ends.pop(this.#lastIndex - lastKept)
    this.#lastIndex = lastKept
  }

  /** Deletes the entries up to and including `index`. */
  compact(index: LogIndex): void {
    assert(index >= this.#snapshotIndex && index <= this.#lastIndex, 'only entries of the log are compacted')
    this.#ends.shift(index - this.#snapshotIndex)
    this.#terms.forgetBefore(index)
    this.#snapshotIndex = index
  }

  /** Replaces the log by an installed snapshot. */
  reset(snapshot: LogPosition): void {
    this.#snapshotIndex = snapshot.index
    this.#lastIndex = snapshot.index
    this.#terms = new Terms()
    this.#ends = new RowQueue(2)
    this.#put(snapshot.index, snapshot.term, 0)
  }

  check(): void {
    assert(this.#snapshotIndex <= this.#lastIndex, 'the snapshot ends within the log')
    for (let index = this.#snapshotIndex + 1; index <= this.#lastIndex; index++) {
      assert(this.#term(index - 1) <= this.#term(index), 'terms in a log never decrease')
    }
  }

  /**
   * Binary search: returns the last index from `low` on for which `holds`, or `low - 1`. Once false, `holds` must stay
   * false.
   */
  #lastWhere(low: LogIndex, holds: (index: LogIndex) => boolean): LogIndex {
    let known = low - 1
    let beyond = this.#lastIndex + 1
    while (beyond - known > 1) {
      const middle = Math.floor((known + beyond) / 2)
      if (holds(middle)) known = middle
      else beyond = middle
    }
    return known
  }

  #term(index: LogIndex): Term {
    return this.#terms.at(index)
  }

  #end(index: LogIndex): number {
    const row = index - this.#snapshotIndex
    return this.#ends.get(row, HIGH) * WORD + this.#ends.get(row, LOW)
  }

  #put(index: LogIndex, term: Term, end: number): void {
    const row = this.#ends.push()
    this.#terms.append(index, term)
    this.#ends.set(row, LOW, end)
    this.#ends.set(row, HIGH, end / WORD)
  }
}
