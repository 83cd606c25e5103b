/** Divides a watch among the shards that have its keys, and knows how far it has come in each. */

import { invalidCursor } from '../../../contract/errors.ts'
import type { Selection } from '../../format/command/change.ts'

/** Keys that lie in one shard. */
export interface WatchedPlace extends Selection {
  readonly shard: number
}

/** The part of a watch in one shard. */
export interface WatchPart extends WatchedPlace {
  /** The revision after which changes are reported; undefined means from now on. */
  readonly after: number | undefined
}

/** How far the consumer of a watch has come. */
export interface WatchLayout {
  /** The parts with which the watch begins. Those of a range-sharded map are in the order of their keys. */
  readonly parts: readonly WatchPart[]
  /** Notes that the consumer has taken all changes of a part up to a revision. */
  advance(part: WatchPart, revision: number): void
  /** The keys of the map in other shards than those of the parts, if the cursor still needs their revisions. */
  readonly unknown?: readonly WatchedPlace[]
  /**
   * Lets the cursor reach a revision for the keys of a shard that are not watched: a watch of them may resume from it.
   */
  pass?(shard: number, revision: number): void
  /** Returns the parts that follow one whose shard has given away some of its keys; undefined if it goes on. */
  divide(part: WatchPart, through: number | undefined): readonly WatchPart[] | undefined
  /** The text from which another watch can go on. */
  readonly cursor: string
}

/** The keys that a watch covers. If they all lie in one shard, only that shard is watched. */
export interface WatchedRange extends Selection {
  readonly shard?: number
  /** See `WatchRequest`. */
  readonly isObserver?: boolean
}

/** A watch of hashed keys has a part in each shard. */
export class HashLayout implements WatchLayout {
  readonly parts: readonly WatchPart[]
  readonly #cursor: Cursor

  constructor(
    shards: readonly number[],
    { shard: only, ...selection }: WatchedRange,
    from: string | bigint | undefined,
  ) {
    const positions = typeof from === 'string' ? readCursor(from) : undefined
    if (positions !== undefined && positions.length !== shards.length) throw invalidCursor(String(from))
    const revision = typeof from === 'bigint' ? Number(from) : undefined
    this.#cursor = new Cursor(shards.map((shard) => positions?.[shard] ?? revision ?? 0))
    this.parts = shards
      .filter((shard) => shard === (only ?? shard))
      .map((shard) => ({ ...selection, shard, after: positions?.[shard] ?? revision }))
  }

  advance({ shard }: WatchPart, revision: number): void {
    this.#cursor.advance(shard, revision)
  }

  divide(): undefined {
    return undefined
  }

  get cursor(): string {
    return this.#cursor.toString()
  }
}

const PATTERN = /^w1(?:\.[0-9a-z]{1,11})+$/

/** The format of a cursor: `w1` and the revision that was reached in each shard, in order, in base 36, between dots. */
export class Cursor {
  readonly #positions: string[]

  constructor(positions: readonly number[]) {
    this.#positions = positions.map((position) => position.toString(36))
  }

  advance(shard: number, revision: number): void {
    this.#positions[shard] = revision.toString(36)
  }

  toString(): string {
    return `w1.${this.#positions.join('.')}`
  }
}

/** Reads a cursor. Throws `INVALID_ARGUMENT` for an invalid one. */
export function readCursor(text: string): readonly number[] {
  const positions = PATTERN.test(text) ? text.split('.').slice(1).map(readPosition) : []
  if (positions.length === 0 || !positions.every(Number.isSafeInteger)) throw invalidCursor(text)
  return positions
}

function readPosition(text: string): number {
  return Number.parseInt(text, 36)
}
