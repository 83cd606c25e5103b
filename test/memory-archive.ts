/** A target of backups in memory. */

import { TroupeError } from '../src/base/error.ts'
import type { Archive, StoredFile } from '../src/native/keeper/ports.ts'

export class MemoryArchive implements Archive {
  readonly target = 'memory'
  readonly files: Map<string, Uint8Array> = new Map()
  /** The records of ownership. */
  readonly notes: Map<string, string> = new Map()
  readonly marks: Map<string, string> = new Map()
  writes = 0
  /** Runs before a file gets its name. */
  beforeEnd = async (): Promise<void> => {}
  /** Runs after the content of a file was read. */
  afterReading = async (): Promise<void> => {}

  /** The names of all files except the notes and the marks. */
  get names(): readonly string[] {
    return [...this.files.keys()].sort()
  }

  get numbers(): readonly number[] {
    return this.names.map((name) => Number.parseInt(name, 10))
  }

  list = async (): Promise<readonly StoredFile[]> =>
    [...this.files, ...this.notes, ...this.marks].map(([name, { length }]) => ({ name, bytes: length }))
  remove = async (name: string): Promise<void> => {
    if (!(this.files.delete(name) || this.notes.delete(name))) this.marks.delete(name)
  }
  sweep = async (): Promise<void> => {}
  writeNote = async (name: string, text: string): Promise<void> =>
    void (name.endsWith('.mark') ? this.marks : this.notes).set(name, text)
  readNote = async (name: string): Promise<string> =>
    this.notes.get(name) ?? this.marks.get(name) ?? Promise.reject(new TroupeError('NOT_FOUND', `${name} is missing`))

  async *read({ name }: { readonly name: string }): AsyncGenerator<Uint8Array> {
    yield this.files.get(name) ?? new Uint8Array()
    await this.afterReading()
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<StoredFile> {
    this.writes++
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(chunk)
    await this.beforeEnd()
    const file = Buffer.concat(parts)
    this.files.set(name, file)
    return { name, bytes: file.length }
  }
}
