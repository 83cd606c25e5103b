/** Learns that the database may have gone back: after a failover, a restore, a crash or a restart (decision 112). */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { type Inquiry, type PostgresPoll, type Question, ROUND_MS } from '../connection/poll.ts'

/** How long new programs and `troupe doctor` tell of it. */
const NEWS_MS: Millis = 3_600_000
const EVENTS: Readonly<Record<string, string>> = {
  moved: 'has failed over or was restored before TIME. Writes that had not reached this server or its backup are lost',
  crashed: 'has crashed or was restored from files before TIME. A restore has lost the later writes',
}

/**
 * Calls `begun` for each era that may have lost writes, also for the one that began before this program. It gets the
 * news of a recent failover, restore or crash once, also if a restart has followed.
 */
export function followEras(poll: PostgresPoll, begun: (news: TroupeError | undefined) => void): void {
  let [known, told] = [0, 0]
  const inquiry: Inquiry = {
    questions: [questionOf([]), questionOf(Object.keys(EVENTS))],
    answered([floor = Number.NaN, micros = Number.NaN], [, cause]) {
      if (!Number.isFinite(floor) || floor === known) return
      const news = micros === told ? undefined : newsOf(micros, cause)
      known = floor
      told = micros
      begun(news)
    },
  }
  poll.add({ everyMs: () => ROUND_MS, inquire: () => inquiry })
}

/** Resolves with the news of a recent failover or restore. */
export async function recentMove(poll: PostgresPoll): Promise<TroupeError | undefined> {
  let news: TroupeError | undefined
  const answered: Inquiry['answered'] = ([micros = Number.NaN], [cause]) => {
    news = newsOf(micros, cause)
  }
  await poll.ask([{ questions: [questionOf(['moved'])], answered }])
  return news
}

/** Asks for the first number of the newest era, which is also its time. With causes, only such eras count. */
function questionOf(causes: readonly string[]): Question {
  return { kind: 'era', name: causes.join(' '), numbers: [NEWS_MS] }
}

function newsOf(micros: number, cause: string | null | undefined): TroupeError | undefined {
  const event = EVENTS[cause ?? '']?.replace('TIME', new Date(micros / 1000).toISOString())
  if (event === undefined) return undefined
  const message = `PostgreSQL ${event}. Troupe goes on from what the database has: check the work of the last moments before that`
  return new TroupeError('OUTCOME_UNKNOWN', message, { details: { isReached: true, isWritable: true } })
}
