/** Routes about rate limits. */

import { RESET_RATE, TAKE_RATE } from '../../operation/rates.ts'
import { changedOne, routeOf } from './operation-route.ts'
import type { Routes } from './route.ts'
import { onTroupe } from './targets.ts'

export const RATE_ROUTES: Routes = {
  'POST /api/rate/take': routeOf(TAKE_RATE, onTroupe('write', 'rate'), {
    note: 'The status is 200 also if `allowed` is false.',
    isAction: false,
    answer: ({ perform }) => perform(),
  }),
  'POST /api/rate/reset': routeOf(RESET_RATE, onTroupe('admin', 'rate'), { answer: changedOne }),
}
