/**
 * Writes a key of a range shard while a lock or a lease in a hash shard is valid: see
 * docs/decisions/0067-range-shards-keep-no-tokens-or-leases.md.
 */

import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, Fence, Place } from '../../../contract/contract.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { redeemPart } from '../../format/command/intent.ts'
import { encodeVerify, placeOfLock } from '../../format/command/lease.ts'
import { LEVEL_0_3 } from '../../format/command/level.ts'
import type { FencedWrites, GuardedWrite } from '../map/maps.ts'
import { RangedMaps } from '../map/ranged.ts'
import { ASK } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, RANGES_READY } from '../route/operation.ts'
import { changePart, tokenNumber } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'
import { inAttempts } from './attempt.ts'
import { Deadline } from './requests.ts'

/** The lock or lease on which a write relies. */
export interface Guard {
  /** Returns the hash shard of the lock or lease, once the shards are known. */
  home(): number
  /** Rejects unless the lock or lease is valid. */
  check(options: CallOptions): Promise<void>
}

export class GuardedWrites implements FencedWrites {
  readonly #router: Router
  readonly #ranged: RangedMaps

  constructor(router: Router) {
    this.#router = router
    this.#ranged = new RangedMaps(router)
  }

  /**
   * Holds the key, checks the guard, and writes if the key is still held. Nobody reads or writes the key in between, so
   * the write counts from the moment of the check. It keeps its place among this program's writes of the key.
   *
   * @param place has the key as its map stores it
   */
  async write<Answer>(place: Place, guard: Guard, options: CallOptions, send: GuardedWrite<Answer>): Promise<Answer> {
    const router = this.#router
    const { map, key } = place
    const deadline = new Deadline(router, options)
    const placeholder = new Operation(RANGES_READY, {})
    const leave = router.order.keep(placeholder)
    try {
      await this.#ranged.submit(placeholder, options, [orderedKey(map, key)])
      if (router.sessions.level < LEVEL_0_3) throw skew(map)
      return await inAttempts(
        router,
        { home: guard.home(), settles: false, deadline, waits: true },
        async (attempt) => {
          const shard = router.shardOf(map, key)
          // No home ever decides this intent, so the deletion only keeps the key from others.
          const { number } = await attempt.prepareIn(shard, [changePart({ type: 'delete', map, key })])
          await guard.check(deadline.options())
          return send(redeemPart(attempt.id, number), shard, { ...options, timeout: deadline.left })
        },
      )
    } finally {
      leave()
    }
  }

  fenced<Answer>(place: Place, fence: Fence, options: CallOptions, send: GuardedWrite<Answer>): Promise<Answer> {
    return this.write(place, guardOf(this.#router, fence), options, send)
  }
}

/** Makes the guard that asks the shard of a lock whether a token still holds it. */
export function guardOf(router: Router, { name, token }: Fence): Guard {
  const { map, key } = placeOfLock(name)
  return {
    home: () => router.shardOf(map, key),
    async check(options) {
      const value = router.bodies.write((writer) => encodeVerify(writer, name, tokenNumber(token)))
      const answer = await router.submit(new Operation(ASK, { map, key, value }), options)
      const { status, revision } = decodeCommandReply(answer)
      if (status !== 'ok') throw refusal(status, revision)
    },
  }
}

function skew(map: string): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    `'${map}' can have fences and leases only once all nodes run version 0.3.0 or later: upgrade them, and start those that are down`,
  )
}
