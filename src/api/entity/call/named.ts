/** Lets each error of a call name the called entity. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'

/** Returns a copy of an error of Troupe that names the entity. Other errors stay, and so do those of other entities. */
export function named(error: unknown, entity: string, id: string): unknown {
  if (!isTroupeError(error) || (error.details?.entity !== undefined && error.details.id !== undefined)) return error
  const name = `${entity} '${id}'`
  const message = error.message.includes(name) ? error.message : `${name}: ${error.message}`
  const { code, cause, outcome, stack } = error
  const copy = new TroupeError(code, message, { cause, outcome, details: { entity, id, ...error.details } })
  if (stack !== undefined) copy.stack = stack.replace(error.message, () => message)
  return copy
}
