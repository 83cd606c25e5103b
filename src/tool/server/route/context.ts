/** An eventually consistent map has no revisions. A write names the values that its client has seen by their context. */

import { TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { type Field, optionalText } from '../../operation/field.ts'

export const IF_CONTEXT: Field<string | undefined> = optionalText(
  'Fail with CONFLICT unless this node still has the values with this `context` of `GET /api/value`. `none`: unless the key is absent. For eventually consistent maps.',
)

interface Condition {
  readonly key: string
  readonly ifContext: string | undefined
}

/** Returns the context for the write, which then also keeps the values that arrive after this check. */
export async function checkContext(
  map: { get(key: string, options: CallOptions): Promise<object | undefined> },
  { key, ifContext }: Condition,
  options: CallOptions,
): Promise<string | undefined> {
  if (ifContext === undefined) return undefined
  const found: { readonly context?: string } | undefined = await map.get(key, options)
  if ((found === undefined ? 'none' : found.context) === ifContext) return found?.context
  throw new TroupeError('CONFLICT', `the key '${key}' has changed since it was read: read it again`)
}
