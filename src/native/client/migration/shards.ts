/** Finds the shards of a migration, and asks them its queries: see `MIGRATION_QUERY`. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES, encodeMaps } from '../../format/command/command.ts'
import { intervalsOf } from '../../format/sharding/ranges.ts'
import { despiteMoves, RangedMaps } from '../map/ranged.ts'
import { ASK, type Encode } from '../route/body.ts'
import type { Router } from '../route/router.ts'

/** A query that lists items after a name. */
export interface Listing<Item> {
  readonly kind: number
  readonly encode: (writer: ByteWriter, after: string) => void
  readonly read: (reader: ByteReader) => Item
  readonly nameOf: (item: Item) => string
}

export class MigrationShards {
  readonly router: Router
  readonly ranged: RangedMaps

  constructor(router: Router) {
    this.router = router
    this.ranged = new RangedMaps(router)
  }

  /** The hash shards, and the range shards that own keys or have owned some. */
  get all(): readonly number[] {
    return this.router.routes.toShards.filter(({ owner }) => owner.group !== 0).map(({ shard }) => shard)
  }

  /**
   * Calls `task` for each range shard. A shard passes its state on with its keys, if it has not sealed them yet. So the
   * call is repeated until each shard still owns its keys afterwards.
   */
  async inRangeShards(options: CallOptions, task: (shard: number) => Promise<void>): Promise<void> {
    const { router } = this
    await despiteMoves(router, options, () => {
      const { ranges, rangeShards } = router.routes
      return allEnded(
        rangeShards.map(async (shard) => {
          await task(shard)
          await router.ask(ASK, shard, options, (writer) => encodeMaps(writer, '', 1, intervalsOf(ranges, shard)))
        }),
      )
    })
  }

  ask(kind: number, shard: number, options: CallOptions, encode: Encode): Promise<Uint8Array> {
    return this.router.ask(ASK, shard, options, (writer) => {
      writer.u8(kind)
      encode(writer)
    })
  }

  /** Yields the pages of a list in one shard. */
  async *pages<Item>(listing: Listing<Item>, shard: number, options: CallOptions): AsyncGenerator<readonly Item[]> {
    for (let after = ''; ;) {
      const from = after
      const answer = await this.ask(listing.kind, shard, options, (writer) => listing.encode(writer, from))
      const page = itemsOf(answer, listing.read)
      const last = page.at(-1)
      if (last === undefined) return
      yield page
      after = listing.nameOf(last)
    }
  }

  /** Reads a whole list from these shards. */
  async list<Item>(listing: Listing<Item>, shards: readonly number[], options: CallOptions): Promise<readonly Item[]> {
    const readShard = async (shard: number): Promise<readonly Item[]> => {
      const pages: (readonly Item[])[] = []
      for await (const page of this.pages(listing, shard, options)) pages.push(page)
      return pages.flat()
    }
    return (await Promise.all(shards.map(readShard))).flat()
  }
}

/** Reads the items that follow the head of an answer. */
export function itemsOf<Item>(answer: Uint8Array, read: (reader: ByteReader) => Item): readonly Item[] {
  const items: Item[] = []
  for (const reader = new ByteReader(answer, ANSWER_HEAD_BYTES); reader.remaining > 0;) items.push(read(reader))
  return items
}
