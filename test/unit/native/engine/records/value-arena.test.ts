import * as fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { spanOf } from '../../../../../src/base/binary/span.ts'
import type { Address } from '../../../../../src/native/engine/records/slab.ts'
import { ValueArena } from '../../../../../src/native/engine/records/value-arena.ts'
import { MemoryCold } from './cold.ts'

interface Stored {
  address: Address
  value: Uint8Array
}

const length = fc.oneof(fc.nat(300), fc.constantFrom(0, 15, 16, 17, 256, 257, 16_383, 16_384, 16_385, 70_000))
const step = fc.record({
  type: fc.constantFrom('put' as const, 'put' as const, 'replace' as const, 'free' as const, 'evict' as const),
  which: fc.nat(),
  length,
})

/** Counts the reads of all `Int32Array`s that are made from now on, until the test ends. */
function countReads(): { reads: number } {
  const counter = { reads: 0 }
  const get = (words: Int32Array, name: string | symbol): unknown => {
    counter.reads++
    const found: unknown = Reflect.get(words, name)
    return typeof found === 'function' ? found.bind(words) : found
  }
  const set = (words: Int32Array, name: string | symbol, word: number): boolean => Reflect.set(words, name, word)
  const construct = (type: Int32ArrayConstructor, [size]: [number]) => new Proxy(new type(size), { get, set })
  vi.stubGlobal('Int32Array', new Proxy(Int32Array, { construct }))
  onTestFinished(() => void vi.unstubAllGlobals())
  return counter
}

