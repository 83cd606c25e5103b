/** The note file in the data directory. The thread in which handlers run writes it. */

import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { NoteFile } from '../../native/client/queue/notes.ts'
import { whenFreeSync } from './busy-file.ts'
import { tolerate } from './disk-error.ts'
import { renameFile } from './file-names.ts'

const NAME = 'begun'
const BYTES = 256 * 1024

/**
 * Opens the note file in a data directory that this process has locked. If that fails, calls `failed` and returns undefined.
 * Every start creates a new file, so that a process that was suspended and has lost the directory continues to write to
 * the old one.
 */
export function openNoteFile(directory: string, failed: (error: unknown) => void): NoteFile | undefined {
  let descriptor: number | undefined
  try {
    const name = join(directory, NAME)
    const content = new Uint8Array(BYTES)
    content.set(contentOf(name).subarray(0, BYTES))
    descriptor = openSync(`${name}.new`, 'w', 0o600)
    writeSync(descriptor, content, 0, BYTES, 0)
    renameFile(`${name}.new`, name)
    return new WrittenNotes(descriptor, content, failed)
  } catch (error) {
    tolerate(() => descriptor !== undefined && closeSync(descriptor))
    failed(error)
    return undefined
  }
}

function contentOf(name: string): Uint8Array {
  try {
    return whenFreeSync(() => readFileSync(name))
  } catch {
    return new Uint8Array(0)
  }
}

class WrittenNotes implements NoteFile {
  readonly size = BYTES
  readonly #descriptor: number
  readonly #content: Uint8Array
  readonly #failed: (error: unknown) => void
  #hasFailed = false

  constructor(descriptor: number, content: Uint8Array, failed: (error: unknown) => void) {
    this.#descriptor = descriptor
    this.#content = content
    this.#failed = failed
  }

  read(): Uint8Array {
    return this.#content
  }

  write(position: number, bytes: Uint8Array): void {
    if (this.#hasFailed) return
    try {
      writeSync(this.#descriptor, bytes, 0, bytes.length, position)
    } catch (error) {
      this.#hasFailed = true
      this.#failed(error)
    }
  }

  close(): void {
    tolerate(() => closeSync(this.#descriptor))
  }
}
