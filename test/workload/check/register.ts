/** The sequential specification of one key, as a register that has a value with a revision, or is absent. */

import { required } from '../../../src/base/assert.ts'
import type { Operation } from './history.ts'

/** The write of the initial state, in which the key is absent. */
export const INITIAL = -1

/** The number of a row of interchangeable operations; see {@link Register.spareRow}. */
export type SpareRow = 0 | 1 | 2 | 3

/** The state of one key. Written values are unique, so the last write and the highest revision describe the state. */
export interface State {
  /** The number of the last write that changed the key, or {@link INITIAL}. */
  readonly write: number
  /** The highest known revision. It depends only on the set of earlier operations, not on their order. */
  readonly revision: number
}

const UNKNOWN = undefined
/** Stands for any value that exists but was never read. */
const UNREAD = -2

/**
 * Decides which replies are possible in a state. If the outcome of a write is unknown, its revision is known only if a
 * client read its value. Otherwise the write may have any revision that is not known to belong to another write.
 */
export class Register {
  /** Whether a reply may be the effect of a write of unknown outcome whose value was never read. */
  readonly mayNeedUnread: boolean
  /** The operations that take part in the search. */
  readonly operations: readonly Operation[]
  readonly #revisions: (number | undefined)[]
  readonly #known: ReadonlySet<number>
  /**
   * The revisions of the writes that certainly changed the key, in their order: maps each known revision to the next
   * one.
   */
  readonly #after = new Map<number, number>()

  /**
   * Describes the operations on one key.
   *
   * @param withUnread whether to include writes of unknown outcome whose values were never read
   */
  constructor(all: readonly Operation[], withUnread: boolean) {
    const happened = all.filter(
      (operation) => operation.outcome === 'ok' || (operation.outcome === 'unknown' && operation.call.type !== 'get'),
    )
    const read = revisionsRead(happened)
    const revisionOf = (operation: Operation): number | undefined => writtenRevision(operation, read)
    this.#known = new Set(happened.map(revisionOf).filter((revision) => revision !== UNKNOWN))
    this.mayNeedUnread = happened.some((operation) => this.#mayHaveMetUnread(operation))
    const open = withUnread && this.mayNeedUnread
    this.operations = happened.filter(
      (operation) => open || revisionOf(operation) !== UNKNOWN || !isUnreadSet(operation),
    )
    this.#revisions = this.operations.map(revisionOf)
    const changes = happened.filter(({ reply }) => reply?.type !== 'deleted' || reply.existed)
    const ascending = changes.map((operation) => revisionOf(operation) ?? 0).sort((a, b) => a - b)
    let before = 0
    for (const revision of ascending) {
      if (revision <= before) continue
      this.#after.set(before, revision)
      before = revision
    }
  }

  /**
   * The row of an operation of unknown outcome, if it is interchangeable with others: deletes (0), writes that were
   * never read (1), those that need an absent key (2), and deletes that need an unknown revision (3).
   */
  spareRow(number: number): SpareRow | undefined {
    const { call } = this.#at(number)
    if (this.hasHappened(number) || call.type === 'get') return undefined
    if (call.type === 'set') return call.expected === UNKNOWN ? 1 : call.expected === 0 ? 2 : undefined
    if (call.expected === UNKNOWN) return 0
    return this.#known.has(call.expected) ? undefined : 3
  }

  /** Whether the operation certainly took effect: it was answered, or its value was read. */
  hasHappened(number: number): boolean {
    return this.#at(number).outcome === 'ok' || this.#revisions[number] !== UNKNOWN
  }

  /**
   * Returns a number that is equal for equivalent states: all states without a value, and all with a value that was
   * never read.
   */
  likeness({ write }: State): number {
    if (!this.#isPresent(write)) return INITIAL
    return this.#revisions[write] === UNKNOWN ? UNREAD : write
  }

  /** Returns the state after the operation, or undefined if the operation cannot have had its reply in this state. */
  step(state: State, number: number): State | undefined {
    const { call, reply } = this.#at(number)
    if (call.type === 'get') return this.#explainsRead(state.write, reply) ? state : undefined
    if (reply?.type === 'conflict') {
      return this.#explainsConflict(state.write, call.expected, reply.revision) ? state : undefined
    }
    if (call.expected !== undefined && !this.#hasRevision(state.write, call.expected)) return undefined
    const changes = call.type === 'set' || this.#isPresent(state.write)
    if (reply?.type === 'deleted' && reply.existed !== changes) return undefined
    const revision = this.#revisions[number]
    if (
      revision !== UNKNOWN &&
      !(changes ? revision === this.#after.get(state.revision) : revision >= state.revision)
    ) {
      return undefined
    }
    if (!changes) return reply === undefined ? undefined : state
    const after = { write: number, revision: revision ?? state.revision }
    // Leave out an operation of unknown outcome that makes no visible change.
    return this.hasHappened(number) || this.likeness(after) !== this.likeness(state) ? after : undefined
  }

  #explainsRead(write: number, reply: Operation['reply']): boolean {
    if (reply?.type === 'absent') return !this.#isPresent(write)
    if (reply?.type !== 'present' || !this.#isPresent(write)) return false
    const { call } = this.#at(write)
    return call.type === 'set' && call.value === reply.value && this.#revisions[write] === reply.revision
  }

  #explainsConflict(write: number, expected: number | undefined, revision: number): boolean {
    return expected !== undefined && expected !== revision && this.#hasRevision(write, revision)
  }

  /** Whether the key may have this revision now; 0 means that it is absent. */
  #hasRevision(write: number, revision: number): boolean {
    if (revision === 0 || !this.#isPresent(write)) return revision === 0 && !this.#isPresent(write)
    return this.#revisions[write] === UNKNOWN ? !this.#known.has(revision) : this.#revisions[write] === revision
  }

  #isPresent(write: number): boolean {
    return write !== INITIAL && this.#at(write).call.type === 'set'
  }

  /** Whether the reply may be the effect of a write of unknown outcome whose value was never read. */
  #mayHaveMetUnread({ call, reply }: Operation): boolean {
    if (reply?.type === 'conflict') return reply.revision !== 0 && !this.#known.has(reply.revision)
    if (call.type === 'get') return false
    if (reply?.type === 'deleted' && reply.existed) return true
    return call.expected !== undefined && call.expected !== 0 && !this.#known.has(call.expected)
  }

  #at(number: number): Operation {
    return required(this.operations[number], 'an operation of the register')
  }
}

function revisionsRead(operations: readonly Operation[]): ReadonlyMap<string, number> {
  const read = new Map<string, number>()
  for (const { reply } of operations) {
    if (reply?.type === 'present' && !read.has(reply.value)) read.set(reply.value, reply.revision)
  }
  return read
}

function writtenRevision({ call, reply }: Operation, read: ReadonlyMap<string, number>): number | undefined {
  if (reply?.type === 'written' || reply?.type === 'deleted') return reply.revision
  if (reply !== undefined || call.type !== 'set') return UNKNOWN
  return read.get(call.value)
}

function isUnreadSet({ call, outcome }: Operation): boolean {
  return call.type === 'set' && outcome === 'unknown'
}
