/** Checks names, definitions and schemas of maps, queues and topics. */

import { badArgument } from '../../base/argument.ts'

const NAME_PATTERN = /^[A-Za-z0-9._:/-]{1,128}$/

const MAKERS = {
  map: 'defineMap',
  queue: 'defineQueue',
  topic: 'defineTopic',
  entity: 'defineEntity',
  workflow: 'defineWorkflow',
} as const

export function isName(name: string): boolean {
  return NAME_PATTERN.test(name)
}

/**
 * Throws `INVALID_ARGUMENT` unless this can be a name.
 *
 * @param what the thing that has the name, for error messages, such as `the name of a map`
 */
export function checkName(what: string, name: unknown): asserts name is string {
  if (typeof name === 'string' && isName(name)) return
  throw badArgument(what, '1 to 128 characters of A-Z a-z 0-9 . _ : / -', name)
}

/** Checks that `definition` comes from `defineMap`, `defineQueue` or `defineTopic`, as `kind` says. */
export function checkDefinition(
  name: string,
  definition: { readonly kind: keyof typeof MAKERS },
  kind: keyof typeof MAKERS,
): void {
  if (definition?.kind !== kind) throw badArgument(name, `the result of ${MAKERS[kind]}()`, definition)
}

/**
 * Checks that a map can take part in transactions and leases. Maps with other consistency or consensus are other data,
 * even if they have the same name.
 */
export function checkStrongMap(
  name: string,
  definition: { readonly kind: 'map'; readonly consistency?: string; readonly name: string },
): void {
  checkDefinition(name, definition, 'map')
  if (definition.consistency === 'strong') return
  const remedy = 'define it without `consistency` and `consensus`'
  throw badArgument(name, 'a strongly consistent map with leaders', definition.name, { remedy })
}

/** The full name of a map, queue or topic. Those with the same placement have their equal keys in the same shard. */
export function placedName(name: string, placement: string | undefined): string {
  if (placement === undefined) return name
  checkName('placement', placement)
  return `${name}@${placement}`
}

export function checkSchema(what: string, schema: { readonly '~standard'?: unknown } | undefined): void {
  if (schema === undefined) return
  const standard = schema?.['~standard'] as { readonly validate?: unknown } | undefined
  if (typeof standard?.validate === 'function') return
  throw badArgument(`the schema of ${what}`, 'a Standard Schema, such as one of zod, valibot or arktype', schema)
}

/** Splits the name of a dataset into its parts: `name@placement`. */
export function placeOf(given: string): { readonly name: string; readonly placement?: string } {
  const at = given.indexOf('@')
  return at < 0 ? { name: given } : { name: given.slice(0, at), placement: given.slice(at + 1) }
}
