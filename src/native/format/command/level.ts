/**
 * A level says which commands a machine executes, and how. Each log entry has the level for which it was made, and
 * leaders make no entry above the level that every member can execute.
 */

import { TroupeError } from '../../../base/error.ts'

/** The level of a log entry, an integer up to 254. Each level includes the commands of the levels below it. */
export type Level = number

/** The first level, which every version executes. */
export const FIRST_LEVEL: Level = 1

/** The level of version 0.1.0. From it on, a sender or publisher is told if its queue or topic has no rules yet. */
export const LEVEL_0_1: Level = 2

/** The level of version 0.2.0. Entries of lower levels keep the results of version 0.1.0. */
export const LEVEL_0_2: Level = 3

/** The level of version 0.3.0. Entries of lower levels keep the results of version 0.2.0. */
export const LEVEL_0_3: Level = 4

/** The level of version 0.4.0. Entries of lower levels keep the results of version 0.3.0. */
export const LEVEL_0_4: Level = 5

/** The level of version 0.5.0. Its members know stand-bys, and make a last backup together. */
export const LEVEL_0_5: Level = 6

/** The level of version 0.6.0. Entries of lower levels keep the results of version 0.5.0. */
export const LEVEL_0_6: Level = 7

/** The lowest level at which a node runs, and with which a client works. Lower levels occur only in stored data. */
export const LOWEST_LEVEL: Level = 6

/** The highest level that this version executes. Raise it when a release changes what commands do: see decision 17. */
export const LEVEL: Level = 7

/** Throws `VERSION_SKEW` for a higher level: executing unknown commands would make replicas differ. */
export function expectLevel(what: string, found: Level, known: Level): void {
  if (found <= known) return
  throw new TroupeError(
    'VERSION_SKEW',
    `${what} of level ${found}, but this version knows only the commands up to level ${known}. Start the version that ran before, or a newer one.`,
    { details: { level: found } },
  )
}
