import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { UPLOAD_KEEP } from '../../../../../../src/native/engine/machine/queue/uploads.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { encodePiece } from '../../../../../../src/native/engine/machine/shard/snapshot.ts'
import { MemoryPieces, type Piece } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import { COMMAND, decodeCommandReply } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import {
  encodeContent,
  encodeLargeHead,
  encodePieceName,
  QUEUE_COMMAND,
  QUEUE_QUERY,
} from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { apply, bytes, command } from '../operations.ts'
import {
  acknowledging,
  type Content,
  configuring,
  outgoing,
  purging,
  QUEUE,
  redriving,
  rejecting,
  removing,
  sending,
  TestShard,
} from './operations.ts'

const PIECE = 10
const UPLOAD = 77

const uploading = (offset: number, content: Uint8Array, upload = UPLOAD) =>
  command(QUEUE_COMMAND.upload, (writer) => {
    encodePieceName(writer, QUEUE, upload, offset)
    writer.blob(content)
  })
const sendingLarge = (length: number, content: Content = {}, upload = UPLOAD) =>
  command(QUEUE_COMMAND.sendLarge, (writer) => {
    encodeLargeHead(writer, QUEUE, upload, length)
    encodeContent(writer, outgoing('', content))
  })

function content(length: number, salt = 0): Uint8Array {
  return Uint8Array.from({ length }, (_, at) => at * 7 + salt)
}

function upload(machine: TestShard, payload: Uint8Array, id = UPLOAD): void {
  for (let at = 0; at < payload.length; at += PIECE) machine.ok(uploading(at, payload.subarray(at, at + PIECE), id))
}

/** The payload as a consumer fetches it; undefined if a piece is missing. */
function fetched(shard: Shard, length: number, id = UPLOAD): Uint8Array | undefined {
  const payload = new Uint8Array(length)
  for (let at = 0; at < length; at += PIECE) {
    const answer = shard.query(
      bytes((writer) => {
        writer.u8(QUEUE_QUERY.piece)
        encodePieceName(writer, QUEUE, id, at)
      }),
    )
    if (decodeCommandReply(answer).status !== 'ok') return undefined
    payload.set(answer.subarray(9), at)
  }
  return payload
}

const piecesOf = (machine: TestShard): readonly Piece[] => [...machine.shard.pieces()]

