import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import { crc32 } from '../../../../../../src/base/binary/crc.ts'
import { Batch } from '../../../../../../src/native/engine/host/log/batch.ts'
import { encodeVote, nextChain, RECORD } from '../../../../../../src/native/engine/host/log/format.ts'
import { encodeCheckpoint } from '../../../../../../src/native/engine/host/log/replay.ts'
import type { LogDevice, Loss } from '../../../../../../src/native/engine/host/log-device.ts'
import type { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'
import { append, bytes, commit, contents, entry, group, node, open, virtualDisk } from './scene.ts'

const GROUPS = [1, 2, 3]

interface Held {
  readonly term: number
  readonly vote: string | undefined
  readonly texts: readonly string[]
}

/** Returns the Raft term, the vote and the entries that a log has of each group. */
function stateOf(log: LogDevice): Map<number, Held> {
  return new Map(
    GROUPS.map((id) => {
      const { term = 0, vote, start } = log.recovered.get(group(id)) ?? {}
      return [id, { term, vote, texts: contents(log, id, start?.index) }]
    }),
  )
}

/** Three groups with entries in several segments. Group 3 writes only at the beginning, and votes again later. */
async function written(isClosed: boolean): Promise<VirtualDisk> {
  const disk = virtualDisk()
  const log = await open(disk, { segmentBytes: 4096 })
  for (const id of GROUPS) log.stage(group(id), { type: 'hard-state', term: 1, vote: node('n1') })
  for (let index = 1; index <= 12; index++) {
    for (const id of GROUPS)
      if (id < 3 || index < 3) log.stage(group(id), { type: 'entries', entries: [entry(index, 1)] })
    if (index === 6) log.stage(group(3), { type: 'hard-state', term: 2, vote: node('n2') })
    if (index === 8) log.stage(group(2), { type: 'hard-state', term: 2, vote: node('n3') })
    if (index === 8) log.stage(group(2), { type: 'entries', entries: [entry(7, 2, 'replaced'), entry(8, 2)] })
    commit(log)
  }
  if (isClosed) log.close()
  disk.kill()
  return disk.reopen()
}

interface Opened {
  readonly log: LogDevice
  readonly loss: Loss | undefined
}

async function openDamaged(disk: VirtualDisk): Promise<Opened> {
  let loss: Loss | undefined
  const accept = async (found: Loss): Promise<void> => {
    loss = found
  }
  const log = await open(disk, { segmentBytes: 4096, accept })
  return { log, loss }
}

/** The offsets of all sectors of the file that have content. */
function sectors(disk: VirtualDisk, name: string): number[] {
  const file = disk.open(name)
  const isWritten = (at: number): boolean => file.read(at, 512).some((byte) => byte !== 0)
  return Array.from({ length: file.size / 512 }, (_, at) => at * 512).filter(isWritten)
}

/** Names the groups that neither have what they had, nor are said to have lost it. */
function dishonest({ log, loss }: Opened, before: ReturnType<typeof stateOf>): number[] {
  const after = stateOf(log)
  const isHonest = (id: number, was: Held): boolean => {
    const is = after.get(id) ?? { term: 0, vote: undefined, texts: [] }
    const lost = loss?.groups?.find((damaged) => damaged.id === id)
    if (is.term < (log.recovered.get(group(id))?.log.at(-1)?.term ?? 0)) return false
    if (loss !== undefined && loss.groups === undefined) {
      return is.texts.slice(0, 6).every((text) => was.texts.slice(0, 6).includes(text))
    }
    if (lost === undefined) return isDeepStrictEqual(is, was)
    const isVoteKept = is.term === was.term && is.vote === was.vote
    return isVoteKept && lost.confirmed.index === was.texts.length && lost.from === is.texts.length + 1
  }
  return [...before].filter(([id, was]) => !isHonest(id, was)).map(([id]) => id)
}

describe('a log with damage in the middle', () => {
  test.each([
    ['that was closed', true],
    ['of a killed process', false],
  ])(
    'after damage to any byte, a log %s still has all entries, or the error names the groups that have lost some',
    { tags: 'long' },
    async (_, isClosed) => {
      const disk = await written(isClosed)
      const before = stateOf(await open(disk.clone(), { segmentBytes: 4096 }))
      const names = disk.list().filter((name) => name.startsWith('log-') && sectors(disk, name).length > 0)
      let [precise, unknown] = [0, 0]
      for (const name of names) {
        // Nothing confirms the last batch of a killed process, so damage there looks like a torn write.
        for (const sector of sectors(disk, name).slice(0, isClosed || name !== names.at(-1) ? undefined : -1)) {
          for (const at of [0, 20, 70, 90, 106, 150, 200, 330]) {
            const copy = disk.clone()
            copy.flip(name, sector + at, at % 8)
            const opened = await openDamaged(copy)
            expect({ name, offset: sector + at, groups: dishonest(opened, before) }).toMatchObject({ groups: [] })
            if (opened.loss?.groups?.length === 1) precise++
            if (opened.loss !== undefined && opened.loss.groups === undefined) unknown++
          }
        }
      }
      expect(precise).toBeGreaterThan(10)
      expect(unknown === 0).toBe(isClosed)
    },
  )

  test('a damaged payload in the log costs only its own group an entry, and the error names the file and the offset', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    append(log, 2, entry(1, 1))
    log.stage(group(1), { type: 'entries', entries: [entry(1, 1), entry(2, 1, 'the damaged entry'), entry(3, 1)] })
    append(log, 2, entry(2, 1))
    append(log, 2, entry(3, 1))
    disk.kill()
    const cut = disk.reopen()
    const file = cut.list().find((name) => name.startsWith('log-')) ?? ''
    const bytes = Buffer.from(cut.open(file).read(0, Number.MAX_SAFE_INTEGER))
    const payload = bytes.indexOf('the damaged entry')
    cut.flip(file, payload)
    const { log: saved, loss } = await openDamaged(cut)
    expect(loss?.groups).toEqual([{ id: 1, from: 2, confirmed: { index: 3, term: 1 }, file, offset: payload - 40 }])
    expect([contents(saved, 1), contents(saved, 2)]).toEqual([['1@1'], ['1@1', '2@1', '3@1']])
    append(saved, 1, entry(2, 1), entry(3, 2))
    cut.kill()
    const again = await openDamaged(cut.reopen())
    expect(again.loss?.groups).toEqual([])
    expect(contents(again.log, 1)).toEqual(['1@1', '2@1', '3@2'])
  })

  test('damage to log entries that a snapshot has replaced causes no loss', async () => {
    const disk = virtualDisk()
    const log = await open(disk, { segmentBytes: 4096 })
    append(log, 2, entry(1, 1))
    for (let index = 1; index <= 20; index++) append(log, 1, entry(index, 1))
    log.compact(group(1), { index: 15, term: 1 })
    commit(log)
    disk.kill()
    const cut = disk.reopen()
    const [first = ''] = cut.list().filter((name) => name.startsWith('log-'))
    cut.open(first).write(2048, new Uint8Array(512).fill(7))
    const { log: saved, loss } = await openDamaged(cut)
    expect(loss?.groups).toEqual([])
    expect(contents(saved, 1, 15)).toEqual(['16@1', '17@1', '18@1', '19@1', '20@1'])
  })
  test('writes that had not reached the disk when a log was closed are not reported as lost at the next start', async () => {
    const disk = virtualDisk()
    const log = await open(disk)
    log.stage(group(1), { type: 'hard-state', term: 1, vote: node('n1') })
    log.stage(group(1), { type: 'entries', entries: [entry(1, 1, 'the compacted entry'), entry(2, 1)] })
    commit(log)
    append(log, 1, entry(3, 1))
    log.compact(group(1), { index: 1, term: 1 })
    commit(log)
    log.stage(group(1), { type: 'hard-state', term: 2, vote: node('n2') })
    log.stage(group(1), { type: 'entries', entries: [entry(4, 2)] })
    log.close()
    disk.kill()
    const closed = disk.reopen()
    const file = closed.list().find((name) => name.startsWith('log-')) ?? ''
    const bytes = Buffer.from(closed.open(file).read(0, Number.MAX_SAFE_INTEGER))
    closed.flip(file, bytes.indexOf('the compacted entry'))
    const { log: saved, loss } = await openDamaged(closed)
    expect(loss?.groups).toEqual([])
    expect(saved.recovered.get(group(1))).toMatchObject({ term: 1, vote: 'n1' })
    expect(contents(saved, 1, 1)).toEqual(['2@1', '3@1'])
  })
  test('if the first bytes of a log file are damaged, its entries are still there after several starts', async () => {
    const disk = virtualDisk()
    const log = await open(disk, { salt: 5 })
    for (let index = 1; index <= 3; index++) append(log, 1, entry(index, 1))
    log.close()
    disk.kill()
    let next = disk.reopen()
    next.flip('log-00000001', 20)
    for (const salt of [6, 7, 8]) {
      const accept = async (loss: Loss): Promise<void> => expect(loss.groups).toEqual([])
      const saved = await open(next, { salt, salts: [5, 6, 7].filter((earlier) => earlier < salt), accept })
      expect(contents(saved, 1)).toEqual(['1@1', '2@1', '3@1'])
      next.kill()
      next = next.reopen()
    }
  })
  test('damage in a log of version 0.1.0 is reported once, and not at each later start', async () => {
    const disk = virtualDisk()
    const write = (sequence: number, kind: number, payload: Uint8Array): void => {
      const segment = sequence < 3 ? 1 : 2
      const at = sequence % 2 === 1 ? 0 : 512
      const file = at === 0 ? disk.open(`log-0000000${segment}`, 16 * 1024) : disk.open(`log-0000000${segment}`)
      const payloadCrc = crc32(payload)
      const isEntry = kind === RECORD.command
      const position = isEntry ? { index: 1, term: 1 } : { index: 0, term: 0 }
      const chain = isEntry ? nextChain(0, { kind, ...position, payloadCrc }) : 0
      const batch = new Batch()
      batch.record({ kind, group: 1, ...position, chain, payloadCrc, length: payload.length }, payload)
      const segmentFirst = segment === 1 ? 1 : 3
      const header = { version: 1, segment, sequence, segmentFirst, synced: sequence - 1, salt: 0, segmentBytes: 0 }
      file.write(
        at,
        batch.seal(header, () => {}),
      )
    }
    // The checkpoints of version 0.1.0 had no hash of the last entry.
    const checkpoint = (last: number): Uint8Array =>
      encodeCheckpoint({ term: 1, vote: undefined, last: { index: last, term: 1 }, lastChain: 0 }).subarray(0, -12)
    write(1, RECORD.command, bytes('the entry'))
    write(2, RECORD.hardState, encodeVote(node('n1')))
    write(3, RECORD.checkpoint, checkpoint(1))
    write(4, RECORD.hardState, encodeVote(node('n1')))
    disk.flip('log-00000001', 520)
    disk.kill()
    const first = await openDamaged(disk.reopen())
    expect(first.loss?.groups).toMatchObject([{ id: 1 }])
    expect(contents(first.log, 1)).toEqual(['the entry'])
    first.log.close()
    const again = await openDamaged(disk.reopen())
    expect(again.loss?.groups).toEqual([])
    expect(contents(again.log, 1)).toEqual(['the entry'])
  })
})
