import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { spanOf } from '../../../../../../src/base/binary/span.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { FrozenMemtable } from '../../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'
import { ImageWriter } from '../../../../../../src/native/engine/machine/key-value/image.ts'
import { Memtable } from '../../../../../../src/native/engine/machine/key-value/memtable.ts'
import type { BlockId } from '../../../../../../src/native/engine/records/cold-store.ts'
import { keyOf } from '../../../../../../src/native/engine/records/key.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import { NONE } from '../../../../../../src/native/engine/records/record-store.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { MemoryCold } from '../../records/cold.ts'

const HASH = new KeyHash({ low: 1, high: 2 })
const KEYS = 4000
/** So many neighbouring keys fill several leaves of the index. */
const NEIGHBOURS = 1200
const IMAGES = 2
/** Keys that are short, have a common prefix, or are about as long as a head may be. */
const NAMES: readonly ((number: number) => string)[] = [
  (number) => `${number}`,
  (number) => `tenant-7/orders/${number}`,
  (number) => `${number}`.padStart(60 + (number % 9), 'x'),
  (number) => `${number}`.padEnd(number % 200 === 0 ? 4000 : number % 100, 'y'),
]
const LENGTHS: readonly number[] = [0, 3, 100, 256, 1000]
const EVERYTHING = { from: spanOf(new Uint8Array(0)), until: spanOf(new Uint8Array(0)) }

type Content = Map<string, { readonly value: Buffer; readonly revision: number }>

interface Image {
  readonly parts: Uint8Array[]
  readonly blocks: BlockId[]
  readonly model: Content
}

/** A memtable and its model. Each loaded image takes the place of both. */
class Run {
  readonly cold = new MemoryCold()
  table = new Memtable(HASH, undefined, this.cold)
  model: Content = new Map()
  readonly #random: SeededRandom
  readonly #names: readonly string[]
  /** The generations of other readers. */
  readonly #others: FrozenMemtable[] = []
  readonly #runs: (readonly string[])[] = []
  /** Revisions are times in microseconds, which need more than 32 bits. */
  #revision = 2 ** 50

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    const styles = [seed, this.#random.below(NAMES.length)].map((style) => NAMES[style % NAMES.length] ?? String)
    this.#names = Array.from({ length: KEYS }, (_, number) => styles[number % 2]?.(number) ?? '')
  }

  change(writes: number): void {
    const random = this.#random
    const length = LENGTHS[random.below(LENGTHS.length)] ?? 0
    for (let left = writes; left > 0; left--) {
      const name = this.#names[random.below(KEYS)] ?? ''
      if (random.below(5) === 0) this.delete(name)
      else this.#set(name, random.below(300) === 0 ? 16_000 + random.below(5000) : length + random.below(2))
    }
    if (random.below(10) === 0) this.#others.push(this.table.freeze(this.#revision))
    if (random.below(6) === 0) this.#others.splice(random.below(this.#others.length + 1), 1)[0]?.release()
    if (random.below(4) === 0) this.#evict(this.table)
  }

