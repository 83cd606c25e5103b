/** Keeps backups in a folder. A file gets its name when it is complete and durable. */

import { type FileHandle, mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { StoredFile } from '../../native/client/keeper/ports.ts'
import { whenFree } from '../disk/busy-file.ts'
import { makePrivate } from '../disk/private-file.ts'
import { syncDirectory } from '../disk/sync-directory.ts'
import type { Ask, Store } from './store.ts'

const PARTIAL = '.partial'

export class FolderStore implements Store {
  readonly #folder: string
  readonly #timed: Ask
  #previous: Promise<unknown> = Promise.resolve()

  constructor(folder: string, ask: Ask) {
    this.#folder = folder
    this.#timed = ask
  }

  list(): Promise<readonly StoredFile[]> {
    return this.#ask('list', async () => {
      const files: StoredFile[] = []
      for (const name of (await readdir(this.#folder).catch(ignore('ENOENT'))) ?? []) {
        const found = await whenFree(() => stat(join(this.#folder, name))).catch(ignore('ENOENT'))
        if (found?.isFile() === true) files.push({ name, bytes: found.size })
      }
      return files
    })
  }

  read(name: string, offset: number, length: number): Promise<Uint8Array> {
    return this.#ask(`read ${name} in`, () =>
      withFile(join(this.#folder, name), 'r', async (file) => {
        const { buffer, bytesRead } = await file.read(new Uint8Array(length), 0, length, offset)
        return buffer.subarray(0, bytesRead)
      }),
    )
  }

  async write(name: string, parts: AsyncIterable<Uint8Array>): Promise<void> {
    const path = join(this.#folder, name)
    await this.#ask('create', () => createFolder(this.#folder))
    try {
      await this.#ask('write to', () => createFile(path + PARTIAL))
      // A sync for each part keeps the one of a whole backup from delaying a log on the same disk.
      for await (const part of parts)
        await this.#ask('write to', () =>
          withFile(path + PARTIAL, 'a', (file) => file.appendFile(part).then(() => file.sync())),
        )
      await this.#ask('write to', async () => {
        await whenFree(() => rename(path + PARTIAL, path))
        await syncDirectory(this.#folder)
      })
    } catch (error) {
      // The next backup removes the file if this fails too.
      await this.remove(name + PARTIAL).catch(() => {})
      throw error
    }
  }

  remove(name: string): Promise<void> {
    return this.#ask(`delete ${name} in`, () => whenFree(() => rm(join(this.#folder, name), { force: true })))
  }

  async sweep(isAbandoned: (name: string) => boolean): Promise<void> {
    for (const { name } of await this.list())
      if (name.endsWith(PARTIAL) && isAbandoned(name.slice(0, -PARTIAL.length))) await this.remove(name)
  }

  /** Runs one request at a time. Otherwise a mount that hangs would take all threads of Node's pool, which the node needs. */
  #ask<Answer>(action: string, request: () => Promise<Answer>): Promise<Answer> {
    return this.#timed(action, ({ signal }) => {
      const answer = this.#previous.then(() => {
        signal.throwIfAborted()
        return request()
      })
      this.#previous = answer.then(
        () => {},
        () => {},
      )
      return answer.catch((cause: NodeJS.ErrnoException) => {
        const failed = `cannot ${action} ${this.#folder} (${messageOf(cause)})`
        if (['ENOSPC', 'EDQUOT', 'EFBIG'].includes(cause.code ?? ''))
          throw new TroupeError('FULL', `${failed}: make room for one backup more than the cluster keeps`, { cause })
        throw new TroupeError('DIRECTORY_UNUSABLE', `${failed}: check its path, its permissions and its disk`, {
          cause,
        })
      })
    })
  }
}

async function withFile<Result>(
  path: string,
  flags: string,
  use: (file: FileHandle) => Promise<Result>,
): Promise<Result> {
  const file = await whenFree(() => open(path, flags, 0o600))
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

async function createFile(path: string): Promise<void> {
  await writeFile(path, '', { mode: 0o600 })
  makePrivate(path)
}

/** Like `makeDirectory`, but it does not block the thread, whose timers must notice a mount that hangs. */
async function createFolder(path: string): Promise<void> {
  if ((await stat(path).catch(ignore('ENOENT'))) !== undefined) return
  if (dirname(path) !== path) await createFolder(dirname(path))
  await mkdir(path, 0o700).catch(ignore('EEXIST'))
}

function ignore(code: string): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (error.code !== code) throw error
  }
}
