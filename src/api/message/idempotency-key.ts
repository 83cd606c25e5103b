/** Makes the keys by which receivers outside Troupe detect repeated effects. */

import { badArgument } from '../../base/argument.ts'
import { isName } from '../data/name.ts'

const EFFECT_LENGTH = 64

/**
 * The key has at most 255 characters, which payment providers accept.
 *
 * @param source the name of the queue or entity
 * @param run the same whenever the work is done again
 */
export function idempotencyKeyOf(source: string, run: string, effect: string): string {
  if (typeof effect !== 'string' || !isName(effect) || effect.length > EFFECT_LENGTH)
    throw badArgument('the name of an effect', `1 to ${EFFECT_LENGTH} characters of A-Z a-z 0-9 . _ : / -`, effect)
  return `${source}/${run}/${effect}`
}
