/** Records the observations of the callers, the code and the steps of random workflows. It outlasts their programs. */

import { isTroupeError, messageOf } from '../../../src/base/error.ts'
import type { Millis, WallMillis } from '../../../src/base/time.ts'
import type { Trace } from '../../../src/testing/simulation/world/trace.ts'
import type { Part, PartOf } from './plan.ts'

/** A signal or an update. Its value is unique. */
export interface Message {
  readonly name: string
  readonly sentAt: WallMillis
  confirmedAt?: WallMillis
  isRefused?: boolean
}

export interface Wait {
  readonly part: Part
  readonly began: WallMillis
  /** A program may die before it has stored its deadline. The next one may then have another. */
  readonly deadlines: WallMillis[]
  /** Whether a program has had the time to store the deadline. */
  isStored?: boolean
  /** Without signals, the time has won. */
  end?: { readonly at: WallMillis; readonly signals: readonly string[] }
}

export interface Attempt {
  readonly part: PartOf<'step'>
  readonly program: string
  readonly number: number
  readonly calledAt: WallMillis
  readonly began: WallMillis
  ended?: WallMillis
}

export class RunNotes {
  /** The first sight of each fact, which every replay must repeat. */
  readonly facts: Map<string, string> = new Map()
  readonly outcomes: Map<Part, string> = new Map()
  /** The messages for this run, and when its code has read them, by their values. */
  readonly messages: Map<string, Message> = new Map()
  readonly read: Map<string, WallMillis> = new Map()
  readonly waits: Map<string, Wait> = new Map()
  readonly attempts: Attempt[] = []
  /** For a fork: when it was made, and the children that it must take over. */
  fork: { readonly at: WallMillis; readonly children: readonly unknown[] } | undefined
  /** The confirmed calls of `cancel` and `kill`. */
  readonly orders: Set<string> = new Set()
  exists = false
  codeEndedAt: WallMillis | undefined
}

export class Ledger {
  readonly runs: Map<string, RunNotes> = new Map()
  readonly broken: string[] = []
  /** The step that has each idempotency key. */
  readonly keys: Map<string, string> = new Map()
  /** Each change of the programs, with the number of those that take work afterwards. */
  readonly changes: { readonly at: WallMillis; readonly programs: number }[] = []
  readonly trace: Trace

  constructor(trace: Trace) {
    this.trace = trace
  }

  of(id: string): RunNotes {
    const notes = this.runs.get(id) ?? new RunNotes()
    this.runs.set(id, notes)
    return notes
  }

  see(id: string, fact: string, value: string): void {
    const { facts } = this.of(id)
    const first = facts.get(fact)
    if (first === value) return
    this.trace.record(`${id}: ${fact} is ${value}`)
    if (first === undefined) facts.set(fact, value)
    else this.broken.push(`${id}: ${fact} was ${first}, and is ${value} later`)
  }

  /** For how much of this period some program has taken work. */
  servedMs(from: WallMillis, until: WallMillis): Millis {
    return this.changes.reduce((sum, { at, programs }, position) => {
      const end = Math.min(until, this.changes[position + 1]?.at ?? until)
      return programs === 0 ? sum : sum + Math.max(0, end - Math.max(from, at))
    }, 0)
  }
}

export function codeOf(error: unknown): string {
  if (isTroupeError(error)) return error.code
  return (error as { response?: { reason: string } }).response?.reason ?? messageOf(error)
}
