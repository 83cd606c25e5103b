import { expect, test } from 'vitest'
import { ByteWriter } from '../../src/base/binary/bytes.ts'
import { crc32 } from '../../src/base/binary/crc.ts'
import { checkBackup } from '../../src/native/client/backup/check.ts'
import { EntryBlocks, loadEntries } from '../../src/native/client/backup/entries.ts'
import { FORMAT, TITLE } from '../../src/native/client/backup/format.ts'
import { fuzz } from './fuzzer.ts'
import { JSON_WORDS } from './words.ts'

const HEADER = { format: FORMAT, backup: 7, cluster: 'shop', savedAt: '2031-01-01T00:00:00Z', shards: 1, level: 6 }
/** The kind of each block, and its content. */
const BLOCKS: readonly Buffer[] = [
  Buffer.from(`\x01${JSON.stringify({ ...HEADER, ranges: [{ shard: 1, owned: [] }], marks: [] })}`),
  Buffer.alloc(20).fill(2, 0, 1),
  Buffer.alloc(20).fill(4, 0, 1),
  Buffer.from(`\x03${JSON.stringify({ parts: [1], without: ['n1'], lost: ['a key'] })}`),
]

/** Gives each block a right checksum, so that its content is read. */
function backupOf(blocks: readonly Buffer[]): Uint8Array {
  const writer = new ByteWriter()
  let checksum = 0
  writer.raw(TITLE)
  for (const block of blocks) {
    checksum = crc32(block, block[0] === 1 ? 0 : checksum)
    writer.u32(Math.max(0, block.length - 1))
    writer.u8(block[0] ?? 0)
    writer.u32(checksum)
    writer.raw(block.subarray(1))
  }
  return writer.take()
}

async function check(backup: Uint8Array): Promise<unknown> {
  const checked = await checkBackup(async function* () {
    for (let at = 0; at < backup.length; at += 61) yield backup.subarray(at, at + 61)
  })
  // A restore relies on these types.
  const { header, parts, without, lost } = checked
  expect([header.backup, header.shards, header.level, ...parts].every(Number.isSafeInteger)).toBe(true)
  expect([parts, without, lost, header.ranges ?? [], header.marks ?? []].every(Array.isArray)).toBe(true)
  return checked
}

test('a damaged backup gives its facts or a coded error, also if its checksums match', async () => {
  const ofBlocks = BLOCKS.map((block, at) => ({
    name: `block ${at}`,
    samples: [block],
    words: at % 3 === 0 ? JSON_WORDS : [],
    parse: (input: Buffer) => check(backupOf(BLOCKS.with(at, input))),
  }))
  expect(await fuzz(400, { name: 'file', samples: [backupOf(BLOCKS)], parse: check }, ...ofBlocks)).toEqual([])
})

test('a damaged block of entries is written or gives a coded error', async () => {
  const blocks = new EntryBlocks()
  for (const kind of ['register', 'ranged', 'expiring', 'eventual'] as const)
    blocks.add(kind, { map: 'm', key: kind }).raw(new Uint8Array(kind === 'expiring' ? 12 : 4))
  const samples = [...blocks.take(1)].flatMap((block) => (block.type === 'entries' ? [block.entries] : []))
  const write = async (): Promise<undefined> => undefined
  const maps = { registers: { set: write }, eventualMaps: { load: write }, clock: { wallTime: () => 0 } }
  const loading = { mayExist: true, epoch: { write }, claim: write }
  const parse = (entries: Buffer) => loadEntries(maps as never, { part: 0, entries }, loading as never, {})
  expect(await fuzz(500, { name: 'entries of a backup', samples, parse })).toEqual([])
})
