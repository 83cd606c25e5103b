/**
 * The *parity* of a snapshot file restores one damaged page in each *stripe* of 64 pages, as RAID 4 does. It follows the
 * last page of the content, and has the exclusive or of each stripe's pages.
 */

import { viewOf } from '../../../../base/binary/bytes.ts'
import { PAGE_BYTES } from '../cold/blocks.ts'
import { overlay } from '../correction.ts'
import { catchDiskError } from '../disk-error.ts'
import type { DiskFile } from '../port.ts'

const STRIPE_PAGES = 64
const STRIPE_BYTES: number = STRIPE_PAGES * PAGE_BYTES

/** Called with the true bytes of a damaged part of a file. */
export type Restored = (offset: number, bytes: Uint8Array) => void

/** The size of a file with so much content and its parity. */
export function withParity(contentBytes: number): number {
  return (Math.ceil(contentBytes / PAGE_BYTES) + Math.ceil(contentBytes / STRIPE_BYTES)) * PAGE_BYTES
}

export class ParityWriter {
  readonly #pages: Uint8Array[] = []
  #end = 0

  /** Takes each part of the content once, in any order. */
  add(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length
    this.#end = Math.max(this.#end, end)
    for (let at = position; at < end; at += PAGE_BYTES - (at % PAGE_BYTES)) {
      const stripe = Math.floor(at / STRIPE_BYTES)
      this.#pages[stripe] ??= new Uint8Array(PAGE_BYTES)
      fold(this.#pages[stripe].subarray(at % PAGE_BYTES), bytes.subarray(at - position))
    }
  }

  writeTo(file: DiskFile): void {
    const start = Math.ceil(this.#end / PAGE_BYTES) * PAGE_BYTES
    for (const [stripe, page] of this.#pages.entries()) file.write(start + stripe * PAGE_BYTES, page)
  }
}

/**
 * Reads the bytes [from, until) with each of their pages restored in turn, and returns the first that are intact.
 * Undefined if none are, as in a file without a parity.
 */
export function restorePart(
  file: DiskFile,
  { from, until }: { readonly from: number; readonly until: number },
  isIntact: (bytes: Uint8Array) => boolean,
  restored: Restored,
): Uint8Array | undefined {
  const [first, end] = [Math.floor(from / PAGE_BYTES), Math.ceil(until / PAGE_BYTES)]
  const contentPages = file.size / PAGE_BYTES - Math.ceil(file.size / (STRIPE_BYTES + PAGE_BYTES))
  if (!Number.isInteger(contentPages)) return undefined
  const stored = new Uint8Array(until - from)
  for (let page = first; page < end; page++) overlay(stored, pageOf(file, page), page * PAGE_BYTES - from)
  for (let page = first; page < Math.min(end, contentPages); page++) {
    const stripe = Math.floor(page / STRIPE_PAGES)
    const bytes = pageOf(file, contentPages + stripe)
    for (let other = stripe * STRIPE_PAGES; other < Math.min(contentPages, (stripe + 1) * STRIPE_PAGES); other++)
      if (other !== page) fold(bytes, pageOf(file, other))
    const tried = stored.slice()
    overlay(tried, bytes, page * PAGE_BYTES - from)
    if (!isIntact(tried)) continue
    // The checksum proves only the bytes of this part.
    const start = Math.max(from, page * PAGE_BYTES)
    restored(start, tried.slice(start - from, (page + 1) * PAGE_BYTES - from))
    return tried
  }
  return undefined
}

/** Zeros stand for a page that the disk cannot read. */
function pageOf(file: DiskFile, page: number): Uint8Array {
  const bytes = new Uint8Array(PAGE_BYTES)
  catchDiskError(() => file.read(page * PAGE_BYTES, PAGE_BYTES, bytes))
  return bytes
}

/** Adds bytes to a parity, as far as both reach. */
function fold(parity: Uint8Array, bytes: Uint8Array): void {
  const [target, source] = [viewOf(parity), viewOf(bytes)]
  const length = Math.min(parity.length, bytes.length)
  let at = 0
  for (; at + 4 <= length; at += 4) target.setInt32(at, target.getInt32(at, true) ^ source.getInt32(at, true), true)
  for (; at < length; at++) target.setUint8(at, target.getUint8(at) ^ source.getUint8(at))
}
