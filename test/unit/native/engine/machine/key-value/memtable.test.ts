import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { spanOf } from '../../../../../../src/base/binary/span.ts'
import type { FrozenMemtable } from '../../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'
import { Memtable } from '../../../../../../src/native/engine/machine/key-value/memtable.ts'
import { keyOf } from '../../../../../../src/native/engine/records/key.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import { NONE } from '../../../../../../src/native/engine/records/record-store.ts'
import { MemoryCold } from '../../records/cold.ts'
import { recordsOf } from './records.ts'

const HASH = new KeyHash({ low: 1, high: 2 })
/** A value of this length has a buffer of its own, so that the used bytes tell how many are kept. */
const LARGE = 20_000
/** In the order of their UTF-8 bytes, which differs from UTF-16. One key is as long as a large value. */
const LONG_KEY = 'b'.repeat(LARGE)
const KEYS: readonly string[] = ['', 'a', 'a\0', LONG_KEY, 'é', '\ue000', '\uffff', '𐀀', '🙂']

const step = fc.record({
  type: fc.constantFrom('set', 'set', 'load', 'delete', 'freeze', 'release', 'evict'),
  which: fc.nat(KEYS.length - 1),
  length: fc.constantFrom(1, 10, 40, LARGE),
})

/** The revision of a step. It is even, so that loaded keys can have odd ones. */
function revisionAt(step: number): number {
  return 100 + 2 * step
}

/** A memtable and its model. The bytes of a value are its revision. */
class Pair {
  readonly table: Memtable
  readonly model = new Map<string, readonly [revision: number, length: number]>()
  readonly frozen: { readonly generation: FrozenMemtable; readonly content: readonly unknown[] }[] = []

  constructor(cold?: MemoryCold) {
    this.table = new Memtable(HASH, undefined, cold)
  }

  run({ type, which, length }: { type: string; which: number; length: number }, revision: number): void {
    const key = KEYS[which] ?? ''
    if (type === 'set' || type === 'load') {
      // A key that is copied from another shard keeps its revision, which may be older than the last one here.
      const own = type === 'set' ? revision : revision - 31
      this.table.set(keyOf(bytesOf(key), HASH), spanOf(new Uint8Array(length).fill(own)), own)
      this.model.set(key, [own, length])
    } else if (type === 'delete' && this.model.delete(key)) {
      this.table.delete(this.table.find(keyOf(bytesOf(key), HASH)), revision)
    } else if (type === 'freeze') {
      this.frozen.push({ generation: this.table.freeze(revision), content: this.content() })
    } else if (type === 'release') {
      this.frozen.splice(which % Math.max(this.frozen.length, 1), 1)[0]?.generation.release()
    } else if (type === 'evict') {
      this.table.evict(length === LARGE ? 1_000_000 : 1, which % 2 === 0)
    }
  }

  content(): [string, number, number, number][] {
    const present = KEYS.filter((key) => this.model.has(key))
    return present.map((key) => {
      const [revision, length] = this.model.get(key) ?? [0, 0]
      return [key, revision, length, revision]
    })
  }

  read(key: string): unknown[] {
    const value = spanOf(new Uint8Array(0))
    const record = this.table.read(keyOf(bytesOf(key), HASH), value)
    return record === NONE
      ? []
      : [[key, this.table.revisionOf(record), value.end - value.start, value.bytes[value.start]]]
  }

  scanned(reverse: boolean, from = 0, until = KEYS.length): unknown[] {
    const found: unknown[] = []
    const range = { from: spanOf(bytesOf(KEYS[from] ?? '')), until: spanOf(bytesOf(KEYS[until] ?? '')) }
    this.table.scan(range, reverse, (record) => {
      const value = this.table.valueOf(record)
      found.push([textOf(this.table.keyOf(record)), this.table.revisionOf(record), value.length, value[0]])
      return true
    })
    return found
  }
}

