/** The file of a backup. It gets its name when it is complete; before that, it can be continued. */

import { randomUUID } from 'node:crypto'
import { constants, type FileHandle, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isTroupeError, TroupeError } from '../../../../base/error.ts'
import type { BackupPosition } from '../../../../native/client/backup/backup.ts'
import { checkBackup } from '../../../../native/client/backup/check.ts'
import { type BackupBlock, BackupDecoder, BackupEncoder, TITLE } from '../../../../native/client/backup/format.ts'
import { whenFree } from '../../../../platform/disk/busy-file.ts'
import { type FileLock, lockFile } from '../../../../platform/disk/file-lock.ts'
import { makePrivate } from '../../../../platform/disk/private-file.ts'
import { syncDirectory } from '../../../../platform/disk/sync-directory.ts'
import { OutputError } from '../../terminal/output.ts'

const CHUNK_BYTES = 1024 * 1024

/** Receives the blocks of a backup. */
export interface BackupTarget {
  /** Where an interrupted backup continues; undefined for a new one. */
  readonly from: BackupPosition | undefined
  /** The number of bytes that were written. */
  readonly bytes: number
  write(block: BackupBlock): Promise<void>
  finish(): Promise<void>
  /** Releases the file. Without `finish` before, it stays unfinished. */
  close(): Promise<void>
}

/** Writes a backup to standard output. */
export function outputTarget(write: (bytes: Uint8Array) => Promise<void>): BackupTarget {
  const encoder = new BackupEncoder()
  let bytes = 0
  const put = async (part: Uint8Array): Promise<void> => {
    await write(part)
    bytes += part.length
  }
  return {
    from: undefined,
    get bytes(): number {
      return bytes
    },
    write: async (block) => {
      if (bytes === 0) await put(TITLE)
      await put(encoder.encode(block))
    },
    finish: async () => {},
    close: async () => {},
  }
}

/**
 * Opens the file of a backup. A part of an interrupted backup stays, if the file has any. Rejects with `CONFLICT` while
 * another command writes it.
 */
export async function openBackupFile(path: string): Promise<BackupTarget> {
  const lock = await lockFile(path)
  // Without a lock, only a name that nobody else knows is safe. No later command can continue such a file.
  const partial = lock === undefined ? `${path}.${randomUUID()}.partial` : `${path}.partial`
  let file: FileHandle | undefined
  try {
    // Windows cannot truncate a file that is open for appending.
    file = await attempt(path, () => whenFree(() => open(partial, constants.O_RDWR | constants.O_CREAT, 0o600)))
    makePrivate(partial)
    return await fileTarget(file, { path, partial, lock })
  } catch (error) {
    await file?.close()
    lock?.release()
    throw error
  }
}

interface Place {
  readonly path: string
  readonly partial: string
  readonly lock: FileLock | undefined
}

async function fileTarget(file: FileHandle, place: Place): Promise<BackupTarget> {
  const { path, partial, lock } = place
  const known = await attempt(path, () => readPosition(file))
  const encoder = new BackupEncoder(known.checksum)
  let bytes = known.end
  const put = async (part: Uint8Array): Promise<void> => {
    for (let at = 0; at < part.length;) at += (await file.write(part, at, part.length - at, bytes + at)).bytesWritten
    bytes += part.length
  }
  await attempt(path, () => file.truncate(bytes))
  return {
    from: known.position,
    get bytes(): number {
      return bytes
    },
    write: (block) =>
      attempt(path, async () => {
        lock?.check()
        if (block.type === 'header') {
          // Empty the file first, because a backup begins with its header.
          await file.truncate(0)
          bytes = 0
          await put(TITLE)
        }
        await put(encoder.encode(block))
      }),
    finish: () => attempt(path, () => publish(file, place)),
    close: async () => {
      try {
        await file.close()
        if (lock === undefined || bytes <= TITLE.length) await whenFree(() => rm(partial, { force: true }))
      } finally {
        lock?.release()
      }
    },
  }
}

/** Reads the file back, and gives it its name if it is a whole backup. */
async function publish(file: FileHandle, { path, partial, lock }: Place): Promise<void> {
  await file.sync()
  await checkBackup(() => readChunks(file)).catch((cause: unknown) => {
    if (!isTroupeError(cause)) throw cause
    const message = `the disk or another program has changed ${partial}, so ${path} stays as it was: back up again`
    throw new TroupeError('DATA_DAMAGED', message, { cause })
  })
  await file.close()
  lock?.check()
  await whenFree(() => rename(partial, path))
  await syncDirectory(dirname(path))
}

interface Known {
  readonly position: BackupPosition | undefined
  readonly end: number
  readonly checksum: number
}

/** Reads how far an interrupted backup has come. Ignores a damaged end, and the whole of any other file. */
async function readPosition(file: FileHandle): Promise<Known> {
  const decoder = new BackupDecoder()
  let known: Known = { position: undefined, end: 0, checksum: 0 }
  try {
    for await (const chunk of readChunks(file)) {
      for (const { block, end, checksum } of decoder.push(chunk)) {
        if (block.type === 'ending') return { position: undefined, end: 0, checksum: 0 }
        known = { position: positionAfter(known.position, block), end, checksum }
      }
    }
  } catch (error) {
    if (!isTroupeError(error)) throw error
  }
  return known
}

function positionAfter(before: BackupPosition | undefined, block: BackupBlock): BackupPosition | undefined {
  if (block.type === 'header') {
    const { type: _, ...header } = block
    return { header, parts: Array.from({ length: header.shards }, () => 0) }
  }
  if (block.type !== 'part' || before === undefined) return before
  return { ...before, parts: before.parts.with(block.shard, block.part + 1) }
}

/** Reads a file from its beginning. */
export async function* readChunks(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let at = 0; ;) {
    const buffer = new Uint8Array(CHUNK_BYTES)
    const { bytesRead } = await file.read(buffer, 0, CHUNK_BYTES, at)
    if (bytesRead === 0) return
    at += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

/** Says which file could not be written. */
async function attempt<Result>(path: string, task: () => Promise<Result>): Promise<Result> {
  try {
    return await task()
  } catch (error) {
    const isOfSystem = error instanceof Error && 'syscall' in error
    throw isOfSystem ? new OutputError(error as NodeJS.ErrnoException, path) : error
  }
}
