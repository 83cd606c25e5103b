import { isTroupeError, type TroupeError } from '../../../base/error.ts'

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
