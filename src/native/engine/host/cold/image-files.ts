/** Keeps an image for each group with much cold data: see docs/decisions/0051-images-shorten-the-start.md. */

import { malformed } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { catchDiskError } from '../disk-error.ts'
import type { LogDevice, SnapshotHeader, SnapshotStore, StoredSnapshot } from '../log-device.ts'
import type { Disk } from '../port.ts'
import { openSnapshot } from '../snapshot/file.ts'
import type { KeptBlock } from './blocks.ts'
import { COLD_NAME, ColdFiles } from './cold-files.ts'
import { type Image, ImageDraft } from './image-draft.ts'
import { IMAGE_PREFIX, imageName, parseImageName, readList } from './image-format.ts'
import type { PreloadPorts } from './preloads.ts'

/** How many bytes of cold blocks are moved in one turn of the event loop. */
const TURN_BYTES = 1024 * 1024

/** Called when a node cannot use the image of a group, and loads its snapshot instead. */
export type ReportDiscarded = (group: GroupId, reason: string) => void

/**
 * A start trusts no image. It uses one only if the log has the image's last entry, and if all its blocks match their
 * checksums. So the cold files need no sync.
 */
export class ImageFiles {
  readonly cold: ColdFiles
  /** How often `compact` has closed all gaps. */
  compactions = 0
  readonly #disk: Disk
  readonly #discarded: ReportDiscarded
  readonly #images = new Map<GroupId, Image>()
  /** The blocks of the images of the previous process, until `check` has read them. */
  readonly #unchecked = new Map<GroupId, readonly KeptBlock[]>()
  readonly #drafts = new Map<GroupId, ImageDraft>()
  readonly #scheduler: PreloadPorts['scheduler']
  #isCompacting = false

