/** Commits transactions whose keys all lie in one range shard, each as one command. */

import { isDirectory } from '../../../base/key/ranged-name.ts'
import { tenantOf } from '../../../base/key/tenant.ts'
import type { CallOptions, RangeExpectation, Written } from '../../../contract/contract.ts'
import { STATUS } from '../../format/command/command.ts'
import type { Part } from '../../format/command/transaction.ts'
import { RangedMaps } from '../map/ranged.ts'
import { unknownOutcome } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { askOutcome } from '../route/outcome.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'
import { type KeyEffect, keyPart, WRITE } from './keys.ts'
import { rangesByShard, withRangeParts } from './ranges.ts'

/** Whether all keys belong to one tenant, and so always share a shard. */
export function isOfOneTenant(effects: readonly KeyEffect[]): boolean {
  if (!effects.every(({ map }) => isDirectory(map))) return false
  return new Set(effects.map(({ key }) => tenantOf(key))).size === 1
}

export class RangedCommits {
  readonly #router: Router
  readonly #ranged: RangedMaps

  constructor(router: Router) {
    this.#router = router
    this.#ranged = new RangedMaps(router)
  }

  /** Commits keys of one tenant. The operation follows the tenant if it moves. */
  commitForTenant(effects: readonly KeyEffect[], options: CallOptions): Promise<Written> {
    return this.#ranged.submit(this.#operationOf(WRITE, effects), options, writtenKeys(effects))
  }

  /** Resolves with undefined, and has changed nothing, unless one shard has all of these stored keys and ranges. */
  async commitInOneShard(
    effects: readonly KeyEffect[],
    options: CallOptions,
    ranges: readonly RangeExpectation[] = [],
  ): Promise<Written | undefined> {
    const router = this.#router
    const areDivided = (): boolean =>
      new Set([
        ...effects.map(({ map, key }) => router.shardOf(map, key)),
        ...ranges.flatMap((range) => [...rangesByShard(router, range.map, range).keys()]),
      ]).size > 1
    if (areDivided()) return undefined
    const decode: Verb<Written>['decode'] = (bytes, asked) => {
      if (bytes[0] !== STATUS.moved || !areDivided()) return WRITE.decode(bytes, asked)
      if (asked.isExposed) asked.source?.keep(asked.sequence)
      throw new Divided()
    }
    const operation = this.#operationOf(
      { ...WRITE, decode },
      effects,
      [...withRangeParts(router, ranges).values()].flat(),
    )
    try {
      return await this.#ranged.submit(operation, options, writtenKeys(effects))
    } catch (error) {
      if (!(error instanceof Divided)) throw error
    }
    if (!operation.isExposed) return undefined
    // An earlier copy could still arrive after the shard has taken its keys back. The question cancels it.
    const outcome = await askOutcome(this.#router, operation.id, options).catch(() => 'unknown')
    if (outcome === 'not-committed') return undefined
    throw unknownOutcome(operation, 'its keys have moved to different shards', undefined)
  }

  /** Names a key instead of its shard, so that the operation follows keys that move together. */
  #operationOf(verb: Verb<Written>, effects: readonly KeyEffect[], first: readonly Part[] = []): Operation<Written> {
    const { map = '', key = '' } = effects[0] ?? {}
    // The transaction returns the number of its last part: the revision of the last change.
    const ordered = [
      ...effects.filter(({ type }) => type === 'expect'),
      ...effects.filter(({ type }) => type !== 'expect'),
    ]
    return new Operation(verb, {
      map,
      key,
      value: this.#router.bodies.transaction([...first, ...ordered.map(keyPart)]),
    })
  }
}

/** Thrown if a split has put the keys of a transaction into different shards. */
class Divided {}

function writtenKeys(effects: readonly KeyEffect[]): readonly string[] {
  return [...new Set(effects.filter(({ type }) => type !== 'expect').map(({ map, key }) => orderedKey(map, key)))]
}
