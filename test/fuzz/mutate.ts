/** Changes inputs at random, in the ways that parsers tend to get wrong. */

import { pick, type Random } from '../../src/base/random.ts'

const EDGES = [0, 1, 2, 3, 8, 127, 128, 255, 256, 4097, 65_535, 65_536, 30_000_000, 2 ** 31 - 1, 2 ** 31, -6, -2, -1]

/** The material of mutations: other inputs, and the words of a text format. */
export interface Material {
  readonly inputs: readonly Uint8Array[]
  readonly words: readonly string[]
}

export function mutate(random: Random, input: Uint8Array, material: Material): Buffer {
  let bytes: Buffer = Buffer.from(input)
  do bytes = mutateOnce(random, bytes, material)
  while (random.below(2) === 0)
  return bytes
}

function mutateOnce(random: Random, bytes: Buffer, { inputs, words }: Material): Buffer {
  // Most formats begin with their kinds and counts.
  const at = random.below(1 + (random.below(2) === 0 ? Math.min(48, bytes.length) : bytes.length))
  const splice = (removed: number, added: Uint8Array): Buffer =>
    Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at + removed)])
  const overwrite = (added: Uint8Array): Buffer => splice(added.length, added)
  if (words.length > 0 && random.below(4) > 0)
    return splice(random.below(2) * random.below(8), Buffer.from(pick(random, words)))
  const number = Buffer.alloc(4)
  number.writeInt32LE(pick(random, EDGES) | 0)
  return pick(random, [
    () => overwrite(Buffer.of(random.below(256))),
    () => overwrite(Buffer.of(random.below(16))),
    () => overwrite(Buffer.of((bytes[at] ?? 0) ^ (1 << random.below(8)))),
    () => overwrite(number),
    () => overwrite(number.reverse()),
    () => overwrite(number.subarray(0, 2).reverse()),
    () => overwrite(Buffer.of(255, 255, 255, 255, random.below(16))),
    () => splice(1 + random.below(16), Buffer.of()),
    () => splice(0, Buffer.alloc(1 + random.below(32))),
    () => splice(0, partOf(random, pick(random, inputs))),
    () => overwrite(partOf(random, pick(random, inputs))),
    () => bytes.subarray(0, at),
  ])()
}

function partOf(random: Random, bytes: Uint8Array): Uint8Array {
  const from = random.below(bytes.length)
  return bytes.subarray(from, from + 1 + random.below(pick(random, [2, 8, 64])))
}

/** Returns a function that lengthens an input by some bytes, always by repeating the same piece in the same place. */
export function stretcher(random: Random, input: Uint8Array, { words }: Material): (more: number) => Buffer {
  const at = random.below(input.length + 1)
  const own = input.subarray(at, at + 1 + random.below(pick(random, [1, 4, 64])))
  const piece = words.length > 0 && random.below(2) === 0 ? Buffer.from(pick(random, words)) : own
  return (more) => {
    const repeated = piece.length === 0 ? Buffer.alloc(more) : Buffer.alloc(more - (more % piece.length), piece)
    return Buffer.concat([input.subarray(0, at), repeated, input.subarray(at)])
  }
}
