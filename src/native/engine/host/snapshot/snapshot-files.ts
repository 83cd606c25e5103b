/** Stores snapshots on disk, in one file for each group. A new snapshot is written under another name, then renamed. */

import { required } from '../../../../base/assert.ts'
import { isTroupeError, type TroupeError } from '../../../../base/error.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { BlockId } from '../../records/cold-store.ts'
import { blocksName, classOfKept, offsetOf } from '../cold/blocks.ts'
import type { ColdFiles } from '../cold/cold-files.ts'
import type { Pins } from '../cold/pins.ts'
import type { Correction } from '../correction.ts'
import { catchDiskError } from '../disk-error.ts'
import { isLocal } from '../local-log.ts'
import type {
  GroupStart,
  LogDevice,
  LostState,
  SnapshotHeader,
  SnapshotStore,
  SnapshotWriter,
  StoredSnapshot,
} from '../log-device.ts'
import type { Disk, DiskFile } from '../port.ts'
import { expectFiles, type ListedBlock, readBlocks, WholeSnapshot } from './block-list.ts'
import { SnapshotDraft } from './draft.ts'
import { FileWriter, openSnapshot, type SnapshotFile } from './file.ts'
import { BLOCK_BYTES, damagedSnapshot, LEFT, missingSnapshot, PARTIAL, parseName, snapshotName } from './format.ts'

/** Invariant: the blocks of a snapshot stay pinned until the removal of its file is durable, and nobody reads it. */
export class SnapshotFiles implements SnapshotStore {
  readonly blocks: ColdFiles | undefined
  needsParity: (group: GroupId) => boolean = () => false
  readonly restored: Correction[] = []
  readonly #disk: Disk
  readonly #newest = new Map<GroupId, LogIndex>()
  /** The pins of the newest snapshots that refer to blocks. */
  readonly #pins = new Map<GroupId, Pins>()
  #writers = 0
  readonly #unfinished = new Set<FileWriter>()
  /** For each group that this node has left, the number of the last snapshot that was begun before. */
  readonly #left = new Map<GroupId, number>()
  #log: Pick<LogDevice, 'whenDurable'> | undefined

  /** The damaged snapshots. They stay on the disk until newer ones replace them. */
  readonly #damaged = new Map<GroupId, { readonly index: LogIndex; readonly error: TroupeError }>()

