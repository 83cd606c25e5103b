/** Writes runs and their events as JSON. */

import type { FailureRecord } from '../../../api/message/failure-record.ts'
import type { RunEvent, RunStatus, RunSummary } from '../../../api/workflow/definition/handle.ts'
import { defined } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { RunAnswer, RunEventItem, RunItem } from './answer/workflows.ts'
import { toJson } from './json-value.ts'

export function runItem({ workflow, id, state, startedAt, changedAt, error }: RunSummary, payloads: boolean): RunItem {
  return { workflow, id, state, startedAt, changedAt, ...(payloads && errorOf(error)) }
}

export function runAnswer(status: RunStatus, payloads: boolean): RunAnswer {
  const { version, steps, waitsFor, labels, unread, parent, traceId, progress } = status
  const shown = payloads && progress !== undefined && { progress: toJson(progress) }
  return { ...runItem(status, payloads), version, steps, waitsFor, labels, unread, parent, traceId, ...shown }
}

export function eventItem(
  { value, error, ...event }: RunEvent,
  index: number,
  { payloads, valueLimit }: { readonly payloads: boolean; readonly valueLimit: number },
): RunEventItem {
  if (event.type === 'spawn') return { index, ...event, ...defined({ child: value as RunEventItem['child'] }) }
  const outcome = event.type === 'answer' && { isFailed: error !== undefined }
  return { index, ...event, ...outcome, ...(payloads && { ...cutValue(value, valueLimit), ...errorOf(error) }) }
}

function errorOf(error: FailureRecord | undefined): Pick<RunItem, 'error'> {
  if (error === undefined) return {}
  return { error: error.issues === undefined ? error : { ...error, issues: toJson(error.issues) } }
}

export function cutValue(
  given: unknown,
  limit: number,
): Pick<RunEventItem, 'value' | 'valueStart' | 'valueCharacters'> {
  if (given === undefined) return {}
  try {
    const value = toJson(given)
    const text = JSON.stringify(value)
    if (text.length <= limit) return { value }
    // The cut must not split a pair of surrogates.
    return { valueStart: text.slice(0, limit).replace(/[\ud800-\udbff]$/, ''), valueCharacters: text.length }
  } catch (error) {
    if (!isTroupeError(error, 'TOO_LARGE')) throw error
    return { valueStart: '' }
  }
}
