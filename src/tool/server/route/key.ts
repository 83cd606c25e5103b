/** The parameters that the routes about the keys of maps share. */

import { badArgument } from '../../../base/argument.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { readRevision } from '../schema/entry.ts'
import { type Field, flag, optionalText, text } from '../schema/field.ts'

export const KEY: Field<string> = text('The key.')

export const IF_REVISION: Field<bigint | undefined> = {
  ...optionalText(
    'The revision that the entry must have; 0 if the key must be absent. Not for eventually consistent maps.',
  ),
  read: (given, name) => (given === undefined ? undefined : readRevision(name, given)),
}

/** A parameter with a time to live. The text `never` becomes Infinity. */
export function ttlField(help: string): Field<Millis | undefined> {
  return {
    help,
    schema: { anyOf: [{ type: 'integer', minimum: 1, maximum: TTL_LIMIT_MS }, { const: 'never' }] },
    isRequired: false,
    read: (given, name) => {
      if (given === undefined) return undefined
      if (given === 'never') return Number.POSITIVE_INFINITY
      if (/^\d{1,12}$/.test(given) && Number(given) >= 1 && Number(given) <= TTL_LIMIT_MS) return Number(given)
      throw badArgument(name, `a number of milliseconds from 1 to ${TTL_LIMIT_MS} (ten years), or 'never'`, given)
    },
  }
}

const KEEP_TTL = flag(
  'Whether a present key keeps its own end, or its lack of one. `ttl` then counts only for a new key.',
)

/** The parameters that say when a written key expires. Both are undefined unless the request asks for them. */
export const EXPIRY: { readonly ttl: Field<Millis | undefined>; readonly keepTtl: Field<true | undefined> } = {
  ttl: ttlField('The key expires this many milliseconds after the write. Default: as programs define the map.'),
  keepTtl: { ...KEEP_TTL, read: (...given) => KEEP_TTL.read(...given) || undefined },
}
