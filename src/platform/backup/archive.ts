/** Opens the target of backups: adds encryption and the check of each write to a folder or a bucket. */

import { resolve } from 'node:path'
import { Readable } from 'node:stream'
import { type BackupSettings, isBucket } from '../../api/runtime/backup-option.ts'
import { crc32 } from '../../base/binary/crc.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { RetryPorts } from '../../call/retry.ts'
import type { Archive, StoredFile } from '../../native/keeper/ports.ts'
import { realPorts } from '../system/ports.ts'
import { openBucket } from './bucket.ts'
import { decrypted, encrypted, loadKeys } from './encryption.ts'
import { FolderStore } from './folder.ts'
import { type Count, collecting, counter } from './garbage.ts'
import { requestsTo } from './requests.ts'
import { partBytesOf, type Store } from './store.ts'

const READ_BYTES = 4 * 2 ** 20
/** The chunks of a reader are so small that they become garbage while they are young. */
const CHUNK_BYTES = 256 * 1024
/** All notes have this size, so a read needs no list. */
const NOTE_BYTES = 80

interface Transfer {
  readonly store: Store
  readonly buffer: Buffer
  readonly count: Count
}

/** Does not touch the target yet. Rejects if a key is invalid, or if the client of S3 is missing. */
export async function openArchive(
  settings: BackupSettings,
  signal?: AbortSignal,
  ports: RetryPorts = realPorts(),
): Promise<Archive> {
  const { target } = settings
  const keys = await loadKeys(settings)
  const ask = requestsTo(settings, ports, signal)
  const store = isBucket(target) ? await openBucket(settings, ask) : new FolderStore(resolve(target), ask)
  const count = counter(settings.memoryBytes)
  /** The buffer of the last write. After a failure, a request that was given up may still use its buffer. */
  let spare: Buffer | undefined
  return {
    target,
    list: (folder, most) => store.list(folder, most),
    folders: () => store.folders(),
    read: (file) => decrypted(collecting(chunksOf(store, file), count), keys, file.name),
    write: async (name, chunks) => {
      const buffer = spare ?? Buffer.allocUnsafe(partBytesOf(settings))
      spare = undefined
      const file = await (keys === undefined
        ? writeChecked({ store, buffer, count }, name, chunks)
        : writeChecked({ store, buffer, count }, `${name}.age`, encrypted(chunks, keys)))
      spare = buffer
      return file
    },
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

/** Deletes a file only if it is known to be damaged. */
async function writeChecked(transfer: Transfer, name: string, chunks: AsyncIterable<Uint8Array>): Promise<StoredFile> {
  const { store, buffer } = transfer
  let checksum = 0
  const sent = { name, bytes: 0 }
  const count = (chunk: Uint8Array): void => {
    checksum = crc32(chunk, checksum)
    sent.bytes += chunk.length
  }
  await store.write(name, inParts(collecting(chunks, transfer.count), count, buffer))
  // A folder gets a file every few seconds, and its list is long. So only a check that fails asks for the list.
  if (name.includes('/') && (await isStored(transfer, sent, checksum).catch(() => false))) return sent
  const file = await readBack(transfer, name, checksum).catch((error: unknown) => {
    if (!isTroupeError(error) || error.code === 'DATA_DAMAGED') throw error
    throw new TroupeError(error.code, `${name} stays in the target without a check: ${error.message}`, { cause: error })
  })
  if (file !== undefined) return file
  await store.remove(name).catch(() => {})
  throw new TroupeError('DATA_DAMAGED', `the target has cut off or changed ${name}: check its storage`)
}

/** Undefined if the file differs. Compares checksums, because a node with only a recipient cannot decrypt its files. */
async function readBack(transfer: Transfer, name: string, checksum: number): Promise<StoredFile | undefined> {
  const { store } = transfer
  const file = (await store.list(name.slice(0, name.lastIndexOf('/') + 1))).find((stored) => stored.name === name)
  if (file === undefined)
    throw new TroupeError('DATA_DAMAGED', `the target has accepted ${name}, but does not list it: check its storage`)
  return (await isStored(transfer, file, checksum)) ? file : undefined
}

async function isStored({ store, buffer, count }: Transfer, file: StoredFile, checksum: number): Promise<boolean> {
  let read = 0
  for await (const part of collecting(partsOf(store, file, buffer), count)) read = crc32(part, read)
  return read === checksum
}

/** Yields `part` whenever it is full, and then the rest. Each is valid until the next. */
async function* inParts(
  chunks: AsyncIterable<Uint8Array>,
  count: (chunk: Uint8Array) => void,
  part: Buffer,
): AsyncGenerator<Uint8Array> {
  let length = 0
  for await (const chunk of chunks) {
    count(chunk)
    for (let at = 0; at < chunk.length;) {
      const piece = chunk.subarray(at, at + part.length - length)
      part.set(piece, length)
      at += piece.length
      length = (length + piece.length) % part.length
      if (length === 0) yield part
    }
  }
  if (length > 0) yield part.subarray(0, length)
}

async function* chunksOf(store: Store, file: StoredFile): AsyncGenerator<Uint8Array> {
  for await (const part of partsOf(store, file, Buffer.allocUnsafe(Math.min(READ_BYTES, file.bytes))))
    for (let at = 0; at < part.length; at += CHUNK_BYTES) yield Buffer.from(part.subarray(at, at + CHUNK_BYTES))
}

/** Each part is valid until the next. */
async function* partsOf(store: Store, { name, bytes }: StoredFile, buffer: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes; at += READ_BYTES) {
    const length = Math.min(READ_BYTES, bytes - at)
    const part = await store.read(name, at, length, buffer)
    // A short answer must not look like a damaged backup, in whose place a new cluster takes an older one.
    if (part.length !== length)
      throw new TroupeError(
        'UNREACHABLE',
        `the target has sent ${part.length} bytes of ${name} instead of ${length}: check its server`,
      )
    yield part
  }
}
