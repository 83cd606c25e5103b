/** The charter file stores what a node has agreed with the other members about its cluster. */

import { AtomicFile } from '../atomic-file.ts'
import type { Disk, Done } from '../port.ts'

const REMEDY =
  'No data was changed. Restore the file from a backup. Or remove it and name a running member in `join`: the node ' +
  'gets its content from there.'

/** Writes charters, one at a time. Of the charters that arrive meanwhile, only the newest is written. */
export class CharterFile {
  readonly #file: AtomicFile
  #isWriting = false
  #waiting: { readonly bytes: Uint8Array; readonly done: Done[] } | undefined

  constructor(disk: Disk) {
    this.#file = new AtomicFile(disk, { name: 'charter', format: 1, remedy: REMEDY })
  }

  read(): Uint8Array | undefined {
    return this.#file.read()
  }

  replace(bytes: Uint8Array, done: Done): void {
    this.#waiting = { bytes, done: [...(this.#waiting?.done ?? []), done] }
    if (!this.#isWriting) this.#next()
  }

  #next(): void {
    const next = this.#waiting
    this.#waiting = undefined
    this.#isWriting = next !== undefined
    if (next === undefined) return
    this.#file.replace(next.bytes, (error) => {
      for (const done of next.done) done(error)
      this.#next()
    })
  }
}
