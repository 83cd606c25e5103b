/** Reads the list in the body of a batch. */

import { badArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'

/** The most messages, records or settlements of one request. `sendAll` checks that many before it sends the first. */
const BATCH_LIMIT = 1_000

export function listOf<Item>(name: string, list: readonly Item[], most: number = BATCH_LIMIT): readonly Item[] {
  if (!Array.isArray(list)) throw badArgument(name, 'an array', list)
  if (list.length <= most) return list
  throw new TroupeError(
    'TOO_LARGE',
    `\`${name}\` may have at most ${most} items, got ${list.length}: send several requests`,
  )
}

/** Returns the keys of a list whose items are not checked yet. */
export function keysIn(list: unknown): readonly unknown[] {
  return Array.isArray(list) ? list.map((item) => Object(item).key) : []
}

/** Reads each item of a batch. An error names the item, such as `messages[3]`. */
export function readEach<Item, Read>(name: string, list: readonly Item[], read: (item: Item) => Read): readonly Read[] {
  return listOf(name, list).map((item, index) => {
    try {
      return read(item)
    } catch (error) {
      if (!isTroupeError(error)) throw error
      throw new TroupeError(error.code, `${name}[${index}]: ${error.message}`, { details: { ...error.details, index } })
    }
  })
}
