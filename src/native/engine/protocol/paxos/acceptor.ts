/** An acceptor stores, for each register, the highest ballot that it has promised and the last state that it accepted. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { binarySearch } from '../../../../base/collection/lists.ts'
import { compareKeys, isInRange, positionOf } from '../../../../base/key/key-order.ts'
import { Digests } from './digests.ts'
import { type Ballot, compareBallots, hasValue, isSameBallot, NO_BALLOT, readBallot, writeBallot } from './state.ts'

/** The keys from `from` up to `until`, which is excluded. */
export interface KeySpan {
  readonly from: string
  readonly until: string
}

/** The registers of one node. A change can be read back at once, and is durable later. */
export interface RegisterStore {
  get(key: string): Uint8Array | undefined
  /** Sets a value, or deletes the key with `undefined`. */
  set(key: string, value: Uint8Array | undefined): void
  entries(): Iterable<readonly [string, Uint8Array]>
}

export interface StoredRegister {
  readonly promised: Ballot
  readonly accepted: Ballot
  /** The encoded state; undefined if nothing was accepted. */
  readonly state: Uint8Array | undefined
}

/** The key of the number `floor`. Keys of registers begin with the name of a map, which cannot begin like this. */
const FLOOR = '\0floor'

/**
 * The registers of an acceptor. Erased registers leave only the number `floor`, the highest round that any of them has
 * had. A late message for an erased register has no higher round, and is refused.
 */
export class Registers {
  readonly digests: Digests = new Digests()
  readonly #store: RegisterStore
  #floor: number
  /** The keys in their order; undefined before the first list. */
  #order: KeyList | undefined

  constructor(store: RegisterStore) {
    this.#store = store
    const stored = store.get(FLOOR)
    this.#floor = stored === undefined ? 0 : new ByteReader(stored).u53()
    for (const key of this.keys()) this.digests.change(key, undefined, this.get(key))
  }

  get floor(): number {
    return this.#floor
  }

  get(key: string): StoredRegister | undefined {
    const bytes = this.#store.get(key)
    return bytes && decodeRegister(bytes)
  }

  /** The lowest round that this acceptor refuses for a register. */
  refusedRound(key: string): number {
    return this.get(key)?.promised.round ?? this.#floor
  }

  /** Promises to accept nothing before `ballot`. Returns false if a later ballot was promised. */
  promise(key: string, ballot: Ballot): boolean {
    const found = this.get(key)
    if (!this.#mayPromise(found, ballot)) return false
    if (found === undefined || !isSameBallot(found.promised, ballot))
      this.#put(key, found, { promised: ballot, accepted: found?.accepted ?? NO_BALLOT, state: found?.state })
    return true
  }

  /** Accepts a state, and promises the ballot `next`. Returns false if a later ballot was promised. */
  accept(
    key: string,
    { ballot, next, state }: { readonly ballot: Ballot; readonly next: Ballot; readonly state: Uint8Array },
  ): boolean {
    const found = this.get(key)
    // Accept the same message again, because it may arrive twice.
    if (found !== undefined && isSameBallot(found.accepted, ballot)) return true
    if (!this.#mayPromise(found, ballot)) return false
    this.#put(key, found, { promised: next, accepted: ballot, state })
    return true
  }

  /**
   * Erases a register without a value, if nothing was accepted after this ballot. The register stays if a later ballot
   * was promised: its proposer is about to write, and could not tell whether its write was erased with the register.
   */
  erase(key: string, accepted: Ballot): void {
    const found = this.get(key)
    if (found === undefined || !isSameBallot(found.accepted, accepted)) return
    if (found.state !== undefined && (hasValue(found.state) || !isSameBallot(found.promised, accepted))) return
    this.raiseFloor(found.promised.round)
    this.#store.set(key, undefined)
    this.#order?.remove(key)
    this.digests.change(key, found, undefined)
  }

  raiseFloor(round: number): void {
    if (round <= this.#floor) return
    this.#floor = round
    const writer = new ByteWriter(8)
    writer.u53(round)
    this.#store.set(FLOOR, writer.take())
  }

  /** The keys of all registers. They may change during the iteration. */
  *keys(): Iterable<string> {
    for (const [key] of this.#store.entries()) if (isRegister(key)) yield key
  }

  /** The first registers of a range that have a value, in the order of their keys. */
  list({ from, until, limit }: KeySpan & { readonly limit: number }): readonly string[] {
    if (this.#order === undefined) {
      this.#order = new KeyList()
      for (const key of this.keys()) this.#order.add(key)
    }
    const found: string[] = []
    for (const key of this.#order.from(from)) {
      if (found.length >= limit || !isInRange(key, from, until)) break
      const state = this.get(key)?.state
      if (state !== undefined && hasValue(state)) found.push(key)
    }
    return found
  }

  /** Forgets the order of the keys and the digests, because all registers are removed from the store. */
  cleared(): void {
    this.#order = undefined
    this.digests.clear()
  }

  #mayPromise(found: StoredRegister | undefined, ballot: Ballot): boolean {
    return found === undefined ? ballot.round > this.#floor : compareBallots(ballot, found.promised) >= 0
  }

  #put(key: string, before: StoredRegister | undefined, register: StoredRegister): void {
    const { promised, accepted, state } = register
    const writer = new ByteWriter(32 + (state?.length ?? 0))
    writeBallot(writer, promised)
    writeBallot(writer, accepted)
    writer.raw(state ?? NO_BYTES)
    if (before === undefined) this.#order?.add(key)
    this.digests.change(key, before, register)
    this.#store.set(key, writer.take())
  }
}

export function isRegister(key: string): boolean {
  return !key.startsWith('\0')
}

function decodeRegister(bytes: Uint8Array): StoredRegister {
  const reader = new ByteReader(bytes)
  const promised = readBallot(reader)
  const accepted = readBallot(reader)
  return { promised, accepted, state: reader.remaining === 0 ? undefined : reader.raw(reader.remaining) }
}

/** The length at which an array is split. */
const LEAF_KEYS = 512

/** The keys of a map in the order of their bytes, in short arrays, so that a change moves only few of them. */
class KeyList {
  /** Invariant: no array is empty, and all keys of one come before those of the next. */
  readonly #leaves: string[][] = []

  add(key: string): void {
    const at = this.#leafOf(key)
    const leaf = this.#leaves[at]
    if (leaf === undefined) {
      this.#leaves.push([key])
      return
    }
    leaf.splice(positionOf(leaf, key), 0, key)
    if (leaf.length >= LEAF_KEYS) this.#leaves.splice(at + 1, 0, leaf.splice(LEAF_KEYS / 2))
  }

  remove(key: string): void {
    const at = this.#leafOf(key)
    const leaf = this.#leaves[at]
    if (leaf === undefined) return
    leaf.splice(positionOf(leaf, key), 1)
    if (leaf.length === 0) this.#leaves.splice(at, 1)
  }

  /** Yields the keys from `from` on. The list must not change meanwhile. */
  *from(from: string): Iterable<string> {
    for (let at = this.#leafOf(from); at < this.#leaves.length; at++) {
      const leaf = this.#leaves[at] ?? []
      for (let place = positionOf(leaf, from); place < leaf.length; place++) yield leaf[place] ?? ''
    }
  }

  /** The last array whose first key is not above `key`, or else the first array. */
  #leafOf(key: string): number {
    const above = binarySearch(this.#leaves.length, (at) => compareKeys(this.#leaves[at]?.[0] ?? '', key) > 0)
    return Math.max(0, above - 1)
  }
}
