/**
 * Implements `getMany`, `setMany` and `deleteMany` for maps of every kind. Drivers send the calls of one turn together,
 * so a driver needs no batch operations. `getMany` uses `getAllAs` instead where it can.
 */

import { badArgument, checkIterable } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { MANY_KEYS_LIMIT } from '../../../base/limit.ts'
import { checkTotal } from '../../../base/value/value-size.ts'
import { allSteps } from '../../../call/steps.ts'
import { checkKeyOf } from '../key.ts'
import { bytesOf } from '../schema.ts'

/** An encoded value; a promise while an asynchronous schema checks it. */
export type Encoded = Uint8Array | Promise<Uint8Array>

export function getMany<Found>(
  map: string,
  keys: Iterable<string>,
  get: (key: string) => Promise<Found>,
): Promise<Found[]> {
  return Promise.all(keysOf(map, keys).map((key) => get(key)))
}

/** Checks and encodes all values before it writes the first. */
export function setMany<Input, Result>(
  map: string,
  entries: Iterable<readonly [string, Input]>,
  encode: (key: string, value: Input) => Encoded,
  write: (key: string, value: Encoded) => Promise<Result>,
): Promise<Result[]> {
  const pairs = listOf('entries', entries).map(pairOf)
  for (const [key] of pairs) checkKeyOf(map, key)
  let bytes = 0
  const encoded = pairs.map(([key, given]) => {
    const value = encode(key, given)
    bytes = checkTotal('map.setMany', bytes + bytesOf(value, given))
    return { key, value }
  })
  const values = encoded.map(({ value }) => value)
  // With an asynchronous schema, each key takes its place in line now, and waits until all values have passed.
  const isLate = values.some((value) => value instanceof Promise)
  const passed = isLate ? Promise.all(values.map((value) => Promise.resolve(value))).then(checkLate) : undefined
  return allSteps(encoded.map(({ key, value }) => write(key, passed?.then(() => value) ?? value)))
}

/** Resolves with the number of keys that were present. */
export async function deleteMany(
  map: string,
  keys: Iterable<string>,
  remove: (key: string) => Promise<{ readonly existed: boolean }>,
): Promise<number> {
  const all = keysOf(map, keys)
  const deleted = await allSteps(all.map((key) => remove(key)))
  return deleted.filter(({ existed }) => existed).length
}

export function keysOf(map: string, keys: Iterable<string>): readonly string[] {
  const all = listOf('keys', keys)
  for (const key of all) checkKeyOf(map, key)
  return all
}

/** Copies the items of a call for many keys. Stops at the limit, because an iterable may have no end. */
function listOf<Item>(name: string, items: Iterable<Item>): readonly Item[] {
  checkIterable(name, items)
  const list: Item[] = []
  for (const item of items) {
    if (list.push(item) > MANY_KEYS_LIMIT)
      throw new TroupeError(
        'TOO_LARGE',
        `\`${name}\` may have at most ${MANY_KEYS_LIMIT} items, got more: make several calls`,
      )
  }
  return list
}

function pairOf<Pair>(pair: Pair): Pair {
  if (Array.isArray(pair) && pair.length === 2) return pair
  throw badArgument('each of the entries', 'a pair of key and value', pair, { remedy: 'see `Object.entries`' })
}

function checkLate(values: readonly Uint8Array[]): void {
  values.reduce((sum, { length }) => checkTotal('map.setMany', sum + length), 0)
}
