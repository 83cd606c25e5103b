/** Tells what the handle of a map or a topic reads, so that the readers of equal handles can share a stream. */

import type { TimePorts } from '../../base/time.ts'

/** Names the function that returns the {@link Reading} of a handle, which may be from another copy of the package. */
export const READING: unique symbol = Symbol.for('troupe.reading')

export interface Reading {
  /** `ending` is the same for all handles of one Troupe. */
  readonly parts: TimePorts & { readonly ending: AbortSignal; readonly retired?: AbortSignal }
  /** The kind and the name of the dataset. */
  readonly name: string
  /** The object that decides which values the handle makes of stored bytes, if there is one. */
  readonly rules: object | undefined
}
