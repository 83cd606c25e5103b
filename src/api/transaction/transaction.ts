/**
 * Transactions of applications: reads and changes of any keys, of which all happen or none. They are optimistic: the
 * function first holds no lock, and runs again if a key that it has read changes before the commit. It then gets a turn.
 */

import { checkFunction } from '../../base/argument.ts'
import { Backoff, type Pauses } from '../../base/backoff.ts'
import type { Duration } from '../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { directoryName } from '../../base/key/ranged-name.ts'
import { intervalOfTenant } from '../../base/key/tenant.ts'
import { TURN_LIMIT_MS } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions, Place, Turn } from '../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall, checkFence, FENCED_OPTIONS, type FencedCall } from '../data/call.ts'
import { checkKey, checkTenant } from '../data/key.ts'
import { checkName } from '../data/name.ts'
import { endOfCall } from '../data/waiting.ts'
import { type Snapshot, type Transaction, type TransactionCall, type TransactionParts, TransactionRun } from './run.ts'
import { EngineTurns, LocalTurn } from './turn.ts'

/** The pauses after conflicts without a turn in the engine stay short, because a transaction that waits longer than its rivals keeps losing. */
const PAUSES: Pauses = { firstMs: 2, longestMs: 32 }
/** After so many conflicts, a transaction also takes a turn for the keys that it only reads. */
const MANY_CONFLICTS = 3
const NO_TIME_LIMIT = { deadline: Number.POSITIVE_INFINITY } as const

/** The access of a function to the transaction of a tenant. */
export type TenantTransaction = Pick<Transaction, 'get' | 'scan' | 'set' | 'delete'>

export type Use<Result> = (transaction: Transaction) => Result | Promise<Result>

/** The arguments of `troupe.transaction` with a hint. */
export type PlacedTransaction<Result> = [
  placement: string,
  key: string,
  use: Use<Result>,
  options?: FencedCall<Duration> | undefined,
]

export function isPlaced<Result>(
  args: readonly unknown[] | PlacedTransaction<Result>,
): args is PlacedTransaction<Result> {
  return typeof args[0] !== 'function' && (typeof args[0] === 'string' || args.length > 2)
}

/** Runs a transaction until it commits, fails or has no time left. */
export function transact<Result>(
  parts: TransactionParts,
  use: Use<Result>,
  given: FencedCall<Duration>,
): Promise<Result> {
  try {
    const options = checkedUse(use, given)
    return repeat({ parts, end: endOfCall(parts, options), place: undefined, fence: options.fence }, use)
  } catch (error) {
    return Promise.reject(error)
  }
}

/** Runs a transaction without a time limit. If it changes anything, `commit` makes it a part of a larger commit. */
export function transactWith<Result>(
  parts: TransactionParts,
  use: Use<Result>,
  commit: NonNullable<TransactionCall['commit']>,
): Promise<Result> {
  return repeat({ parts, end: NO_TIME_LIMIT, place: undefined, fence: undefined, commit }, use)
}

/** Runs a transaction that commits in the shard of a key of a placement. */
export async function transactAt<Result>(
  parts: TransactionParts,
  place: Place,
  use: Use<Result>,
  given: FencedCall<Duration>,
): Promise<Result> {
  checkName('placement', place.map)
  checkKey(place.key)
  const options = checkedUse(use, given)
  return await inTurn({ parts, end: endOfCall(parts, options), place, fence: options.fence }, use)
}

/** Runs a transaction that commits in the shard of a tenant. */
export async function transactForTenant<Result>(
  parts: TransactionParts,
  tenant: string,
  use: Use<Result>,
  given: CallOptions<Duration>,
): Promise<Result> {
  checkTenant(tenant)
  checkFunction('use', use)
  const options = checkedCall('troupe.tenantTransaction', given, CALL_OPTIONS)
  const place = { map: directoryName('tenants'), key: intervalOfTenant(tenant).from.key }
  return await inTurn({ parts, end: endOfCall(parts, options), place, fence: undefined }, use)
}

function checkedUse(use: Use<unknown>, given: FencedCall<Duration>): FencedCall {
  checkFunction('use', use)
  const options = checkedCall('troupe.transaction', given, FENCED_OPTIONS)
  checkFence(options.fence)
  return options
}

/** Transactions with the same place would only make each other run again, so those of one program take turns. */
async function inTurn<Result>(call: TransactionCall & { readonly place: Place }, use: Use<Result>): Promise<Result> {
  const turn = new LocalTurn(call)
  try {
    await turn.take([`\0${call.place.map}\0${call.place.key}`])
    return await repeat(call, use)
  } finally {
    turn.leave()
  }
}

async function repeat<Result>(call: TransactionCall, use: Use<Result>): Promise<Result> {
  const { parts, end } = call
  const local = new LocalTurn(call)
  let turns: EngineTurns | undefined
  let backoff: Backoff | undefined
  const hasTime = (): boolean => parts.clock.now() < end.deadline
  const writeCount = parts.writes.count
  let snapshot: Snapshot | undefined
  let turn: Turn | undefined
  let conflict: unknown
  let lostMs: Millis = 0
  try {
    for (let conflicts = 1; hasTime(); conflicts++) {
      const run = new TransactionRun(call, snapshot, turn, writeCount)
      try {
        return await run.run(use, (name) => local.isOfOthers(name))
      } catch (error) {
        if (!run.hasConflict) throw error
        conflict = error
        lostMs = run.durationMs
      }
      turn?.release()
      turn = undefined
      snapshot = run.newer
      if (snapshot !== undefined && conflicts < MANY_CONFLICTS) continue
      await local.take(conflicts < MANY_CONFLICTS ? run.changed : run.keys)
      turns ??= new EngineTurns(call)
      backoff ??= new Backoff(PAUSES, parts.random)
      if (hasTime()) turn = await turns.after(run)
      // Under fake timers, a pause would last until the test advances the time.
      if (turn === undefined && conflicts > 1 && parts.scheduler.isFaked !== true)
        await pause(parts, backoff.next(), end.signal)
      if (hasTime()) snapshot = await (turn === undefined ? run.readAgain() : run.readHeld())
    }
    throw outOfTime(conflict)
  } catch (error) {
    const isLate = !hasTime() && isTroupeError(error, 'TIMEOUT') && error.outcome === 'failed'
    throw isLate && lostMs >= TURN_LIMIT_MS ? tooSlow(lostMs, conflict) : error
  } finally {
    turn?.release()
    local.leave()
  }
}

function tooSlow(durationMs: Millis, conflict: unknown): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    `troupe.transaction did not commit within its \`timeout\`: its function took ${Math.round(durationMs)} ms, and other writes of its keys wait for ${TURN_LIMIT_MS} ms at most. It changed nothing: do the slow work before the transaction, or let all writers of these keys take a lock`,
    { cause: conflict },
  )
}

function outOfTime(conflict: unknown): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    'troupe.transaction did not commit within its `timeout`, because others kept changing the same keys. It changed nothing: try again, or allow more time',
    { cause: conflict },
  )
}
