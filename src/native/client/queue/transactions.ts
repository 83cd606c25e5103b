/** Transactions without a delivered message. */

import { checkInteger } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { isDirectory } from '../../../base/key/ranged-name.ts'
import { tenantOf } from '../../../base/key/tenant.ts'
import type {
  CallOptions,
  Expectation,
  Fence,
  Place,
  Shards,
  TransactionEffect,
  Transactions,
  Written,
} from '../../../contract/contract.ts'
import { placedShards } from '../../../contract/convention/placed-shards.ts'
import { otherPlace } from '../../../contract/errors.ts'
import { COMMAND, encodeSet } from '../../format/command/command.ts'
import { lifetimeOf } from '../../format/command/key.ts'
import { encodeFence, LEASE_COMMAND, placeOfLock } from '../../format/command/lease.ts'
import { CORRECTED_LEVEL } from '../../format/command/level.ts'
import { encodeSplice } from '../../format/command/splice.ts'
import { beginPart, endPart, PARTS_LIMIT, type Part } from '../../format/command/transaction.ts'
import { RangedMaps } from '../map/ranged.ts'
import { answeringVerb, TRANSACTION } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import { changePart, expectPart, fenceOf, revisionNumber, splicePart, tokenNumber } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'
import type { EffectParts } from './effects.ts'
import type { FencedOptions } from './key-order.ts'

type SetEffect = Extract<TransactionEffect, { type: 'set' }>

const WRITE = answeringVerb(TRANSACTION, ({ revision, receipt }): Written => ({ revision: BigInt(revision), receipt }))

export class NativeTransactions implements Transactions {
  readonly #router: Router
  readonly #effects: EffectParts
  readonly #ranged: RangedMaps
  /** The shards of the locks that are the fences of transactions. */
  readonly #homes = new WeakMap<Fence, number>()
  #count = 0

  constructor(router: Router, effects: EffectParts) {
    this.#ranged = new RangedMaps(router)
    this.#router = router
    this.#effects = effects
  }

  async shards(map: string, options: CallOptions): Promise<Shards> {
    const { length } = await this.#router.whenReady(options)
    return placedShards(
      length,
      (key) => this.#router.shardOf(map, key),
      (shard) => this.#router.isNear(shard),
    )
  }

  commit(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    if (isDirectory(place.map)) return this.#commitForTenant(place, effects, options)
    const isReady = this.#router.shards.length > 0 && effects.length > 0 && effects.length < PARTS_LIMIT
    if (!isReady || !effects.every(isSet)) return this.#commitAll(place, effects, options)
    const shard = this.#router.shardOf(place.map, place.key)
    for (const { map, key } of effects)
      if ((key !== place.key || map !== place.map) && this.#router.shardOf(map, key) !== shard)
        return Promise.reject(otherPlace(map, key, place))
    const value = this.#encodeSets(effects, options.fence, shard)
    return this.#router.submit(new Operation(WRITE, { shard, value }), options)
  }

  /** Names the tenant's key instead of its shard, so that the operation follows a tenant that moves. */
  async #commitForTenant(place: Place, effects: readonly TransactionEffect[], options: CallOptions): Promise<Written> {
    checkInteger('the number of effects', effects.length, 1, PARTS_LIMIT - 1)
    const written = new Set<string>()
    const parts = effects.map((effect) => {
      if (effect.type === 'send' || effect.type === 'publish')
        throw new TroupeError('UNSUPPORTED', 'the transaction of a tenant changes only maps: send the message after it')
      const { map, key } = effect
      if (!isDirectory(map) || tenantOf(key) !== tenantOf(place.key)) throw otherPlace(map, key, place)
      if (effect.type === 'expect') return expectPart(effect)
      written.add(orderedKey(map, key))
      return changePart(effect)
    })
    const operation = new Operation(WRITE, { ...place, value: this.#router.bodies.transaction(parts) })
    return await this.#ranged.submit(operation, options, [...written])
  }

  async #commitAll(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    checkInteger('the number of effects', effects.length, 1, PARTS_LIMIT - 1)
    await this.#router.whenReady(options)
    const shard = this.#router.shardOf(place.map, place.key)
    const parts: Part[] = options.fence === undefined ? [] : [fenceOf(this.#router, options.fence, shard)]
    this.#count++
    for (const effect of effects) if (effect.type === 'expect') parts.push(this.#expectPart(effect, place, shard))
    for (const effect of effects)
      if (effect.type === 'send' || effect.type === 'publish')
        parts.push(await this.#effects.sentPart(effect, { place, number: this.#count }, options))
    // The transaction returns the number of its last part: the revision of the last change.
    for (const effect of effects)
      if (effect.type === 'set' || effect.type === 'delete') parts.push(this.#changePart(effect, place, shard))
    const value = this.#router.bodies.transaction(parts)
    return this.#router.submit(new Operation(WRITE, { shard, value }), options)
  }

  /**
   * Encodes a transaction that only sets keys. Most transactions are like this, so they need no object for each part.
   */
  #encodeSets(changes: readonly SetEffect[], fence: Fence | undefined, shard: number): Uint8Array {
    const writer = this.#router.bodies.begin()
    writer.u16(changes.length + (fence === undefined ? 0 : 1))
    if (fence !== undefined) {
      const start = beginPart(writer, LEASE_COMMAND.fence)
      encodeFence(writer, fence.name, tokenNumber(fence.token), this.#homeOf(fence) === shard)
      endPart(writer, start)
    }
    for (const change of changes) this.#encodeSet(writer, change)
    return this.#router.bodies.end()
  }

  #encodeSet(writer: ByteWriter, change: SetEffect): void {
    const { map, key, value, hunks } = change
    const ifRevision = revisionNumber(change.ifRevision)
    const isSplice = hunks !== undefined && ifRevision !== undefined && this.#knowsSplices
    const start = beginPart(writer, isSplice ? COMMAND.splice : COMMAND.set)
    if (isSplice) encodeSplice(writer, { map, key, ifRevision, hunks })
    else encodeSet(writer, { map, key, value, ifRevision })
    endPart(writer, start)
  }

  get #knowsSplices(): boolean {
    return this.#router.sessions.level >= CORRECTED_LEVEL
  }

  /** Finds the shard of the fence's lock. */
  #homeOf(fence: Fence): number {
    let home = this.#homes.get(fence)
    if (home === undefined) {
      const { map, key } = placeOfLock(fence.name)
      home = this.#router.shardOf(map, key)
      this.#homes.set(fence, home)
    }
    return home
  }

  #expectPart(expected: Expectation, place: Place, shard: number): Part {
    const { map, key } = expected
    if (this.#router.shardOf(map, key) !== shard) throw otherPlace(map, key, place)
    if (this.#knowsSplices) return expectPart(expected)
    throw new TroupeError(
      'VERSION_SKEW',
      `a transaction can read ${key} in ${map} only once all nodes run this version: upgrade them`,
    )
  }

  #changePart(change: Extract<TransactionEffect, { type: 'set' | 'delete' }>, place: Place, shard: number): Part {
    if (this.#router.shardOf(change.map, change.key) !== shard) throw otherPlace(change.map, change.key, place)
    return change.type === 'set' && this.#knowsSplices ? splicePart(change) : changePart(change)
  }
}

/** Whether an effect sets a key that does not expire. */
function isSet(effect: TransactionEffect): effect is SetEffect {
  return effect.type === 'set' && lifetimeOf(effect) === 0
}