describe('a large payload', () => {
  test('a large payload can be fetched once all its pieces have arrived, in any order', { tags: 'long' }, async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 60 }), fc.array(fc.nat(5), { maxLength: 12 }), (length, before) => {
        const machine = new TestShard()
        const payload = content(length)
        const places = Array.from({ length: Math.ceil(length / PIECE) }, (_, at) => at * PIECE)
        const order = [...before.map((at) => places[at % places.length] ?? 0), ...places.reverse()]
        for (const at of order) machine.ok(uploading(at, payload.subarray(at, at + PIECE)))
        const id = machine.ok(sendingLarge(length))
        expect(machine.hold()?.id).toBe(id)
        expect(fetched(machine.shard, length)).toEqual(payload)
      }),
    )
  })

  test('a large message is refused while a piece is missing or its length is wrong', () => {
    const machine = new TestShard()
    machine.ok(uploading(0, content(PIECE)))
    machine.ok(uploading(2 * PIECE, content(PIECE)))
    for (const length of [3 * PIECE, 2 * PIECE, PIECE + 1, 0]) {
      expect(machine.do(sendingLarge(length))).toMatchObject([{ status: 'conflict' }])
    }
    expect(machine.hold()).toBeUndefined()
    const parts = [{ kind: QUEUE_COMMAND.sendLarge, encode: bodyOf(sendingLarge(3 * PIECE)) }]
    const transaction = command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))
    expect(transaction[0]).toBe(COMMAND.transaction)
    expect(machine.do(transaction)).toMatchObject([{ status: 'conflict' }])
  })

  test('a large payload is deleted together with its message, whether the message is acknowledged, removed or expires', () => {
    const endings: readonly ((machine: TestShard, id: number) => void)[] = [
      (machine, id) => machine.ok(acknowledging(id)),
      (machine, id) => machine.ok(removing(id)),
      (machine) => machine.ok(purging('all')),
      (machine, id) => {
        machine.ok(rejecting(id))
        machine.ok(purging('dead'))
      },
      (machine, id) => {
        machine.ok(configuring({ deadKeepMs: 1000 }))
        machine.ok(rejecting(id))
        machine.pass(1001)
      },
    ]
    for (const end of endings) {
      const machine = new TestShard()
      const store = new MemoryPieces()
      machine.shard = new Shard(undefined, undefined, store)
      upload(machine, content(25))
      const id = machine.ok(sendingLarge(25))
      const pieces = piecesOf(machine)
      expect(pieces.map((piece) => store.get(piece)?.length)).toEqual([PIECE, PIECE, 5])
      end(machine, id)
      expect([piecesOf(machine), fetched(machine.shard, 25)]).toEqual([[], undefined])
      expect(pieces.map((piece) => store.get(piece))).toEqual([undefined, undefined, undefined])
    }
  })

  test('a large payload stays with a dead letter and can be fetched after a redrive', () => {
    const machine = new TestShard()
    upload(machine, content(25))
    const id = machine.ok(sendingLarge(25))
    machine.ok(rejecting(id))
    expect(fetched(machine.shard, 25)).toEqual(content(25))
    machine.ok(redriving())
    expect(machine.hold()?.id).toBe(id)
    machine.ok(acknowledging(id))
    expect(piecesOf(machine)).toEqual([])
  })

  test('the uploaded pieces of a large payload that no message refers to are deleted ten minutes after the last piece', () => {
    const machine = new TestShard()
    const keepMs = UPLOAD_KEEP / 1000
    machine.ok(uploading(0, content(PIECE)))
    machine.pass(keepMs - 1)
    machine.ok(uploading(PIECE, content(PIECE)))
    expect(machine.shard.dueAt).toBe((machine.ms + keepMs) * 1000)
    machine.pass(keepMs - 1)
    expect(piecesOf(machine)).toHaveLength(2)
    machine.pass(1)
    expect(piecesOf(machine)).toEqual([])
    expect(machine.shard.dueAt).toBe(Number.POSITIVE_INFINITY)
  })

  test('the uploaded pieces of a large payload are kept as long as their message exists', () => {
    const machine = new TestShard()
    upload(machine, content(25))
    machine.ok(sendingLarge(25))
    machine.pass((100 * UPLOAD_KEEP) / 1000)
    expect(fetched(machine.shard, 25)).toEqual(content(25))
  })

  test('the pieces of a large payload are deleted if its message is a duplicate, and kept if the queue is full, so that the sender can try again', () => {
    const machine = new TestShard()
    machine.ok(configuring({ limit: 1 }))
    upload(machine, content(25), 1)
    machine.ok(sendingLarge(25, { deduplication: 'd', windowMs: 60_000 }, 1))
    upload(machine, content(25), 2)
    expect(machine.do(sendingLarge(25, { deduplication: 'd', windowMs: 60_000 }, 2))).toMatchObject([
      { status: 'duplicate' },
    ])
    expect(new Set(piecesOf(machine).map(({ upload: id }) => id))).toEqual(new Set([1]))
    upload(machine, content(25), 3)
    expect(machine.do(sendingLarge(25, {}, 3))).toMatchObject([{ status: 'full' }])
    expect(fetched(machine.shard, 25, 3)).toEqual(content(25))
  })

  test('a large message can replace another one', () => {
    const machine = new TestShard()
    upload(machine, content(25), 1)
    machine.ok(sendingLarge(25, { deduplication: 'd', windowMs: 60_000 }, 1))
    upload(machine, content(35, 1), 2)
    machine.do(sendingLarge(35, { deduplication: 'd', windowMs: 60_000, mode: 'replace' }, 2))
    expect(piecesOf(machine)).toHaveLength(4)
    expect(fetched(machine.shard, 35, 2)).toEqual(content(35, 1))
    expect(machine.do(sendingLarge(35, { deduplication: 'd', mode: 'requeue' }, 2))).toMatchObject([
      { status: 'malformed' },
    ])
  })

  test('if a large message is replaced by one with the same payload, the payload is kept', () => {
    const machine = new TestShard(LEVEL_0_2)
    const replacing: Content = { deduplication: 'd', mode: 'replace' }
    upload(machine, content(25))
    const id = machine.ok(sendingLarge(25, replacing))
    expect(machine.do(sendingLarge(25, replacing))).toEqual([{ status: 'duplicate', revision: id }])
    expect(fetched(machine.shard, 25)).toEqual(content(25))
    expect(machine.hold()).toBeDefined()
  })

  test('until all nodes support command level 3, a new upload is refused if too many have no message yet', () => {
    const machine = new TestShard()
    for (let id = 1; id <= 1024; id++) machine.ok(uploading(0, content(1), id))
    expect(machine.do(uploading(0, content(1), 1025))).toMatchObject([{ status: 'full' }])
    expect(machine.do(uploading(1, content(1), 1))).toMatchObject([{ status: 'ok' }])
  })
})

