/** Encodes cursors: the position of a watch in every shard, as a text that a program can store. */

import { invalidCursor } from '../../../contract/errors.ts'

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
