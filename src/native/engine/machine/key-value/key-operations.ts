/** Executes the commands that give a key a lifetime, or read and change it in one step: see `KEY_COMMAND`. */

import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { bytesIn, type Span } from '../../../../base/binary/span.ts'
import { counterBytes, debtAfter, mostDebt, readCounter } from '../../../../contract/convention/counter.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Outcome, STATUS } from '../../../format/command/command.ts'
import { type End, endAfter, KEY_COMMAND, type Lifetime, readDemand, ttlAt } from '../../../format/command/key.ts'

/** The key of a command as it is before the command, and the means to change it. An expired key is absent. */
export interface KeyAccess {
  /** 0 if the key is absent. */
  readonly revision: number
  /** Undefined if the key is absent. */
  readonly end: End | undefined
  /** Returns the value as a view that is valid until the next write; undefined if the key is absent. */
  read(): Uint8Array | undefined
  /** Writes a value, by default that of the command. Returns the new revision. */
  write(end: End, value?: Uint8Array): number
  /** Deletes the key if it is present. Returns the revision of the shard. */
  delete(): number
}

export interface KeyOperation {
  readonly kind: number
  readonly value: Span
  readonly lifetime: Lifetime
  readonly time: LeaderMicros
  readonly outcome: Outcome
}

/** Executes a command whose condition holds. Throws `malformed` before it changes anything. */
export function operate(operation: KeyOperation, key: KeyAccess): void {
  const { kind, outcome } = operation
  const end = endAfter(operation.lifetime, operation.time, key.end)
  outcome.status = STATUS.ok
  if (kind === KEY_COMMAND.put) outcome.revision = key.write(end)
  else if (kind === KEY_COMMAND.increment) increment(operation, key, end)
  else if (kind === KEY_COMMAND.throttle) throttle(operation, key)
  else if (kind === KEY_COMMAND.touch) touch(outcome, key, end)
  else {
    outcome.extra = formerOf(key, operation.time)
    outcome.revision = kind === KEY_COMMAND.swap ? key.write(end) : key.delete()
  }
}

function touch(outcome: Outcome, key: KeyAccess, end: End): void {
  const value = key.read()
  if (value === undefined) outcome.status = STATUS.absent
  outcome.revision = value === undefined ? key.delete() : key.write(end, value)
}

function increment({ value, time, outcome }: KeyOperation, key: KeyAccess, end: End): void {
  const operands = operandsOf(value)
  const [by, min, max] = [operands.f64(), operands.f64(), operands.f64()]
  const count = countOf(key)
  const sum = count + by
  const isAllowed = Number.isSafeInteger(sum) && sum >= min && sum <= max
  const extra = new ByteWriter(16)
  extra.f64(isAllowed ? sum : count)
  extra.u53(ttlAt(end, time))
  outcome.extra = extra.bytes
  if (!isAllowed) outcome.status = STATUS.conflict
  outcome.revision = isAllowed ? key.write(end, counterBytes(sum)) : key.revision
}

function throttle({ value, time, outcome }: KeyOperation, key: KeyAccess): void {
  const demand = readDemand(operandsOf(value))
  const { intervalMicros, burst, cost } = demand
  const isValid = [intervalMicros, cost, burst - cost + 1, time + 2 * mostDebt(demand)].every(isPositiveInteger)
  if (!isValid) throw malformed('a rate limit must have positive integers, and a cost within its burst')
  const debt = Math.min(debtAfter(countOf(key) || 0, time, demand), Number.MAX_SAFE_INTEGER)
  if (debt <= mostDebt(demand)) key.write(time + debt, counterBytes(time + debt))
  outcome.revision = debt
}

function formerOf(key: KeyAccess, time: LeaderMicros): Uint8Array {
  const value = key.read()
  const former = new ByteWriter(16 + (value?.length ?? 0))
  former.u53(key.revision)
  former.u53(key.end === undefined ? 0 : ttlAt(key.end, time))
  if (value !== undefined) former.raw(value)
  return former.take(0)
}

/** Returns 0 for an absent key, and NaN for a value that is no safe integer. */
function countOf(key: KeyAccess): number {
  const value = key.read()
  return value === undefined ? 0 : (readCounter(value) ?? Number.NaN)
}

function operandsOf(value: Span): ByteReader {
  if (value.end - value.start !== 24) throw malformed(`three operands must have 24 bytes, got ${bytesIn(value).length}`)
  return new ByteReader(value.bytes, value.start, value.end)
}

function isPositiveInteger(number: number): boolean {
  return Number.isSafeInteger(number) && number > 0
}
