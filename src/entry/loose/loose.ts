/** Derives the exported type of options from the exact one, which the calls take. */

import type { Unchecked } from '../../base/unchecked.ts'

/**
 * Options whose `Fields` accept a text, such as `'5s'`, and can be read as a number. The compiler does not check these
 * fields. `Nested` has the types of the fields that contain further such options.
 */
export type Loose<Exact, Fields extends keyof Exact, Nested = unknown> = {
  [Name in keyof Exact]: Name extends Fields ? Unchecked : Name extends keyof Nested ? Nested[Name] : Exact[Name]
} & {
  // This part accepts everything. It keeps `satisfies` from widening `'5s'` to `string`, which a call would refuse.
  readonly [Name in Fields]?: Exact[Name] | NonNullable<unknown> | null | undefined
}