  /**
   * Finds the newest snapshot of each group, without changing anything. Throws `VERSION_SKEW`.
   *
   * @param cold the cold files of a running node
   */
  constructor(disk: Disk, cold?: ColdFiles) {
    this.#disk = disk
    this.blocks = cold
    for (const { group, index } of disk
      .list()
      .map(parseName)
      .filter((name) => name !== undefined)) {
      // A local store is read as soon as the node starts, and must be known as damaged before.
      const error = this.#damageOf(group, index, isLocal(group))
      if (error !== undefined) this.#damaged.set(group, { index, error })
      else if (index > (this.#newest.get(group) ?? 0)) this.#newest.set(group, index)
    }
    for (const [group, { index }] of this.#damaged) {
      if (index < (this.#newest.get(group) ?? 0)) this.#damaged.delete(group)
    }
  }

  /** Returns the error if a start cannot use a snapshot, or with `isWhole` if any part of it is damaged. */
  #damageOf(group: GroupId, index: LogIndex, isWhole = false): TroupeError | undefined {
    let snapshot: StoredSnapshot | undefined
    try {
      expectFiles(this.#disk, this.#blocksOf(group, index))
      snapshot = this.#open(group, index)
      for (let at = 0; isWhole && at < snapshot.bytes; at += BLOCK_BYTES) snapshot.read(at, BLOCK_BYTES)
      return
    } catch (error) {
      if (isTroupeError(error, 'DATA_DAMAGED')) return error
      throw error
    } finally {
      snapshot?.close()
    }
  }

  /**
   * Sets the log of the node, which must be open before the first call of `remove`. Removes unfinished and outdated
   * snapshots that a crash left behind, and all blocks that no snapshot needs.
   */
  follow(log: Pick<LogDevice, 'whenDurable'>): void {
    this.#log = log
    this.#tidy()
    if (this.blocks === undefined) return
    for (const [group, index] of this.#newest) {
      const blocks = this.#blocksOf(group, index)
      if (blocks.length === 0) continue
      const pins = this.blocks.newPins()
      for (const block of blocks) pins.add(block)
      this.#pins.set(group, pins)
    }
    this.blocks.deleteOthers()
  }

  /** Returns the groups whose log begins after their newest intact snapshot ends. */
  check(groups: Iterable<GroupStart>): readonly LostState[] {
    const lost: LostState[] = []
    for (const { id, start } of groups) {
      if ((this.#newest.get(id) ?? 0) < start.index) this.#takeBack(id)
      const end = this.#newest.get(id) ?? 0
      if (end >= start.index) continue
      lost.push({ id, error: this.#damaged.get(id)?.error ?? missingSnapshot(id, start.index, end) })
    }
    return lost
  }

  #tidy(): void {
    // A snapshot with damaged blocks could seem intact again once new blocks are in their place.
    for (const [group, { index, error }] of this.#damaged)
      if (error.details.file !== snapshotName(group, index)) this.#damaged.delete(group)
    for (const name of this.#disk.list()) if (this.#isLeftOver(name)) this.#disk.remove(name)
  }

  /** Reads all snapshots completely, and returns the errors of those that are damaged. */
  findDamaged(): ReadonlyMap<GroupId, TroupeError> {
    const found = new Map<GroupId, TroupeError>()
    for (const [group, index] of this.#newest) {
      const error = this.#damageOf(group, index, true)
      if (error !== undefined) found.set(group, error)
    }
    return found
  }

  /** Lets the damaged snapshot of a group count as missing from now on. */
  reject(group: GroupId, error: TroupeError): void {
    this.#damaged.set(group, { index: required(this.#newest.get(group), 'a snapshot'), error })
    this.#newest.delete(group)
  }

  discardDamaged(): void {
    for (const [group, { index }] of this.#damaged) this.#disk.remove(snapshotName(group, index))
    this.#damaged.clear()
    this.#disk.syncDirectory()
  }

  newest(group: GroupId): StoredSnapshot | undefined {
    const index = this.#newest.get(group)
    return index === undefined ? undefined : this.#open(group, index)
  }

  staleBytes(group: GroupId): number {
    return this.#pins.get(group)?.staleBytes ?? 0
  }

  #openFile(group: GroupId, index: LogIndex): SnapshotFile {
    const restored = (correction: Correction, file: DiskFile): void => {
      // Only a running node changes the file. If the disk refuses, the next reader restores the page again.
      if (this.blocks === undefined) return
      catchDiskError(() => file.write(correction.offset, correction.bytes))
      this.restored.push(correction)
    }
    return openSnapshot(this.#disk, { group, index, name: snapshotName(group, index) }, { restored })
  }

  #blocksOf(group: GroupId, index: LogIndex): readonly ListedBlock[] {
    const file = this.#openFile(group, index)
    try {
      return readBlocks(file.readList())
    } finally {
      file.close()
    }
  }

  #open(group: GroupId, index: LogIndex): StoredSnapshot {
    const file = this.#openFile(group, index)
    if (file.listBytes === 0) return file
    const cold = this.blocks
    let pins = this.#pins.get(group)?.share()
    const blocks = (): readonly ListedBlock[] => readBlocks(file.readList())
    const damaged = (block: ListedBlock): TroupeError =>
      cold?.damageOf(block) ?? damagedSnapshot(blocksName(classOfKept(block)), offsetOf(block))
    const whole = new WholeSnapshot({ disk: this.#disk, frames: file, blocks, damaged })
    const bytes = file.bytes + file.blockBytes
    let adopted: Iterator<ListedBlock, undefined> | undefined
    const adopt = (): BlockId => {
      adopted ??= blocks().values()
      return required(cold, 'the cold files of a running node').adopt(required(adopted.next().value, 'a listed block'))
    }
    return {
      header: file.header,
      digest: file.digest,
      bytes,
      local: { ...file, adopt },
      read(offset, length, into) {
        const most = Math.max(0, Math.min(length, bytes - offset))
        return whole.read(offset, into?.subarray(0, most) ?? new Uint8Array(most))
      },
      close() {
        file.close()
        whole.close()
        pins?.release()
        pins = undefined
      },
    }
  }

  remove(group: GroupId): void {
    this.#left.set(group, this.#writers)
    const index = this.#newest.get(group)
    if (index === undefined) return
    const pins = this.#pins.get(group)
    this.#newest.delete(group)
    this.#pins.delete(group)
    const name = snapshotName(group, index)
    this.#disk.rename(name, `${name}${LEFT}`)
    this.#disk.syncDirectory()
    // If the disk refuses, the next start deletes the file.
    const remove = (): void =>
      void catchDiskError(() => {
        this.#disk.remove(`${name}${LEFT}`)
        this.#release(pins)
      })
    required(this.#log, 'the log of the node').whenDurable(remove)
  }

  /** Frees the blocks of a snapshot whose file was just removed or replaced. */
  #release(pins: Pins | undefined): void {
    if (pins === undefined) return
    this.#disk.syncDirectory()
    pins.release()
  }

  /** Restores the snapshot of a group that the node was about to leave when it crashed. */
  #takeBack(group: GroupId): void {
    for (const name of this.#disk.list()) {
      const found = name.endsWith(LEFT) ? parseName(name.slice(0, -LEFT.length)) : undefined
      if (found?.group !== group) continue
      this.#disk.rename(name, snapshotName(group, found.index))
      const error = this.#damageOf(group, found.index)
      if (error === undefined) this.#newest.set(group, found.index)
      else this.#damaged.set(group, { index: found.index, error })
    }
  }

  begin(group: GroupId, header: SnapshotHeader): SnapshotWriter {
    const number = ++this.#writers
    const { index } = header.position
    const partial = `${snapshotName(group, index)}.${this.#writers}${PARTIAL}`
    const writer = new FileWriter(this.#disk, { group, header, partial, hasParity: this.needsParity(group) }, () => {
      if (number <= (this.#left.get(group) ?? 0)) {
        this.#disk.remove(partial)
        return
      }
      this.#disk.rename(partial, snapshotName(group, index))
      this.#disk.syncDirectory()
      this.#adopt(group, index, draft.pins)
    })
    const draft: SnapshotDraft = new SnapshotDraft(writer, this.blocks)
    this.#dropEnded()
    this.#unfinished.add(writer)
    return draft
  }

  get unfinishedBytes(): number {
    this.#dropEnded()
    return [...this.#unfinished].reduce((sum, { bytes = 0 }) => sum + bytes, 0)
  }

  #dropEnded(): void {
    for (const writer of this.#unfinished) if (writer.bytes === undefined) this.#unfinished.delete(writer)
  }

  #isLeftOver(name: string): boolean {
    if (name.startsWith('snapshot-') && (name.endsWith(PARTIAL) || name.endsWith(LEFT))) return true
    const found = parseName(name)
    if (found === undefined || found.index === this.#newest.get(found.group)) return false
    return found.index !== this.#damaged.get(found.group)?.index
  }

  /** Keeps the newer of two snapshots, whichever was finished first. */
  #adopt(group: GroupId, index: LogIndex, pins: Pins | undefined): void {
    const known = this.#newest.get(group)
    const damaged = this.#damaged.get(group)
    this.#damaged.delete(group)
    if (damaged !== undefined && damaged.index !== index) this.#disk.remove(snapshotName(group, damaged.index))
    if (known !== undefined && known !== index) this.#disk.remove(snapshotName(group, Math.min(known, index)), 'later')
    if (known !== undefined && known > index) {
      this.#release(pins?.share())
      return
    }
    const former = this.#pins.get(group)
    this.#newest.set(group, index)
    if (pins === undefined) this.#pins.delete(group)
    else this.#pins.set(group, pins.share())
    this.#release(former)
  }
}
