/** A small file that is replaced atomically and protected by a checksum. */

import { crc32 } from '../../../base/binary/crc.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Correction, correctBit, correctWord } from './correction.ts'
import { catchDiskError, REMEDY } from './disk-error.ts'
import type { Disk, Done } from './port.ts'

const MAGIC = 0x46505254 // 'TRPF'
const HEAD = 16

export interface AtomicFileKind {
  readonly name: string
  /** The number of the file's format that this version writes. It is also the newest format that this version reads. */
  readonly format: number
  /** The oldest format that this version reads; default 1. */
  readonly oldest?: number
  /** The remedy that the error names when the file is damaged; default {@link REMEDY}. */
  readonly remedy?: string
}

export class AtomicFile {
  readonly #disk: Disk
  readonly #kind: AtomicFileKind

  constructor(disk: Disk, kind: AtomicFileKind) {
    this.#disk = disk
    this.#kind = kind
  }

  /** Reads the content of the file; undefined when there is no such file. Throws `DATA_DAMAGED`, `VERSION_SKEW`. */
  read(): Uint8Array | undefined {
    const { name, format, oldest = 1 } = this.#kind
    if (!this.#disk.list().includes(name)) return
    const bytes = readWhole(this.#disk, name)
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    const isWhole =
      bytes.length >= HEAD && view.getUint32(0, true) === MAGIC && view.getUint32(12, true) + HEAD === bytes.length
    if (!isWhole || view.getUint32(4, true) !== crc32(bytes.subarray(8))) throw damaged(this.#kind)
    const found = view.getUint32(8, true)
    if (found > format) throw tooNew(name, found, format)
    if (found < oldest) throw tooOld(name, found, oldest)
    return bytes.slice(HEAD)
  }

  /**
   * Replaces the content of the file durably and atomically: after a crash the file has either the old or the new
   * content.
   */
  replace(content: Uint8Array, done: Done): void {
    const fresh = `${this.#kind.name}.new`
    const error = catchDiskError(() => {
      const file = this.#disk.open(fresh, 0)
      file.write(0, this.#seal(content))
      file.sync((error) => {
        file.close()
        done(error ?? catchDiskError(() => this.#putInPlace(fresh)))
      })
    })
    if (error !== undefined) done(error)
  }

  #putInPlace(fresh: string): void {
    this.#disk.rename(fresh, this.#kind.name)
    this.#disk.syncDirectory()
  }

  #seal(content: Uint8Array): Uint8Array {
    const bytes = new Uint8Array(HEAD + content.length)
    const view = new DataView(bytes.buffer)
    view.setUint32(0, MAGIC, true)
    view.setUint32(8, this.#kind.format, true)
    view.setUint32(12, content.length, true)
    bytes.set(content, HEAD)
    view.setUint32(4, crc32(bytes.subarray(8)), true)
    return bytes
  }
}

/** Returns the correction of such a file, if one of its bits has flipped. */
export function fileCorrections(disk: Disk, file: string): readonly Correction[] {
  if (!disk.list().includes(file)) return []
  const bytes = readWhole(disk, file)
  const offset = correctWord(bytes, 0, MAGIC) ?? correctBit(bytes, { checksumAt: 4, from: 8, until: bytes.length })
  return offset === undefined ? [] : [{ file, offset, bytes: bytes.subarray(offset, offset + 1), group: undefined }]
}

export function readWhole(disk: Disk, name: string): Uint8Array {
  const file = disk.open(name)
  try {
    return file.read(0, file.size)
  } finally {
    file.close()
  }
}

function damaged({ name: file, remedy }: AtomicFileKind): TroupeError {
  return new TroupeError('DATA_DAMAGED', `the file \`${file}\` is damaged. ${remedy ?? REMEDY}`, {
    details: { file, offset: 0 },
  })
}

function tooOld(file: string, found: number, oldest: number): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    `the file \`${file}\` has format ${found}, but this version of Troupe needs at least format ${oldest}. Nothing ` +
      'was changed. Start the version that wrote the file.',
    { details: { file, format: found } },
  )
}

function tooNew(file: string, found: number, known: number): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    `the file \`${file}\` has format ${found}, but this version of Troupe reads only up to format ${known}. Start ` +
      'the version that wrote it, or a newer one.',
    { details: { file, format: found } },
  )
}
