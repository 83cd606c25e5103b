import { describe, expect, test } from 'vitest'
import { viewOf } from '../../../../../../src/base/binary/bytes.ts'
import { BATCH_HEADER, SECTOR, writeBatchHeader } from '../../../../../../src/native/engine/host/log/format.ts'
import type { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'
import { append, commit, contents, entry, group, open, virtualDisk } from './scene.ts'

const BYTES = 16 * 1024

/** The newest segment with any content. */
function newest(disk: VirtualDisk): string {
  const isWritten = (name: string): boolean =>
    disk
      .open(name)
      .read(0, 4)
      .some((byte) => byte !== 0)
  return disk.list().findLast((name) => name.startsWith('log-') && isWritten(name)) ?? ''
}

describe('a segment that changed while its node was stopped', () => {
  test('a log with a shortened segment is refused, and the error names the file', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    for (let index = 1; index <= 10; index++) append(log, 1, entry(index, 1))
    disk.kill()
    for (const bytes of [0, 10, 512, 700, 3 * 512, BYTES - 1]) {
      const cut = disk.reopen().clone()
      const file = newest(cut)
      cut.open(file).truncate(bytes)
      await expect(open(cut), `${bytes} bytes`).rejects.toMatchObject({ code: 'DATA_DAMAGED', details: { file } })
    }
  })

  test('a log with a shortened segment is accepted after the operator has removed the file `reach`', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    for (let index = 1; index <= 10; index++) append(log, 1, entry(index, 1))
    disk.kill()
    const cut = disk.reopen()
    cut.open(newest(cut)).truncate(3 * 512)
    cut.remove('reach')
    expect(contents(await open(cut), 1)).toEqual(['1@1', '2@1'])
    cut.kill()
    expect(contents(await open(cut.reopen()), 1)).toEqual(['1@1', '2@1'])
  })

  test('a log with an older copy of a segment is refused, even after the process was killed', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 1, entry(1, 1))
    const file = newest(disk)
    const older = disk.open(file).read(0, BYTES)
    for (let index = 2; index <= 20; index++) append(log, 1, entry(index, 1))
    disk.kill()
    const restored = disk.reopen()
    restored.open(file).write(0, older)
    await expect(open(restored)).rejects.toMatchObject({ code: 'DATA_DAMAGED', details: { file } })
  })
})

describe('old bytes in a recycled segment', () => {
  /** Bytes that look like the first header of a batch of each of the next segments, at every sector. */
  function likeALog(sequence: number): Uint8Array {
    const bytes = new Uint8Array(20 * SECTOR * (BATCH_HEADER + 1))
    for (let at = 0; at < 20 * SECTOR; at++) {
      const segment = 2 + Math.floor(at / SECTOR)
      const header = { version: 1, segment, sequence, segmentFirst: 1, synced: sequence - 1, salt: 0, segmentBytes: 0 }
      const place = bytes.subarray(at * (BATCH_HEADER + 1)).subarray(0, BATCH_HEADER)
      writeBatchHeader({ bytes: place, view: viewOf(place) }, header, { length: 0, digest: 0 })
    }
    return bytes
  }

  test('bytes that a reused log file still has from its former use never count as entries or as damage, whatever they contain', async () => {
    const disk = virtualDisk()
    const segmentBytes = 2 ** 20
    const log = await open(disk, { segmentBytes, salt: 5 })
    const payload = likeALog(2 ** 40)
    for (let index = 1; index <= 12; index++) {
      log.stage(group(1), { type: 'entries', entries: [{ index, term: 1, kind: 'command', payload }] })
      if (index > 1) log.compact(group(1), { index: index - 1, term: 1 })
      commit(log)
    }
    append(log, 1, entry(13, 1))
    disk.kill()
    const again = await open(disk.reopen(), { segmentBytes, salt: 6 })
    expect(contents(again, 1, 12)).toEqual(['13@1'])
  })
})
