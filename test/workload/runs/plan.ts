/** Draws the code of random workflows, as trees that `interpreter.ts` runs. */

import { pick, type Random } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'

/** `timed` has a `timeout`, and no program executes `unlisted`. */
export type WorkflowName = 'plain' | 'timed' | 'unlisted'
export const TIMEOUT_MS: Millis = 20_000

/** How each sort of step ends, unless it is cancelled. */
export const STEP_ENDS = {
  works: 'done',
  streams: 'done',
  stumbles: 'done',
  persists: 'done',
  fails: 'declined',
  overruns: 'TIMEOUT',
  conflicts: 'TIMEOUT',
  hangs: 'CANCELLED',
} as const

type Shape =
  | { readonly kind: 'step'; readonly sort: keyof typeof STEP_ENDS }
  | { readonly kind: 'sleep' | 'signal' | 'race' | 'until' | 'pair' | 'send' }
  | { readonly kind: 'all' | 'scope' | 'shield'; readonly body: readonly Part[] }
  | { readonly kind: 'detach'; readonly plan: Plan; readonly sort: 'valid' | 'invalid' | 'taken' }
  | {
      readonly kind: 'child'
      readonly plan: Plan
      readonly sort: 'awaited' | 'named' | 'signalled' | 'cancelled'
      /** The parent does this before it awaits the child. */
      readonly body: readonly Part[]
    }

export type Part = Shape & Place & { readonly name: string; readonly ms: Millis }
export type PartOf<Kind extends Part['kind']> = Part & { readonly kind: Kind }

interface Place {
  /** The number of the plan that has the part. */
  readonly owner: number
  readonly depth: number
  /** The cancellable scopes around the part. */
  readonly scopes: readonly string[]
  /** Whether nothing else runs beside the part. */
  readonly isAlone: boolean
  /** Whether a limit ends the part, so that it may hang. */
  readonly isLimited: boolean
}

/** The code of one history. */
export interface Plan {
  readonly number: number
  readonly workflow: WorkflowName
  readonly body: readonly Part[]
  /** A plan stands for `continueAsNew`. */
  readonly end: 'return' | 'throw' | Plan
}

const LEAVES = ['step', 'step', 'step', 'step', 'sleep', 'sleep', 'signal', 'race', 'until', 'send'] as const
const BRANCHES = ['all', 'scope', 'shield', 'child', 'child', 'detach'] as const
const SORTS = ['streams', 'stumbles', 'persists', 'fails', 'overruns', 'conflicts'] as const
const DEEPEST = 2

export class Plans {
  readonly all: Map<number, Plan> = new Map()
  readonly #random: Random
  /** The plans that have a pair. Two pairs side by side could each take one of the two signals. */
  readonly #paired = new Set<number>()
  #count = 0

  constructor(random: Random) {
    this.#random = random
  }

  draw(workflow: WorkflowName, isCancelled = false, depth = 0): Plan {
    const number = ++this.#count
    const place = { owner: number, depth, scopes: [], isAlone: true, isLimited: isCancelled || workflow === 'timed' }
    const body = this.#body(place, depth === 0 ? 5 : 2)
    const drawn = pick(this.#random, ['return', 'return', 'return', 'throw', 'renew'])
    const end = drawn === 'renew' ? this.draw(workflow, isCancelled, depth + 1) : drawn
    return this.#add({ number, workflow, body, end })
  }

  /** Returns a plan with one slow step. */
  slow(ms: Millis): Plan {
    const number = ++this.#count
    const place = { owner: number, depth: 0, scopes: [], isAlone: true, isLimited: false }
    const step = { ...place, kind: 'step', sort: 'works', name: 'slow', ms } as const
    return this.#add({ number, workflow: 'plain', body: [step], end: 'return' })
  }

  #add(plan: Plan): Plan {
    this.all.set(plan.number, plan)
    return plan
  }

  #body(place: Place, most: number, least = 1): Part[] {
    return Array.from({ length: least + this.#random.below(most - least + 1) }, () => {
      const kinds = [...LEAVES, ...(place.depth < DEEPEST ? BRANCHES : [])]
      const mayPair = place.isAlone || !this.#paired.has(place.owner)
      const kind = pick<Part['kind']>(this.#random, mayPair ? [...kinds, 'pair'] : kinds)
      if (kind === 'pair') this.#paired.add(place.owner)
      const name = `${kind}-${++this.#count}`
      const ms = pick(this.#random, kind === 'step' ? [0, 0, 40, 900, 8000] : [30, 1000, 4000, 12_000])
      return { name, ms, ...place, ...this.#shape(kind, name, place) }
    })
  }

  #shape(kind: Part['kind'], name: string, place: Place): Shape {
    const random = this.#random
    const inner = { ...place, depth: place.depth + 1, isAlone: false }
    const hangs = place.isLimited && random.below(5) === 0
    const plan = (): Plan => this.draw(hangs ? 'unlisted' : pick(random, ['plain', 'timed']), false, inner.depth)
    switch (kind) {
      case 'step':
        return { kind, sort: hangs ? 'hangs' : pick(random, ['works', pick(random, SORTS)]) }
      case 'all':
        return { kind, body: this.#body(inner, 3, 2) }
      case 'scope':
        return { kind, body: this.#body({ ...inner, scopes: [...place.scopes, name], isLimited: true }, 3) }
      case 'shield':
        return { kind, body: this.#body({ ...inner, isLimited: false }, 2) }
      case 'detach':
        return { kind, plan: plan(), sort: hangs ? 'valid' : pick(random, ['valid', 'invalid', 'taken']) }
      case 'child': {
        const sort = pick(random, ['awaited', 'awaited', 'named', 'signalled', 'cancelled'])
        return { kind, plan: plan(), sort, body: this.#body(inner, 2) }
      }
      default:
        return { kind }
    }
  }
}
