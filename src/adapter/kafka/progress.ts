/**
 * Keeps which messages of a partition are done. Kafka keeps one offset for a group: that of the oldest message which is
 * not done. A note beside it says which later ones are done, so that the next owner of the partition skips them.
 */

import { required } from '../../base/assert.ts'
import type { GroupOffset } from './protocol/group-calls.ts'

/** The most offsets between the oldest message that is not done and the newest that a worker may have. */
export const WINDOW = 4096
/**
 * How many messages with failed attempts a note can name. A note has at most 4,096 bytes by default, and its first part
 * needs 684.
 */
const MOST_TRIES = 150
const NOTE = /^troupe:([\w+/=]*):([\d.,]*)$/

export class Progress {
  /** The offsets of the messages that were read, in their order, from the oldest one on that is not done. */
  #read: bigint[] = []
  readonly #done: Set<bigint>
  readonly #failures: Map<bigint, number>
  /** The offset after the last message that was read. */
  #next: bigint

  constructor({ offset, note = '' }: GroupOffset) {
    this.#next = offset
    const [, bits = '', tries = ''] = NOTE.exec(note) ?? []
    const bytes = Buffer.from(bits, 'base64')
    const isSet = (at: number): boolean => (required(bytes[at >> 3], 'a byte of the bits') & (1 << (at & 7))) !== 0
    const places = Array.from({ length: bytes.length * 8 }, (_, at) => at)
    this.#done = new Set(places.filter(isSet).map((at) => offset + BigInt(at)))
    const pairs = tries === '' ? [] : tries.split(',').map((pair) => pair.split('.').map(Number))
    this.#failures = new Map(pairs.map(([at = 0, count = 0]) => [offset + BigInt(at), count]))
  }

  /** The offset of the oldest message that is not done. */
  get offset(): bigint {
    return this.#read[0] ?? this.#next
  }

  get isFull(): boolean {
    return this.#next - this.offset >= WINDOW
  }

  /** Notes that a message was read. Returns whether it still has to be done. */
  begin(offset: bigint): boolean {
    this.#read.push(offset)
    this.#next = offset + 1n
    if (!this.#done.has(offset)) return true
    this.#advance()
    return false
  }

  finish(offset: bigint): void {
    this.#done.add(offset)
    this.#failures.delete(offset)
    this.#advance()
  }

  failuresOf(offset: bigint): number {
    return this.#failures.get(offset) ?? 0
  }

  fail(offset: bigint): void {
    this.#failures.set(offset, this.failuresOf(offset) + 1)
  }

  /** A text with what the next owner of the partition must know. */
  get note(): string {
    const { offset } = this
    const bits = Buffer.alloc(WINDOW / 8)
    let length = 0
    for (const done of this.#done) {
      const at = Number(done - offset)
      if (at < 0 || at >= WINDOW) continue
      bits[at >> 3] = required(bits[at >> 3], 'a byte of the bits') | (1 << (at & 7))
      length = Math.max(length, (at >> 3) + 1)
    }
    const tries = [...this.#failures].slice(0, MOST_TRIES).map(([failed, count]) => `${failed - offset}.${count}`)
    return length === 0 && tries.length === 0 ? '' : `troupe:${bits.toString('base64', 0, length)}:${tries.join(',')}`
  }

  #advance(): void {
    let count = 0
    for (const offset of this.#read) {
      if (!this.#done.delete(offset)) break
      count += 1
    }
    if (count > 0) this.#read.splice(0, count)
  }
}
