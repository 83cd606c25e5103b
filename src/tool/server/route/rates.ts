/** Routes about rate limits. */

import { defined } from '../../../base/argument.ts'
import { optionalInteger, required, text } from '../schema/field.ts'
import { type Routes, route } from './route.ts'

const WRITE = { right: 'write', kind: 'rate', name: 'rate' } as const
const RATE = text('The name of the rate limit.')
const KEY = text('The key that has its own units, such as the id of a user.')

export const RATE_ROUTES: Routes = {
  'POST /api/rate/take': route({
    summary: 'Takes units of a key from a rate limit. The status is 200 also if `allowed` is false.',
    access: WRITE,
    query: {
      rate: RATE,
      key: KEY,
      limit: required(optionalInteger('How many units a key gets in each period.', 1)),
      per: required(optionalInteger('The length of a period in milliseconds.', 1)),
      burst: optionalInteger('The most units that a key can save. Default: `limit`.', 1),
      cost: optionalInteger('How many units the request takes, at most `burst`. Default: 1.', 1),
    },
    answer: ({ troupe }, { query: { rate, key, limit, per, burst, cost }, options }) =>
      troupe.rateLimit(rate, { limit, per, ...defined({ burst }) }).take(key, { ...options, ...defined({ cost }) }),
  }),
  'POST /api/rate/reset': route({
    summary: 'Gives a key all its units back.',
    access: { ...WRITE, right: 'admin' },
    query: { rate: RATE, key: KEY },
    isAction: true,
    answer: async ({ troupe }, { query: { rate, key }, options }) => {
      // A reset does not depend on the rule.
      await troupe.rateLimit(rate, { limit: 1, per: 1 }).reset(key, options)
      return { changed: 1 }
    },
  }),
}
