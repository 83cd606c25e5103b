/** Writes in one shard while a lock or a lease in another one is valid: see docs/decisions/0132-a-fence-is-exact.md. */

import { isRanged } from '../../../base/key/ranged-name.ts'
import type { CallOptions, Fence, Place } from '../../../contract/contract.ts'
import { COMMAND, decodeCommandReply, encodeHead } from '../../format/command/command.ts'
import { redeemPart } from '../../format/command/intent.ts'
import { encodeVerify, placeOfLock } from '../../format/command/lease.ts'
import { encodeTransaction, type Part } from '../../format/command/transaction.ts'
import { RangedMaps } from '../map/ranged.ts'
import { ASK } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, RANGES_READY, READY, type Verb } from '../route/operation.ts'
import { fenceOf, shardOfLock, tokenNumber, tokenParts } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { type Ordering, orderedKey } from '../route/write-order.ts'
import { inAttempts } from './attempt.ts'
import { holdPart } from './holds.ts'
import { Deadline } from './requests.ts'

export interface GuardedWrite<Answer> {
  readonly verb: Verb<Answer>
  /** A key as its map stores it, or a topic and its partition. A message names its shard. */
  readonly asked: Place & { readonly value: Uint8Array; readonly shard?: number }
  readonly parts: readonly Part[]
  /** The parts of the intent that keeps others away. By default, it holds the key. */
  readonly holds?: readonly Part[]
}

/** The lock or lease on which a write relies. */
export interface Guard {
  /** The hash shard of the lock or lease. */
  readonly home: number
  readonly fence?: Fence
  /** Rejects unless the lock or lease is valid. */
  check(options: CallOptions): Promise<void>
}

/** Writes while a lock is held, and before the writes of the key that this program calls later. */
export function writeFenced<Answer>(
  router: Router,
  write: GuardedWrite<Answer>,
  fence: Fence,
  options: CallOptions,
): Promise<Answer> {
  const { verb, asked, parts } = write
  const { map, key } = asked
  const guard = (call: CallOptions): Promise<Answer> =>
    keepingPlace(router, { map, key }, call, (left) => guarded(router, write, guardOf(router, fence), left))
  if (isRanged(map)) return guard(options)
  const begin = (call: CallOptions): Promise<Answer> => {
    const shard = router.shardOf(map, key)
    if (shard !== shardOfLock(router, fence)) return guard(call)
    return router.submit(new Operation(inTransaction(verb, [fenceOf(router, fence, shard), ...parts]), asked), call)
  }
  if (router.routes.isKnown) return begin(options)
  const deadline = new Deadline(router, options)
  return new Promise((resolve, reject) =>
    router.onReady(() => resolve(begin({ ...options, timeout: deadline.left })), reject, options),
  )
}

/** Runs a write of several requests after this program's earlier writes of its key. Later ones wait for its end. */
export async function keepingPlace<Answer>(
  router: Router,
  ordering: Ordering,
  options: CallOptions,
  write: (left: CallOptions) => Promise<Answer>,
): Promise<Answer> {
  const { map, key } = ordering
  const deadline = new Deadline(router, options)
  const placeholder = new Operation(isRanged(map) ? RANGES_READY : READY, { key })
  const leave = router.order.keep(placeholder)
  try {
    if (isRanged(map)) await new RangedMaps(router).submit(placeholder, options, [orderedKey(map, key)])
    else if (router.standInLane(placeholder, ordering)) await router.submit(placeholder, options)
    return await write({ ...options, timeout: deadline.left })
  } finally {
    leave()
  }
}

/**
 * Holds the key, checks the guard, and writes if the key is still held. Nobody reads or writes the key in between, so
 * the write counts from the moment of the check.
 */
export function guarded<Answer>(
  router: Router,
  {
    verb: { isOrdered: _isOrdered, ...verb },
    asked,
    parts,
    holds = [holdPart({ map: asked.map, key: asked.key }, true)],
  }: GuardedWrite<Answer>,
  guard: Guard,
  options: CallOptions,
): Promise<Answer> {
  const { map, key } = asked
  const deadline = new Deadline(router, options)
  const shardNow = (): number => asked.shard ?? router.shardOf(map, key)
  // No home ever decides this intent. A hash shard can give it up without the help of another.
  const home = isRanged(map) ? guard.home : shardNow()
  return inAttempts(router, { home, settles: false, deadline, waits: true }, async (attempt) => {
    const shard = shardNow()
    const { number } = await attempt.prepareIn(shard, holds)
    await guard.check(deadline.options())
    const all = [redeemPart(attempt.id, number), ...tokenParts(router, guard.fence, shard), ...parts]
    const operation = new Operation(inTransaction(verb, all), { ...asked, shard })
    return router.submit(operation, { ...options, timeout: deadline.left })
  })
}

/** Makes the guard that asks the shard of a lock whether a token still holds it. */
export function guardOf(router: Router, fence: Fence): Guard {
  return {
    home: shardOfLock(router, fence),
    fence,
    async check(options) {
      const value = router.bodies.write((writer) => encodeVerify(writer, fence.name, tokenNumber(fence.token)))
      const answer = await router.submit(new Operation(ASK, { ...placeOfLock(fence.name), value }), options)
      const { status, revision } = decodeCommandReply(answer)
      if (status !== 'ok') throw refusal(status, revision)
    },
  }
}

/** Makes a verb send a transaction of these parts. */
function inTransaction<Answer>(verb: Verb<Answer>, parts: readonly Part[]): Verb<Answer> {
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    encodeHead(writer, COMMAND.transaction, operation)
    encodeTransaction(writer, parts)
  }
  return { ...verb, encode }
}
