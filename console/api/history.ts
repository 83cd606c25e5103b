/** Loads the events of a run without their values, page by page, and then each new one. */

import { useEffect, useState } from 'preact/hooks'
import type { HistoryAnswer, RunEventItem, RunItem } from '../../src/tool/server/schema/answer/workflows.ts'
import { queryText } from '../address.ts'
import { useLive } from './live.ts'
import { type ApiError, call } from './request.ts'

export interface History {
  readonly events: readonly RunEventItem[]
  /** How many events the run has; undefined before the first answer. */
  readonly total?: number
  /** The reason why there are no newer events. */
  readonly error?: ApiError
  /** The newest events of the run at the time when the last page was asked for; undefined while pages are missing. */
  readonly stamp?: string | undefined
}

const PAGE_EVENTS = 10_000
/** Steps that fail side by side replace their latest attempts, which are the last events. */
const STAMP_EVENTS = 10
const RETRY_MS = 2_000

export function useHistory({ workflow, id, changedAt }: Pick<RunItem, 'workflow' | 'id' | 'changedAt'>): History {
  const [history, setHistory] = useState<History>({ events: [] })
  const { events } = history
  const last = events.at(-1)
  // A retry gives a failed run a fresh history.
  const isWhole = last?.type === 'end' && last.at >= changedAt
  const newest = `run/history?${queryText({ workflow, id, order: 'desc', limit: STAMP_EVENTS })}`
  const stamp = JSON.stringify(useLive<HistoryAnswer>(isWhole ? undefined : newest).answer ?? null)
  const isBehind = !isWhole && history.stamp !== stamp
  useEffect(() => {
    if (!isBehind) return
    const stop = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    // Read on from the last event that no later attempt replaces. If it differs, the run has begun a fresh history.
    const offset = Math.max(
      0,
      events.findLastIndex(({ type }) => type !== 'retry'),
    )
    const from = history.stamp === undefined && events.length - offset >= PAGE_EVENTS ? events.length - 1 : offset
    const query = { workflow, id, offset: from, limit: PAGE_EVENTS }
    call<HistoryAnswer>('GET', 'run/history', query, { signal: stop.signal }).then(
      ({ items, total, next }) => {
        const isSame = from === 0 || JSON.stringify(items[0]) === JSON.stringify(events[from])
        const all = isSame ? [...events.slice(0, from), ...items] : []
        setHistory({ events: all, total, stamp: isSame && next === undefined ? stamp : undefined })
      },
      (error: ApiError) => {
        if (!stop.signal.aborted) timer = setTimeout(() => setHistory({ ...history, error }), RETRY_MS)
      },
    )
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [history, isBehind])
  return history
}
