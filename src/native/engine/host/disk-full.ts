/** Tells a full disk from a broken one. */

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
