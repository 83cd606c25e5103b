/** Executes the commands that give a key a lifetime, or read and change it in one step: see `KEY_COMMAND`. */

import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import type { Span } from '../../../../base/binary/span.ts'
import { isLost } from '../../../../base/value/lost-value.ts'
import type { Demand } from '../../../../contract/contract.ts'
import { counterBytes, readCounter } from '../../../../contract/convention/counter.ts'
import { fullAtOf, rateOf, spend } from '../../../../contract/convention/rate.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Outcome, STATUS } from '../../../format/command/command.ts'
import {
  type ExpiryTime,
  expiryAfter,
  KEY_COMMAND,
  type Lifetime,
  readDemand,
  readTake,
  ttlAt,
} from '../../../format/command/key.ts'
import type { Level } from '../../../format/command/level.ts'
import { SINCE } from '../former/rules.ts'
import type { DamagePolicy } from './salvage.ts'

/** Encodes short extras, because a new writer costs more than the rest of a command. It holds nothing between two calls. */
const EXTRA = new ByteWriter(16)

/** The key of a command as it is before the command, and the means to change it. An expired key is absent. */
export interface KeyAccess {
  /** 0 if the key is absent. */
  readonly revision: number
  /** Undefined if the key is absent. */
  readonly expiresAt: ExpiryTime | undefined
  /** Returns the value as a view that is valid until the next write; undefined if the key is absent. */
  read(): Uint8Array | undefined
  /** Writes a value, by default that of the command. Returns the new revision. */
  write(expiresAt: ExpiryTime, value?: Uint8Array): number
  /** Deletes the key if it is present. Returns the revision of the shard. */
  delete(): number
  /** Guards the absent key until this time. Returns the number of the guard. */
  guard(expiresAt: ExpiryTime): number
  /** Uses up a revision instead of a write. The revisions of other keys must not depend on a value that can be lost. */
  skip(): void
  readonly policy: DamagePolicy | undefined
}

export interface Accessing {
  readonly kind: number
  /** The key and the value of the command, as a change has them. */
  readonly given: Span
  readonly time: LeaderMicros
  readonly isTrial: boolean
}

export interface KeyOperation {
  readonly kind: number
  readonly value: Span
  readonly lifetime: Lifetime
  readonly time: LeaderMicros
  readonly level: Level
  readonly outcome: Outcome
}

/** Executes a command whose condition holds. Throws `malformed` before it changes anything. */
export function operate(operation: KeyOperation, key: KeyAccess): void {
  const { kind, outcome } = operation
  const expiresAt = expiryAfter(operation.lifetime, operation.time, key.expiresAt)
  outcome.status = STATUS.ok
  if (kind === KEY_COMMAND.put || kind === KEY_COMMAND.fill) outcome.revision = key.write(expiresAt)
  else if (kind === KEY_COMMAND.guard) outcome.revision = key.guard(expiresAt)
  else if (kind === KEY_COMMAND.take) take(operation, key)
  else if (kind === KEY_COMMAND.increment) increment(operation, key, expiresAt)
  else if (kind === KEY_COMMAND.throttle) throttle(operation, key)
  else if (kind === KEY_COMMAND.touch) touch(outcome, key, expiresAt)
  else {
    outcome.extra = formerOf(key, operation.time)
    outcome.revision = kind === KEY_COMMAND.swap ? key.write(expiresAt) : key.delete()
  }
}

function touch(outcome: Outcome, key: KeyAccess, expiresAt: ExpiryTime): void {
  const value = key.read()
  if (value === undefined) outcome.status = STATUS.absent
  outcome.revision = value === undefined ? key.delete() : key.write(expiresAt, value)
}

function increment({ value, time, level, outcome }: KeyOperation, key: KeyAccess, expiresAt: ExpiryTime): void {
  const operands = operandsOf(value)
  const [by, min, max] = [operands.f64(), operands.f64(), operands.f64()]
  const count = countOf(key)
  const sum = count + by
  const isAllowed = Number.isSafeInteger(sum) && sum >= min && sum <= max
  EXTRA.f64(isAllowed ? sum : count)
  EXTRA.u53(ttlAt(expiresAt, time))
  outcome.extra = EXTRA.copy()
  outcome.revision = isAllowed ? key.write(expiresAt, counterBytes(sum)) : key.revision
  if (isAllowed) return
  outcome.status = STATUS.conflict
  const stored = key.read()
  if (stored !== undefined && isLost(stored)) {
    if (min > Number.MIN_SAFE_INTEGER || max < Number.MAX_SAFE_INTEGER) key.policy?.guess?.()
    // The reply ends with the lost value. The log may repeat an increment that gave the key a revision before the damage.
    const extra = new ByteWriter()
    extra.raw(outcome.extra)
    extra.raw(stored)
    outcome.extra = extra.take(0)
    key.write(expiresAt, stored)
  } else if (level >= SINCE.skippedRevisions) key.skip()
}

function throttle({ value, time, level, outcome }: KeyOperation, key: KeyAccess): void {
  const { intervalMicros, burst, cost } = checked(readDemand(operandsOf(value)), time)
  const stored = readLimit(key)
  const fullAt = level >= SINCE.takenRates ? fullAtOf(stored) : countOf(key) || 0
  const debt = Math.min(Math.max(0, fullAt - time) + cost * intervalMicros, Number.MAX_SAFE_INTEGER)
  if (debt <= burst * intervalMicros) key.write(time + debt, counterBytes(time + debt))
  outcome.revision = debt
}

function take({ value, time, outcome }: KeyOperation, key: KeyAccess): void {
  const demand = checked(readTake(operandsOf(value, 4)), time)
  const { used, next } = spend(readLimit(key), time, demand, key.expiresAt || undefined)
  if (next !== undefined) key.write(next.fullAt, next.value)
  else key.skip()
  EXTRA.u53(used.part)
  outcome.extra = EXTRA.copy()
  outcome.revision = used.whole
}

function readLimit(key: KeyAccess): Uint8Array | undefined {
  const stored = key.read()
  if (stored !== undefined && isLost(stored)) key.policy?.guess?.()
  return stored
}

function checked(demand: Demand, time: LeaderMicros): Demand {
  const { intervalMicros, burst, cost } = demand
  const { units, micros } = rateOf(demand)
  if ([units, micros, cost, burst - cost + 1, time + 2 * burst * intervalMicros].every(isPositiveInteger)) return demand
  throw malformed('a rate limit must have positive integers, and a cost within its burst')
}

function formerOf(key: KeyAccess, time: LeaderMicros): Uint8Array {
  const value = key.read()
  const former = new ByteWriter(16 + (value?.length ?? 0))
  former.u53(key.revision)
  former.u53(key.expiresAt === undefined ? 0 : ttlAt(key.expiresAt, time))
  if (value !== undefined) former.raw(value)
  return former.take(0)
}

/** Returns 0 for an absent key, and NaN for a value that is no safe integer. */
function countOf(key: KeyAccess): number {
  const value = key.read()
  return value === undefined ? 0 : (readCounter(value) ?? Number.NaN)
}

function operandsOf(value: Span, count = 3): ByteReader {
  const length = value.end - value.start
  if (length !== 8 * count) throw malformed(`${count} operands must have ${8 * count} bytes, got ${length}`)
  return new ByteReader(value.bytes, value.start, value.end)
}

function isPositiveInteger(number: number): boolean {
  return Number.isSafeInteger(number) && number > 0
}
