/** The parts that the workloads of conversions and migrations share. */

import type { Millis } from '../../../src/base/time.ts'
import type { ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { type Attempt, attempt, untilOk } from '../workload.ts'

/** The codes with which a tool refuses, or loses against another run. */
export const REFUSALS = ['FENCED', 'CONFLICT', 'NOT_FOUND', 'CONVERTED', 'MIGRATED'] as const

/** Stalls are shorter than the timeout of a call, so that a stalled run goes on. */
const LONGEST_STALL_MS: Millis = 6000

/** Suspends a program after a delay, each order of magnitude of which is equally likely. */
export function stallSoon({ random, interrupt }: ProgramContext, withinMs: Millis): void {
  interrupt('stall', withinMs ** random.next() - 1, random.next() * LONGEST_STALL_MS)
}

/** Returns a facet that sends some calls of these methods late, as over a connection that stalls. */
export function stalling<Facet extends object>(
  { random, sleep }: ProgramContext,
  facet: Facet,
  chances: { readonly [Method in keyof Facet]?: number },
): Facet {
  const get = (_: Facet, name: string | symbol): unknown => {
    const [method, chance = 0] = [facet[name as keyof Facet], chances[name as keyof Facet]]
    if (typeof method !== 'function') return method
    return (...given: readonly unknown[]): unknown => {
      const call = (): unknown => Reflect.apply(method, facet, given)
      return chance > 0 && random.next() < chance ? sleep(random.next() * LONGEST_STALL_MS).then(call) : call()
    }
  }
  return new Proxy(facet, { get })
}

/** Repeats a call until it succeeds, also while a tool refuses it. */
export function insist<Value>(context: ProgramContext, call: () => Promise<Value>): Promise<Value> {
  return untilOk(context, call, ...REFUSALS)
}

/** The values that the keys of one writer may have. Undefined stands for an absent key. */
export class PossibleValues {
  readonly #acknowledged = new Map<string, number | undefined>()
  /** A write with an unknown outcome may take effect at any later time. */
  readonly #unknown = new Map<string, readonly (number | undefined)[]>()

  async write(key: string, value: number | undefined, call: Promise<unknown>): Promise<Attempt<unknown>> {
    const result = await attempt(call, ...REFUSALS)
    if (result.outcome === 'ok') this.#acknowledged.set(key, value)
    if (result.outcome === 'unknown') this.#unknown.set(key, [...(this.#unknown.get(key) ?? []), value])
    return result
  }

  isInDoubt(key: string): boolean {
    return this.#unknown.has(key)
  }

  /** Returns a sentence for each key that has another value. */
  judge(map: string, found: ReadonlyMap<string, unknown>): readonly string[] {
    return [...new Set([...this.#acknowledged.keys(), ...found.keys()])].flatMap((key) => {
      const [value, expected] = [found.get(key), this.#acknowledged.get(key)]
      const isPossible = value === expected || this.#unknown.get(key)?.some((one) => one === value) === true
      return isPossible
        ? []
        : `the key ${key} of ${map} is ${JSON.stringify(value) ?? 'absent'}, and should be ${expected ?? 'absent'}`
    })
  }
}

export async function entriesOf(
  scanned: AsyncIterable<{ readonly key: string; readonly value: unknown }>,
): Promise<ReadonlyMap<string, unknown>> {
  const found = new Map<string, unknown>()
  for await (const { key, value } of scanned) found.set(key, value)
  return found
}
