/** Writes one image to the disk. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { BlockId, KeepBlock } from '../../records/cold-store.ts'
import { catchDiskError } from '../disk-error.ts'
import type { SnapshotHeader } from '../log-device.ts'
import type { Disk } from '../port.ts'
import { FileWriter } from '../snapshot/file.ts'
import { PARTIAL } from '../snapshot/format.ts'
import type { ColdFiles } from './cold-files.ts'
import { endList, imageName, writeBlock } from './image-format.ts'

/** A finished image. It holds its blocks, so that new data does not overwrite them. */
export interface Image {
  readonly group: GroupId
  readonly header: SnapshotHeader
  /** The size of its frames. */
  readonly bytes: number
  readonly blocks: readonly BlockId[]
  /** The size of these blocks. */
  readonly coldBytes: number
}

/** No method throws an error of the disk. The draft is abandoned instead, because nothing depends on an image. */
export class ImageDraft {
  readonly #disk: Disk
  readonly #cold: ColdFiles
  readonly #finished: (image: Image) => void
  readonly #image: { -readonly [Field in keyof Image]: Image[Field] } & { readonly blocks: BlockId[] }
  /** The checksums of all blocks. It is emptied at the end, because callers keep drafts that are over. */
  #list = new ByteWriter()
  /** Undefined once the draft is over. */
  #file: FileWriter | undefined

  /** @param finished takes over the blocks of the image */
  constructor(
    { disk, cold }: { readonly disk: Disk; readonly cold: ColdFiles },
    { group, header }: Pick<Image, 'group' | 'header'>,
    finished: (image: Image) => void,
  ) {
    this.#disk = disk
    this.#cold = cold
    this.#finished = finished
    this.#image = { group, header, bytes: 0, blocks: [], coldBytes: 0 }
    catchDiskError(() => {
      this.#file = new FileWriter(disk, { group, header, partial: this.#name + PARTIAL }, () => this.#publish())
    })
  }

  /** Whether the image is finished or abandoned. */
  get isOver(): boolean {
    return this.#file === undefined
  }

  get bytes(): number {
    return this.#image.bytes
  }

  readonly keep: KeepBlock = (block, shape) => {
    if (this.isOver) return
    this.#cold.hold(block)
    this.#image.blocks.push(block)
    this.#image.coldBytes += shape.slots * shape.slotBytes
    writeBlock(this.#list, this.#cold.describe(block, shape))
  }

  write(frame: Uint8Array): void {
    this.#image.bytes += frame.length
    this.#attempt((file) => file.write(frame))
  }

  /** Calls `done` once the image is on the disk, and never if it is abandoned. */
  finish(done: () => void): void {
    this.#attempt((file) => {
      file.write(endList(this.#list))
      this.#list = new ByteWriter()
      file.finish((error) => (error === undefined ? done() : this.abandon()))
    })
  }

  abandon(): void {
    const file = this.#file
    if (file === undefined) return
    this.#file = undefined
    this.#list = new ByteWriter()
    for (const block of this.#image.blocks) this.#cold.delete(block)
    catchDiskError(() => file.abandon())
    // The writer leaves its file behind if its last sync has failed.
    catchDiskError(() => this.#disk.list().includes(this.#name + PARTIAL) && this.#disk.remove(this.#name + PARTIAL))
  }

  get #name(): string {
    return imageName(this.#image.group, this.#image.header.position.index)
  }

  #publish(): void {
    this.#disk.rename(this.#name + PARTIAL, this.#name)
    this.#file = undefined
    this.#finished(this.#image)
  }

  #attempt(action: (file: FileWriter) => void): void {
    const file = this.#file
    if (file !== undefined && catchDiskError(() => action(file)) !== undefined) this.abandon()
  }
}
