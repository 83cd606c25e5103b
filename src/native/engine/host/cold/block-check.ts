/** Reads the blocks that an earlier process has left, and finds those that the disk has lost or damaged. */

import { ByteWriter, equalBytes } from '../../../../base/binary/bytes.ts'
import type { BlockId } from '../../records/cold-store.ts'
import type { DiskFile } from '../port.ts'
import { type KeptBlock, offsetOf, sizeClassOf, writeChecksums } from './blocks.ts'

/** Neighbouring blocks are read together, up to this size. */
const RUN_BYTES: number = 2 * 1024 * 1024
/** So many reads are under way, so that the disk works while the node computes checksums. */
const READERS = 3

/** Blocks in one file, and the bytes [from, until) that have all of them. */
interface Run {
  readonly blocks: KeptBlock[]
  readonly file: DiskFile
  readonly from: number
  until: number
}

/** Returns the blocks that differ from their checksums, or that cannot be read. */
export async function findDamaged(
  blocks: readonly KeptBlock[],
  fileOf: (block: BlockId) => DiskFile,
): Promise<ReadonlySet<BlockId>> {
  const damaged = new Set<BlockId>()
  const runs = runsOf(blocks, fileOf).values()
  const writer = new ByteWriter()
  const read = async (): Promise<void> => {
    let buffer = new Uint8Array(0)
    for (const { blocks, file, from, until } of runs) {
      if (buffer.length < until - from) buffer = new Uint8Array(2 * (until - from))
      const into = buffer.subarray(0, until - from)
      const bytes = into.subarray(0, await new Promise<number>((done) => file.fetch(from, into, done)))
      for (const kept of blocks) {
        const start = offsetOf(kept) - from
        writeChecksums(writer, bytes.subarray(start, start + kept.slots * kept.slotBytes), kept)
        if (!equalBytes(writer.lend(), kept.checksums)) damaged.add(kept.block)
      }
    }
  }
  await Promise.all(Array.from({ length: READERS }, read))
  return damaged
}

function runsOf(blocks: readonly KeptBlock[], fileOf: (block: BlockId) => DiskFile): readonly Run[] {
  const runs: Run[] = []
  for (const kept of blocks.toSorted(
    (a, b) => sizeClassOf(a.block) - sizeClassOf(b.block) || a.position - b.position,
  )) {
    const file = fileOf(kept.block)
    const from = offsetOf(kept)
    const until = from + kept.slots * kept.slotBytes
    const last = runs.at(-1)
    if (last?.file === file && until - last.from <= RUN_BYTES) {
      last.blocks.push(kept)
      last.until = until
    } else runs.push({ blocks: [kept], file, from, until })
  }
  return runs
}
