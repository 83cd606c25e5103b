/** Reads lists that have a part in each shard, page by page. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { CallOptions, ReadOptions } from '../../../contract/contract.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { ASK } from './body.ts'
import type { Router } from './router.ts'

/** The most items in a page. */
export const PAGE_LIMIT = 1000

/** Asks any replica, however far behind. Its age comes before the answer. */
const ASK_LOCAL: typeof ASK = {
  ...ASK,
  operation: OPERATION.localQuery,
  encode: (writer, operation) => {
    writer.f64(Number.POSITIVE_INFINITY)
    ASK.encode(writer, operation)
  },
  decode: (bytes, operation) => ASK.decode(bytes.subarray(8), operation),
}

/** A query whose answer has at most `limit` items whose names come after `after`, in their order. */
export interface ListQuery<Item> {
  readonly encode: (writer: ByteWriter, after: string, limit: number) => void
  readonly decode: (answer: Uint8Array) => readonly Item[]
  readonly nameOf: (item: Item) => string
}

/**
 * Reads the items of all shards. A name that several shards have comes several times.
 *
 * @param chosen the shards to read; default: those of hashed keys
 */
export async function readList<Item>(
  router: Router,
  { encode, decode, nameOf }: ListQuery<Item>,
  options: ReadOptions,
  chosen?: readonly number[],
): Promise<readonly Item[]> {
  const verb = options.read === 'local' ? ASK_LOCAL : ASK
  const readShard = async (shard: number): Promise<readonly Item[]> => {
    const items: Item[] = []
    for (;;) {
      const last = items.at(-1)
      const after = last === undefined ? '' : nameOf(last)
      const page = decode(await router.ask(verb, shard, options, (writer) => encode(writer, after, PAGE_LIMIT)))
      for (const item of page) items.push(item)
      if (page.length < PAGE_LIMIT) return items
    }
  }
  const shards = chosen ?? (await router.whenReady(options))
  return (await Promise.all(shards.map(readShard))).flat()
}

/**
 * Reads all shards from `first` on, and asks for their first pages at once. `read` gets the pages in order, and returns the
 * key after which the next one begins.
 */
export async function readPages(
  router: Router,
  { encode, first = '' }: Pick<ListQuery<unknown>, 'encode'> & { readonly first?: string },
  options: CallOptions,
  read: (answer: Uint8Array) => string | undefined,
): Promise<void> {
  const ask = (shard: number, after: string): Promise<Uint8Array> =>
    router.ask(ASK, shard, options, (writer) => encode(writer, after, PAGE_LIMIT))
  const shards = await router.whenReady(options)
  // Copy each page, because it is a view of its frame.
  const firsts = await Promise.all(
    shards.map(async (shard) => ({ shard, page: new Uint8Array(await ask(shard, first)) })),
  )
  for (const { shard, page } of firsts)
    for (let after = read(page); after !== undefined;) after = read(await ask(shard, after))
}
