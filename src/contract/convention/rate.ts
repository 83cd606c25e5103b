/**
 * The state of a rate limit's key, and its arithmetic: a token bucket in whole numbers. The drivers for PostgreSQL and
 * Redis do the same in SQL and Lua. See decision 91.
 */

import type { Demand, Rate, Verdict } from '../facet/atomics.ts'
import { readCounter, readInteger, writeInteger } from './counter.ts'

/** The units that a key has taken and not got back: `whole + part / micros`, with the `micros` of a {@link Rate}. */
export interface Used {
  readonly whole: number
  readonly part: number
}

interface State extends Used, Rate {
  /** The time of `whole` and `part`, in microseconds. */
  readonly at: number
}

/** The result of a request. */
export interface Spending {
  /** The used units before the request. */
  readonly used: Used
  /** The new value of the key, and the time in microseconds at which it expires. Undefined if the key stays as it is. */
  readonly next: { readonly value: Uint8Array; readonly fullAt: number } | undefined
}

/**
 * A state is the list `[fullAt, at, whole, part, units, micros]` of doubles in MessagePack. Version 0.3.0 stores only
 * `fullAt`, as a counter: the time at which the key has all units again, if each takes `intervalMicros`.
 */
const LIST = Uint8Array.of(1, 0x96)
const NUMBERS = 6
const NUMBER_BYTES = 9
const NOTHING: Used = { whole: 0, part: 0 }

export function rateOf({ rate, intervalMicros }: Demand): Rate {
  return rate ?? { units: 1, micros: intervalMicros }
}

/**
 * Executes a request at this time in microseconds. A refused request stores only a new rate, so that the units come
 * back at that rate from now on. It keeps the units beyond its burst, because a rule with a larger one may still count them.
 *
 * @param end when the key expires. An engine that corrects its clock moves that time, and the state's times move with it.
 */
export function spend(
  stored: Uint8Array | undefined,
  now: number,
  demand: Demand,
  end: number = fullAtOf(stored),
): Spending {
  const rate = rateOf(demand)
  const state = stored && readState(stored, end - fullAtOf(stored))
  const isCurrent = state?.units === rate.units && state.micros === rate.micros && state.at <= now
  const owed = isCurrent
    ? drained(capped(state, demand), now - state.at, rate)
    : state === undefined
      ? usedFor(Math.max(0, end - now), demand)
      : converted(state, now, rate)
  const used = capped(owed, demand)
  if (!admits(used, demand)) return { used, next: isCurrent ? undefined : stateOf(owed, now, demand) }
  return { used, next: stateOf({ whole: used.whole + demand.cost, part: used.part }, now, demand) }
}

/** Turns the used units before a request into the answer for the caller. */
export function verdictOf(used: Used, demand: Demand): Verdict {
  const { burst, cost } = demand
  const { units, micros } = rateOf(demand)
  const allowed = admits(used, demand)
  const whole = allowed ? used.whole + cost : used.whole
  const perMs = BigInt(units) * 1000n
  const timeFor = (count: number): number => Number((ticksOf({ ...used, whole: count }, micros) + perMs - 1n) / perMs)
  return {
    allowed,
    remaining: burst - whole - Math.sign(used.part),
    retryAfter: allowed ? 0 : timeFor(whole + cost - burst),
    resetAfter: timeFor(whole),
  }
}

/** Reads a state of any version as 0.3.0 means it. Returns 0 for an absent key, and for any other value. */
export function fullAtOf(stored: Uint8Array | undefined): number {
  if (stored === undefined) return 0
  return (stored[1] === LIST[1] ? numberAt(stored, 0) : readCounter(stored)) ?? 0
}

/** Returns the units that come back in this many microseconds, at the rounded rate of version 0.3.0. */
function usedFor(debt: number, demand: Demand): Used {
  const rest = debt % demand.intervalMicros
  return { whole: (debt - rest) / demand.intervalMicros, part: rest * rateOf(demand).units }
}

function capped(used: Used, { burst }: Demand): Used {
  return used.whole < burst ? used : { whole: burst, part: 0 }
}

function admits({ whole, part }: Used, { burst, cost }: Demand): boolean {
  return whole + Math.sign(part) + cost <= burst
}

function drained(used: Used, elapsed: number, { units, micros }: Rate): Used {
  const left = ticksOf(used, micros) - BigInt(elapsed) * BigInt(units)
  return left <= 0n ? NOTHING : { whole: Number(left / BigInt(micros)), part: Number(left % BigInt(micros)) }
}

/** Until now, the units have come back at the stored rate. A time in the future is from a clock that was ahead. */
function converted(state: State, now: number, { micros }: Rate): Used {
  const { whole, part } = drained(state, Math.max(0, now - state.at), state)
  return { whole, part: Number((BigInt(part) * BigInt(micros)) / BigInt(state.micros)) }
}

function ticksOf({ whole, part }: Used, micros: number): bigint {
  return BigInt(whole) * BigInt(micros) + BigInt(part)
}

function stateOf(used: Used, now: number, demand: Demand): Spending['next'] {
  const { units, micros } = rateOf(demand)
  const { whole, part } = capped(used, demand)
  const fullAt = now + whole * demand.intervalMicros + Math.ceil(part / units)
  const value = new Uint8Array(LIST.length + NUMBERS * NUMBER_BYTES)
  value.set(LIST)
  for (const [at, number] of [fullAt, now, used.whole, used.part, units, micros].entries())
    writeInteger(value, LIST.length + at * NUMBER_BYTES, number)
  return { value, fullAt }
}

function readState(stored: Uint8Array, shift: number): State | undefined {
  if (stored.length !== LIST.length + NUMBERS * NUMBER_BYTES || stored[1] !== LIST[1]) return undefined
  const [at = -1, whole = -1, part = -1, units = 0, micros = 0] = [1, 2, 3, 4, 5].map((one) => numberAt(stored, one))
  return Math.min(at, whole, part, units - 1, micros - part - 1) < 0
    ? undefined
    : { at: at + shift, whole, part, units, micros }
}

function numberAt(stored: Uint8Array, position: number): number | undefined {
  const start = LIST.length + position * NUMBER_BYTES
  return readInteger(stored, start, Math.min(start + NUMBER_BYTES, stored.length))
}
