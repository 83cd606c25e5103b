/**
 * Names the steps of a run: its calls of handlers of other entities. A repeated run gives its steps the same ids, so
 * that the called entities recognise them. See decision 55.
 */

import { equalBytes } from '../../../base/binary/bytes.ts'
import { hashText } from '../../../base/binary/hash.ts'
import type { Millis } from '../../../base/time.ts'
import { KEEP_MS } from '../state/record.ts'

/** The first character of the ids of steps, which no id of a program has. */
export const STEP = '_'
/** The id of a step has one hash for each of these seeds. */
const SEEDS = [1, 2, 3]
const HASH_LENGTH = 7
export const STEP_LENGTH: number = STEP.length + SEEDS.length * HASH_LENGTH

export interface StepCall {
  /** The name of the called entity, with its id. */
  readonly name: string
  readonly handler: string
  readonly encodedInput: Uint8Array
  /** Whether the call was sent more than once, or its caller has given up. A copy of it may then still be on its way. */
  readonly mayLinger: boolean
  /** Tells the called entity that it may forget the step after this delay. */
  settle(delay: Millis): void
}

interface Failed {
  readonly id: string
  readonly call: StepCall
}

export class Steps {
  readonly #run: string
  /** The number of steps so far, by entity and handler. */
  readonly #counts = new Map<string, number>()
  /** The steps that have failed and were not made again, by entity and handler. */
  readonly #failed = new Map<string, Failed>()
  #ended: StepCall[] = []
  #delay: Millis | undefined
  #mayLinger = false

  /** @param run a text that is the same whenever the run is repeated, and differs from that of all other runs */
  constructor(run: string) {
    this.#run = run
  }

  /**
   * Returns the id of a call. Each entity and handler has its own count, so calls of different ones may begin in any
   * order. A call that repeats a failed one keeps its id, because the next run may need fewer attempts.
   */
  begin(call: StepCall): string {
    const target = targetOf(call)
    const failed = this.#failed.get(target)
    if (failed !== undefined && equalBytes(failed.call.encodedInput, call.encodedInput)) {
      this.#failed.delete(target)
      return failed.id
    }
    const count = this.#counts.get(target) ?? 0
    this.#counts.set(target, count + 1)
    const text = `${this.#run}\0${target}\0${count}`
    return STEP + SEEDS.map((seed) => shortText(hashText(text, seed))).join('')
  }

  ended(id: string, call: StepCall, hasFailed: boolean): void {
    if (hasFailed) this.#failed.set(targetOf(call), { id, call })
    this.#mayLinger ||= call.mayLinger
    this.#ended.push(call)
    this.#tell()
  }

  /** Whether the run will not be repeated any more. */
  get isSettled(): boolean {
    return this.#delay !== undefined
  }

  /**
   * Lets the called entities forget the steps, also those that end later.
   *
   * @param isOnlyRun whether no other run can still make the same steps
   */
  settle(isOnlyRun: boolean): void {
    this.#delay = isOnlyRun ? 0 : KEEP_MS
    this.#tell()
  }

  #tell(): void {
    if (this.#delay === undefined) return
    for (const call of this.#ended) call.settle(this.#mayLinger ? KEEP_MS : this.#delay)
    this.#ended = []
  }
}

function targetOf({ name, handler }: StepCall): string {
  return `${name}\0${handler}`
}

/** Writes a hash of 32 bits with a fixed number of characters. */
export function shortText(hash: number): string {
  return (hash >>> 0).toString(36).padStart(HASH_LENGTH, '0')
}
