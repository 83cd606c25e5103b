/** Asks a shard's leader which keys of a map have changed, for cached reads. */

import { SLOT_BYTES } from '../../../base/key/hash-range.ts'
import { isHashRanged } from '../../../base/key/ranged-name.ts'
import type { ChangedKeys, ChangedKeysOptions } from '../../../contract/contract.ts'
import { decodeChangedKeys, writeChangedKeysQuery } from '../../format/command/changed-keys.ts'
import { ASK } from '../route/body.ts'
import type { Router } from '../route/router.ts'

/** A position is the revision, a space, and the epoch. */
export async function askChangedKeys(
  router: Router,
  map: string,
  shard: number,
  options: ChangedKeysOptions,
): Promise<ChangedKeys> {
  const [known, knownEpoch = ''] = (options.since ?? '0').split(' ')
  const query = { map, epoch: knownEpoch, revision: Number(known), wait: options.wait }
  const answer = await router.ask(ASK, shard, options, (writer) => writeChangedKeysQuery(writer, query))
  const { epoch, revision, keys } = decodeChangedKeys(answer)
  const start = isHashRanged(map) ? SLOT_BYTES : 0
  const changes = keys && Array.from(keys, ([key, newest]) => ({ key: key.slice(start), revision: BigInt(newest) }))
  return { changes, position: `${revision} ${epoch}` }
}
