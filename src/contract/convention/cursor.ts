/** Refuses cursors that do not belong to a watch of this cluster, in the same words for every driver. */

import { badArgument } from '../../base/argument.ts'
import type { TroupeError } from '../../base/error.ts'

export function invalidCursor(given: string): TroupeError {
  return badArgument('from', 'the cursor of a change from this cluster', given)
}
