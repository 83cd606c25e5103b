/** The operations on rate limits. */

import type { Troupe } from '../../api/runtime/troupe.ts'
import { defined } from '../../base/argument.ts'
import type { Millis } from '../../base/time.ts'
import type { Verdict } from '../../contract/contract.ts'
import { optionalInteger, required, text } from './field.ts'
import type { Operation } from './operation.ts'
import { duration } from './time-field.ts'

type Limiter = Pick<Troupe, 'rateLimit'>
type Keyed = { readonly rate: string; readonly key: string }
type Taking = { readonly limit: number; readonly per: Millis; readonly burst?: number; readonly cost?: number }

const KEYED = {
  rate: text('The name of the rate limit.'),
  key: text('The key that has its own units, such as the id of a user.'),
}

export const TAKE_RATE: Operation<Limiter, Keyed & Taking, Promise<Verdict>> = {
  summary: 'count a request of a key against a rate limit',
  fields: {
    ...KEYED,
    limit: required(optionalInteger('How many units a key gets in each period.', 1)),
    per: required(duration('The length of a period.')),
    burst: optionalInteger('The most units that a key can save. Default: as `limit`.', 1),
    cost: optionalInteger('How many units to take, at most `burst`. Default: 1.', 1),
  },
  call: (troupe, { rate, key, limit, per, burst, ...options }) =>
    troupe.rateLimit(rate, { limit, per, ...defined({ burst }) }).take(key, options),
}

export const RESET_RATE: Operation<Limiter, Keyed, Promise<void>> = {
  summary: 'reset the rate limit of a key',
  fields: KEYED,
  // A reset does not depend on the rule.
  call: (troupe, { rate, key, ...options }) => troupe.rateLimit(rate, { limit: 1, per: 1 }).reset(key, options),
}