  /** Finds the images of the previous process, and deletes all cold data to which they do not refer. */
  constructor(disk: Disk, time: PreloadPorts, discarded: ReportDiscarded = () => {}) {
    this.#disk = disk
    this.#discarded = discarded
    this.#scheduler = time.scheduler
    this.cold = new ColdFiles(disk, time, () => this.clear())
    const names = disk.list().filter((name) => name.startsWith(IMAGE_PREFIX))
    const found = names.flatMap((name) => parseImageName(name) ?? []).sort((a, b) => b.index - a.index)
    for (const { group, index } of found) {
      const error = this.#images.has(group) ? undefined : catchDiskError(() => this.#adopt(group, index))
      if (error !== undefined) discarded(group, 'a file is damaged or missing, or another version has written it')
    }
    const adopted = Array.from(this.#images.values(), nameOf)
    for (const name of names) if (!adopted.includes(name)) disk.remove(name)
    if (adopted.length < names.length) disk.syncDirectory()
    this.cold.deleteOthers()
  }

  /** Deletes the images that are outdated or damaged. Call this once, before any is opened. */
  async check(log: Pick<LogDevice, 'recovered' | 'chainAt'>, snapshots: Pick<SnapshotStore, 'newest'>): Promise<void> {
    for (const image of this.#images.values()) if (!isCurrent(image, log, snapshots)) this.remove(image.group)
    const damaged = await this.cold.findDamaged([...this.#unchecked.values()].flat())
    this.#unchecked.clear()
    for (const { group, blocks } of this.#images.values()) {
      if (blocks.some((block) => damaged.has(block)))
        this.discard(group, 'the cold files are damaged, or a power failure has lost their last writes')
    }
  }

  get isEmpty(): boolean {
    return this.#images.size === 0
  }

  find(group: GroupId): Image | undefined {
    return this.#images.get(group)
  }

  /** Opens the frames of a group's image. Their `read` throws once the image is deleted, because its blocks are gone. */
  open(group: GroupId): StoredSnapshot | undefined {
    const image = this.#images.get(group)
    if (image === undefined) return
    const file = openSnapshot(this.#disk, { group, index: image.header.position.index, name: nameOf(image) })
    const read: StoredSnapshot['read'] = (offset, length, into) => {
      if (this.#images.get(group) !== image) throw malformed('the image was deleted while it was loaded')
      return file.read(offset, length, into)
    }
    return { ...file, bytes: image.bytes, read }
  }

  /** Begins an image that is newer than the group's present one, and replaces that when it is finished. */
  begin(group: GroupId, header: SnapshotHeader): ImageDraft {
    this.#drafts.get(group)?.abandon()
    const draft = new ImageDraft({ disk: this.#disk, cold: this.cold }, { group, header }, (image) => {
      const former = this.#images.get(group)
      this.#drafts.delete(group)
      this.#images.set(group, image)
      // If the disk refuses, the next start deletes the older file.
      if (former !== undefined) catchDiskError(() => this.#delete(former, 'later'))
    })
    this.#drafts.set(group, draft)
    return draft
  }

  /** Deletes the image of a group durably, and abandons an unfinished one. */
  remove(group: GroupId): void {
    const image = this.#images.get(group)
    this.#drafts.get(group)?.abandon()
    this.#drafts.delete(group)
    this.#unchecked.delete(group)
    if (image === undefined) return
    this.#images.delete(group)
    this.#delete(image, 'now')
    this.#disk.syncDirectory()
  }

  /** Deletes an image that cannot be used, and reports that. */
  discard(group: GroupId, reason: string): void {
    if (this.#images.has(group)) this.#discarded(group, reason)
    this.remove(group)
  }

  /** Deletes all images, because the disk needs their room. */
  clear(): void {
    for (const group of [...this.#images.keys(), ...this.#drafts.keys()]) catchDiskError(() => this.remove(group))
  }

  /** Closes the gaps of the cold files, in small steps. This deletes all images, because their blocks move. */
  compact(): void {
    const step = (): void => {
      if (!this.#isCompacting) return
      this.clear()
      const error = catchDiskError(() => this.cold.compact(TURN_BYTES))
      this.#isCompacting = error === undefined && this.cold.gapBytes > 0
      if (this.#isCompacting) this.#scheduler.defer(step)
      else if (error === undefined) this.compactions++
    }
    if (this.#isCompacting) return
    this.#isCompacting = true
    step()
  }

  /** Deletes all images after `DISK_FAILED`. On a full disk, the next start would otherwise fail at the same snapshot. */
  clearAfter(error: unknown): void {
    if (isTroupeError(error, 'DISK_FAILED')) this.clear()
  }

  close(): void {
    this.#isCompacting = false
    for (const draft of this.#drafts.values()) draft.abandon()
    this.cold.close()
  }

  #adopt(group: GroupId, index: LogIndex): void {
    const file = openSnapshot(this.#disk, { group, index, name: imageName(group, index) })
    try {
      const { blocks, bytes } = readList(file)
      const coldBytes = blocks.reduce((sum, { slots, slotBytes }) => sum + slots * slotBytes, 0)
      this.cold.adopt(blocks)
      this.#images.set(group, {
        group,
        header: file.header,
        bytes,
        blocks: blocks.map(({ block }) => block),
        coldBytes,
      })
      this.#unchecked.set(group, blocks)
    } finally {
      file.close()
    }
  }

  #delete(image: Image, freeing: 'now' | 'later'): void {
    for (const block of image.blocks) this.cold.delete(block)
    this.#disk.remove(nameOf(image), freeing)
  }
}

/**
 * Deletes all images and cold files if a start has failed because of the disk, which may have no other room for the log.
 * Returns whether it has deleted any, so that another start may succeed.
 */
export function makeRoomAfter(error: unknown, disk: Disk): boolean {
  if (!isTroupeError(error, 'DISK_FAILED')) return false
  let names: readonly string[] = []
  const refusal = catchDiskError(() => {
    names = disk.list().filter((name) => name.startsWith(IMAGE_PREFIX) || COLD_NAME.test(name))
    for (const name of names) disk.remove(name)
  })
  return refusal === undefined && names.length > 0
}

/** Whether the log has the last entry of an image, and the snapshot is not newer. */
export function isCurrent(
  { group, header }: Pick<Image, 'group' | 'header'>,
  log: Pick<LogDevice, 'recovered' | 'chainAt'>,
  snapshots: Pick<SnapshotStore, 'newest'>,
): boolean {
  const { index } = header.position
  const snapshot = snapshots.newest(group)
  snapshot?.close()
  // An earlier state would delete pieces of large payloads that the snapshot needs.
  const isNewest = snapshot !== undefined && snapshot.header.position.index <= index
  return isNewest && log.recovered.has(group) && log.chainAt(group, index) === header.chain
}

function nameOf({ group, header }: Image): string {
  return imageName(group, header.position.index)
}
