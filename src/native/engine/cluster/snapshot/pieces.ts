/** Appends the pieces of large payloads to a stored snapshot, for a peer that needs both. */

import { hashNumber, hashText } from '../../../../base/binary/hash.ts'
import type { StoredSnapshot } from '../../host/log-device.ts'
import type { GroupMachine } from '../../machine/machine.ts'
import { encodePiece, pieceFrameBytes } from '../../machine/shard/snapshot.ts'
import type { Piece } from '../../machine/table/pieces.ts'

interface Place {
  readonly piece: Piece
  /** The offset after the snapshot's own bytes. */
  readonly at: number
}

export interface SnapshotWithPieces extends StoredSnapshot {
  /** A hash of the pieces that are appended, to recognise the same content when a transfer continues. */
  readonly content: number
  /** Returns the piece at this offset if the replica cannot read it. Returns each piece only once. */
  takeMissing(offset: number): Piece | undefined
}

interface Loaded extends Place {
  readonly frame: Uint8Array
  readonly isMissing: boolean
}

/** Reads one piece at a time, when the transfer reaches it. */
export function withPieces(snapshot: StoredSnapshot, machine: GroupMachine): SnapshotWithPieces {
  const places: Place[] = []
  let length = 0
  let content = 0
  for (const piece of machine.pieces()) {
    places.push({ piece, at: length })
    length += pieceFrameBytes(piece)
    content = hashNumber(piece.crc, hashText(`${piece.upload} ${piece.offset} ${piece.length}`, content))
  }
  const reported = new Set<Piece>()
  let present: Loaded | undefined
  const frameAt = (offset: number): Loaded => {
    if (present !== undefined && offset >= present.at && offset < present.at + present.frame.length) return present
    const { piece, at } = placeOf(places, offset)
    const bytes = machine.readPiece(piece)
    present = { piece, at, frame: encodePiece(piece, bytes), isMissing: bytes === undefined }
    return present
  }
  return {
    header: snapshot.header,
    bytes: snapshot.bytes + length,
    content,
    read(offset, wanted) {
      if (offset < snapshot.bytes) return snapshot.read(offset, Math.min(wanted, snapshot.bytes - offset))
      const within = offset - snapshot.bytes
      if (within >= length) return new Uint8Array(0)
      const { at, frame } = frameAt(within)
      return frame.subarray(within - at, within - at + wanted)
    },
    takeMissing(offset) {
      if (offset < snapshot.bytes) return undefined
      const { piece, isMissing } = frameAt(offset - snapshot.bytes)
      if (!isMissing || reported.has(piece)) return undefined
      reported.add(piece)
      // The next read looks again, because the piece may have been repaired by then.
      present = undefined
      return piece
    },
    close: () => snapshot.close(),
  }
}

/** The last piece that begins at the offset or before. */
function placeOf(places: readonly Place[], offset: number): Place {
  let [low, high] = [0, places.length - 1]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if ((places[middle]?.at ?? 0) <= offset) low = middle
    else high = middle - 1
  }
  const place = places[low]
  if (place === undefined) throw new RangeError('no piece of a large payload begins at this offset behind the snapshot')
  return place
}
