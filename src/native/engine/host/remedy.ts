/** Remedies, as errors name them, for damaged or missing files of the data directory. */

/** Tells how to restore a file that is damaged or missing. */
export const RESTORE: string =
  'Restore the file from a copy of the data directory that was made after the node last stopped. While ' +
  'all other members of a cluster run, this one can also start from a copy of the whole directory that was made before ' +
  'its last start: they bring it up to date.'

/** Like {@link RESTORE}, for errors that leave all data as it was. */
export const REMEDY: string = `No data was changed. ${RESTORE}`
