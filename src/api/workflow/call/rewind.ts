/** Takes the history of a failed run back to the beginning of its failed step, or of its earliest undone one. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../base/time.ts'
import { failureRecord } from '../../message/failure-record.ts'
import { isCounted, type RunHistory, seenAt } from '../history/history.ts'
import { type HistoryRecord, isInput, parseCall, RULES_0_6, recordsOf, WAIT } from '../history/record.ts'
import { hasCode, type RunValues } from '../history/values.ts'
import { copyOf, undoneOf } from './fork.ts'

type Ended = HistoryRecord<'done' | 'failed'>
type Rewound = Record<'records' | 'saved', HistoryRecord[]> & Record<'stopped' | 'undone', Ended[]>
/** The records that stay in their places, beside those that a fork copies. */
const STAYING: ReadonlySet<string> = new Set(['seen', 'taken', 'fork', 'resume', 'retried'])
const OF_START: ReadonlySet<string> = new Set(['ask', 'spawn', 'sent', 'retry', 'done', 'failed'])

/** `records` are those before that point. `saved` are the later ones that still count: see `RunHistory.saved`. */
export function rewind(history: RunHistory, now: WallMillis, values: RunValues): Rewound {
  const all = history.records
  const ends = recordsOf(all, 'done', 'failed').filter(({ call }) => parseCall(call).kind !== 'undo')
  const stopped = ends.filter((end) => end.type === 'failed' && hasCode(values.decodeError(end.error), 'CANCELLED'))
  const failures = failuresOf(history, ends, stopped, values)
  const stop = all.findIndex(({ type }) => type === 'cancel' || type === 'end')
  // The undoing has begun after the first of these failures, or else after the last other call.
  const end = Math.min(stop, all.indexOf(failures[0] ?? ends.at(-1) ?? (all[stop] as Ended)))
  const undone: Ended[] = undoneOf(all, end, values)
  const failedAt = Math.min(stop, ...failures.map((record) => startOf(all, record)))
  const earliest = Math.min(failedAt, ...undone.map((record) => all.indexOf(record)))
  const cut = Math.max(earliest, all.findLastIndex(({ type }) => type === 'fork') + 1)
  // A wait stays if a step has followed it. Otherwise another branch could take the result of that step.
  const late = ends.filter((each) => !WAIT.test(each.call) && all.includes(each, failedAt))
  const repeatsAt = Math.max(failedAt, ...late.map((each) => startOf(all, each)))
  const saved = all.flatMap((record, at): HistoryRecord | [] => {
    if (at < cut || !(isInput(record) || isCounted(record) || record.type === 'resume')) return []
    if (record.type !== 'done' && record.type !== 'failed') return record
    if (undone.includes(record)) return { ...record, type: 'undone' }
    // A signal that was on its way has arrived, although the run has given its call up.
    if (stopped.includes(record) && history.has({ type: 'sent', call: record.call }))
      return { ...record, type: 'done', value: NO_BYTES }
    const isVoid = parseCall(record.call).kind === 'undo' ? at > end : WAIT.test(record.call) && at >= repeatsAt
    return isVoid || failures.includes(record) || stopped.includes(record) ? [] : record
  })
  const before = all.slice(0, cut).flatMap((record) => (STAYING.has(record.type) ? record : copyOf(record)))
  // For the open waits, no time has passed since the last event.
  const since = (before.findLast(isCounted) ?? all[0])?.at ?? now
  const moved = (record: HistoryRecord): HistoryRecord =>
    record.type === 'wait' && record.deadline > since ? { ...record, deadline: record.deadline + now - since } : record
  const children = recordsOf(all, 'spawn', 'adopt').map((record) => ({ ...record, type: 'adopt' as const }))
  const records = [...before.map(moved), ...children, ...recordsOf(all.slice(cut), 'seen', 'retried')]
  return { records, saved: [...saved, ...(history.saved?.values() ?? [])], stopped, undone }
}

/**
 * Finds the failures that have ended the run. The code has handled one that another step follows, and a second attempt
 * could double the effect of that step. Only the cleanup after the failure that the run's error names does not count.
 */
function failuresOf({ records: all, rules }: RunHistory, ends: Ended[], stopped: Ended[], values: RunValues): Ended[] {
  const errorOf = (bytes: Uint8Array): ReturnType<typeof failureRecord> => failureRecord(values.decodeError(bytes))
  const { message, causes = [], errors = [] } = errorOf(recordsOf(all, 'end')[0]?.value ?? NO_BYTES)
  const text = [message, ...causes, ...errors].join('\n')
  const failures = recordsOf(ends, 'failed')
  // A line of `causes` or `errors` has only the beginning of a long message.
  const named = failures.filter(({ error }) => text.includes(errorOf(error).message.slice(0, 180)))
  const thrown = named.at(-Math.max(1, errors.length)) ?? named[0]
  // In a run of an earlier version, a finished step of the same millisecond may be a fallback.
  const startOfStep = (end: Ended): number => startOf(all, end, rules < RULES_0_6 && end.type === 'done' ? 1 : 0)
  const steps = ends.flatMap((end) => (WAIT.test(end.call) ? [] : { start: startOfStep(end), end: all.indexOf(end) }))
  return failures.filter((failure) => {
    const after = stopped.includes(failure) ? startOf(all, failure) : all.indexOf(failure)
    const until = thrown !== undefined && named.includes(failure) ? all.indexOf(thrown) : all.length
    return !steps.some(({ start, end }) => start > after && end <= until)
  })
}

/** The position of the first record that the code had not got when it made a call. A saved call ignores newer ones. */
function startOf(all: readonly HistoryRecord[], { call, at }: Ended, slackMs = 0): number {
  const first = all.find((record) => 'call' in record && record.call === call && OF_START.has(record.type))
  const began = (first !== undefined && 'began' in first && first.began) || Number.POSITIVE_INFINITY
  return all.findIndex((each) => each === first || (isCounted(each) && each.at <= at && seenAt(each) > began + slackMs))
}
