/** The map in which programs store facts about other maps. It is no data of theirs, and lists of maps leave it out. */

import { NAMESPACE_MARK } from './namespace.ts'

export const CATALOGUE = 'troupe/catalogue'

/** Whether a full name is that of the catalogue of any namespace. */
export function isCatalogue(map: string): boolean {
  return map.slice(map.indexOf(NAMESPACE_MARK) + 1) === CATALOGUE
}
