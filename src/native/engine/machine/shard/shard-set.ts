/** The shards of a group. Each has its own state, sessions and outbox, and its own part of the group's snapshot. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { encodeFrame, FrameReader } from '../../../../base/binary/frame.ts'
import { hashNumber } from '../../../../base/binary/hash.ts'
import type { AdoptBlock } from '../../records/cold-store.ts'
import type { FrozenState, GroupMachine, Machine, Restoration } from '../machine.ts'
import type { Piece, PieceStore } from '../table/pieces.ts'
import { FRAME_LIMIT_BYTES, SNAPSHOT_FRAME } from './snapshot.ts'

/**
 * All shards of a group. The snapshot of a group is that of its first shard. Each further shard follows with its
 * number.
 */
export class ShardSet implements GroupMachine {
  readonly shards: ReadonlyMap<number, Machine>
  readonly #first: Machine
  readonly #pieces: PieceStore

  /** @param pieces the store of the whole group. Uploads have random numbers, which tell the shards' pieces apart. */
  constructor(shards: readonly number[], pieces: PieceStore, create: (pieces: PieceStore, shard: number) => Machine) {
    const store = shards.length > 1 ? shared(pieces) : pieces
    this.shards = new Map(shards.map((shard) => [shard, create(store, shard)]))
    this.#first = required([...this.shards.values()][0], 'a shard')
    this.#pieces = pieces
  }

  freeze(): FrozenState {
    const parts = Array.from(this.shards, ([shard, machine]) => ({ shard, state: machine.freeze() }))
    function* joined(encode: (state: FrozenState) => Iterable<Uint8Array>): Generator<Uint8Array> {
      for (const [at, { shard, state }] of parts.entries()) {
        if (at > 0) yield encodeName(shard)
        yield* encode(state)
      }
    }
    return {
      chunks: (buffer, lost) => joined((state) => state.chunks(buffer, lost)),
      image: (keep, buffer) => joined((state) => state.image(keep, buffer)),
      release() {
        for (const { state } of parts) state.release()
      },
    }
  }

  beginRestore(adopt?: AdoptBlock): Restoration {
    if (this.shards.size === 1) return this.#first.beginRestore(adopt)
    const parts = new Map(Array.from(this.shards, ([shard, machine]) => [shard, machine.beginRestore(adopt)]))
    const frames = new FrameReader(FRAME_LIMIT_BYTES)
    let [part] = parts.values()
    const take = (frame: Uint8Array): void => {
      if (frame[0] === SNAPSHOT_FRAME.shard) part = parts.get(new ByteReader(frame, 1).u32())
      // The pieces of large payloads follow the last part of the snapshot. Each shard takes its own.
      else if (frame[0] === SNAPSHOT_FRAME.piece) for (const each of parts.values()) each.push(encodeFrame(frame))
      else if (part === undefined) throw malformed('a snapshot has a shard that its group does not own')
      else part.push(encodeFrame(frame))
    }
    return {
      push: (chunk) => void frames.push(chunk, take),
      finish: () => {
        if (frames.isMidFrame) throw malformed('a snapshot must end with a whole frame')
        for (const each of parts.values()) each.finish()
        this.#pieces.retain(new Set(Array.from(this.pieces(), ({ upload }) => upload)))
      },
    }
  }

  get backlogBytes(): number {
    let bytes = 0
    for (const machine of this.shards.values()) bytes += machine.backlogBytes
    return bytes
  }

  get mapBytes(): number {
    let bytes = 0
    for (const machine of this.shards.values()) bytes += machine.mapBytes
    return bytes
  }

  get savedBytes(): number {
    let bytes = 0
    for (const machine of this.shards.values()) bytes += machine.savedBytes
    return bytes
  }

  get imageBytes(): number {
    let bytes = 0
    for (const machine of this.shards.values()) bytes += machine.imageBytes
    return bytes
  }

  evict(bytes: number, withKeys = false): number {
    let moved = 0
    for (const machine of this.shards.values()) if (moved < bytes) moved += machine.evict(bytes - moved, withKeys)
    return moved
  }

  evacuate(): void {
    for (const machine of this.shards.values()) machine.evacuate()
  }

  discard(): void {
    for (const machine of this.shards.values()) machine.discard()
  }

  digest(): number {
    let digest = 0
    for (const machine of this.shards.values()) digest = hashNumber(machine.digest(), digest)
    return digest
  }

  *pieces(): Iterable<Piece> {
    for (const machine of this.shards.values()) yield* machine.pieces()
  }

  readPiece(piece: Piece): Uint8Array | undefined {
    return this.#pieces.get(piece)
  }
}

/**
 * Wraps the piece store of a group for one shard. A shard does not know the uploads of the others, so it must not
 * delete them.
 */
function shared(pieces: PieceStore): PieceStore {
  return {
    put: (upload, offset, bytes) => pieces.put(upload, offset, bytes),
    get: (piece) => pieces.get(piece),
    delete: (upload) => pieces.delete(upload),
    retain() {},
  }
}

function encodeName(shard: number): Uint8Array {
  const writer = new ByteWriter(8)
  writer.u8(SNAPSHOT_FRAME.shard)
  writer.u32(shard)
  return encodeFrame(writer.take())
}
