/** Fills a file with zeros in the background, without keeping the disk from the log. */

import { constants } from 'node:fs'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { whenFree } from './busy-file.ts'
import { DIRECT, isRefused } from './direct-file.ts'
import { syncDirectory } from './sync-directory.ts'

/** How many zeros one write has. A commit of the log may have to wait for one such write. */
const STEP_BYTES = 256 * 1024
/** The pause before each write, in which the log has the disk for itself. */
const PAUSE_MS = 3

export interface Allocation {
  readonly path: string
  readonly bytes: number
  /** Page-aligned zeros. */
  readonly zeros: Uint8Array
  /** How many bytes should be filled by now. The allocation makes no pause while it has fewer. */
  readonly dueBytes: () => number
  readonly isGivenUp: () => boolean
}

/** Creates a file of zeros unless it exists with this size, and makes its name durable. Removes a file that is incomplete. */
export async function allocate(wanted: Allocation): Promise<void> {
  const existing = await whenFree(() => open(wanted.path, 'r+')).catch(() => undefined)
  const isThere = (await existing?.stat())?.size === wanted.bytes
  await existing?.close()
  if (!isThere) await create(wanted)
  await syncDirectory(dirname(wanted.path))
}

async function create(wanted: Allocation): Promise<void> {
  try {
    await fill(wanted, DIRECT ?? 0).catch((error: unknown) => {
      if (!isRefused(error)) throw error
      return fill(wanted, 0)
    })
  } catch (error) {
    await whenFree(() => unlink(wanted.path))
    throw error
  }
}

async function fill({ path, bytes, zeros, dueBytes, isGivenUp }: Allocation, flags: number): Promise<void> {
  const { O_WRONLY, O_CREAT, O_TRUNC } = constants
  const file = await whenFree(() => open(path, O_WRONLY | O_CREAT | O_TRUNC | flags, 0o600))
  try {
    for (let at = 0; at < bytes;) {
      if (isGivenUp()) throw new Error('the directory is being closed')
      const isLate = at < dueBytes()
      if (!isLate) await pause(PAUSE_MS)
      const step = zeros.subarray(0, Math.min(isLate ? zeros.length : STEP_BYTES, bytes - at))
      await writeAll(file, at, step)
      // Zeros that gather in the system's cache would reach the disk all at once.
      if (flags === 0) await file.datasync()
      at += step.length
    }
    await file.sync()
  } finally {
    await file.close()
  }
}

async function writeAll(file: FileHandle, position: number, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    at += (await file.write(bytes, at, bytes.length - at, position + at)).bytesWritten
  }
}
