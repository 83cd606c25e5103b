/** The form of a conformance case, and the checks that cases share. */

import { type ErrorCode, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Change, KeyRange, ScanOptions } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { has, type Lack, type WholeDriver, wholeDriver } from './lack.ts'

/** The arguments of each conformance case. */
export interface CaseContext {
  /** The driver under test. All cases share it, and none closes it. */
  readonly driver: WholeDriver
  /** A name that no other case uses. */
  readonly name: string
  /** Opens another connection, which the case may close. */
  readonly connect: () => Promise<WholeDriver>
  /** Waits for `duration` milliseconds of the driver's clock. */
  readonly sleep: (duration: Millis) => Promise<void>
  /** See `FacetContext.slack`. */
  readonly slack?: Millis | undefined
  /**
   * Ends the case, as one that did not run, if the driver lacks this. A call that needs it does so too, so a case asks
   * only if its earlier steps would fail without it. A case never returns early.
   *
   * @param isThere the answer, where only the case can tell
   */
  readonly needs: (needed: Lack, isThere?: boolean) => void
}

/** The arguments from which `caseContext` makes those of a case. */
interface GivenContext extends Pick<CaseContext, 'name' | 'sleep' | 'slack'> {
  readonly driver: CompleteDriver
  readonly connect: () => Promise<CompleteDriver>
}

/** @param onLack learns what the driver lacks, before the case fails for that reason */
export function caseContext(given: GivenContext, onLack: (lack: Lack) => void = () => {}): CaseContext {
  const refuse = (lack: Lack): never => {
    onLack(lack)
    throw new ConformanceError(`the driver lacks \`${lack}\``)
  }
  return {
    ...given,
    driver: wholeDriver(given.driver, refuse),
    connect: async () => wholeDriver(await given.connect(), refuse),
    needs: (needed, isThere = has(given.driver, needed)) => {
      if (!isThere) refuse(needed)
    },
  }
}

/** A conformance case: one promise of the driver contract, as a sentence. `run` rejects when the driver breaks it. */
export interface Case {
  readonly name: string
  readonly run: (context: CaseContext) => Promise<void>
}

/** Returns the context of a case with another name. */
export function named({ driver, connect, sleep, slack, needs }: CaseContext, name: string): CaseContext {
  return { driver, name, connect, sleep, slack, needs }
}

/** Lengthens a time within which the case or the driver must act, such as a lease. */
export function relaxed({ slack = 0 }: Pick<CaseContext, 'slack'>, duration: Millis): Millis {
  return duration + slack
}

/** Lengthens a time after which a case fails. A correct driver never waits so long, so it can be generous. */
export function limitOf({ slack = 0 }: Pick<CaseContext, 'slack'>, duration: Millis): Millis {
  return duration + 10 * slack
}

/** The functions that run conformance cases, by the names of the cases. */
export type Runs<Scene> = Readonly<Record<string, (scene: Scene) => Promise<void>>>

export function casesOf(runs: Runs<CaseContext>): readonly Case[] {
  return Object.entries(runs).map(([name, run]) => ({ name, run }))
}

/** Makes cases from functions that take a `Scene` instead of the context. `enter` creates a scene for each case. */
export function casesIn<Scene>(enter: (context: CaseContext) => Scene, runs: Runs<Scene>): readonly Case[] {
  return Object.entries(runs).map(([name, run]) => ({ name, run: (context) => run(enter(context)) }))
}

export const WHOLE: KeyRange = { from: '', until: '' }
export const FORWARD: ScanOptions = { reverse: false, limit: Number.POSITIVE_INFINITY }

export class ConformanceError extends Error {
  override readonly name = 'ConformanceError'
}

export function check(holds: boolean, promise: string): asserts holds {
  if (!holds) throw new ConformanceError(promise)
}

/** Compares the JSON of both values, in which bigints and bytes are spelt out. The order of properties is ignored. */
export function checkEqual(found: unknown, wanted: unknown, what: string): void {
  const [left, right] = [spell(found), spell(wanted)]
  if (left !== right) throw new ConformanceError(`${what}: wanted ${right.slice(0, 400)}, found ${left.slice(0, 400)}`)
}

/** Returns the error with which `call` rejects. Its code must be one of `codes`. */
export async function checkRejects(call: Promise<unknown>, ...codes: ErrorCode[]): Promise<TroupeError> {
  const error = await rejection(call)
  const isCoded = error instanceof TroupeError || (error instanceof Error && error.name === 'TroupeError')
  if (!isCoded) throw new ConformanceError(`wanted a TroupeError ${codes.join(' or ')}, found ${String(error)}`)
  const coded = error as TroupeError
  if (!codes.includes(coded.code)) {
    throw new ConformanceError(`wanted ${codes.join(' or ')}, found ${coded.code}: ${coded.message}`)
  }
  return coded
}

export function rejection(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    (value) => {
      throw new ConformanceError(`wanted a rejection, found ${spell(value).slice(0, 400)}`)
    },
    (error: unknown) => error,
  )
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

export async function scanKeys(
  { driver, name: map }: CaseContext,
  range: KeyRange = WHOLE,
  options: Partial<ScanOptions> = {},
): Promise<string[]> {
  const entries = await Array.fromAsync(driver.maps.scan(map, range, { ...FORWARD, ...options }))
  return entries.map(({ key }) => key)
}

/** Returns the next `count` changes of a watch. */
export async function take(watch: AsyncIterator<Change>, count: number): Promise<Change[]> {
  const taken: Change[] = []
  while (taken.length < count) {
    const { done, value } = await watch.next()
    check(done !== true, 'a watch must not end before its `return` is called')
    taken.push(value)
  }
  return taken
}

function spell(value: unknown): string {
  const text = JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`
    if (part instanceof Uint8Array) return `bytes ${part.length}: ${part.subarray(0, 64).join(' ')}`
    return typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part
  })
  return text ?? String(value)
}