describe('a snapshot', () => {
  function populated(): TestShard {
    const machine = new TestShard()
    machine.send('small', { key: 'k' })
    upload(machine, content(25), 1)
    machine.ok(sendingLarge(25, { key: 'k' }, 1))
    upload(machine, content(45), 2)
    machine.ok(rejecting(machine.ok(sendingLarge(45, {}, 2))))
    machine.ok(uploading(0, content(PIECE), 3))
    return machine
  }

  function restored(chunks: Iterable<Uint8Array>, pieces = new MemoryPieces()): TestShard {
    const machine = new TestShard()
    machine.shard = new Shard(undefined, undefined, pieces)
    machine.shard.restore(chunks)
    machine.ms = 1000
    return machine
  }

  function snapshotOf({ shard }: TestShard): Uint8Array[] {
    const frozen = shard.freeze()
    const chunks = [...frozen.chunks()]
    frozen.release()
    return chunks
  }

  test('a snapshot refers to large payloads, and restores them if their pieces follow it', () => {
    const machine = populated()
    const pieces = piecesOf(machine).map((piece) => encodePiece(piece, machine.shard.readPiece(piece)))
    const copy = restored([...snapshotOf(machine), ...pieces])
    expect([copy.shard.digest(), piecesOf(copy)]).toEqual([machine.shard.digest(), piecesOf(machine)])
    for (const [id, length] of [
      [1, 25],
      [2, 45],
      [3, PIECE],
    ] as const) {
      expect(fetched(copy.shard, length, id)).toEqual(content(length))
    }
    const ends = [acknowledging(piecesOf(machine).length), purging('all')]
    apply(machine.shard, 2_000_000, ...ends)
    apply(copy.shard, 2_000_000, ...ends)
    expect([copy.shard.digest(), piecesOf(copy)]).toEqual([machine.shard.digest(), piecesOf(machine)])
    copy.pass(UPLOAD_KEEP / 1000 + 2000)
    expect(piecesOf(copy)).toEqual([])
  })

  test('a snapshot of a shard may lack a piece of a payload if a later log entry deletes that piece', () => {
    const machine = populated()
    const snapshot = snapshotOf(machine)
    const known = piecesOf(machine)
    const later = [purging('dead'), sending('more')]
    apply(machine.shard, 2_000_000, ...later)
    const pieces = known.map((piece) => encodePiece(piece, machine.shard.readPiece(piece)))
    const copy = restored([...snapshot, ...pieces])
    expect(fetched(copy.shard, 45, 2)).toBeUndefined()
    apply(copy.shard, 2_000_000, ...later)
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const piece of copy.shard.pieces()) expect(copy.shard.readPiece(piece)).toBeDefined()
  })

  test('when a snapshot is restored, pieces of payloads that it does not mention are deleted from the disk', () => {
    const pieces = new MemoryPieces()
    pieces.put(99, 0, content(5))
    const crc = pieces.put(1, 0, content(PIECE))
    restored(snapshotOf(populated()), pieces)
    expect(pieces.get({ upload: 99, offset: 0, length: 5, crc: 0 })).toBeUndefined()
    expect(pieces.get({ upload: 1, offset: 0, length: PIECE, crc })).toBeDefined()
  })

  test('a snapshot is refused if a piece of a large payload that follows it is damaged', () => {
    const machine = populated()
    const [piece] = piecesOf(machine)
    if (piece === undefined) throw new Error('there is a piece')
    const frame = encodePiece(piece, machine.shard.readPiece(piece))
    frame[frame.length - 1] = (frame.at(-1) ?? 0) ^ 1
    expect(() => restored([...snapshotOf(machine), frame])).toThrow('a piece of a payload does not match its checksum')
  })
})

/** Without the head: `[kind u8, session u53, sequence u53, acknowledged u53]`. */
function bodyOf(whole: Uint8Array): (writer: { raw(bytes: Uint8Array): void }) => void {
  return (writer) => writer.raw(whole.subarray(25))
}

describe('uploads that no message refers to', () => {
  const discarding = (upload: number) =>
    command(QUEUE_COMMAND.discard, (writer) => {
      writer.text(QUEUE)
      writer.u53(upload)
    })

  test('once all nodes support command level 3, uploads of large payloads that have paused for 5 s are dropped if others need their room', () => {
    const machine = new TestShard(LEVEL_0_2)
    for (let id = 1; id <= 1024; id++) machine.ok(uploading(0, content(PIECE), id))
    machine.pass(4000)
    expect(machine.do(uploading(0, content(PIECE), 2000))[0]?.status).toBe('full')
    machine.ok(uploading(PIECE, content(PIECE), 1))
    machine.pass(1000)
    machine.ok(uploading(0, content(PIECE), 2000))
    expect(machine.do(sendingLarge(2 * PIECE, {}, 1), sendingLarge(PIECE, {}, 2))).toMatchObject([
      { status: 'ok' },
      { status: 'conflict' },
    ])
  })

  test('the command `discard` deletes an uploaded payload only if no message refers to it', () => {
    const machine = new TestShard(LEVEL_0_2)
    for (const id of [1, 2]) machine.ok(uploading(0, content(PIECE), id))
    machine.ok(sendingLarge(PIECE, {}, 1))
    machine.do(discarding(1), discarding(2), discarding(3))
    expect(piecesOf(machine).map(({ upload: id }) => id)).toEqual([1])
  })
})
