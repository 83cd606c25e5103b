/** Loads the only replica of a group from a stopped node, names its lost keys and messages, and saves the rest. */

import { required } from '../../../../base/assert.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { GroupId } from '../../../../base/identity.ts'
import { BatchWriter, readNamed } from '../../../format/command/batch.ts'
import { anonymousCommand, COMMAND, encodeDelete } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import { encodeMessageId, QUEUE_COMMAND } from '../../../format/command/queue.ts'
import type { Place } from '../../host/log/damage.ts'
import type { LogDevice } from '../../host/log-device.ts'
import { PieceFiles, piecesName } from '../../host/piece-files.ts'
import { type Disk, toPromise } from '../../host/port.ts'
import { readBlocks, writeBlock } from '../../host/snapshot/block-list.ts'
import { FileWriter, type SnapshotFile } from '../../host/snapshot/file.ts'
import { BLOCK_BYTES, PARTIAL, snapshotName } from '../../host/snapshot/format.ts'
import { ListedBlocks } from '../../host/snapshot/listed-blocks.ts'
import type { NamelessKey } from '../../machine/key-value/salvage.ts'
import type { Machine } from '../../machine/machine.ts'
import { SHARD_LIMITS, Shard } from '../../machine/shard/shard.ts'
import { ShardSet } from '../../machine/shard/shard-set.ts'
import { blockFrameBytes, digestOf } from '../../machine/shard/snapshot.ts'
import { MemoryPieces } from '../../machine/table/pieces.ts'
import { ORIGIN } from '../../protocol/core.ts'
import { encodeConfiguration } from '../../protocol/raft/configuration.ts'
import type { Configuration } from '../../protocol/raft/message.ts'
import type { KeepBlock } from '../../records/cold-store.ts'
import { lostMessageName } from '../group/losses.ts'
import { EMPTY, reaches } from '../group/recovered-log.ts'

export interface StoredGroup {
  readonly disk: Disk
  readonly log: LogDevice
  readonly id: GroupId
  readonly shards: readonly number[]
  readonly hasInterval: boolean
  readonly level: Level
  /** The members after the last entry. This node is the only voter, so all its entries count. */
  readonly configuration: Configuration
  readonly snapshot: SnapshotFile | undefined
}

/** The keys and messages that a shard has lost. */
export interface ShardLoss extends Place {
  readonly shard: number
  readonly names: readonly string[]
}

export class SalvagedGroup {
  readonly #stored: StoredGroup
  readonly #blocks: ListedBlocks
  readonly #files: PieceFiles
  /** The pieces that the log has. Their files do not matter, because a start writes them again. */
  readonly #logged = new MemoryPieces()
  readonly #nameless = new Map<number, Set<NamelessKey>>()
  readonly #machine: ShardSet
  #index = 0

