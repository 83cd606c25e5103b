/** Names the keys, queues and topics that commands and transactions change. */

import { ByteReader, unlessMalformed } from '../../../../base/binary/bytes.ts'
import { SLOT_BYTES } from '../../../../base/key/hash-range.ts'
import { isHashRanged } from '../../../../base/key/ranged-name.ts'
import { COMMAND, readCondition } from '../../../format/command/command.ts'
import { FEED_RECORDS } from '../../../format/command/feed.ts'
import { INTENT_COMMAND, readPreparation } from '../../../format/command/intent.ts'
import { isKeyed } from '../../../format/command/key.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { isOrdered, readOrder } from '../../machine/intent/locks.ts'
import { laneNameOf } from '../../machine/table/lane.ts'
import { TABLE, tableOf } from '../../machine/table/table.ts'
import { type Command, type GroupCopy, type Steps, scan } from './replay.ts'

export interface WrittenKey {
  readonly kind: 'map' | 'queue' | 'topic'
  readonly name: string
  /** Empty for a message or record without a key. */
  readonly key: string
}

/** Returns the parts of a transaction or of a `prepare`, and any other command as it is. Each has a new reader. */
export function partsOf({ kind, body: { bytes, at, end } }: Command): readonly Command[] {
  const body = new ByteReader(bytes, at, end)
  if (kind === INTENT_COMMAND.prepare) readPreparation(body)
  else if (kind !== COMMAND.transaction) return [{ kind, body }]
  const parts: Command[] = []
  forEachPart(body, end, (part, partEnd) => parts.push({ kind: part, body: new ByteReader(bytes, body.at, partEnd) }))
  return parts
}

export function keysOf(command: Command): readonly WrittenKey[] {
  const keys: WrittenKey[] = []
  unlessMalformed(() => {
    for (const part of partsOf(command)) keys.push(...keyOf(part))
  })
  return keys
}

function keyOf({ kind, body }: Command): readonly WrittenKey[] {
  if (kind === COMMAND.expect) return []
  if (kind === COMMAND.emit) {
    body.u32()
    return keyOf({ kind: body.u8(), body })
  }
  if (kind === FEED_RECORDS && body.skipText() > 0) return keyOf({ kind: body.u8(), body: new ByteReader(body.blob()) })
  if (isOrdered(kind)) return [readOrder(kind, body)]
  if (isKeyed(kind) || kind === INTENT_COMMAND.putSince) {
    readCondition(body)
    return [mapKey(body.text(), body.text())]
  }
  const name = laneNameOf(kind, body)
  return name === '' ? [] : [{ kind: tableOf(kind) === TABLE.topic ? 'topic' : 'queue', name, key: '' }]
}

export function mapKey(name: string, stored: string): WrittenKey {
  return { kind: 'map', name, key: isHashRanged(name) ? stored.slice(SLOT_BYTES) : stored }
}

export type KeysById = readonly (readonly [id: number, keys: readonly WrittenKey[]])[]

/** Finds the keys that these transactions change in a group. */
export function* keysIn(copy: GroupCopy, ids: readonly number[]): Steps<KeysById> {
  const wanted = new Set(ids)
  const found: KeysById[number][] = []
  yield* scan(copy, (command) => {
    const id = idOf(command)
    if (id !== undefined && wanted.has(id)) found.push([id, keysOf(command)])
  })
  return found
}

/** Returns the id of the transaction that a command prepares or decides. */
export function idOf(command: Command): number | undefined {
  if (command.kind === INTENT_COMMAND.prepare) return new ByteReader(command.body.bytes).u53()
  const [first] = partsOf(command)
  return first?.kind === INTENT_COMMAND.decide ? first.body.u53() : undefined
}
