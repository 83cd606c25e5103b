/**
 * The image of a shard: the images of its maps that have values on the disk, and then a snapshot of everything else.
 * See docs/decisions/0051-images-shorten-the-start.md.
 */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { FRAME_HEADER_BYTES } from '../../../../base/binary/frame.ts'
import type { KeepBlock } from '../../records/cold-store.ts'
import type { HashSecret } from '../../records/key-hash.ts'
import { ImageWriter } from '../key-value/image.ts'
import { encodeSnapshot, type FrozenContent, type FrozenMap, SNAPSHOT_FRAME } from './snapshot.ts'

/** A frozen shard, and the secret of the hashes of its keys. */
export interface ImageContent extends FrozenContent {
  readonly beginning: readonly Uint8Array[]
  readonly secret: HashSecret
}

/** Yields the image as frames. Each is valid until the next one. */
export function* encodeImage(content: ImageContent, keep: KeepBlock): Generator<Uint8Array> {
  const { beginning, maps, tables, secret } = content
  const cold = new Set(maps.filter(({ table }) => table.content.values.coldBytes > 0))
  for (const map of cold) yield* encodeMap(map, secret, keep)
  yield* encodeSnapshot(beginning, { maps: maps.filter((map) => !cold.has(map)), tables })
}

/** Each frame has the map's name, the secret, and a part of the map's image: see `KeyValue.loadImage`. */
function* encodeMap({ name, table }: FrozenMap, secret: HashSecret, keep: KeepBlock): Generator<Uint8Array> {
  const writer = new ByteWriter()
  const parts = new ImageWriter(table, writer).parts(keep)
  for (;;) {
    writer.u32(0)
    writer.u8(SNAPSHOT_FRAME.image)
    writer.text(name)
    writer.u32(secret.low >>> 0)
    writer.u32(secret.high >>> 0)
    if (parts.next().done === true) return
    writer.patchU32(0, writer.length - FRAME_HEADER_BYTES)
    yield writer.lend()
  }
}
