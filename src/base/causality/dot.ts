/** A dot is the id of one change, which is the same on all nodes. */

import type { ByteReader, ByteWriter } from '../binary/bytes.ts'

/**
 * The identity of a change: the life (one run of a replica) in which it was made, and its number in this life, from 1.
 */
export interface Dot {
  /**
   * A random number for each start of a replica. A replica that starts from an older copy of its data therefore never
   * uses a number again.
   */
  readonly life: number
  /** The number of the change in its life, from 1. */
  readonly number: number
}

/** The order is arbitrary, but the same on all replicas. */
export function compareDots(one: Dot, other: Dot): number {
  return one.life - other.life || one.number - other.number
}

/** Up to this number of dots or of searches, comparing dots is faster than building an index. */
const FEW = 16

/** Returns a function that finds the place of a dot among these; -1 if it is not there. */
export function finderOf(dots: readonly Dot[], searches: number): (dot: Dot) => number {
  if (Math.min(dots.length, searches) <= FEW)
    return ({ life, number }) => dots.findIndex((dot) => dot.number === number && dot.life === life)
  const places = new Map(dots.map(({ life, number }, at) => [`${life}.${number}`, at]))
  return ({ life, number }) => places.get(`${life}.${number}`) ?? -1
}

export function writeDot(writer: ByteWriter, { life, number }: Dot): void {
  writer.u53(life)
  writer.u53(number)
}

export function readDot(reader: ByteReader): Dot {
  return { life: reader.u53(), number: reader.u53() }
}

export function writeDots(writer: ByteWriter, dots: readonly Dot[]): void {
  writer.u32(dots.length)
  for (const dot of dots) writeDot(writer, dot)
}

export function readDots(reader: ByteReader): readonly Dot[] {
  const dots: Dot[] = []
  for (let left = reader.u32(); left > 0; left--) dots.push(readDot(reader))
  return dots
}