  constructor(stored: StoredGroup) {
    const { disk, log, snapshot, shards, hasInterval } = stored
    this.#stored = stored
    this.#blocks = new ListedBlocks(disk, snapshot === undefined ? [] : readBlocks(snapshot.readList()))
    this.#files = new PieceFiles(disk, log)
    this.#machine = new ShardSet(shards, this.#logged, (pieces, shard) => {
      const damage = { tolerates: () => true, nameless: new Set<NamelessKey>() }
      this.#nameless.set(shard, damage.nameless)
      return new Shard({ ...SHARD_LIMITS, hasInterval, damage }, undefined, pieces, this.#blocks)
    })
  }

  /** Loads the group, and deletes its lost keys and messages in memory. Throws `DATA_DAMAGED` for a damaged snapshot. */
  load(): readonly ShardLoss[] {
    this.#restore()
    this.#machine.evacuate()
    this.#replay()
    return [...this.#machine.shards].flatMap(([shard, machine]) => [
      ...this.#deleteKeys(shard, machine),
      ...this.#deleteMessages(shard, machine),
    ])
  }

  /** Writes a snapshot beyond the end of the log, in a new term. So it replaces the log, also that of a learner. */
  async save(): Promise<void> {
    const { disk, log, id: group, configuration, snapshot } = this.#stored
    await this.#savePieces()
    const former = snapshot?.header.position ?? ORIGIN
    const position = { index: this.#index + 1, term: Math.max(former.term, log.recovered.get(group)?.term ?? 0) + 1 }
    const name = snapshotName(group, position.index)
    const header = { position, chain: 0, configuration: encodeConfiguration(configuration) }
    const draft = { group, header, partial: name + PARTIAL, hasParity: true }
    const file = new FileWriter(disk, draft, () => disk.rename(draft.partial, name))
    const list = new ByteWriter()
    let [at, blockBytes] = [0, 0]
    const keep: KeepBlock = (block, shape) => {
      blockBytes += blockFrameBytes(shape)
      writeBlock(list, { ...this.#blocks.describe(block), at })
    }
    for (const chunk of this.#machine.freeze().image(keep)) {
      file.write(chunk)
      at += chunk.length
    }
    const listBytes = list.length
    file.write(list.lend())
    await toPromise((done) => file.finish(done, { listBytes, blockBytes }))
    disk.syncDirectory()
  }

  close(): void {
    this.#blocks.close()
    this.#files.close()
  }

  #restore(): void {
    const { snapshot } = this.#stored
    if (snapshot === undefined) return
    let next = 0
    const restoration = this.#machine.beginRestore(() => next++)
    for (let at = 0; at < snapshot.bytes; at += BLOCK_BYTES) restoration.push(snapshot.read(at, BLOCK_BYTES))
    restoration.finish()
    this.#index = snapshot.header.position.index
  }

  #replay(): void {
    const { log, id, snapshot, shards } = this.#stored
    const recovered = log.recovered.get(id) ?? EMPTY
    if (!reaches(recovered, snapshot?.header.position ?? ORIGIN)) return
    const until = recovered.start.index + recovered.log.length + 1
    while (this.#index + 1 < until) {
      for (const { index, kind, payload } of log.entries(id, { from: this.#index + 1, until, bytes: BLOCK_BYTES })) {
        this.#index = index
        if (kind !== 'command') continue
        const { shard, batch } = readNamed(payload) ?? { shard: shards[0] ?? 0, batch: payload }
        required(this.#machine.shards.get(shard), 'a shard of this group').apply(batch, () => {})
      }
    }
  }

  #deleteKeys(shard: number, machine: Machine): readonly ShardLoss[] {
    const names = Array.from(this.#nameless.get(shard) ?? [], ({ name }) => name)
    const frozen = machine.freeze()
    digestOf(
      frozen.chunks(undefined, (lost) => {
        names.push(lost.name)
        this.#execute(machine, COMMAND.delete, (writer) => encodeDelete(writer, lost))
      }),
    )
    frozen.release()
    const [error] = this.#blocks.damage.values()
    if (error === undefined && names.length === 0) return []
    // A node that has found the damage itself has given up the block.
    const { file = 'blocks-*', offset = 0 } = error?.details ?? {}
    return [{ shard, file: String(file), offset: Number(offset), names }]
  }

  #deleteMessages(shard: number, machine: Machine): readonly ShardLoss[] {
    const { id } = this.#stored
    const offsets = new Map<number, number>()
    for (const piece of machine.pieces())
      if (!offsets.has(piece.upload) && (this.#logged.get(piece) ?? this.#files.of(id).get(piece)) === undefined)
        offsets.set(piece.upload, piece.offset)
    return machine.view.queues.messagesOf(new Set(offsets.keys())).map((message) => {
      this.#execute(machine, QUEUE_COMMAND.remove, (writer) => encodeMessageId(writer, message.queue, message.id))
      const place = { file: piecesName(id, message.upload), offset: offsets.get(message.upload) ?? 0 }
      return { shard, ...place, names: [lostMessageName(shard, message)] }
    })
  }

  #execute(machine: Machine, kind: number, encode: (writer: ByteWriter) => void): void {
    const batch = new BatchWriter()
    batch.add(anonymousCommand(kind, encode))
    machine.apply(batch.finish(machine.time, this.#stored.level), () => {})
  }

  async #savePieces(): Promise<void> {
    const { id } = this.#stored
    for (const piece of this.#machine.pieces()) {
      const bytes = this.#logged.get(piece)
      if (bytes !== undefined) this.#files.of(id).put(piece.upload, piece.offset, bytes)
    }
    await toPromise((done) => this.#files.sync(id, done))
  }
}
