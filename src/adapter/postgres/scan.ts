/** Reads a range of a map page by page, in both directions. */

import type { KeyRange, ScannedEntry, ScanOptions } from '../../contract/contract.ts'
import type { Database, Statement } from './database.ts'
import { bytesOf, textOf } from './encoding.ts'

const FIRST_PAGE = 16
const LARGEST_PAGE = 1000
/** The size that a page of entries should have, so that a page with large values fits into memory. */
const PAGE_BYTES = 1024 * 1024

const COLUMNS = 'SELECT key, value, revision FROM @.entries WHERE map = $1'
/**
 * The statement that reads a page. Forwards, `$2` is the first key of the page. In reverse, `$3` is the key after it;
 * null stands for the end.
 */
const FORWARDS: Statement = {
  text: `${COLUMNS} AND key >= $2 AND ($3::bytea IS NULL OR key < $3) ORDER BY key LIMIT $4`,
  isWrite: false,
}
const REVERSE: Statement = {
  text: `${COLUMNS} AND key >= $2 AND ($3::bytea IS NULL OR key < $3) ORDER BY key DESC LIMIT $4`,
  isWrite: false,
}

interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly revision: bigint
}

/** Yields the entries of a range. Each page is a read of its own. */
export async function* scan(
  database: Database,
  map: string,
  range: KeyRange,
  options: ScanOptions,
): AsyncGenerator<ScannedEntry> {
  let left = options.limit
  let from = bytesOf(range.from)
  let until = range.until === '' ? null : bytesOf(range.until)
  for (let size = FIRST_PAGE; left > 0; ) {
    const most = Math.min(size, left)
    const page = await database.query<Entry>(options, options.reverse ? REVERSE : FORWARDS, [map, from, until, most])
    let bytes = 0
    for (const { key, value, revision } of page) {
      options.signal?.throwIfAborted()
      yield { key: textOf(key), value: database.values.fromStored(value), revision }
      bytes += key.length + value.length
    }
    const last = page.at(-1)
    if (last === undefined || page.length < most) return
    left -= page.length
    if (options.reverse) until = last.key
    else from = Buffer.concat([last.key, Buffer.alloc(1)])
    size = Math.min(LARGEST_PAGE, size * 4, Math.max(1, Math.floor((PAGE_BYTES * page.length) / bytes)))
  }
}
