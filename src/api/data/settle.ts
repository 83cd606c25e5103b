/** Settles a conflict in an eventually consistent map, for tools that do not know the map's definition. */

import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { type RegisterDraft, registerAt } from './crdt.ts'
import type { CrdtMap, MapConflict } from './eventual-map.ts'
import { defineMap, type MapDefinition } from './map.ts'
import { eventualMap, type MapOpener } from './map-kind.ts'

export interface Resolution {
  readonly map: string
  readonly key: string
  /** The register within a `crdt` value; see `ConflictingValue`. It may be omitted if only one has a conflict. */
  readonly path: string | undefined
  /** The `context` of the conflict that the caller has seen. Default: the present one. */
  readonly context?: string | undefined
  readonly value: unknown
}

/** Replaces the values that are in conflict. Returns their number: 0 if the key has no conflict, and stays as it is. */
export async function settleConflict(opener: MapOpener, resolution: Resolution, options: CallOptions): Promise<number> {
  const { map: name, key, value } = resolution
  const map = eventualMap(opener, { name })
  for await (const conflict of map.conflicts({ ...options, from: key, limit: 1 })) {
    if (conflict.key !== key) break
    if ((resolution.context ?? conflict.context) !== conflict.context)
      throw new TroupeError('CONFLICT', `the values of the key '${key}' have changed: look at them again`)
    const path = pathIn(conflict, resolution.path)
    if (path === '') await map.set(key, value, { ...options, context: conflict.context })
    else await registerMap(opener, name, path).change(key, (register) => register.set(value), options)
    return conflict.values.filter((one) => one.path === path).length
  }
  return 0
}

function pathIn({ key, values }: MapConflict<unknown>, given: string | undefined): string {
  const paths = [...new Set(values.map(({ path }) => path))]
  const chosen = given ?? (paths.length === 1 ? paths[0] : undefined)
  if (chosen !== undefined && paths.includes(chosen)) return chosen
  // Do not list the paths: they are parts of the value, which the caller may have no right to read.
  const remedy = 'choose one that the list of conflicts shows'
  throw badArgument('path', `that of a conflict in the key '${key}'`, given, { remedy })
}

function registerMap(opener: MapOpener, name: string, path: string): CrdtMap<unknown, RegisterDraft<unknown>> {
  const definition: unknown = defineMap(name, { consistency: 'eventual', merge: registerAt(path) })
  return opener.map(definition as MapDefinition<unknown>) as CrdtMap<unknown, RegisterDraft<unknown>>
}
