/** Opens the target of backups: adds encryption, the check of each write and limits of time to a folder or a bucket. */

import { createHash, type Hash } from 'node:crypto'
import { resolve } from 'node:path'
import { Readable } from 'node:stream'
import { clearTimeout, setTimeout } from 'node:timers'
import { type BackupSettings, isBucket } from '../../api/runtime/backup-option.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { orAborted } from '../../call/pause.ts'
import type { Archive, StoredFile } from '../../native/client/keeper/ports.ts'
import { openBucket } from './bucket.ts'
import { decrypted, encrypted, loadKeys } from './encryption.ts'
import { FolderStore } from './folder.ts'
import { type Ask, PART_BYTES, type Store } from './store.ts'

/** A request may take as long as the interval of the backups, within these bounds. */
const [LEAST_TIMEOUT_MS, MOST_TIMEOUT_MS] = [10_000, 60_000]
const READ_BYTES = 4 * 2 ** 20
/** All notes have this size, so a read needs no list. */
const NOTE_BYTES = 80

/** Does not touch the target yet. Rejects if a key is invalid, or if the client of S3 is missing. */
export async function openArchive(settings: BackupSettings, signal?: AbortSignal): Promise<Archive> {
  const { target, everyMs } = settings
  const keys = await loadKeys(settings)
  const ask = within(Math.min(Math.max(everyMs, LEAST_TIMEOUT_MS), MOST_TIMEOUT_MS), target, signal)
  const store = isBucket(target) ? await openBucket(settings, ask) : new FolderStore(resolve(target), ask)
  return {
    target,
    list: () => store.list(),
    read: (file) => decrypted(partsOf(store, file), keys, file.name),
    write: (name, chunks) =>
      keys === undefined
        ? writeChecked(store, name, chunks)
        : writeChecked(store, `${name}.age`, encrypted(chunks, keys)),
    readNote: async (name) =>
      Buffer.from(await store.read(name, 0, NOTE_BYTES))
        .toString()
        .trim(),
    writeNote: (name, text) => store.write(name, Readable.from([Buffer.from(`${text.padEnd(NOTE_BYTES - 1)}\n`)])),
    remove: (name) => store.remove(name),
    // Some servers and logins cannot list unfinished uploads, which is no reason to make no backup.
    sweep: (isAbandoned) => store.sweep(isAbandoned).catch(() => {}),
  }
}

function within(timeoutMs: Millis, target: string, closed: AbortSignal | undefined): Ask {
  return async (action, request) => {
    const end = new JoinedSignal([closed])
    const message = `cannot ${action} ${target} within ${timeoutMs / 1000} s: check its server and the network`
    const timer = setTimeout(() => end.abort(new TroupeError('TIMEOUT', message)), timeoutMs)
    try {
      end.signal.throwIfAborted()
      return await orAborted(request(end.signal), end.signal)
    } finally {
      clearTimeout(timer)
      end.release()
    }
  }
}

/** Compares hashes, because a node with only a recipient cannot decrypt what it has written. */
async function writeChecked(store: Store, name: string, chunks: AsyncIterable<Uint8Array>): Promise<StoredFile> {
  const [written, read] = [createHash('sha256'), createHash('sha256')]
  await store.write(name, inParts(chunks, written))
  try {
    const file = (await store.list()).find((stored) => stored.name === name) ?? { name, bytes: 0 }
    for await (const part of partsOf(store, file)) read.update(part)
    if (read.digest().equals(written.digest())) return file
    throw new TroupeError('DATA_DAMAGED', `the target has cut off or changed ${name}: check its storage`)
  } catch (error) {
    await store.remove(name).catch(() => {})
    throw error
  }
}

/** Yields parts of {@link PART_BYTES}, and then the rest. Each is valid until the next. */
async function* inParts(chunks: AsyncIterable<Uint8Array>, hash: Hash): AsyncGenerator<Uint8Array> {
  const part = Buffer.allocUnsafe(PART_BYTES)
  let length = 0
  for await (const chunk of chunks) {
    hash.update(chunk)
    for (let at = 0; at < chunk.length; ) {
      const piece = chunk.subarray(at, at + PART_BYTES - length)
      part.set(piece, length)
      at += piece.length
      length = (length + piece.length) % PART_BYTES
      if (length === 0) yield part
    }
  }
  if (length > 0) yield part.subarray(0, length)
}

async function* partsOf(store: Store, { name, bytes }: StoredFile): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes; at += READ_BYTES) {
    const length = Math.min(READ_BYTES, bytes - at)
    const part = await store.read(name, at, length)
    // A short answer must not look like a damaged backup, in whose place a new cluster takes an older one.
    if (part.length !== length)
      throw new TroupeError(
        'UNREACHABLE',
        `the target has sent ${part.length} bytes of ${name} instead of ${length}: check its server`,
      )
    yield part
  }
}
