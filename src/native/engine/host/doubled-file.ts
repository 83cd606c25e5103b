/** A small file with a copy, which takes its place when the disk has damaged or lost it. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { AtomicFile, type AtomicFileKind } from './atomic-file.ts'
import { catchDiskError, REMEDY } from './disk-error.ts'
import type { Disk, Done } from './port.ts'

/** Called when the copy of a file has to be used. */
export type ReportRepair = (file: string) => void

export class DoubledFile {
  readonly #disk: Disk
  readonly #name: string
  readonly #file: AtomicFile
  readonly #copy: AtomicFile

  constructor(disk: Disk, kind: AtomicFileKind) {
    this.#disk = disk
    this.#name = kind.name
    this.#file = new AtomicFile(disk, kind)
    this.#copy = new AtomicFile(disk, { ...kind, name: `${kind.name}.copy` })
  }

  /**
   * Reads the file, or its copy. Returns undefined if the file does not exist and is not expected to. Throws
   * `DATA_DAMAGED`, `VERSION_SKEW`.
   */
  read(isExpected: boolean, report?: ReportRepair): Uint8Array | undefined {
    const content = readIntact(this.#file)
    if (content instanceof Uint8Array) return content
    if (content === undefined && !isExpected) return undefined
    const copy = readIntact(this.#copy)
    if (!(copy instanceof Uint8Array)) throw content ?? missing(this.#name)
    report?.(this.#name)
    return copy
  }

  /** Whether both the file and its copy can be read. */
  get isWhole(): boolean {
    return [this.#file, this.#copy].every((file) => readIntact(file) instanceof Uint8Array)
  }

  /** Replaces the copy, then the file. So a crash leaves no file whose copy is older. */
  replace(content: Uint8Array, done: Done): void {
    this.#copy.replace(content, (error) => {
      if (error === undefined) this.#file.replace(content, done)
      else done(error)
    })
  }

  /** Like `replace`, but deletes the copy. */
  replaceAlone(content: Uint8Array, done: Done): void {
    const copy = `${this.#name}.copy`
    const error = catchDiskError(() => {
      if (!this.#disk.list().includes(copy)) return
      this.#disk.remove(copy)
      this.#disk.syncDirectory()
    })
    if (error === undefined) this.#file.replace(content, done)
    else done(error)
  }
}

/** Returns the content of a file, undefined if there is no such file, or the error if it is damaged. */
function readIntact(file: AtomicFile): Uint8Array | TroupeError | undefined {
  try {
    return file.read()
  } catch (error) {
    if (isTroupeError(error, 'DATA_DAMAGED')) return error
    throw error
  }
}

export function missing(file: string): TroupeError {
  return new TroupeError('DATA_DAMAGED', `the file \`${file}\` is missing from the data directory. ${REMEDY}`, {
    details: { file, offset: 0 },
  })
}
