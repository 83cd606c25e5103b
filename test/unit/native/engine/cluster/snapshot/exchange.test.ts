import { assert, describe, expect, test } from 'vitest'
import { TroupeError } from '../../../../../../src/base/error.ts'
import type { GroupId, NodeId } from '../../../../../../src/base/identity.ts'
import { SnapshotExchange, withPieces } from '../../../../../../src/native/engine/cluster/snapshot/exchange.ts'
import type { SnapshotStore, StoredSnapshot } from '../../../../../../src/native/engine/host/log-device.ts'
import { MemorySnapshots } from '../../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { MemoryPieces, type Piece } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import type { RaftRequest } from '../../../../../../src/native/engine/protocol/raft/message.ts'
import { encodePieceName, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { apply, command } from '../../machine/operations.ts'
import { QUEUE } from '../../machine/queue/operations.ts'

const GROUP = 1 as GroupId
const [LEADER, OTHER, LATE] = ['leader', 'other', 'late'] as NodeId[] as [NodeId, NodeId, NodeId]
const POSITION = { index: 100, term: 2 }

function upload(shard: Shard, number: number, bytes: number): void {
  const uploading = command(QUEUE_COMMAND.upload, (writer) => {
    encodePieceName(writer, QUEUE, number, 0)
    writer.blob(new Uint8Array(bytes).fill(number))
  })
  apply(shard, 1_000_000, uploading)
}

function shardWith(...uploads: number[]): Shard {
  const shard = new Shard()
  for (const number of uploads) upload(shard, number, 100_000)
  return shard
}

function storeWith(shard: Shard): SnapshotStore {
  const store = new MemorySnapshots()
  const frozen = shard.freeze()
  const writer = store.begin(GROUP, { position: POSITION, chain: 7, configuration: new Uint8Array(12) })
  for (const chunk of frozen.chunks()) writer.write(chunk)
  writer.finish(() => {})
  frozen.release()
  return store
}

/** A peer that is behind (`LATE`), and nodes that send it snapshots. The test delivers the frames by hand. */
class Transfer {
  readonly late = new MemorySnapshots()
  damaged = 0
  readonly installed: RaftRequest[] = []
  readonly #frames: { readonly from: NodeId; readonly to: NodeId; readonly frame: Uint8Array }[] = []
  readonly #exchanges = new Map<NodeId, SnapshotExchange>()

  constructor(shards: ReadonlyMap<NodeId, Shard>) {
    for (const [node, shard] of shards) this.join(node, storeWith(shard), shard)
    this.join(LATE, this.late)
  }

  /** A node that may not lead any more, as the late peer knows. */
  deposed: NodeId | undefined
  /** Repairs a piece that a sender cannot read. */
  repair = (_: Piece, done: () => void): void => done()
  /** How many frames the network holds before it refuses more. */
  mostUnderWay = Number.POSITIVE_INFINITY

  get underWay(): number {
    return this.#frames.length
  }

  get underWayBytes(): number {
    return this.#frames.reduce((total, { frame }) => total + frame.length, 0)
  }

  /** Changes the frames that are under way, like a faulty sender. */
  falsify(lie: (frame: Uint8Array) => void): void {
    for (const { frame } of this.#frames) lie(frame)
  }

  send(from: NodeId, term = 2): void {
    this.#exchanges.get(from)?.send(GROUP, LATE, term)
  }

  carry(most = Number.POSITIVE_INFINITY): void {
    for (let count = 0; count < most; count++) {
      const next = this.#frames.shift()
      if (next === undefined) return
      this.#exchanges.get(next.to)?.frame(next.from, next.frame)
    }
  }

  review(node: NodeId, now: number): void {
    this.#exchanges.get(node)?.review(now)
  }

  disconnect(node: NodeId): void {
    this.#frames.length = 0
    this.#exchanges.get(node)?.peerLost(LATE)
    this.#exchanges.get(LATE)?.peerLost(node)
  }

  /** The state that the late peer has received, loaded into a new machine. */
  restored(): Shard {
    const snapshot = this.late.newest(GROUP)
    if (snapshot === undefined) throw new Error('no snapshot has arrived')
    const shard = new Shard()
    shard.restore([snapshot.read(0, snapshot.bytes)])
    return shard
  }

  join(node: NodeId, store: SnapshotStore, machine?: Shard): void {
    const sendFrame = (to: NodeId, frame: Uint8Array) =>
      this.#frames.length < this.mostUnderWay && this.#frames.push({ from: node, to, frame }) > 0
    const submit = (_: GroupId, request: RaftRequest) => this.installed.push(request)
    const guard = (task: () => void): void => task()
    const mayLead = (_: GroupId, leader: NodeId): boolean => leader !== this.deposed
    const damaged = (): void => {
      this.damaged++
    }
    const sendCopy = (to: NodeId, _: GroupId, frame: Uint8Array): boolean => sendFrame(to, frame.slice())
    const link = { sendFrame, sendCopy, copiesTo: () => undefined }
    const ports = { ...link, store, machine: () => machine, mayLead, submit, damaged, guard }
    this.#exchanges.set(
      node,
      new SnapshotExchange({ ...ports, paceOf: () => undefined, repair: (_, piece, done) => this.repair(piece, done) }),
    )
  }
}

describe('a transfer of a snapshot', () => {
  const MEBIBYTE = 2 ** 20

  /** Counts rounds: each delivers all frames that are under way, and the next one the replies to them. */
  function roundsOf(transfer: Transfer): number {
    let rounds = 0
    for (; transfer.underWay > 0; rounds++) transfer.carry(transfer.underWay)
    return rounds
  }

  test('a replica refuses a snapshot from a node that cannot be the leader', () => {
    const transfer = new Transfer(new Map([[LEADER, shardWith(1)]]))
    transfer.deposed = LEADER
    transfer.send(LEADER)
    transfer.carry()
    expect(transfer.late.newest(GROUP)).toBeUndefined()
  })

  test.each([
    ['the first chunk', 0, 2000],
    ['a later chunk', 2, 60_000],
  ])('if a peer ignores %s, the sender reports that the snapshot was not delivered', (_, frames, timeoutMs) => {
    const transfer = new Transfer(new Map([[LEADER, shardWith(1, 2, 3, 4)]]))
    transfer.send(LEADER)
    transfer.carry(frames)
    transfer.deposed = LEADER
    transfer.carry()
    for (const now of [0, timeoutMs - 1]) transfer.review(LEADER, now)
    expect(transfer.installed).toEqual([])
    transfer.review(LEADER, timeoutMs)
    expect(transfer.installed).toEqual([{ type: 'snapshot-sent', to: LATE, delivered: false }])
  })

  test('if a received snapshot is damaged, the replica keeps its old state, and the snapshot can be sent again', () => {
    const transfer = new Transfer(new Map([[LEADER, shardWith(1, 2, 3)]]))
    transfer.send(LEADER)
    transfer.falsify((frame) => {
      frame[frame.length - 40] = (frame[frame.length - 40] ?? 0) ^ 1
    })
    expect(() => transfer.carry()).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
    expect([transfer.late.newest(GROUP), transfer.installed]).toEqual([undefined, []])
    transfer.send(LEADER)
    transfer.carry()
    expect(transfer.restored().digest()).toBe(shardWith(1, 2, 3).digest())
  })

  test('if the disk of the sender has damaged a snapshot, the sender reports the damage, and that the snapshot was not delivered', () => {
    const shard = shardWith(1, 2, 3)
    const whole = storeWith(shard).newest(GROUP)
    if (whole === undefined) throw new Error('there is a snapshot')
    const read = (): Uint8Array => {
      throw new TroupeError('DATA_DAMAGED', 'a block is damaged')
    }
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    transfer.join(LEADER, { ...storeWith(shard), newest: () => ({ ...whole, read }) }, shard)
    transfer.send(LEADER)
    transfer.carry()
    expect([transfer.damaged, transfer.installed]).toEqual([1, [{ type: 'snapshot-sent', to: LATE, delivered: false }]])
  })

  test('sending a snapshot takes one round trip for each window of several chunks, not for each chunk', {
    tags: 'long',
  }, () => {
    const shard = shardWith(...Array.from({ length: 160 }, (_, at) => at + 1))
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    transfer.send(LEADER)
    // 16 MB: one chunk and its reply, then eight chunks at a time. Chunk by chunk it would take 62 round trips.
    expect(roundsOf(transfer)).toBeLessThan(2 * 11)
    expect(transfer.restored().digest()).toBe(shard.digest())
  })

  test('a node sends at most a fixed number of bytes of a snapshot that the receiver has not confirmed yet', () => {
    const shard = shardWith(...Array.from({ length: 200 }, (_, at) => at + 1))
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    transfer.send(LEADER)
    while (transfer.underWay > 0) {
      transfer.carry(1)
      expect(transfer.underWayBytes).toBeLessThan(8 * MEBIBYTE + 256 * 1024)
    }
    expect(transfer.restored().digest()).toBe(shard.digest())
  })

  test('the sender of a snapshot pauses when the connection is full, and continues when the sent chunks have arrived', {
    tags: 'long',
  }, () => {
    const shard = shardWith(...Array.from({ length: 40 }, (_, at) => at + 1))
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    transfer.mostUnderWay = 3
    transfer.send(LEADER)
    transfer.carry()
    expect(transfer.restored().digest()).toBe(shard.digest())
    // If the network takes nothing at all, the transfer fails.
    const other = new Transfer(new Map([[LEADER, shard]]))
    other.mostUnderWay = 0
    other.send(LEADER)
    expect(other.installed).toEqual([{ type: 'snapshot-sent', to: LATE, delivered: false }])
  })
})

describe('an interrupted transfer of a snapshot', () => {
  test('an interrupted transfer of a snapshot continues where it stopped', () => {
    const shard = shardWith(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    transfer.send(LEADER)
    transfer.carry(12)
    transfer.disconnect(LEADER)
    transfer.send(LEADER)
    // The first chunk and its reply, then the five missing chunks with their replies. A new transfer would take 22
    // frames.
    transfer.carry(12)
    expect(transfer.installed.map(({ type }) => type)).toContain('install-snapshot')
    expect(transfer.restored().digest()).toBe(shard.digest())
  })

  test('if large payloads change while the transfer of a snapshot is interrupted, the transfer starts again', () => {
    const [before, after] = [shardWith(1, 2, 3, 4, 5), shardWith(2, 4, 5, 6, 7)]
    const transfer = new Transfer(new Map([[LEADER, before]]))
    transfer.send(LEADER)
    transfer.carry(1)
    transfer.disconnect(LEADER)
    transfer.join(LEADER, storeWith(after), after)
    transfer.send(LEADER)
    transfer.carry()
    expect(transfer.restored().digest()).toBe(after.digest())
  })

  test('the transfer of a snapshot starts again if another node sends its own snapshot', () => {
    const [one, two] = [shardWith(1, 2, 3, 4, 5), shardWith(2, 4, 5, 6, 7)]
    const transfer = new Transfer(
      new Map([
        [LEADER, one],
        [OTHER, two],
      ]),
    )
    transfer.send(LEADER)
    transfer.carry(3)
    // The old leader does not know yet that it has lost its leadership.
    transfer.send(OTHER, 3)
    transfer.carry()
    expect(transfer.restored().digest()).toBe(two.digest())
  })
})

describe('a snapshot whose sender cannot read a piece', () => {
  /** Sends three payloads, and carries frames until the sender waits for the repair of the second one. */
  function interrupted() {
    const pieces = new MemoryPieces()
    const shard = new Shard(undefined, undefined, pieces)
    for (const number of [1, 2, 3]) upload(shard, number, 100_000)
    pieces.delete(2)
    const transfer = new Transfer(new Map([[LEADER, shard]]))
    const repairs: { readonly piece: Piece; readonly done: () => void }[] = []
    transfer.repair = (piece, done) => void repairs.push({ piece, done })
    transfer.send(LEADER)
    transfer.carry()
    const [repair] = repairs
    assert(repair !== undefined)
    const received = (): boolean[] => {
      const restored = transfer.restored()
      return Array.from(restored.pieces(), (piece) => restored.readPiece(piece) !== undefined)
    }
    return { shard, transfer, repair, repairs, received }
  }

  test.each([true, false])('waits for one repair, and has the piece if that succeeds: %s', (succeeds) => {
    const { shard, transfer, repair, repairs, received } = interrupted()
    expect(transfer.installed).toEqual([])
    if (succeeds) shard.repairPiece(repair.piece, new Uint8Array(100_000).fill(2))
    repair.done()
    transfer.carry()
    expect(received()).toEqual([true, succeeds, true])
    expect(repairs).toHaveLength(1)
  })

  test('does not continue after a repair if the peer was lost meanwhile', () => {
    const { transfer, repair } = interrupted()
    transfer.disconnect(LEADER)
    repair.done()
    expect(transfer.underWay).toBe(0)
  })
})

const CONTENT = Uint8Array.from({ length: 1000 }, (_, at) => at * 3)

function shardWithPieces(): Shard {
  const shard = new Shard()
  for (let at = 0; at < 5; at++) {
    const uploading = command(QUEUE_COMMAND.upload, (writer) => {
      encodePieceName(writer, QUEUE, 1 + (at % 2), at * 200)
      writer.blob(CONTENT.subarray(at * 200, at * 200 + 1 + at * 40))
    })
    apply(shard, 1_000_000, uploading)
  }
  return shard
}

function stored(shard: Shard): StoredSnapshot {
  const frozen = shard.freeze()
  const body = Buffer.concat([...frozen.chunks()])
  frozen.release()
  const header = { position: { index: 1, term: 1 }, chain: 0, configuration: new Uint8Array(0) }
  return { header, bytes: body.length, read: (at, length) => body.subarray(at, at + length), close: () => undefined }
}

test('a snapshot with large payloads is restored with the same state and payloads, in whatever sizes its bytes are read', () => {
  const shard = shardWithPieces()
  const snapshot = withPieces(stored(shard), shard)
  const wholes: Buffer[] = []
  for (const step of [1, 7, 100, 1_000_000]) {
    const parts: Uint8Array[] = []
    for (let at = 0; at < snapshot.bytes;) {
      const part = snapshot.read(at, step)
      parts.push(part.slice())
      expect(part.length).toBeGreaterThan(0)
      at += part.length
    }
    wholes.push(Buffer.concat(parts))
  }
  const [first] = wholes
  for (const whole of wholes) expect(whole.equals(first ?? Buffer.alloc(0))).toBe(true)
  expect(first?.length).toBe(snapshot.bytes)
  const copy = new Shard()
  copy.restore(first === undefined ? [] : [new Uint8Array(first)])
  expect(copy.digest()).toBe(shard.digest())
  for (const piece of copy.pieces()) expect(copy.readPiece(piece)).toEqual(shard.readPiece(piece))
})
