/** The fields that every message has, in one row for each slot. */

import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { Rows } from '../../records/rows.ts'
import type { Address } from '../../records/slab.ts'

/** The position of each field in a row. `marks` has the priority in its lowest byte, and the flags above it. */
export const FIELD = { id: 0, time: 2, address: 4, length: 5, key: 6, marks: 7 } as const
const ROW_WORDS = 8
export const FLAGS_SHIFT = 8

export function newRows(cold: ColdStore | undefined): Rows {
  return new Rows(ROW_WORDS, cold)
}

export class MessageRows {
  readonly rows: Rows

  constructor(rows: Rows) {
    this.rows = rows
  }

  idOf(slot: number): number {
    return this.rows.double(slot, FIELD.id)
  }

  /** When the message was sent. */
  timeOf(slot: number): LeaderMicros {
    return this.rows.double(slot, FIELD.time)
  }

  /** The address of the message's body. */
  addressOf(slot: number): Address {
    return this.rows.word(slot, FIELD.address)
  }

  /** The length of the message's body. */
  lengthOf(slot: number): number {
    return this.rows.word(slot, FIELD.length)
  }

  /** The number of the message's key; see `KeyNames`. */
  keyNumberOf(slot: number): number {
    return this.rows.word(slot, FIELD.key)
  }

  priorityOf(slot: number): number {
    return this.rows.word(slot, FIELD.marks) & 0xff
  }

  flagsOf(slot: number): number {
    return this.rows.word(slot, FIELD.marks) >>> FLAGS_SHIFT
  }
}
