import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { FrozenState, Machine } from '../../../../../../src/native/engine/machine/machine.ts'
import { IMAGE_LAYOUT } from '../../../../../../src/native/engine/machine/shard/image.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { ShardSet } from '../../../../../../src/native/engine/machine/shard/shard-set.ts'
import {
  checkSnapshot,
  encodeBlock,
  SNAPSHOT_FRAME,
} from '../../../../../../src/native/engine/machine/shard/snapshot.ts'
import { MemoryPieces } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import type { BlockId } from '../../../../../../src/native/engine/records/cold-store.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import {
  COMMAND,
  decodeMaps,
  encodeDelete,
  encodeMaps,
  encodeSet,
} from '../../../../../../src/native/format/command/command.ts'
import { attachPart } from '../../../../../../src/native/format/command/lease.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { encodeRestore, type RestoreStep } from '../../../../../../src/native/format/command/restore.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { MemoryCold } from '../../records/cold.ts'
import { granting, part, revoking, together } from '../lease/operations.ts'
import { batchOf, bytes, clearing, command, get } from '../operations.ts'

const ALL = Number.POSITIVE_INFINITY
const MAPS = ['', 'a', 'm', 'ü']

const writing = (map: string, key: string, length: number, byte = 1): Uint8Array =>
  command(COMMAND.set, (writer) =>
    encodeSet(writer, { map, key, value: new Uint8Array(length).fill(byte), ifRevision: undefined }),
  )
const removing = (map: string, key: string): Uint8Array =>
  command(COMMAND.delete, (writer) => encodeDelete(writer, { map, key, ifRevision: undefined }))
const isOfMap = (frame: Uint8Array): boolean => frame[4] === SNAPSHOT_FRAME.image

function newShard(cold: MemoryCold | undefined, secret = 1): Shard {
  return new Shard(SHARD_LIMITS, new KeyHash({ low: -secret, high: 2 ** 32 - 7 * secret }), undefined, cold)
}

function newSet(shards: readonly number[], cold?: MemoryCold, secret = 1): ShardSet {
  return new ShardSet(shards, new MemoryPieces(), () => newShard(cold, secret))
}

/** Returns the replies. */
function run(machine: Machine | undefined, commands: readonly Uint8Array[], time = 1): string {
  const replies: number[] = []
  machine?.apply(batchOf(time, commands, LEVEL), (_, reply) => replies.push(...reply))
  return replies.join()
}

/** Copies the frames of an image, and releases the state. Lists the blocks, but holds none. */
function framesOf(frozen: FrozenState, blocks: BlockId[] = []): Uint8Array[] {
  const frames = Array.from(
    frozen.image((block) => void blocks.push(block)),
    (frame) => frame.slice(),
  )
  frozen.release()
  return frames
}

/** Like `framesOf`, with the blocks as frames, as a peer gets them. */
function wholeFramesOf(frozen: FrozenState, cold: MemoryCold): Uint8Array[] {
  const frames: Uint8Array[] = []
  const keep = (block: BlockId): void => void frames.push(encodeBlock(cold.blocks.get(block) ?? new Uint8Array(0)))
  for (const frame of frozen.image(keep)) frames.push(frame.slice())
  frozen.release()
  return frames
}

/** A shard whose map `m` is on the disk. */
function coldShard(cold: MemoryCold): Shard {
  const shard = newShard(cold)
  run(
    shard,
    Array.from({ length: 600 }, (_, at) => writing('m', `k${at}`, 200)),
  )
  shard.evict(ALL)
  return shard
}

function randomCommand(random: SeededRandom): Uint8Array {
  const [map, key, lease] = [MAPS[random.below(MAPS.length)] ?? '', `k${random.below(300)}`, 1 + random.below(4)]
  const write = writing(map, key, random.below(100) === 0 ? 20_000 : 100 * random.below(4), random.below(256))
  const choice = random.below(1000)
  if (choice < 2) return clearing(map)
  if (choice < 10) return revoking(lease)
  if (choice < 40) return granting(lease)
  if (choice < 150) return together([part(write), attachPart(map, key, lease)])
  return choice < 350 ? removing(map, key) : write
}

/** A group that starts from its images again and again, and a twin that has neither images nor a cold store. */
class Twins {
  readonly cold = new MemoryCold()
  group: ShardSet
  readonly twin: ShardSet
  readonly #shards: readonly number[]
  readonly #random: SeededRandom
  #time = 2 ** 50

