/** Reports deliveries whose handlers ran when the previous process was killed. */

import { Backoff, type Pauses } from '../../../base/backoff.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage } from '../../../call/retry.ts'
import { writeConsumeRequest } from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { requestVerb } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import type { Begun, Notes } from './notes.ts'

const LOST = requestVerb(OPERATION.lost, (bytes) => bytes.slice())
const ATTEMPT_MS: Millis = 3000
const REPORT_PAUSES: Pauses = { firstMs: 100, longestMs: 5000 }

/**
 * Tells the leaders which deliveries were lost. Each loss is forgotten once its shard has recorded it, or the
 * message was settled meanwhile. Settles once every leader that can be reached was told.
 */
export async function reportLosses(notes: Notes, router: Router): Promise<void> {
  const groups = Map.groupBy(
    notes.earlier,
    ({ shard, queue, consumer, losses }) => `${shard}\0${queue}\0${consumer}\0${losses}`,
  )
  await Promise.all(
    Array.from(groups.values(), async (group) => {
      const left = await tell(group, notes, router)
      void tellAgain(left, notes, router)
    }),
  )
}

/** Repeats the reports: an attempt is not counted while another worker has the message. */
async function tellAgain(lost: readonly Begun[], notes: Notes, router: Router): Promise<void> {
  const backoff = new Backoff(REPORT_PAUSES, router.random)
  for (let left = lost; left.length > 0;) {
    await pause(router, backoff.next())
    left = await tell(left, notes, router)
  }
}

/** Reports losses, and returns those that must be reported again. */
async function tell(lost: readonly Begun[], notes: Notes, router: Router): Promise<readonly Begun[]> {
  const [first] = lost
  if (first === undefined) return lost
  const { queue, consumer, shard, losses } = first
  const isolates = losses !== undefined
  const claims = lost.map(({ token, number, attempt }) => ({ token, id: number, attempt }))
  const value = router.bodies.write((writer) =>
    writeConsumeRequest(writer, { queue, consumer, consumption: 0, credit: 0, claims, isolates, losses }),
  )
  let isOver: (at: number) => boolean
  try {
    const answer = await router.submit(new Operation(LOST, { shard, value }), { timeout: ATTEMPT_MS })
    isOver = (at) => answer[at] === 1
  } catch (error) {
    // Any other error than an outage is final. `CLOSED` also gets here, but `forget` does nothing once the notes are closed.
    const isFinal = !isOutage(error)
    isOver = () => isFinal
  }
  lost.forEach((each, at) => {
    if (isOver(at)) notes.forget(each)
  })
  return lost.filter((_, at) => !isOver(at))
}
