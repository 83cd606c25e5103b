import { TroupeError } from '../../../../base/error.ts'

/**
 * Throws `VERSION_SKEW` unless the formats are equal. Call this for data that nodes store or send to each other. For
 * data of applications, use `malformed`.
 */
export function expectVersion(what: string, found: number, known: number): void {
  if (found === known) return
  throw new TroupeError(
    'VERSION_SKEW',
    `the stored ${what} have format ${found}, but this version of Troupe reads format ${known}. Start the version of Troupe that wrote them.`,
    { details: { format: found } },
  )
}