  constructor(shards: readonly number[], seed: number) {
    this.#shards = shards
    this.#random = new SeededRandom(seed)
    this.group = newSet(shards, this.cold)
    this.twin = newSet(shards)
  }

  /** Executes an entry on each shard. Returns a function that does the same for another group, with equal replies. */
  change(length: number): (other: ShardSet) => void {
    const time = ++this.#time
    const entries = this.#shards.map((shard) => {
      const commands = Array.from({ length }, () => randomCommand(this.#random))
      return { shard, commands, replies: run(this.twin.shards.get(shard), commands, time) }
    })
    const repeat = ({ shards }: ShardSet): void => {
      for (const { shard, commands, replies } of entries) expect(run(shards.get(shard), commands, time)).toBe(replies)
    }
    repeat(this.group)
    if (this.#random.below(10) === 0) this.#evict()
    return repeat
  }

  restart(): void {
    this.group.evict(ALL)
    const digest = this.twin.digest()
    const frozen = this.group.freeze()
    const blocks: BlockId[] = []
    const frames: Uint8Array[] = []
    const log = [this.change(50)]
    const keep = (block: BlockId): void => {
      this.cold.hold(block)
      blocks.push(block)
    }
    for (const frame of frozen.image(keep)) {
      frames.push(frame.slice())
      log.push(this.change(3))
    }
    frozen.release()
    this.group.discard()
    expectOnly(this.cold, blocks)
    this.group = newSet(this.#shards, this.cold, 2 + this.#random.below(1000))
    this.#load(Buffer.concat(frames), blocks)
    for (const block of blocks) this.cold.delete(block)
    if (this.group.digest() !== digest) throw new Error('the image has another state than the snapshot')
    for (const repeat of log) repeat(this.group)
  }

  /** Like a node, this reads all chunks into one buffer. */
  #load(image: Uint8Array, blocks: readonly BlockId[]): void {
    const restoration = this.group.beginRestore(this.cold.adopter(blocks))
    const buffer = new Uint8Array(20_000)
    for (let at = 0; at < image.length;) {
      const chunk = image.subarray(at, at + 1 + this.#random.below(buffer.length))
      buffer.set(chunk)
      restoration.push(buffer.subarray(0, chunk.length))
      at += chunk.length
      if (this.#random.below(4) === 0) this.#evict()
    }
    restoration.finish()
  }

  #evict(): void {
    this.group.evict(this.#random.below(200_000), this.#random.below(3) === 0)
  }
}

test.each(Array.from({ length: sizeOf('storage', 2) }, (_, seed) => seed))(
  'a group that starts from an image, with another secret for its hashes, goes on like a group that never stopped (seed %i)',
  { tags: 'long' },
  (seed) => {
    const twins = new Twins(seed % 2 === 0 ? [4] : [2, 5, 9], seed)
    for (let round = 0; round < 2; round++) {
      twins.change(800)
      twins.restart()
      expect(twins.group.digest()).toBe(twins.twin.digest())
    }
    twins.group.discard()
    expect(twins.cold.blocks.size).toBe(0)
  },
)

test('a shard that stops loading an image after any frame keeps its state, and frees exactly the blocks that it has taken', () => {
  const frameCount = framesOf(coldShard(new MemoryCold()).freeze()).length
  for (let count = 1; count < frameCount; count++) {
    const cold = new MemoryCold()
    const [shard, copy] = [coldShard(cold), newShard(cold, 2)]
    run(copy, [writing('m', 'own', 1)])
    const digests = [shard.digest(), copy.digest()]
    const blocks: BlockId[] = []
    const frames = framesOf(shard.freeze(), blocks)
    const restoration = copy.beginRestore(cold.adopter(blocks))
    for (const frame of frames.slice(0, count)) restoration.push(frame)
    expect(() => restoration.finish()).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
    expect(get(copy, 'own').status).toBe('ok')
    if (count % 2 === 0) copy.restore(copy.freeze().chunks())
    expect(copy.digest()).toBe(digests[1])
    if (count % 2 === 1) copy.discard()
    expect(shard.digest()).toBe(digests[0])
    shard.discard()
    expect(cold.blocks.size).toBe(0)
  }
})

test('an image with its blocks as frames gives the same state to a shard with or without a cold store', () => {
  const cold = new MemoryCold()
  const shard = coldShard(cold)
  const frames = wholeFramesOf(shard.freeze(), cold)
  for (const copy of [newShard(new MemoryCold(), 2), newShard(undefined, 3)]) {
    copy.restore(frames)
    copy.evict(ALL)
    expect(copy.digest()).toBe(shard.digest())
  }
})

test('a reader without the blocks of an image refuses it', () => {
  const cold = new MemoryCold()
  const stream = Buffer.concat(framesOf(coldShard(cold).freeze()))
  for (const machine of [newShard(cold), newSet([1, 2], cold)])
    expect(() => machine.beginRestore().push(stream)).toThrow(/refers to a block that it does not have/)
})

test('the check of a received snapshot finds a wrong bit in each frame of an image, and in each block', () => {
  const cold = new MemoryCold()
  const frames = wholeFramesOf(coldShard(cold).freeze(), cold)
  const check = (stream: readonly Uint8Array[]): void => {
    const reader = checkSnapshot()
    reader.push(Buffer.concat(stream))
    reader.finish()
  }
  check(frames)
  for (const [at, frame] of frames.entries()) {
    const wrong = frames.with(at, frame.with(frame.length - 2, (frame.at(-2) ?? 0) ^ 1))
    expect(() => check(wrong)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
  }
})

test('a map is no image any more once most of its slots are empty', () => {
  const shard = coldShard(new MemoryCold())
  expect(shard.imageBytes).toBeLessThan(shard.savedBytes / 4)
  run(
    shard,
    Array.from({ length: 598 }, (_, at) => removing('m', `k${at}`)),
  )
  expect([shard.imageBytes, framesOf(shard.freeze()).filter(isOfMap)]).toEqual([shard.savedBytes, []])
})

test('a backup with the frames of an image cannot reach the cold store of a node', () => {
  const cold = new MemoryCold()
  const frames = Buffer.concat(framesOf(coldShard(cold).freeze()))
  const steps: RestoreStep[] = [
    { type: 'begin', backup: 1, pausesQueues: false },
    { type: 'load', backup: 1, part: 0, frames },
  ]
  const copy = newShard(cold)
  for (const step of steps) run(copy, [command(COMMAND.restore, (writer) => encodeRestore(writer, step))])
  expect([copy.isClosed, copy.mapBytes]).toEqual([true, 0])
})

test('a map that was empty in an image does not shorten the list of maps', () => {
  const cold = new MemoryCold()
  const shard = newShard(cold)
  run(
    shard,
    ['a', 'b', 'c', 'd'].map((map) => writing(map, 'k', 3000)),
  )
  shard.evict(ALL)
  // An older snapshot keeps the value of the emptied map on the disk.
  shard.freeze()
  run(shard, [removing('a', 'k')])
  const copy = newShard(cold)
  copy.restore(wholeFramesOf(shard.freeze(), cold))
  for (const replica of [shard, copy]) {
    run(replica, [removing('b', 'k')])
    const page = decodeMaps(replica.query(bytes((writer) => encodeMaps(writer, '', 2))))
    expect(page.map(({ name }) => name)).toEqual(['c', 'd'])
  }
})

test('the bytes of an image change only together with IMAGE_LAYOUT', () => {
  const shard = newShard(new MemoryCold())
  // Each key and its value fill a slot, because the rest of a slot could have any bytes.
  const fill = (from: number, length: number, size: number): Uint8Array[] =>
    Array.from({ length }, (_, at) => writing('m', `orders/${from + at}`.padEnd(16, '.'), size - 16, at))
  run(shard, fill(10_000, 300, 128), 2 ** 50)
  shard.evict(ALL, true)
  run(shard, [...fill(20_000, 7000, 64), ...fill(30_000, 1, 20_000), removing('m', 'orders/20007....')])
  shard.evict(ALL)
  run(shard, [...fill(40_000, 10, 32), ...fill(50_000, 1, 17_000)])
  const hash = createHash('sha256')
  for (const frame of framesOf(shard.freeze()).filter(isOfMap)) hash.update(frame)
  expect(
    { layout: IMAGE_LAYOUT, hash: hash.digest('hex').slice(0, 16) },
    'The bytes of images have changed. Images are durable: see IMAGE_LAYOUT before you update this test',
  ).toEqual({ layout: 3, hash: '9e1d4e8aa249aab1' })
})

/** Checks that the store has these blocks and no others, and that there are some. */
function expectOnly(cold: MemoryCold, blocks: readonly BlockId[]): void {
  expect(blocks.length).toBeGreaterThan(0)
  expect(new Set(cold.blocks.keys())).toEqual(new Set(blocks))
}
