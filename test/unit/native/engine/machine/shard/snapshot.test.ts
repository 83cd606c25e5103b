import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND, encodeSet } from '../../../../../../src/native/format/command/command.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, command, contents, deleting, from, resolve, setting } from '../operations.ts'

describe('a frozen state', () => {
  const operations = fc.array(
    fc.record({ key: fc.constantFrom('a', 'b', 'c', 'd', 'e'), value: fc.option(fc.nat(255)), longer: fc.boolean() }),
    { maxLength: 30 },
  )

  test("a frozen copy of a shard's state does not change while the shard goes on, and an equal shard can be restored from it", {
    tags: 'long',
  }, async () => {
    await fc.assert(
      fc.property(operations, operations, operations, (before, between, after) => {
        const shard = new Shard()
        const copies: [Shard, unknown, number][] = []
        let time = 0
        const run = (batch: typeof before) => {
          const commands = batch.map(({ key, value }) => (value === null ? deleting(key) : setting(key, value)))
          apply(shard, ++time, ...commands)
        }
        const freeze = () => {
          const frozen = shard.freeze()
          const expected: [unknown, number] = [contents(shard), shard.digest()]
          return () => {
            const copy = new Shard()
            copy.restore(frozen.chunks())
            copies.push([copy, ...expected])
            frozen.release()
          }
        }
        run(before)
        const restoreFirst = freeze()
        run(between)
        const restoreSecond = freeze()
        run(after)
        restoreSecond()
        restoreFirst()
        for (const [copy, expected, digest] of copies)
          expect([contents(copy), copy.digest()]).toEqual([expected, digest])
        const last = new Shard()
        last.restore(shard.freeze().chunks())
        expect([contents(last), last.digest(), last.revision]).toEqual([
          contents(shard),
          shard.digest(),
          shard.revision,
        ])
      }),
    )
  })

  test("a frozen copy of a shard's state does not change when its values move to the disk and new values use their memory", () => {
    const shard = new Shard(SHARD_LIMITS, undefined, undefined, new MemoryCold())
    const fill = (time: number) => {
      const value = new Uint8Array(300).fill(time)
      const encode = (at: number) => (writer: ByteWriter) =>
        encodeSet(writer, { map: 'm', key: `${time}-${at}`, value })
      apply(shard, time, ...Array.from({ length: 1000 }, (_, at) => command(COMMAND.set, encode(at))))
    }
    fill(1)
    const expected = shard.digest()
    const frozen = shard.freeze()
    const copy = new Shard()
    const chunks: Uint8Array[] = []
    for (const chunk of frozen.chunks()) {
      chunks.push(chunk.slice())
      // The first chunk has no records. The second one is full, so the next record was already read from memory.
      if (chunks.length === 1) continue
      expect(shard.evict(Number.POSITIVE_INFINITY)).toBeGreaterThan(0)
      fill(1 + chunks.length)
    }
    copy.restore(chunks)
    expect(copy.digest()).toBe(expected)
  })

  test("a frozen copy of a shard's state can be read in steps while the shard executes writes", () => {
    const shard = new Shard()
    const large = (key: string) =>
      command(COMMAND.set, (writer) => encodeSet(writer, { map: 'm', key, value: new Uint8Array(40_000).fill(1) }))
    apply(shard, 1, ...['b', 'd', 'f', 'h'].map(large))
    const expected = contents(shard)
    const frozen = shard.freeze()
    const chunks: Uint8Array[] = []
    for (const chunk of frozen.chunks()) {
      chunks.push(chunk)
      apply(shard, 2, deleting('d'), setting('c', 2), setting('g', 2), large('f'), setting('h', 3))
      apply(shard, 3, setting('d', 4), deleting('b'), deleting('h'))
    }
    frozen.release()
    const copy = new Shard()
    copy.restore(chunks)
    expect(contents(copy)).toEqual(expected)
    expect(contents(shard).map(([key]) => key)).toEqual(['c', 'd', 'f', 'g'])
  })

  test("a frozen copy of a shard's state is read in chunks of at most 64 KiB, unless a single record is larger", () => {
    const shard = new Shard()
    const sizes = [500, 30_000, 59_000, 64_000, 200_000]
    sizes.forEach((size, at) => {
      const value = new Uint8Array(size)
      apply(
        shard,
        1,
        command(COMMAND.set, (writer) => encodeSet(writer, { map: 'm', key: `k${at}`, value })),
      )
    })
    for (let session = 1; session <= 3000; session++) apply(shard, 2, setting('k', 1, from(session, 1)))
    const frozen = shard.freeze()
    const large = [...frozen.chunks()].filter(({ length }) => length > 65_536)
    expect(large).toHaveLength(1)
    expect(large[0]?.length).toBeLessThan(200_100)
  })

  test('a snapshot contains the sessions of clients, so a command that was executed before it is not executed again on the copy', () => {
    const shard = new Shard()
    const replies = apply(shard, 10, ...[1, 2, 3, 40].map((sequence) => setting('k', sequence, from(9, sequence))))
    const copy = new Shard()
    copy.restore(shard.freeze().chunks())
    expect(apply(copy, 20, ...[1, 2, 3, 40].map((sequence) => setting('k', 0, from(9, sequence))))).toEqual(replies)
    expect(resolve(copy, 30, 9, 5)).toBe('not-committed')
  })

  test('a snapshot is the same if its writer and its reader each reuse one buffer', () => {
    const shard = new Shard()
    const lengthOf = (at: number): number => (at === 500 ? 70_000 : 200 + (at % 90))
    const setAt = (at: number): Uint8Array =>
      command(COMMAND.set, (writer) =>
        encodeSet(writer, { map: 'm', key: `k${at}`, value: new Uint8Array(lengthOf(at)).fill(at) }),
      )
    apply(shard, 1, ...Array.from({ length: 1000 }, (_, at) => setAt(at)))
    const buffer = new Uint8Array(65_536)
    const whole = Buffer.concat(Array.from(shard.freeze().chunks(buffer), (chunk) => chunk.slice()))
    expect(whole.equals(Buffer.concat([...shard.freeze().chunks()]))).toBe(true)
    const copy = new Shard()
    const restoration = copy.beginRestore()
    for (let at = 0; at < whole.length; at += buffer.length) {
      restoration.push(buffer.subarray(0, whole.copy(buffer, 0, at)))
      buffer.fill(0)
    }
    restoration.finish()
    expect(copy.digest()).toBe(shard.digest())
  })

  test('a snapshot can be read in chunks cut anywhere, and is refused if any byte is damaged', async () => {
    const shard = new Shard()
    apply(shard, 10, setting('a', 1, from(9, 1)), setting('b', 2, from(9, 2)), setting('c', 3, from(8, 1)))
    const whole = Uint8Array.from([...shard.freeze().chunks()].flatMap((chunk) => [...chunk]))
    const single = new Shard()
    single.restore(Array.from(whole, (byte) => Uint8Array.of(byte)))
    expect(single.digest()).toBe(shard.digest())
    await fc.assert(
      fc.property(fc.nat(whole.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
        const damaged = whole.slice()
        damaged[at] = (whole[at] ?? 0) ^ flip
        const target = new Shard()
        apply(target, 5, setting('old', 1))
        expect(() => target.restore([damaged])).toThrow(
          expect.objectContaining({ code: expect.stringMatching(/^(DATA_DAMAGED|VERSION_SKEW)$/) }),
        )
        expect(contents(target)).toEqual([['old', 1]])
      }),
    )
    for (const length of [0, 3, 30, whole.length - 1]) {
      expect(() => new Shard().restore([whole.subarray(0, length)])).toThrow(
        expect.objectContaining({ code: 'DATA_DAMAGED' }),
      )
    }
  })
})
