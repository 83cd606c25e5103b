/**
 * Checks whether transactions are strictly serializable: whether each can have happened at one instant between its call
 * and its answer, so that all its reads return the last write.
 */

import type { Millis } from '../../../src/base/time.ts'

/** The values of keys. Each written value is the `id` of its transaction. `''` stands for an absent key. */
export type KeyValues = Readonly<Record<string, string>>

/** A transaction, or a call on a single key. */
export interface Transacted {
  readonly id: string
  readonly reads: KeyValues
  readonly writes: KeyValues
  readonly invokedAt: Millis
  /** Infinity while the outcome is unknown. */
  readonly returnedAt: Millis
  readonly outcome: 'ok' | 'failed' | 'unknown'
}

/** The search gives up after so many dead ends. */
const MOST_DEAD_ENDS = 200_000

/** Returns a sentence for each broken promise. All keys are absent at first, and nobody deletes one. */
export function checkSerializable(history: readonly Transacted[]): readonly string[] {
  const happened = happenedIn(history)
  const writers = new Map(happened.map((one) => [one.id, one]))
  const invented = happened.flatMap(({ id, reads }) =>
    Object.entries(reads)
      .filter(([key, value]) => value !== '' && writers.get(value)?.writes[key] === undefined)
      .map(([key, value]) => `${id} read ${key} from ${value}, which has failed or did not write it`),
  )
  return invented.length > 0 ? invented : new Search(happened).run()
}

/** Writes a history in the format of `scripts/porcupine/README.md`. */
export function toJsonLines(history: readonly Transacted[]): string {
  const line = ({ reads, writes, invokedAt, returnedAt, outcome }: Transacted): object => ({
    f: 'transaction',
    reads,
    writes,
    t0: Math.floor(invokedAt * 1e6),
    t1: outcome === 'unknown' ? undefined : Math.ceil(returnedAt * 1e6),
    s: { ok: 'ok', failed: 'fail', unknown: 'info' }[outcome],
  })
  return history.map((one) => `${JSON.stringify(line(one))}\n`).join('')
}

/**
 * Returns the transactions that have succeeded, and those of unknown outcome whose writes they have read, directly or
 * not. The others may never have happened, and no read needs them.
 */
export function happenedIn(history: readonly Transacted[]): readonly Transacted[] {
  const unknown = new Map(history.filter(({ outcome }) => outcome === 'unknown').map((one) => [one.id, one]))
  const happened = history.filter(({ outcome }) => outcome === 'ok')
  // The loop also visits the transactions that it appends.
  for (const { reads } of happened) {
    for (const value of Object.values(reads)) {
      const writer = unknown.get(value)
      if (writer !== undefined) happened.push(writer)
      unknown.delete(value)
    }
  }
  return happened.sort((one, other) => one.invokedAt - other.invokedAt)
}

/** A serial order of some transactions. */
interface Prefix {
  /** The position of the first transaction that is neither in the order nor open. */
  next: number
  /** The transactions outside the order that were called before any other one outside it has returned. */
  open: readonly Transacted[]
  readonly values: Map<string, string>
}

/**
 * Searches for a serial order depth-first. Values are unique, so a transaction may overwrite a value only after all its
 * readers. If it has read every key that it writes, it can then come first in any valid order. So the search has a
 * choice only among blind writes.
 */
class Search {
  readonly #all: readonly Transacted[]
  /** For each value of a key, the position of its last reader. */
  readonly #lastReaders = new Map<string, number>()

  constructor(all: readonly Transacted[]) {
    this.#all = all
    for (const [at, { reads }] of all.entries())
      for (const [key, value] of Object.entries(reads)) this.#lastReaders.set(`${key} ${value}`, at)
  }

  run(): readonly string[] {
    const waiting: Prefix[] = [{ next: 0, open: [], values: new Map() }]
    const tried = new Set<string>()
    let longest: Prefix | undefined
    let deadEnds = 0
    for (let prefix = waiting.pop(); prefix !== undefined; prefix = waiting.pop()) {
      const choices = this.#advance(prefix)
      if (prefix.open.length === 0) return []
      const name = nameOf(prefix)
      if (tried.has(name)) continue
      tried.add(name)
      if (longest === undefined || lengthOf(prefix) > lengthOf(longest)) longest = prefix
      if (choices.length === 0 && ++deadEnds > MOST_DEAD_ENDS) break
      for (const choice of choices.toReversed())
        waiting.push(append({ ...prefix, values: new Map(prefix.values) }, choice))
    }
    const verdict = waiting.length > 0 ? 'the search for a serial order gave up' : 'no serial order explains the reads'
    return [`${verdict}: ${longest === undefined ? '' : describe(longest)}`]
  }

  /** Appends all transactions that leave no choice. Returns the blind writes that can come next. */
  #advance(prefix: Prefix): readonly Transacted[] {
    for (;;) {
      this.#admit(prefix)
      const possible = prefix.open.filter((one) => this.#canFollow(prefix, one))
      const forced = possible.find(({ reads, writes }) => Object.keys(writes).every((key) => key in reads))
      if (forced === undefined) return possible
      append(prefix, forced)
    }
  }

  #admit(prefix: Prefix): void {
    for (let one = this.#all[prefix.next]; one !== undefined; one = this.#all[++prefix.next]) {
      const { invokedAt } = one
      if (prefix.open.some(({ returnedAt }) => returnedAt < invokedAt)) return
      prefix.open = [...prefix.open, one]
    }
  }

  #canFollow(prefix: Prefix, one: Transacted): boolean {
    const fits = Object.entries(one.reads).every(([key, value]) => (prefix.values.get(key) ?? '') === value)
    return fits && !Object.keys(one.writes).some((key) => this.#isAwaited(prefix, key, one))
  }

  /** Whether a transaction outside the order reads the present value of a key. */
  #isAwaited({ next, open, values }: Prefix, key: string, except: Transacted): boolean {
    const value = values.get(key) ?? ''
    const isReader = (one: Transacted): boolean => one !== except && one.reads[key] === value
    return (this.#lastReaders.get(`${key} ${value}`) ?? -1) >= next || open.some(isReader)
  }
}

/**
 * Two orders of the same transactions have the same name, because they can go on in the same ways: no value with a
 * later reader is ever overwritten, and the other values do not matter.
 */
function nameOf({ next, open }: Prefix): string {
  return `${next} ${open.map(({ id }) => id).join()}`
}

function append(prefix: Prefix, one: Transacted): Prefix {
  prefix.open = prefix.open.filter((other) => other !== one)
  for (const [key, value] of Object.entries(one.writes)) prefix.values.set(key, value)
  return prefix
}

function lengthOf({ next, open }: Prefix): number {
  return next - open.length
}

function describe(prefix: Prefix): string {
  const lines = prefix.open.map(({ id, reads, writes, invokedAt, returnedAt }) => {
    const wrong = Object.entries(reads).filter(([key, value]) => (prefix.values.get(key) ?? '') !== value)
    const why =
      wrong.length === 0
        ? `writes ${Object.keys(writes).join(' and ')} too early for a reader`
        : `reads ${wrong.map(([key, value]) => `${key} from '${value}'`).join(' and ')}`
    return `${id} (${invokedAt.toFixed(1)} to ${returnedAt.toFixed(1)} ms) ${why}`
  })
  return `after ${lengthOf(prefix)} transactions, ${lines.join(', ')}`
}
