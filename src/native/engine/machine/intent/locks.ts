/** Finds the keys that a command needs for itself, and those that it only reads. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { Selection } from '../../../format/command/change.ts'
import { COMMAND, readCondition } from '../../../format/command/command.ts'
import { INTENT_COMMAND, PREPARATION_BYTES, readPreparation } from '../../../format/command/intent.ts'
import { isKeyed, KEY_COMMAND } from '../../../format/command/key.ts'
import { forEachPart } from '../../../format/command/transaction.ts'

/**
 * Says for the name of each lock whether it is exclusive. A command that names a key also shares the lock of the key's
 * map, which `clear` needs for itself.
 */
export type Locks = ReadonlyMap<string, boolean>

export function lockOf(map: string, key: string): string {
  return `${map}\0${key}`
}

/** Returns the locks of a command, and leaves the reader at its body. Throws `malformed`. */
export function locksOf(kind: number, reader: ByteReader, end: number): Locks {
  const { at } = reader
  const locks = new Map<string, boolean>()
  const add = (part: number): void => {
    if (!isKeyed(part)) return
    readCondition(reader)
    const map = reader.text(KEY_LIMIT_BYTES)
    const lock = lockOf(map, reader.text(KEY_LIMIT_BYTES))
    locks.set(map, false).set(lock, part !== COMMAND.expect || locks.get(lock) === true)
  }
  if (kind === INTENT_COMMAND.prepare) readPreparation(reader)
  if (kind === INTENT_COMMAND.prepare || kind === COMMAND.transaction) forEachPart(reader, end, add)
  else if (kind === COMMAND.clear) locks.set(reader.text(KEY_LIMIT_BYTES), true)
  else if (kind === KEY_COMMAND.evict) addEvicted(locks, reader, end)
  else add(kind)
  reader.at = at
  return locks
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
  const reader = new ByteReader(body, PREPARATION_BYTES)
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
