/** The errors of a disk: tells a full disk from a broken one, and names the remedy for a damaged file. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'

/** Whether this error says that the disk is full. */
export function isDiskFull(error: unknown): error is TroupeError {
  return isTroupeError(error, 'DISK_FAILED') && error.details.isFull === true
}

/** Marks the error of a full disk as that of a write, which may be repeated or given up. A sync may not. */
export function asRefusal({ code, message, details, cause }: TroupeError): TroupeError {
  return new TroupeError(code, message, { details: { ...details, isRefusal: true }, cause })
}

/** Whether neither the disk nor the reserve had room for a write. The content of the disk is still known. */
export function lacksRoom(error: unknown): error is TroupeError {
  return isDiskFull(error) && error.details.isRefusal === true
}

/** Runs `write`. Returns the error if it lacks room, and throws any other. */
export function catchLackOfRoom(write: () => void): TroupeError | undefined {
  try {
    write()
    return
  } catch (error) {
    if (lacksRoom(error)) return error
    throw error
  }
}

/** Runs `action` and returns the disk's error, or undefined on success. Any other error is a bug and is thrown. */
export function catchDiskError(action: () => void): TroupeError | undefined {
  try {
    action()
    return
  } catch (error) {
    if (isTroupeError(error)) return error
    throw error
  }
}

/** Tells how to restore a file that is damaged or missing. */
export const RESTORE: string =
  'Restore the file from a copy of the data directory that was made after the node last stopped. While ' +
  'all other members of a cluster run, this one can also start from a copy of the whole directory that was made before ' +
  'its last start: they bring it up to date.'

/** Like {@link RESTORE}, for errors that leave all data as it was. */
export const REMEDY: string = `No data was changed. ${RESTORE}`
