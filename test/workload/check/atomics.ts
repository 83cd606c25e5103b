/** Checks the operations that run in a shard: increments, swaps, rate limits and `remember`, and reads of counters. */

import type { Millis } from '../../../src/base/time.ts'
import type { Span } from './expiry.ts'

/** A call on one key. */
interface KeyCall extends Span {
  readonly key: string
  /** The start of the program that has made the call. */
  readonly program: string
  outcome: 'ok' | 'failed' | 'unknown'
}

/** An increment by 1, or a read of a counter. */
export interface Count extends KeyCall {
  readonly type: 'increment' | 'read'
  value: number
  /** How long before its call a read may have been up to date. */
  staleMs: Millis
}

/** A `getAndSet` of a unique value, or a `getAndDelete`. */
export interface Swap extends KeyCall {
  readonly type: 'swap'
  readonly written: string | undefined
  former: string | undefined
}

/** A request to a rate limit. */
export interface Take extends KeyCall {
  readonly type: 'take'
  isAllowed: boolean
}

/** A call of `remember` on a key that never ends. */
export interface Recall extends KeyCall {
  readonly type: 'remember'
  hasComputed: boolean
  value: string
}

/** A deletion of a key, or a call of `remember` on such a key. */
export interface Refresh extends KeyCall {
  readonly type: 'invalidate' | 'refresh'
  /** When the computation of the returned value began. */
  computedAt: Millis
}

export type AtomicCall = Count | Swap | Take | Recall | Refresh

export interface AtomicPromises {
  /** The rule of the rate limit. */
  readonly rate: { readonly limit: number; readonly per: Millis }
  /** How far the times of two leaders may differ; Infinity if clocks are wrong. */
  readonly slackMs: Millis
  /** Whether the run has no faults, so that no value is computed twice. */
  readonly isQuiet: boolean
}

/** Returns a sentence for each broken promise. The last call on each swapped key must have deleted it. */
export function checkAtomics(history: readonly AtomicCall[], promises: AtomicPromises): readonly string[] {
  return [...new Set(history.map(({ key }) => key))].flatMap((key) => {
    const calls = history.filter((call) => call.key === key && call.outcome !== 'failed')
    const broken = [
      ...checkCounter(calls.filter((call): call is Count => call.type === 'increment' || call.type === 'read')),
      ...checkSwaps(calls.filter((call) => call.type === 'swap')),
      ...checkRate(
        calls.filter((call) => call.type === 'take'),
        promises,
      ),
      ...checkRecalls(
        calls.filter((call) => call.type === 'remember'),
        promises,
      ),
      ...checkRefreshes(calls.filter((call): call is Refresh => call.type === 'invalidate' || call.type === 'refresh')),
    ]
    return broken.map((sentence) => `${key}: ${sentence}`)
  })
}

/** Each increment counts once. A read is as new as it claims, and has the increments of its own program. */
function checkCounter(calls: readonly Count[]): readonly string[] {
  const increments = calls.filter(({ type }) => type === 'increment')
  const answered = calls.filter(({ outcome }) => outcome === 'ok')
  return answered.flatMap((call) => {
    const { type, value, program, begun, ended, staleMs } = call
    const what = `the ${type} of ${program} at ${begun.toFixed(1)} ms returns ${value}`
    const most = increments.filter((other) => other.begun <= ended).length
    if (value > most) return [`${what} after only ${most} increments`]
    if (type === 'increment' && increments.some((other) => other !== call && other.value === value))
      return [`${what}, as another one does`]
    const isOwn = (other: Count): boolean => other.program === program && other.type === 'increment'
    const earlier = answered.filter((other) => (isOwn(other) ? other.ended <= begun : other.ended < begun - staleMs))
    const newer = earlier.find((other) => other.value > value - Number(type === 'increment'))
    return newer === undefined
      ? []
      : [`${what}, but ${newer.program} had ${newer.value} at ${newer.ended.toFixed(1)} ms`]
  })
}

/** Each written value is returned once. Only a call without an answer can hide one. */
function checkSwaps(calls: readonly Swap[]): readonly string[] {
  const writes = new Map(calls.map((call) => [call.written, call]))
  const returned = new Set<string>()
  const broken: string[] = []
  for (const { former, ended } of calls) {
    if (former === undefined) continue
    if (returned.has(former)) broken.push(`two swaps have returned ${former}`)
    if ((writes.get(former)?.begun ?? Number.POSITIVE_INFINITY) > ended)
      broken.push(`a swap has returned ${former}, which nobody had written`)
    returned.add(former)
  }
  const lost = calls.filter(
    ({ written, outcome }) => outcome === 'ok' && written !== undefined && !returned.has(written),
  )
  const unknown = calls.filter(({ outcome }) => outcome === 'unknown').length
  if (lost.length > unknown)
    broken.push(`no swap has returned ${lost.map(({ written }) => written).join(' ')}, and ${unknown} had no answer`)
  return broken
}

/** No period allows more than the saved units and those that come back in it. */
function checkRate(calls: readonly Take[], { rate, slackMs }: AtomicPromises): readonly string[] {
  const allowed = calls.filter(({ isAllowed }) => isAllowed).sort((one, other) => one.ended - other.ended)
  for (const { begun } of allowed) {
    for (const [at, { ended }] of allowed.filter((call) => call.begun >= begun).entries()) {
      const most = rate.limit * (1 + (1.01 * (ended - begun + slackMs)) / rate.per)
      if (at + 1 > most) return [`${at + 1} requests were allowed from ${begun.toFixed(1)} to ${ended.toFixed(1)} ms`]
    }
  }
  return []
}

function checkRecalls(calls: readonly Recall[], { isQuiet }: AtomicPromises): readonly string[] {
  const values = new Set(calls.filter(({ outcome }) => outcome === 'ok').map(({ value }) => value))
  const computed = calls.filter(({ hasComputed }) => hasComputed).length
  if (values.size > 1) return [`callers of remember got different values: ${[...values].join(' ')}`]
  return isQuiet && computed > 1 ? [`${computed} callers of remember have computed the value`] : []
}

/** A `remember` that begins after a deletion gets no value whose computation began before it. */
function checkRefreshes(calls: readonly Refresh[]): readonly string[] {
  const answered = calls.filter(({ outcome }) => outcome === 'ok')
  return answered.flatMap(({ type, begun, computedAt }) => {
    const isBetween = (call: Refresh): boolean =>
      call.type === 'invalidate' && computedAt < call.begun && call.ended <= begun
    const deletion = type === 'refresh' ? answered.find(isBetween) : undefined
    if (deletion === undefined) return []
    const [at, deleted] = [begun.toFixed(1), deletion.begun.toFixed(1)]
    return [`remember at ${at} ms returns a value that was computed before the deletion at ${deleted} ms`]
  })
}