describe('a memtable', () => {
  test('a memtable behaves like a sorted map, in memory and on disk, and its frozen copies do not change with it', {
    tags: 'long',
  }, async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 60 }),
        fc.nat(7),
        fc.integer({ min: 1, max: 7 }),
        (steps, from, until) => {
          const cold = new MemoryCold()
          const pair = new Pair(cold)
          steps.forEach((now, at) => {
            pair.run(now, revisionAt(at))
            const content = pair.content()
            expect(pair.table.size).toBe(content.length)
            expect(pair.scanned(false)).toEqual(content)
            expect(pair.scanned(true)).toEqual(content.reverse())
            const part = pair.content().filter(([key]) => KEYS.indexOf(key) >= from && KEYS.indexOf(key) < until)
            expect(pair.scanned(false, from, until)).toEqual(part)
            expect(pair.scanned(true, from, until)).toEqual(part.reverse())
            const found = KEYS.filter((key) => pair.table.find(keyOf(bytesOf(key), HASH)) !== NONE)
            expect(found).toEqual(pair.content().map(([key]) => key))
            expect(KEYS.flatMap((key) => pair.read(key))).toEqual(pair.content())
            for (const { generation, content: kept } of pair.frozen) expect(contentOf(generation)).toEqual(kept)
          })
          pair.table.discard()
          for (const { generation, content: kept } of pair.frozen) {
            expect(contentOf(generation)).toEqual(kept)
            generation.release()
          }
          expect(cold.blocks.size).toBe(0)
        },
      ),
    )
  })

  test.each(['in memory', 'on the disk'])('a memtable reads the right value among keys with one hash %s', (where) => {
    const cold = new MemoryCold()
    const table = new Memtable(HASH, undefined, cold)
    const colliding = (key: string) => ({ ...spanOf(bytesOf(key)), hash: 7 })
    for (const [at, key] of ['a', 'b', 'cc'].entries())
      table.set(colliding(key), spanOf(bytesOf(key.repeat(200))), at + 1)
    if (where === 'on the disk') table.evict(1_000_000)
    expect(cold.blocks.size > 0).toBe(where === 'on the disk')
    const value = spanOf(new Uint8Array(0))
    for (const key of ['cc', 'b', 'a']) {
      expect(table.read(colliding(key), value)).not.toBe(NONE)
      expect(textOf(value.bytes.slice(value.start, value.end))).toBe(key.repeat(200))
    }
    expect(table.read(colliding('c'), value)).toBe(NONE)
  })

  test('a memtable frees a value once neither it nor a frozen copy needs the value', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const pair = new Pair()
        steps.forEach((now, at) => {
          pair.run({ ...now, length: LARGE }, revisionAt(at))
        })
        // The table may keep one small slab more, which deleted keys without a value share.
        const spare = [0, 4096]
        const isFrozen = pair.frozen.length > 0
        const kept = new Map(pair.content().map(([key, revision]) => [revision, LARGE + bytesOf(key).length]))
        for (const { generation } of pair.frozen) {
          for (const { key, revision } of recordsOf(generation)) kept.set(revision, LARGE + key.length)
        }
        const needed = [...kept.values()].reduce((sum, length) => sum + length, 0)
        const nameless = pair.model.has(LONG_KEY) || !isFrozen ? [0] : [0, LARGE]
        expect(nameless.flatMap((more) => spare.map((each) => each + more))).toContain(pair.table.valueBytes - needed)
        for (const { generation } of pair.frozen) generation.release()
        for (const [key] of pair.content()) pair.run({ type: 'delete', which: KEYS.indexOf(key), length: 0 }, 1000)
        expect(spare).toContain(pair.table.valueBytes)
      }),
    )
  })

  test.each([
    ['one frozen copy stays', false],
    ['frozen copies overlap', true],
  ])('keys that come and go leave nothing behind while %s', (_, overlaps) => {
    const table = new Memtable(HASH)
    let generation = table.freeze(0)
    for (let revision = 1; revision < 2000; revision += 2) {
      const key = keyOf(bytesOf(`key-${revision}`), HASH)
      table.set(key, spanOf(bytesOf('')), revision)
      if (overlaps) {
        const older = generation
        generation = table.freeze(revision)
        older.release()
      }
      table.delete(table.find(key), revision + 1)
    }
    expect(table.valueBytes).toBe(4096)
  })

  test('a frozen copy of a memtable can be read while thousands of keys are added and removed', {
    tags: 'long',
  }, () => {
    const table = new Memtable(HASH)
    const name = (number: number) => `key-${String(number).padStart(5, '0')}`
    const put = (number: number, revision: number) =>
      table.set(keyOf(bytesOf(name(number)), HASH), spanOf(Uint8Array.of(number)), revision)
    for (let number = 0; number < 4000; number += 2) put(number, number + 1)
    const generation = table.freeze(4000)
    const seen: string[] = []
    let revision = 4000
    for (const { key, value } of recordsOf(generation)) {
      const number = seen.length * 2
      expect(value[0]).toBe(number & 0xff)
      seen.push(textOf(key))
      for (const other of [number + 1, 3999 - number, (number * 7) % 4000]) put(other, ++revision)
      table.delete(table.find(keyOf(bytesOf(name((number * 7) % 4000)), HASH)), ++revision)
    }
    expect(seen).toEqual(Array.from({ length: 2000 }, (_, at) => name(2 * at)))
    generation.release()
    const kept: number[] = []
    table.scan({ from: spanOf(bytesOf('')), until: spanOf(bytesOf('')) }, false, (record) => kept.push(record) > 0)
    expect(kept.length).toBe(table.size)
  })

  test('no byte of a deleted or replaced value moves to the disk with its slab', () => {
    const [cold, SECRET] = [new MemoryCold(), 0xee]
    const table = new Memtable(HASH, undefined, cold)
    let revision = 0
    const keyAt = (at: number) => keyOf(bytesOf(`key-${1000 + at}`), HASH)
    const set = (at: number, length: number, byte: number) =>
      table.set(keyAt(at), spanOf(new Uint8Array(length).fill(byte)), ++revision)
    for (let at = 0; at < 300; at++) set(at, 1000, at % 3 === 0 ? 1 : SECRET)
    for (let at = 0; at < 300; at += 3) {
      set(at + 1, 990, 1)
      table.delete(table.find(keyAt(at + 2)), ++revision)
    }
    // This key and its value follow each other, as in a command, and take a free slot.
    const joined = new Uint8Array(1000).fill(1)
    table.set(keyOf(joined.subarray(0, 8), HASH), { bytes: joined, start: 8, end: 1000 }, ++revision)
    table.evict(Number.POSITIVE_INFINITY, true)
    expect(cold.blocks.size).toBeGreaterThan(3)
    expect([...cold.blocks.values()].filter((bytes) => bytes.includes(SECRET)).length).toBe(0)
  })
})

function contentOf(generation: FrozenMemtable): unknown[] {
  return [...recordsOf(generation)].map(({ key, revision, value }) => [textOf(key), revision, value.length, value[0]])
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}
