import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { isTroupeError } from '../../../../../src/base/error.ts'
import {
  type BackupBlock,
  BackupDecoder,
  BackupEncoder,
  FORMAT,
  TITLE,
} from '../../../../../src/native/client/backup/format.ts'
import { golden } from '../../../../golden/golden.ts'

const HEADER = { format: FORMAT, backup: 7, cluster: 'shop', savedAt: '2026-12-20T00:00:00.000Z', shards: 2, level: 3 }

function bytesOf(blocks: readonly BackupBlock[]): Uint8Array {
  const encoder = new BackupEncoder()
  return Buffer.concat([TITLE, ...blocks.map((block) => encoder.encode(block))])
}

/** Reads a backup in chunks of this length. Blocks are copied, because they are views. */
function read(bytes: Uint8Array, chunk = bytes.length): readonly BackupBlock[] {
  const decoder = new BackupDecoder()
  const found: BackupBlock[] = []
  for (let at = 0; at < bytes.length; at += chunk) {
    for (const { block } of decoder.push(bytes.subarray(at, at + chunk))) {
      found.push(block.type === 'part' ? { ...block, frames: block.frames.slice() } : block)
    }
  }
  decoder.finish()
  return found
}

const part = fc.record({
  type: fc.constant('part' as const),
  shard: fc.nat(1),
  part: fc.nat(9),
  frames: fc.uint8Array({ maxLength: 40 }),
})
const backups = fc
  .array(part, { maxLength: 6 })
  .map((parts): readonly BackupBlock[] => [{ type: 'header', ...HEADER }, ...parts, { type: 'ending', parts: [1, 2] }])

describe('the format of backups', () => {
  test('a backup that is read in chunks of any length has the blocks that were written', async () => {
    await fc.assert(
      fc.property(backups, fc.integer({ min: 1, max: 200 }), (blocks, chunk) => {
        expect(read(bytesOf(blocks), chunk)).toEqual(blocks)
      }),
    )
  })

  test('a backup with a changed byte, or without its end, is refused with a coded error', async () => {
    await fc.assert(
      fc.property(backups, fc.nat(), fc.integer({ min: 1, max: 255 }), fc.boolean(), (blocks, place, change, isCut) => {
        const bytes = bytesOf(blocks)
        const at = place % bytes.length
        const damaged = isCut
          ? bytes.subarray(0, at)
          : bytes.map((byte, index) => (index === at ? byte ^ change : byte))
        let error: unknown
        try {
          read(damaged)
        } catch (found) {
          error = found
        }
        expect(isTroupeError(error, 'DATA_DAMAGED', 'INVALID_ARGUMENT')).toBe(true)
      }),
    )
  })

  test.each([
    { format: 1, file: 'backup.txt', added: [] },
    { format: 2, file: 'backup-2.txt', added: [{ type: 'entries' as const, part: 0, entries: Uint8Array.of(4, 5) }] },
  ])('this version and later ones read a backup of format $format', ({ format, file, added }) => {
    const blocks: readonly BackupBlock[] = [
      { type: 'header', ...HEADER, format },
      { type: 'part', shard: 0, part: 0, frames: Uint8Array.of(1, 2, 3) },
      ...added,
      { type: 'ending', parts: [1, 0] },
    ]
    const found = Buffer.from(bytesOf(blocks)).toString('hex').replace(/.{64}/g, '$&\n').concat('\n')
    const stored = golden(`test/golden/${file}`, found)
    expect(stored).toBe(found)
    expect(read(Buffer.from(stored.replaceAll('\n', ''), 'hex'))).toEqual(blocks)
  })

  test('a file that is no backup, and a backup of a later format, are refused with an error that says so', () => {
    const later = { type: 'header' as const, ...HEADER, format: FORMAT + 1 }
    expect(() => read(new TextEncoder().encode('{"key":"ann","value":1}\n'))).toThrow('the file is no backup')
    expect(() => read(new Uint8Array(0))).toThrow('the file is no backup')
    expect(() => read(bytesOf([later]))).toThrow(`the backup has format ${FORMAT + 1}`)
  })
})
