/** A change of one key, as replicas send it to each other. Applying it twice, or late, does no harm. */

import type { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { type Dot, readDots, writeDots } from '../../../../base/causality/dot.ts'
import { type EventualItem, readItem, writeItem } from '../../../../contract/model/eventual/item.ts'

export interface Change {
  readonly map: string
  readonly key: string
  /** New items, and new versions of counts. */
  readonly added: readonly EventualItem[]
  /** The items that are gone. A replica that has never seen them ignores them when they arrive later. */
  readonly removed: readonly Dot[]
}

export function writeChange(writer: ByteWriter, { map, key, added, removed }: Change): void {
  writer.text(map)
  writer.text(key)
  writer.u32(added.length)
  for (const item of added) writeItem(writer, item)
  writeDots(writer, removed)
}

/** Reads a change. Its values are views of the reader's bytes. */
export function readChange(reader: ByteReader): Change {
  const map = reader.text()
  const key = reader.text()
  const added: EventualItem[] = []
  for (let left = reader.u32(); left > 0; left--) added.push(readItem(reader))
  return { map, key, added, removed: readDots(reader) }
}
