/** The errors of a damaged log, each with the file, the offset and the remedy. */

import { TroupeError } from '../../../../base/error.ts'
import { REMEDY } from '../disk-error.ts'

/** A place in a file of the data directory. */
export interface Place {
  readonly file: string
  readonly offset: number
}

/** The remedy for a single node that has no copy of its data directory. */
const WITHOUT_COPY = 'Without a copy, `troupe repair DIRECTORY` gives up the writes that were acknowledged last.'

export function outdated({ file, offset }: Place): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `the log file ${file} is damaged at byte ${offset}, or is an older copy: the log had more entries at this place. ${REMEDY} ` +
      `${WITHOUT_COPY}`,
    { details: { file, offset } },
  )
}

export function shortened(file: string, size: number, expected: number): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `the log file ${file} has ${size} bytes, but had at least ${expected}: its end is missing. ${REMEDY} ${WITHOUT_COPY}`,
    { details: { file, offset: size } },
  )
}

export function lost(file: string): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `the log file ${file} is missing or has lost its content. ${REMEDY} ${WITHOUT_COPY}`,
    {
      details: { file, offset: 0 },
    },
  )
}

export function damaged({ file, offset }: Place): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `the log file ${file} is damaged at byte ${offset}, in entries that had been confirmed. ${REMEDY}`,
    { details: { file, offset } },
  )
}

export function missingEntries(file: string, group: number): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    `a log file before ${file} is missing: it has entries of group ${group} that are still needed. ${REMEDY}`,
    { details: { file, offset: 0, group } },
  )
}