  /** Adds or deletes a run of neighbouring keys. */
  reshape(): void {
    if (this.#runs.length > this.#random.below(2)) {
      for (const name of this.#runs.pop() ?? []) this.delete(name)
      return
    }
    const prefix = this.#names[this.#random.below(KEYS)]?.slice(0, 70)
    const run = Array.from({ length: NEIGHBOURS }, (_, number) => `${prefix}/${number}`)
    for (const name of run) this.#set(name, 20)
    this.#runs.push(run)
  }

  /** Writes an image while the table changes, most of all after the first part of each kind. */
  write(): Image {
    this.#others.push(this.table.freeze(this.#revision))
    for (let left = 400; left > 0; left--) this.#set(`brief-${left}`, 10)
    // These deletes leave more vacant records than the next writes take.
    for (let left = 400; left > 0; left--) this.delete(`brief-${left}`)
    this.table.evict(this.table.valueBytes / 2)
    const image: Image = { parts: [], blocks: [], model: new Map(this.model) }
    const frozen = this.table.freeze(this.#revision)
    this.change(300)
    const writer = new ByteWriter()
    const keep = (block: BlockId): void => {
      this.cold.hold(block)
      image.blocks.push(block)
    }
    for (const _ of new ImageWriter(frozen, writer).parts(keep)) {
      const isFirst = image.parts.at(-1)?.[0] !== writer.bytes[0]
      image.parts.push(writer.copy())
      if (isFirst) this.reshape()
      this.change(isFirst ? 500 : 10)
    }
    frozen.release()
    return image
  }

  /** Discards the table, and goes on with that of an image. */
  load({ parts, blocks, model }: Image): void {
    this.releaseOthers()
    this.table.discard()
    const adopt = this.cold.adopter(blocks)
    this.table = new Memtable(HASH, undefined, this.cold)
    this.model = model
    for (const part of parts) {
      this.table.loadImage(new ByteReader(part), adopt)
      part.fill(0xff)
      if (this.#random.below(30) === 0) this.#evict(this.table)
    }
    for (const block of blocks) this.cold.delete(block)
  }

  releaseOthers(): void {
    for (const other of this.#others.splice(0)) other.release()
  }

  delete(name: string): void {
    if (this.model.delete(name)) this.table.delete(this.table.find(keyOf(Buffer.from(name), HASH)), ++this.#revision)
  }

  /** Compares the table with the model, through the hash table and through the index. */
  check(): void {
    const { table, model } = this
    const names = [...model.keys()].sort()
    const records: number[] = []
    table.scan(EVERYTHING, false, (record) => records.push(record) > 0)
    let bytes = 0
    for (const [at, name] of names.entries()) {
      const { value, revision } = model.get(name) ?? expect.fail()
      const key = keyOf(Buffer.from(name), HASH)
      const record = table.find(key)
      const next: number[] = []
      table.scan({ ...EVERYTHING, from: key }, false, (found) => next.push(found) < 1)
      if (record === NONE || record !== records[at] || record !== next[0]) expect.fail(`the key ${name} is not found`)
      if (table.revisionOf(record) !== revision || !value.equals(table.valueOf(record)))
        expect.fail(`the key ${name} has a wrong record`)
      bytes += name.length + value.length
    }
    if (table.size !== model.size || records.length !== model.size || table.bytes !== bytes)
      expect.fail('the table has other totals than the model')
    const extra = this.#names.find((name) => !model.has(name) && table.find(keyOf(Buffer.from(name), HASH)) !== NONE)
    if (extra !== undefined) expect.fail(`the deleted key ${extra} is found`)
  }

  #evict(table: Memtable): void {
    this.cold.isFull = this.#random.below(8) === 0
    table.evict(this.#random.below(1 + table.valueBytes), this.#random.below(4) === 0)
    this.cold.isFull = false
  }

  /** Some writes have old revisions, like those of a range that comes from another shard. */
  #set(name: string, length: number): void {
    this.#revision++
    const revision = this.#random.below(10) === 0 ? this.#revision - this.#random.below(20_000) : this.#revision
    const value = Buffer.alloc(length, `${this.#revision % 1e6},`)
    this.table.set(keyOf(Buffer.from(name), HASH), spanOf(value), revision)
    this.model.set(name, { value, revision })
  }
}

test.each(Array.from({ length: sizeOf('storage', 2) }, (_, seed) => seed))(
  'an image that is written while its table changes loads as the frozen table, which goes on working and leaves nothing behind (seed %i)',
  { tags: 'long' },
  (seed) => {
    const run = new Run(seed)
    for (let round = 0; round < 12; round++) run.change(500)
    for (let images = 0; images < IMAGES; images++) {
      const image = run.write()
      expect(image.blocks.length).toBeGreaterThan(0)
      run.load(image)
      run.check()
      run.reshape()
      for (let round = 0; round < 6; round++) run.change(500)
    }
    run.check()
    run.releaseOthers()
    for (const name of run.model.keys()) run.delete(name)
    run.table.evict(Number.POSITIVE_INFINITY)
    const { size, bytes, valueBytes, coldBytes } = run.table
    expect([size, bytes, valueBytes, coldBytes, run.cold.blocks.size]).toEqual([0, 0, 0, 0, 0])
  },
)

test('an image of a table at rest is written and loaded without reading a value from the disk', () => {
  const cold = new MemoryCold()
  const [table, copy] = [new Memtable(HASH, undefined, cold), new Memtable(HASH, undefined, cold)]
  const keys = Array.from({ length: 3000 }, (_, at) => keyOf(Buffer.from(`key-${10_000 + at}`), HASH))
  for (const [at, key] of keys.entries()) table.set(key, spanOf(new Uint8Array(200)), at + 1)
  table.evict(Number.POSITIVE_INFINITY)
  const writer = new ByteWriter()
  cold.readsLeft = 0
  const blocks: BlockId[] = []
  for (const _ of new ImageWriter(table.freeze(keys.length), writer).parts((block) => blocks.push(block)))
    copy.loadImage(new ByteReader(writer.lend()), cold.adopter(blocks.splice(0)))
  expect(keys.filter((key) => copy.find(key) === NONE)).toEqual([])
  expect(copy.coldBytes).toBeGreaterThan(600_000)
  expect(cold.overdueMs).toBe(0)
})

test('a loaded table keeps new keys in order where its image has left out the leaves of later keys', () => {
  const [table, copy] = [new Memtable(HASH), new Memtable(HASH)]
  const set = (target: Memtable, name: string, revision: number): void =>
    target.set(keyOf(Buffer.from(name), HASH), EVERYTHING.from, revision)
  const names = Array.from({ length: 2048 }, (_, at) => `orders/${10_000 + at}`)
  const [older, newer] = [names.slice(0, 1024), names.slice(1024)]
  for (const name of older) set(table, name, 1)
  const frozen = table.freeze(1)
  for (const name of newer) set(table, name, 2)
  const writer = new ByteWriter()
  for (const _ of new ImageWriter(frozen, writer).parts(() => {}))
    copy.loadImage(new ByteReader(writer.lend()), () => 0)
  // A full leaf would split, and compute its marks again.
  for (const name of older.splice(-2)) copy.delete(copy.find(keyOf(Buffer.from(name), HASH)), 2)
  for (const name of ['z', 'p']) set(copy, name, 2)
  const found: string[] = []
  copy.scan(EVERYTHING, false, (record) => found.push(Buffer.from(copy.keyOf(record)).toString()) > 0)
  expect(found).toEqual([...older, 'p', 'z'])
})
