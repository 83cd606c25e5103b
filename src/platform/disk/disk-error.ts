/** Turns errors of the operating system into errors that name the file or directory. */

import { isTroupeError, messageOf, TroupeError } from '../../base/error.ts'

export function hasCode(error: unknown, ...codes: string[]): boolean {
  // Under jest, the errors of Node are no instances of `Error`.
  return Error.isError(error) && 'code' in error && codes.some((code) => code === error.code)
}

export function tolerate(task: () => unknown): void {
  try {
    task()
  } catch {
    // The caller does not depend on the result.
  }
}

export function diskFailed(file: string, error: unknown): TroupeError {
  if (isTroupeError(error)) return error
  if (hasCode(error, 'ENOSPC', 'EDQUOT')) return diskFull(file, error)
  return new TroupeError(
    'DISK_FAILED',
    `the disk operation on ${file} failed: ${messageOf(error)}. Check the disk, then start the node again.`,
    { details: { file }, cause: error },
  )
}

function diskFull(file: string, error: unknown): TroupeError {
  return new TroupeError(
    'DISK_FAILED',
    `the disk has no room for ${file} (${messageOf(error)}). Make room, then start the node again: it continues with ` +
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
