/** Finds the shards of the keys of a transaction, and encodes its effects on keys. */

import { appendTo } from '../../../base/collection/lists.ts'
import { storedKey } from '../../../base/key/hash-range.ts'
import { isHashRanged } from '../../../base/key/ranged-name.ts'
import type { Effect, Expectation, Place, RangeExpectation, Written } from '../../../contract/contract.ts'
import { STATUS } from '../../format/command/command.ts'
import { KEY_COMMAND } from '../../format/command/key.ts'
import type { Part } from '../../format/command/transaction.ts'
import { type Participant, writeParticipants } from '../../format/wire/commit.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { answeringVerb, TRANSACTION } from '../route/body.ts'
import type { Verb } from '../route/operation.ts'
import { type ChangeEffect, changePart, expectPart } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { grantOf } from './requests.ts'

export type KeyEffect = ChangeEffect | Expectation

export const WRITE: Verb<Written> = answeringVerb(TRANSACTION, ({ revision, receipt }) => ({
  revision: BigInt(revision),
  receipt,
}))

/**
 * Like {@link WRITE}, for a decision whose leader first prepares the participants. A copy that follows one with an
 * unknown outcome prepares nothing: the home repeats its reply, or refuses the tickets 0.
 */
export function delegatedWrite(participants: readonly Participant[]): Verb<Written> {
  const encode: Verb<Written>['encode'] = (writer, operation) => {
    writeParticipants(writer, operation.isExposed ? [] : participants)
    WRITE.encode(writer, operation)
  }
  const decode: Verb<Written>['decode'] = (bytes, operation) => {
    // A participant has more reasons to be full than a home.
    if (bytes[0] === STATUS.full) grantOf(bytes)
    return WRITE.decode(bytes, operation)
  }
  return { ...WRITE, operation: OPERATION.commit, encode, decode }
}

/** Whether one of the parts gives a key a lifetime. */
export function hasLifetimes(parts: readonly Part[] = []): boolean {
  return parts.some(({ kind }) => kind === KEY_COMMAND.put)
}

export function isKeyEffect(effect: Effect | Expectation | RangeExpectation): effect is KeyEffect {
  return effect.type === 'set' || effect.type === 'delete' || effect.type === 'expect'
}

/** Returns an effect or a place with the key that its map stores. */
export function stored<Keyed extends Place>(keyed: Keyed): Keyed {
  return isHashRanged(keyed.map) ? { ...keyed, key: storedKey(keyed.key) } : keyed
}

export function keyPart(effect: KeyEffect): Part {
  return effect.type === 'expect' ? expectPart(effect) : changePart(effect)
}

/** Encodes something for each stored key, and groups these parts by the shards that have the keys now. */
export function partsByShard<Keyed extends Place>(
  router: Router,
  keys: readonly Keyed[],
  partOf: (keyed: Keyed) => Part,
): Map<number, Part[]> {
  const shards = new Map<number, Part[]>()
  for (const keyed of keys) {
    const shard = router.shardOf(keyed.map, keyed.key)
    appendTo(shards, shard, partOf(keyed))
  }
  return shards
}
