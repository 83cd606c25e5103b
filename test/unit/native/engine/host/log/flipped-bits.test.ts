import { expect, test } from 'vitest'
import { readWhole } from '../../../../../../src/native/engine/host/atomic-file.ts'
import { logCorrections } from '../../../../../../src/native/engine/host/log/flipped-bits.ts'
import { BATCH_HEADER, RECORD_HEAD, SECTOR } from '../../../../../../src/native/engine/host/log/format.ts'
import { toPromise } from '../../../../../../src/native/engine/host/port.ts'
import { append, entry, open, virtualDisk } from './scene.ts'

const PAYLOAD = Buffer.from('a payload')

/** A log with one entry, and the offsets of the bytes of its batch. */
async function written() {
  const disk = virtualDisk()
  const log = await open(disk)
  append(log, 1, { ...entry(1, 1), payload: PAYLOAD })
  await toPromise((done) => log.commit(done))
  const file = disk.list().find((name) => Buffer.from(readWhole(disk, name)).includes(PAYLOAD)) ?? ''
  const bytes = Buffer.from(readWhole(disk, file))
  const end = bytes.indexOf(PAYLOAD) + PAYLOAD.length
  const offsets = Array.from({ length: end % SECTOR }, (_, at) => end - 1 - at)
  expect(offsets.length).toBeGreaterThan(BATCH_HEADER + RECORD_HEAD)
  return { disk, file, bytes, offsets }
}

test('the checksums of the log locate a flipped bit in each byte of a batch', async () => {
  const { disk, file, bytes, offsets } = await written()
  expect(logCorrections(disk)).toEqual([])
  for (const offset of offsets) {
    disk.flip(file, offset, offset % 8)
    expect(logCorrections(disk)).toMatchObject([{ file, offset, bytes: Uint8Array.of(bytes[offset] ?? 0) }])
    disk.flip(file, offset, offset % 8)
  }
})

test('two flipped bits in one part of the log are not taken for one', async () => {
  const { disk, file, offsets } = await written()
  for (const offset of offsets) {
    for (const bit of [0, 5]) disk.flip(file, offset, bit)
    expect(logCorrections(disk)).toEqual([])
    for (const bit of [0, 5]) disk.flip(file, offset, bit)
  }
})
