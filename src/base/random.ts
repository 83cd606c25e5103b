/** Randomness comes from a generator that the caller passes in, so that a seed repeats a run. */

import { required } from './assert.ts'

export interface Random {
  /** A random number in [0, 1) with 32 random bits. */
  next(): number
  /** A random integer in [0, limit). */
  below(limit: number): number
}

/** A small fast generator with 128 bits of state (sfc32, from the PractRand suite by Chris Doty-Humphrey). Not for secrets. */
export class SeededRandom implements Random {
  #a: number
  #b: number
  #c: number
  #counter = 1

  /** Equal seeds give equal sequences; any integer below 2^53 is a seed. */
  constructor(seed: number) {
    this.#a = 0x9e3779b9
    this.#b = seed >>> 0
    this.#c = Math.floor(seed / 2 ** 32) >>> 0
    for (let round = 0; round < 12; round++) this.next()
  }

  next(): number {
    const sum = (((this.#a + this.#b) | 0) + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum
    return (sum >>> 0) / 2 ** 32
  }

  below(limit: number): number {
    return Math.floor(this.next() * limit)
  }

  /** Returns an independent generator: numbers that one component draws do not change those of another. */
  fork(): SeededRandom {
    return new SeededRandom(Math.floor(this.next() * 2 ** 32) * 2 ** 20 + Math.floor(this.next() * 2 ** 20))
  }
}

/** A random integer from 1 to 2^52, unique in practice. It takes two draws, because one has only 32 random bits. */
export function randomId(random: Random): number {
  return random.below(2 ** 26) * 2 ** 26 + random.below(2 ** 26) || 1
}

/** A random one of the values. */
export function pick<const Value>(random: Random, values: readonly Value[]): Value {
  return required(values[random.below(values.length)], 'a value to pick')
}
