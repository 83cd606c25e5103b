/** Describes the keys of maps, messages and records as the holds of a turn. */

import { rangeOfKey } from '../../../base/key/key-ranges.ts'
import type { Place, Revision } from '../../../contract/contract.ts'
import { COMMAND, encodeDelete } from '../../format/command/command.ts'
import { holdOrderPart, type Order } from '../../format/command/intent.ts'
import type { Part } from '../../format/command/transaction.ts'
import { revisionNumber } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import type { Hold } from './turn.ts'

/** A stored key. With a condition that fails, the shard answers `conflict` instead of granting the key. */
type Held = Place & { readonly ifRevision?: Revision | undefined }

/** Makes a part that keeps others from writing a key. An exclusive one also keeps other transactions from relying on it. */
export function holdPart({ map, key, ifRevision }: Held, isExclusive = false): Part {
  const held = { map, key, ifRevision: revisionNumber(ifRevision) }
  return { kind: isExclusive ? COMMAND.delete : COMMAND.expect, encode: (writer) => encodeDelete(writer, held) }
}

/**
 * Makes the intent of a guarded message or record: a copy for which reads and other writers of its key wait, and a key
 * that stands for its `line`, in which guarded writes take turns.
 */
export function messageHolds(copy: Part, { kind, name, key: line }: Order): readonly Part[] {
  return [copy, holdPart({ map: `~${kind}/${name}`, key: line }, true)]
}

export function keyHold(router: Router, held: Held, isExclusive: boolean): Hold {
  const { map, key } = held
  const range = { map, ranges: [rangeOfKey(key)], isExclusive }
  return {
    shard: router.shardOf(map, key),
    name: `${map}\0${key}`,
    isExclusive,
    range,
    part: holdPart(held, isExclusive),
  }
}

export function orderHold(shard: number, order: Order, home: number): Hold {
  const isInHome = shard === home
  return { shard, name: nameOfOrder(order), isExclusive: isInHome, part: holdOrderPart(order, isInHome) }
}

export function nameOfOrder({ kind, name, key }: Order): string {
  return `\0${kind}\0${name}\0${key}`
}
