/**
 * Writes a file from front to back in whole pages. While the disk is fast, writes bypass the operating system's cache
 * (direct I/O); while it is slow, they go through the cache.
 */

import { assert } from '../../base/assert.ts'
import type { DiskFile, Done } from '../../native/engine/host/port.ts'
import { type DirectFile, PAGE_BYTES } from './direct-file.ts'
import { diskFailed } from './disk-error.ts'
import type { Syncs } from './syncs.ts'

export interface AppendedFilePorts {
  readonly name: string
  /**
   * The same file, opened through the operating system's cache: for all reads, and for writes while the disk is slow.
   */
  readonly file: DiskFile
  readonly direct: Pick<DirectFile, 'write' | 'close'>
  readonly syncs: Syncs
  /** Page-aligned memory of a whole number of pages. All files of a disk may share it. */
  readonly pages: Uint8Array
}

export class AppendedFile implements DiskFile {
  readonly #ports: AppendedFilePorts
  #end = 0
  /** The last page of the file, up to the end of the data. A write that continues this page writes it again. */
  readonly #lastPage = new Uint8Array(PAGE_BYTES)
  /**
   * The number of writes through the cache. The number starts at 1, because an earlier user may have left writes there.
   */
  #cached = 1
  /** The number of cached writes that are known to be on the device. */
  #synced = 0

  constructor(ports: AppendedFilePorts) {
    this.#ports = ports
  }

  get size(): number {
    return this.#ports.file.size
  }

  read(position: number, length: number, into?: Uint8Array): Uint8Array {
    return this.#ports.file.read(position, length, into)
  }

  fetch(position: number, into: Uint8Array, done: (bytes: number) => void): void {
    this.#ports.file.fetch(position, into, done)
  }

  write(position: number, bytes: Uint8Array): void {
    assert(position === this.#end, `${this.#ports.name} must be written from front to back`)
    const isQuick = this.#ports.syncs.isQuick(bytes.length)
    for (let at = 0; at < bytes.length;) {
      const inPage = this.#end % PAGE_BYTES
      const taken = bytes.subarray(at, at + this.#ports.pages.length - inPage)
      this.#put(this.#end - inPage, this.#fill(inPage, taken), isQuick)
      this.#end += taken.length
      at += taken.length
    }
  }

  sync(done: Done): void {
    const cached = this.#cached
    if (cached === this.#synced) {
      done(undefined)
      return
    }
    this.#ports.file.sync((error) => {
      if (error === undefined) this.#synced = Math.max(this.#synced, cached)
      done(error)
    })
  }

  truncate(): void {
    assert(false, `${this.#ports.name} cannot be truncated while it is written`)
  }

  close(): void {
    this.#ports.direct.close()
    this.#ports.file.close()
  }

  /** Builds whole pages: the first `inPage` bytes of the last page, the new bytes, and zeros to the end of the page. */
  #fill(inPage: number, bytes: Uint8Array): Uint8Array {
    const { pages } = this.#ports
    const end = inPage + bytes.length
    const whole = Math.ceil(end / PAGE_BYTES) * PAGE_BYTES
    pages.set(this.#lastPage.subarray(0, inPage))
    pages.set(bytes, inPage)
    pages.fill(0, end, whole)
    // If the write stays in the last page, that page has its first bytes already.
    const kept = whole === PAGE_BYTES ? inPage : 0
    this.#lastPage.set(pages.subarray(whole - PAGE_BYTES + kept, end), kept)
    return pages.subarray(0, whole)
  }

  #put(position: number, pages: Uint8Array, isQuick: boolean): void {
    if (isQuick && this.#writeDirectly(position, pages)) return
    this.#ports.file.write(position, pages)
    this.#cached++
  }

  #writeDirectly(position: number, pages: Uint8Array): boolean {
    const { name, direct, syncs } = this.#ports
    try {
      return syncs.wait(() => direct.write(position, pages), pages.length)
    } catch (error) {
      throw diskFailed(name, error)
    }
  }
}
