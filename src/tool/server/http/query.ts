/** Reads the query of a request. */

import { badArgument, invalidArgument, unknownName } from '../../../base/argument.ts'
import type { Field, Fields, ValuesOf } from '../../operation/field.ts'

/** Reads all parameters, and refuses unknown, ambiguous and missing ones. */
export function readQuery<Query extends Fields>(fields: Query, query: URLSearchParams): ValuesOf<Query> {
  for (const name of query.keys()) {
    if (!Object.hasOwn(fields, name))
      throw invalidArgument(unknownName('there is no query parameter', name, Object.keys(fields)))
  }
  const values: Record<string, unknown> = {}
  for (const name in fields) {
    const { schema, isRequired, read } = fields[name] as Field<unknown>
    const texts = query.getAll(name)
    if (isRequired === true && texts.length === 0) throw invalidArgument(`the query parameter \`${name}\` is missing`)
    if (texts.some((text) => text !== texts[0]) && schema.type !== 'array')
      throw invalidArgument(
        `the query parameter \`${name}\` must have one value, got ${texts.length}: leave the others out`,
      )
    values[name] = read({ name, texts, isTyped: false, wrong: (rule, text) => badArgument(name, rule, text) })
  }
  return values as ValuesOf<Query>
}
