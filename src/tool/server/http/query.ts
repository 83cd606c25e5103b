/** Reads the query of a request. */

import { badArgument, invalidArgument, unknownName } from '../../../base/argument.ts'
import type { Fields, ValuesOf } from '../../operation/field.ts'

/** Reads all parameters, and refuses unknown, ambiguous and missing ones. */
export function readQuery<Query extends Fields>(fields: Query, query: URLSearchParams): ValuesOf<Query> {
  for (const name of query.keys()) {
    if (!Object.hasOwn(fields, name))
      throw invalidArgument(unknownName('there is no query parameter', name, Object.keys(fields)))
  }
  const values = Object.entries(fields).map(([name, { schema, isRequired, read }]) => {
    const texts = query.getAll(name)
    if (isRequired === true && texts.length === 0) throw invalidArgument(`the query parameter \`${name}\` is missing`)
    if (schema.type !== 'array' && new Set(texts).size > 1)
      throw invalidArgument(
        `the query parameter \`${name}\` must have one value, got ${texts.length}: leave the others out`,
      )
    return [name, read({ name, texts, isTyped: false, wrong: (rule, text) => badArgument(name, rule, text) })]
  })
  return Object.fromEntries(values) as ValuesOf<Query>
}
