/** Checks that calls succeed, and that they are not much slower than usual. */

import type { Millis } from '../../src/base/time.ts'

/** How many times its usual latency a kind of call may take, in the median. */
const MOST_SLOWDOWN = 3

export interface TimedCall {
  readonly program: string
  readonly kind: string
  readonly began: Millis
  /** Undefined while the call is under way. */
  ended: Millis | undefined
  error: string | undefined
}

/**
 * Returns the faults of the `judged` calls. The median of each kind counts. It would hide a single slow program, so the
 * fastest call of each program counts too.
 */
export function judgeProgress(usual: readonly TimedCall[], judged: readonly TimedCall[], until: Millis): string[] {
  const failed = [...usual, ...judged].filter(({ ended = Infinity, error }) => error !== undefined || ended > until)
  if (failed.length > 0) {
    const describe = ({ kind, program, began, error }: TimedCall): string =>
      `${kind} of ${program} at ${Math.round(began)} ms: ${error ?? 'no answer'}`
    return [`${failed.length} calls have failed`, ...failed.slice(0, 3).map(describe)]
  }
  return [...new Set(usual.map(({ kind }) => kind))].flatMap((kind) => {
    const usualMs = medianOf(usual.filter((call) => call.kind === kind))
    const calls = judged.filter((call) => call.kind === kind)
    const fastest = [...new Set(calls.map(({ program }) => program))].map((name) => ({
      what: `the fastest ${kind} of ${name}`,
      tookMs: Math.min(...calls.filter(({ program }) => program === name).map(timeOf)),
    }))
    return [{ what: kind, tookMs: medianOf(calls) }, ...fastest]
      .filter(({ tookMs }) => tookMs > MOST_SLOWDOWN * usualMs)
      .slice(0, 1)
      .map(({ what, tookMs }) => `${what} takes ${tookMs.toFixed(1)} ms instead of ${usualMs.toFixed(1)}`)
  })
}

function timeOf({ began, ended = Infinity }: TimedCall): Millis {
  return ended - began
}

function medianOf(calls: readonly TimedCall[]): Millis {
  const times = calls.map(timeOf).sort((a, b) => a - b)
  return times[Math.floor(times.length / 2)] ?? Infinity
}
