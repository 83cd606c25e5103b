/** Finds the keys that a command needs for itself, and those that it only reads. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { Selection } from '../../../format/command/change.ts'
import { COMMAND, readCondition } from '../../../format/command/command.ts'
import { INTENT_COMMAND, ORDER_FLAG, type Order, readPreparation } from '../../../format/command/intent.ts'
import { isKeyed, KEY_COMMAND } from '../../../format/command/key.ts'
import { QUEUE_COMMAND } from '../../../format/command/queue.ts'
import { type HeldRanges, readHeldRanges } from '../../../format/command/range.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { type Locks, withoutHeldRanges, withRanges } from './range-locks.ts'

export function lockOf(map: string, key: string): string {
  return `${map}\0${key}`
}

/** The commands that name an {@link Order}, each with the function that skips the fields between its name and its key. */
const ORDERED: ReadonlyMap<number, (reader: ByteReader) => unknown> = new Map<number, (reader: ByteReader) => unknown>([
  [QUEUE_COMMAND.send, () => {}],
  [QUEUE_COMMAND.sendLarge, (reader) => [reader.u53(), reader.u53()]],
  [QUEUE_COMMAND.startFlow, (reader) => [reader.skipText(), reader.u16()]],
  [TOPIC_COMMAND.publish, (reader) => reader.u32()],
  [INTENT_COMMAND.holdOrder, () => {}],
])

export function isOrdered(kind: number): boolean {
  return ORDERED.has(kind)
}

/** Reads the order of a message or record. Its key is empty if it has none. */
export function readOrder(kind: number, reader: ByteReader): Order {
  const isTopic =
    kind === INTENT_COMMAND.holdOrder ? (reader.u8() & ORDER_FLAG.topic) !== 0 : kind === TOPIC_COMMAND.publish
  const name = reader.text(KEY_LIMIT_BYTES)
  ORDERED.get(kind)?.(reader)
  return { kind: isTopic ? 'topic' : 'queue', name, key: reader.text(KEY_LIMIT_BYTES) }
}

/**
 * Returns the locks of a command, and leaves the reader at its body. Throws `malformed`.
 *
 * @param isStrict whether the keys of messages and records have locks too, as they do from level 5 on
 */
export function locksOf(kind: number, reader: ByteReader, end: number, isStrict: boolean): Locks {
  const { at } = reader
  const locks = new Map<string, boolean>()
  const ranges: HeldRanges[] = []
  const add = (part: number, partEnd: number): void => {
    if (isStrict && part === COMMAND.expectRange && part !== kind) ranges.push(readHeldRanges(reader, partEnd))
    if (isStrict && isOrdered(part)) addOrder(locks, part, reader, kind === INTENT_COMMAND.prepare)
    if (!isKeyed(part) && part !== INTENT_COMMAND.putSince) return
    readCondition(reader)
    const map = reader.text(KEY_LIMIT_BYTES)
    const lock = lockOf(map, reader.text(KEY_LIMIT_BYTES))
    locks.set(map, false).set(lock, part !== COMMAND.expect || locks.get(lock) === true)
  }
  if (kind === INTENT_COMMAND.prepare) readPreparation(reader)
  if (kind === INTENT_COMMAND.prepare || kind === COMMAND.transaction) forEachPart(reader, end, add)
  else if (kind === COMMAND.clear) locks.set(reader.text(KEY_LIMIT_BYTES), true)
  else if (kind === KEY_COMMAND.evict) addEvicted(locks, reader, end)
  else add(kind, end)
  reader.at = at
  for (const { map } of ranges) locks.set(map, false)
  return withRanges(locks, ranges)
}

/** Intents with one home share the key of their messages, because that home finishes them in the order of its decisions. */
function addOrder(locks: Map<string, boolean>, part: number, reader: ByteReader, isPrepared: boolean): void {
  const isInHome = part === INTENT_COMMAND.holdOrder && ((reader.bytes[reader.at] ?? 0) & ORDER_FLAG.inHome) !== 0
  const { kind, name, key } = readOrder(part, reader)
  if (key !== '') locks.set(lockOf('', `${kind}\0${name}\0${key}`), isInHome || !isPrepared)
}

/** Whether a lock is that of a key of messages or records. No map has an empty name. */
export function isOfOrder(lock: string): boolean {
  return lock.startsWith('\0')
}

/** Returns the locks that none of the holders has in the same mode, or in a stronger one. */
export function without(locks: Locks, holders: readonly { readonly locks: Locks }[]): Locks {
  if (holders.length === 0) return locks
  const isHeld = (lock: string, isExclusive: boolean): boolean =>
    holders.some((holder) => (isExclusive ? holder.locks.get(lock) === true : holder.locks.has(lock)))
  const named = new Map([...locks].filter(([lock, isExclusive]) => !isHeld(lock, isExclusive)))
  return withoutHeldRanges(
    named,
    locks,
    holders.flatMap((holder) => holder.locks.ranges ?? []),
  )
}

/** Returns a reader at the parts of a `prepare`, whose body begins at `start`. */
export function partsIn(bytes: Uint8Array, start = 0, end: number = bytes.length): ByteReader {
  const reader = new ByteReader(bytes, start, end)
  readPreparation(reader)
  return reader
}

/** Returns the orders of the messages and records in the body of a `prepare`. */
export function ordersIn(body: Uint8Array): readonly Order[] {
  const orders: Order[] = []
  const reader = partsIn(body)
  forEachPart(reader, body.length, (kind) => {
    if (isOrdered(kind)) orders.push(readOrder(kind, reader))
  })
  return orders
}

function addEvicted(locks: Map<string, boolean>, reader: ByteReader, end: number): void {
  const map = reader.text(KEY_LIMIT_BYTES)
  locks.set(map, false)
  while (reader.at < end) {
    locks.set(lockOf(map, reader.text(KEY_LIMIT_BYTES)), true)
    reader.u53()
  }
}

/** Whether one of the exclusive locks is that of a selected key; of any key if there is no selection. */
export function writesIn(locks: Locks, selection: Selection | undefined): boolean {
  for (const [lock, isExclusive] of locks) {
    if (isExclusive && (selection === undefined || isSelected(lock, selection))) return true
  }
  return false
}

/** Returns the selected keys that the conditions in the body of a `prepare` demand to be present. */
export function demandedIn(body: Uint8Array, selection: Selection): readonly string[] {
  const reader = partsIn(body)
  const keys: string[] = []
  forEachPart(reader, body.length, (part) => {
    if (!isKeyed(part) || readCondition(reader) <= 0) return
    const [map, key] = [reader.text(), reader.text()]
    if (isSelected(lockOf(map, key), selection)) keys.push(key)
  })
  return keys
}

function isSelected(lock: string, { map, from, until }: Selection): boolean {
  if (!lock.startsWith(lockOf(map, ''))) return false
  const key = lock.slice(map.length + 1)
  return compareKeys(from, key) <= 0 && (until === '' || compareKeys(key, until) < 0)
}
