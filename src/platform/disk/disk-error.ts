/** Turns errors of the operating system into errors that name the file or directory. */

import { isNativeError } from 'node:util/types'
import { isTroupeError, messageOf, TroupeError } from '../../base/error.ts'

/** The codes for a full disk, or an exhausted quota. */
const FULL: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT'])

export function diskFailed(file: string, error: unknown): TroupeError {
  if (isTroupeError(error)) return error
  if (isNativeError(error) && 'code' in error && FULL.has(error.code)) return diskFull(file, error)
  return new TroupeError(
    'DISK_FAILED',
    `the disk operation on ${file} failed: ${messageOf(error)}. Check the disk, then start the node again.`,
    { details: { file }, cause: error },
  )
}

function diskFull(file: string, error: Error): TroupeError {
  return new TroupeError(
    'DISK_FAILED',
    `the disk has no room for ${file} (${error.message}). Make room, then start the node again: it continues with ` +
      'everything that was acknowledged.',
    { details: { file, isFull: true }, cause: error },
  )
}

export function directoryUnusable(directory: string, error: unknown): TroupeError {
  return new TroupeError(
    'DIRECTORY_UNUSABLE',
    `the data directory ${directory} cannot be used: ${messageOf(error)}. Correct \`dataDir\` or the directory's ` +
      'permissions.',
    { details: { directory }, cause: error },
  )
}
