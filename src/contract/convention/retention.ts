/** Says what a definition means by the options that it omits. Only an explicit word deletes: see decision 130. */

import type { Millis } from '../../base/time.ts'

/**
 * The stored durations that stand for an omitted `retention`: of records, of dead letters and of a consumer group. The
 * first is also the age from which the records go that each group has committed.
 */
export const OMITTED = { keepMs: 604_800_000, deadKeepMs: 1_209_600_000, expires: 2_592_000_000 } as const

const DEFAULTS: Values = { ...OMITTED, keepBytes: Infinity, keepCount: Infinity, compact: false }

type Values = Readonly<Record<string, unknown>>

interface Omitting {
  readonly omitted?: readonly string[]
}

/** Returns the duration to store for a `retention` that was given. It never equals that of an omitted one. */
export function explicit(rule: keyof typeof OMITTED, ms: Millis): Millis {
  return ms === OMITTED[rule] ? ms + 1 : ms
}

/** Returns how long a stored duration keeps dead letters or a consumer group. */
export function keptFor(rule: 'deadKeepMs' | 'expires', ms: Millis): Millis {
  return ms === OMITTED[rule] ? Number.POSITIVE_INFINITY : ms
}

/** Lists the rules whose options are undefined. */
export function omittedOf<Rule extends string>(options: Readonly<Record<Rule, unknown>>): readonly Rule[] {
  return (Object.keys(options) as Rule[]).filter((rule) => options[rule] === undefined)
}

/** Returns the rules to store. Each omitted one keeps the first stored value that is no default. */
export function keptRules<Rules extends object>(given: Rules, ...stored: readonly (object | undefined)[]): Rules {
  const { omitted = [], ...rules }: Omitting = given
  const kept = omitted.flatMap((rule) => {
    const values = stored.map((each) => (each as Values | undefined)?.[rule])
    const value = values.find((each) => each !== undefined && each !== DEFAULTS[rule])
    return value === undefined ? [] : [[rule, value]]
  })
  return { ...rules, ...Object.fromEntries(kept) } as Rules
}