describe('ValueArena', () => {
  test('a value arena keeps each value unchanged until it is freed', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const cold = new MemoryCold()
        const arena = new ValueArena(cold)
        const stored: Stored[] = []
        steps.forEach((now, at) => {
          const value = new Uint8Array(now.length).fill(at + 1)
          const chosen = stored[now.which % Math.max(stored.length, 1)]
          if (now.type === 'evict') arena.evict(1_000_000)
          else if (now.type === 'put' || chosen === undefined) stored.push({ address: arena.put(value), value })
          else if (now.type === 'replace') {
            if (arena.fits(chosen.address, chosen.value.length, value.length)) arena.write(chosen.address, value)
            else {
              arena.free(chosen.address)
              chosen.address = arena.put(value)
            }
            chosen.value = value
          } else {
            arena.free(chosen.address)
            stored.splice(stored.indexOf(chosen), 1)
          }
          const found = stored.map(({ address, value }) => Buffer.compare(arena.view(address, value.length), value))
          expect(found.filter((difference) => difference !== 0)).toEqual([])
        })
        for (const { address } of stored) arena.free(address)
        expect(cold.blocks.size).toBe(0)
      }),
    )
  })

  test('a value arena, which stores values in shared blocks of memory, reuses the room of deleted values and releases empty blocks', () => {
    const arena = new ValueArena()
    const value = new Uint8Array(256)
    const addresses = Array.from({ length: 2000 }, () => arena.put(value))
    const full = arena.size
    expect(full).toBeLessThan(2000 * 256 * 1.15)
    for (const address of addresses.splice(0, 1500)) arena.free(address)
    for (let at = 0; at < 1500; at++) addresses.push(arena.put(value))
    // The new slabs may be larger than the ones that they replace.
    expect(arena.size).toBeLessThanOrEqual(full + 65_536)
    for (const address of addresses) arena.free(address)
    expect(arena.size).toBeLessThanOrEqual(65_536)
  })

  test('each large value has its own memory outside the numbered slabs, so that there can be billions of large values', () => {
    const arena = new ValueArena()
    const [large, small] = [arena.put(new Uint8Array(16_385).fill(1)), arena.put(Uint8Array.of(2))]
    expect([large < 0, small]).toEqual([true, 0])
    // Some columns store addresses as unsigned numbers.
    expect(arena.view(large >>> 0, 16_385)).toEqual(new Uint8Array(16_385).fill(1))
  })

  test('a large value has a buffer of its own, which is released with it', () => {
    const arena = new ValueArena()
    const address = arena.put(new Uint8Array(100_000))
    expect(arena.size).toBe(100_000)
    arena.free(address)
    expect(arena.size).toBe(0)
  })

  test('values that nobody uses are moved from the memory to the disk, and come back when new values need their place', () => {
    const cold = new MemoryCold()
    const arena = new ValueArena(cold)
    const filled = (at: number): Uint8Array => new Uint8Array(250).fill(at)
    const addresses = Array.from({ length: 5000 }, (_, at) => arena.put(filled(at)))
    const full = arena.size
    expect(arena.evict(full)).toBe(full)
    expect(arena.size).toBe(0)
    expect(addresses.every((address, at) => Buffer.compare(arena.view(address, 250), filled(at)) === 0)).toBe(true)
    const blocks = cold.blocks.size
    for (const [at, address] of addresses.entries()) if (at % 3 > 0) arena.free(address)
    for (const at of addresses.keys()) if (at % 3 > 0) addresses[at] = arena.put(filled(at))
    expect(cold.blocks.size).toBeLessThan(blocks / 5)
    expect(arena.size).toBeLessThan(full * 1.1)
    expect(addresses.every((address, at) => Buffer.compare(arena.view(address, 250), filled(at)) === 0)).toBe(true)
  })

  test('the short heads of values on the disk stay in memory until nothing else can leave it', () => {
    const cold = new MemoryCold()
    const arena = new ValueArena(cold)
    const get = vi.spyOn(cold, 'get')
    const stored = [...Array.from({ length: 500 }, () => 250), 20_000].map((length, at) => {
      const value = Uint8Array.from({ length }, (_, byte) => at + byte)
      const head = value.subarray(0, at === 7 ? 100 : 1 + (at % 20))
      const address = arena.allocate(length, head.length)
      arena.bytesAt(address).set(value, arena.startOf(address))
      return { address, head }
    })
    const expectHeads = (): void => {
      for (const { address, head } of stored) {
        const { bytes, start, end } = arena.head(address, head.length, spanOf(head))
        expect([...bytes.subarray(start, end)]).toEqual([...head])
        const others = [0, head.length - 1].map((changed) => head.map((byte, at) => (at === changed ? ~byte : byte)))
        expect([head, ...others].map((one) => arena.beginsWith(address, spanOf(one)))).toEqual([true, false, false])
      }
    }
    arena.evict(Number.POSITIVE_INFINITY)
    expect(arena.size).toBeLessThan(1000 * 20)
    expectHeads()
    expect(get).toHaveBeenCalledTimes(1)
    arena.evict(Number.POSITIVE_INFINITY, true)
    expect(arena.size).toBe(0)
    expectHeads()
  })

  test('heads that begin alike share their prefix in memory, whatever the freed slots between them contain', () => {
    const cold = new MemoryCold()
    const arena = new ValueArena(cold)
    const get = vi.spyOn(cold, 'get')
    const stored = Array.from({ length: 3000 }, (_, at) => {
      const head = Buffer.from(at % 5 === 0 ? 'another key' : `tenant-7/orders/2026/${at}`)
      const address = arena.allocate(250, head.length)
      arena.bytesAt(address).set(head, arena.startOf(address))
      return { address, head }
    })
    for (const { address } of stored.filter((_, at) => at % 5 === 0)) arena.free(address)
    arena.evict(Number.POSITIVE_INFINITY)
    expect(arena.size).toBeLessThan(3000 * 5)
    const kept = stored.filter((_, at) => at % 5 !== 0)
    const spans = kept.map(({ address, head }) => arena.head(address, head.length, spanOf(head)))
    const texts = spans.map(({ bytes, start, end }) => Buffer.from(bytes.subarray(start, end)).toString())
    expect(texts).toEqual(kept.map(({ head }) => head.toString()))
    expect(get).not.toHaveBeenCalled()
  })

  test('a reader that passes the values on the disk does not change a value that somebody else has read', () => {
    const arena = new ValueArena(new MemoryCold())
    const [first = 0, second = 0] = [1, 2].map((byte) => arena.put(new Uint8Array(250).fill(byte)))
    arena.evict(Number.POSITIVE_INFINITY)
    const buffer = new Uint8Array(1024)
    expect(arena.pass(first, buffer)[0]).toBe(1)
    const view = arena.view(first, 250)
    expect(arena.pass(second, buffer)).toBe(buffer)
    expect([view[0], buffer[0]]).toEqual([1, 2])
  })

  test('a value on the disk is not mistaken for the deleted one that had its address', () => {
    const arena = new ValueArena(new MemoryCold())
    const roundTrip = (byte: number): readonly [Address, number | undefined] => {
      const address = arena.put(new Uint8Array(20_000).fill(byte))
      arena.evict(20_000)
      const [first] = arena.view(address, 20_000)
      arena.free(address)
      return [address, first]
    }
    const [address] = roundTrip(1)
    expect(roundTrip(2)).toEqual([address, 2])
  })

  test('an arena whose values have no regions, like that of a queue, can move all of them to the disk', () => {
    const arena = new ValueArena(new MemoryCold())
    for (let round = 0; round < 2; round++) {
      for (let at = 0; at < 1001; at++) arena.put(new Uint8Array(8000))
      arena.evict(Number.POSITIVE_INFINITY)
    }
    expect(arena.size).toBe(0)
  })

  test('the last value that was read from the disk counts as memory, until it is freed or memory is needed', () => {
    const arena = new ValueArena(new MemoryCold())
    const address = arena.put(new Uint8Array(100_000))
    arena.evict(Number.POSITIVE_INFINITY)
    arena.view(address, 100_000)
    expect([arena.size, arena.evict(1), arena.size]).toEqual([100_000, 100_000, 0])
    arena.view(address, 100_000)
    arena.free(address)
    expect(arena.size).toBe(0)
  })

  test('the work to remove the heads of a slab from the memory does not grow with the number of slabs', {
    tags: 'long',
  }, () => {
    const counter = countReads()
    const readsPerValue = (count: number): number => {
      const arena = new ValueArena(new MemoryCold())
      const rest = spanOf(new Uint8Array(64))
      for (let at = 0; at < count; at++) arena.putWithHead(spanOf(new Uint8Array(64).fill(at)), rest)
      arena.evict(Number.POSITIVE_INFINITY)
      counter.reads = 0
      while (arena.size > 0) arena.evict(1, true)
      return counter.reads / count
    }
    expect(readsPerValue(80_000)).toBeLessThan(1.5 * readsPerValue(20_000))
  })

  test('a value for which the disk has no room does not keep others in memory', () => {
    const cold = new MemoryCold()
    const put = cold.put.bind(cold)
    vi.spyOn(cold, 'put').mockImplementation((bytes) => (bytes.length > 30_000 ? undefined : put(bytes)))
    const arena = new ValueArena(cold)
    for (const length of [40_000, 20_000]) arena.put(new Uint8Array(length))
    arena.evict(20_000)
    arena.evict(20_000)
    expect(arena.size).toBe(40_000)
  })

  test('values that were not used lately are moved to the disk first, and none are moved while the disk is full', () => {
    const cold = new MemoryCold()
    const arena = new ValueArena(cold)
    const values = Array.from({ length: 4 }, () => arena.put(new Uint8Array(20_000)))
    const inMemory = () => values.map((address) => arena.fits(address, 20_000, 20_000))
    cold.isFull = true
    expect(arena.evict(20_000)).toBe(0)
    cold.isFull = false
    arena.view(values[0] ?? 0, 20_000)
    arena.view(values[2] ?? 0, 20_000)
    expect(arena.evict(40_000)).toBe(40_000)
    expect(inMemory()).toEqual([true, false, true, false])
  })
})

test('an arena that fills and empties again and again reuses its slabs, and keeps at most 4 MiB of them', () => {
  const cold = new MemoryCold()
  const arena = new ValueArena(cold)
  /** Fills the arena, empties it, and returns the buffers that it has used. */
  const cycle = (count: number): Set<ArrayBufferLike> => {
    const addresses = Array.from({ length: count }, (_, at) => arena.put(new Uint8Array(8192).fill(at)))
    expect(addresses.map((address) => arena.view(address, 8192)[8191])).toEqual(addresses.map((_, at) => at & 255))
    const buffers = addresses.map((address) => arena.bytesAt(address).buffer)
    for (const address of addresses) arena.free(address)
    return new Set(buffers.filter(({ byteLength }) => byteLength === 65_536))
  }
  const first = cycle(256)
  expect([...cycle(200)].filter((buffer) => !first.has(buffer))).toEqual([])
  cycle(2000)
  expect(cold.spare.size).toBe(4 * 2 ** 20)
})

test('the rest of a slot has no bytes of a value that another arena has stored', () => {
  new ValueArena().put(new Uint8Array(9000).fill(7))
  const arena = new ValueArena()
  expect(arena.bytesAt(arena.put(new Uint8Array(8500))).includes(7)).toBe(false)
})
