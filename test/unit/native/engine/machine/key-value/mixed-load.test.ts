import { expect, test } from 'vitest'
import { spanOf } from '../../../../../../src/base/binary/span.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { FrozenMemtable } from '../../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'
import { Memtable } from '../../../../../../src/native/engine/machine/key-value/memtable.ts'
import { keyOf } from '../../../../../../src/native/engine/records/key.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import { NONE } from '../../../../../../src/native/engine/records/record-store.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { MemoryCold } from '../../records/cold.ts'

const HASH = new KeyHash({ low: 1, high: 2 })
const KEYS = 4000
const ROUNDS = 60
const WRITES_OF_ROUND = 500
/** Keys that are short, have a common prefix, have nothing in common, or are about as long as a head may be. */
const NAMES: readonly ((number: number) => string)[] = [
  (number) => `${number}`,
  (number) => `tenant-7/orders/${number}`,
  (number) => `${Math.imul(number, 0x9e3779b1) >>> 0}-`.repeat(3),
  (number) => `${number}`.padStart(60 + (number % 9), 'x'),
  (number) => `${number}`.padEnd(number % 50 === 0 ? 4096 : number % 200, 'y'),
]
const LENGTHS: readonly number[] = [0, 3, 100, 256, 1000, 3000, 3000, 3000]

type Content = Map<string, Buffer>

/** A memtable with many slabs, its frozen copies, and their models. */
class Run {
  readonly cold = new MemoryCold()
  readonly table = new Memtable(HASH, undefined, this.cold)
  readonly model: Content = new Map()
  /** Each function reads some more records of a frozen copy, and releases the copy at its end. */
  readers: (() => boolean)[] = []
  readonly #random: SeededRandom
  readonly #names: readonly string[]
  #revision = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    const styles = [seed, seed, this.#random.below(NAMES.length)].map((style) => NAMES[style % NAMES.length] ?? String)
    this.#names = Array.from({ length: KEYS }, (_, number) => styles[number % 3]?.(number) ?? '')
  }

  round(): void {
    const random = this.#random
    const length = LENGTHS[random.below(LENGTHS.length)] ?? 0
    const deletes = random.below(15) === 0
    for (let left = deletes ? 2 * KEYS : WRITES_OF_ROUND; left > 0; left--) {
      const name = this.#names[random.below(KEYS)] ?? ''
      this.#check(name)
      if (deletes || random.below(8) === 0) this.delete(name)
      else this.#set(name, random.below(200) === 0 ? 16_000 + random.below(50_000) : length + random.below(2))
    }
    if (random.below(5) === 0) this.freeze()
    this.cold.isFull = random.below(8) === 0
    const moved = this.table.evict(random.below(1 + 2 * this.table.valueBytes), random.below(4) === 0)
    if (moved < 0) throw new Error(`moving data to the disk has taken ${-moved} more bytes of memory`)
    this.readers = this.readers.filter((read) => read())
  }

  delete(name: string): void {
    if (this.model.delete(name)) this.table.delete(this.table.find(keyOf(Buffer.from(name), HASH)), ++this.#revision)
  }

  freeze(): void {
    this.readers.push(readerOf(this.table.freeze(this.#revision), this.model, 100 + this.#random.below(1000)))
  }

  #set(name: string, length: number): void {
    const value = Buffer.alloc(length, `${++this.#revision},`)
    this.table.set(keyOf(Buffer.from(name), HASH), spanOf(value), this.#revision)
    this.model.set(name, value)
  }

  #check(name: string): void {
    const span = spanOf(new Uint8Array(0))
    const isPresent = this.table.read(keyOf(Buffer.from(name), HASH), span) !== NONE
    const isRight = this.model.get(name)?.equals(span.bytes.subarray(span.start, span.end))
    if (isRight !== (isPresent || undefined)) expect.fail(`the key ${name} has a wrong value`)
  }
}

function readerOf(generation: FrozenMemtable, model: Content, portion: number): () => boolean {
  const wanted = [...model].sort(([a], [b]) => (a < b ? 1 : -1))
  const next = generation.cursor()
  return () => {
    for (const [name, bytes] of wanted.splice(-portion).reverse()) {
      const { key, value } = next() ?? expect.fail(`a frozen copy ends before the key ${name}`)
      const found = [key, value].map((span) => span.bytes.subarray(span.start, span.end))
      if (!Buffer.concat(found).equals(Buffer.concat([Buffer.from(name), bytes])))
        expect.fail(`a frozen copy has a wrong record at the key ${name}`)
    }
    if (wanted.length > 0) return true
    expect(next()).toBeUndefined()
    generation.release()
    return false
  }
}

test.each(Array.from({ length: sizeOf('storage', 5) }, (_, seed) => seed))(
  'keys and values of all lengths survive moves to the disk, mass deletes and snapshots, and leave nothing behind (seed %i)',
  { tags: 'long' },
  (seed) => {
    const run = new Run(seed)
    for (let round = 0; round < ROUNDS; round++) run.round()
    run.freeze()
    for (const name of run.model.keys()) run.delete(name)
    while (run.readers.length > 0) run.readers = run.readers.filter((read) => read())
    expect([run.table.size, run.table.bytes, run.cold.blocks.size]).toEqual([0, 0, 0])
    run.table.evict(Number.POSITIVE_INFINITY)
    expect(run.table.valueBytes).toBe(0)
  },
)
