/** A file for direct I/O: whole pages bypass the system's cache, and `write` returns when the device has them. */

import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { hasCode } from './disk-error.ts'

export const PAGE_BYTES: number = 4096

const WEB_ASSEMBLY_PAGE_BYTES = 65_536

/** Declares `WebAssembly`: Node has it, but its types leave the declaration to those of browsers. */
declare const WebAssembly: {
  readonly Memory: new (size: { initial: number }) => { readonly buffer: ArrayBuffer }
}

/** The flag for direct I/O. Only Linux has it, although Node's types claim that it is always there. */
export const DIRECT: number | undefined = constants.O_DIRECT as number | undefined

/** Whether the error means that the file system refuses direct I/O for this file, or for a write of this form. */
export function isRefused(error: unknown): boolean {
  return hasCode(error, 'EINVAL')
}

/** Allocates page-aligned memory, which direct I/O needs. In JavaScript only `WebAssembly` guarantees the alignment. */
export function allocatePages(bytes: number): Uint8Array {
  try {
    return new Uint8Array(new WebAssembly.Memory({ initial: Math.ceil(bytes / WEB_ASSEMBLY_PAGE_BYTES) }).buffer)
  } catch {
    // The allocation fails with `--jitless`, and where a process may not reserve enough address space. Direct writes
    // are refused then.
    return new Uint8Array(bytes)
  }
}

export class DirectFile {
  readonly #descriptor: number
  #isOpen = true

  /** Opens the file; undefined where the operating system or file system has no direct I/O. */
  static open(path: string): DirectFile | undefined {
    if (DIRECT === undefined) return
    try {
      return new DirectFile(openSync(path, constants.O_WRONLY | constants.O_DSYNC | DIRECT))
    } catch (error) {
      if (isRefused(error)) return
      throw error
    }
  }

  private constructor(descriptor: number) {
    this.#descriptor = descriptor
  }

  /**
   * Writes whole pages. Returns false if the file system cannot do this. Then the file is closed, and some pages may be
   * written.
   */
  write(position: number, pages: Uint8Array): boolean {
    for (let at = 0; at < pages.length;) {
      const written = this.#isOpen ? this.#writePages(pages, at, position + at) : 0
      if (written === 0) {
        this.close()
        return false
      }
      at += written
    }
    return true
  }

  #writePages(pages: Uint8Array, from: number, position: number): number {
    try {
      const written = writeSync(this.#descriptor, pages, from, pages.length - from, position)
      // Continue with the beginning of a page that was written in part.
      return written - (written % PAGE_BYTES)
    } catch (error) {
      if (isRefused(error)) return 0
      throw error
    }
  }

  close(): void {
    if (this.#isOpen) closeSync(this.#descriptor)
    this.#isOpen = false
  }
}
