/** A simulated file for the messages that a process has started. It keeps its content when the process dies. */

import type { NoteFile } from '../../../native/client/queue/notes.ts'

const BYTES = 16 * 1024

export class SimulatedNotes implements NoteFile {
  readonly size: number = BYTES
  readonly #content = new Uint8Array(BYTES)

  read(): Uint8Array {
    return this.#content.slice()
  }

  write(position: number, bytes: Uint8Array): void {
    this.#content.set(bytes, position)
  }
}
