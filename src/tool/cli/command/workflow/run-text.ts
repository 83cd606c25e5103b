/** Describes runs and their histories for people. */

import type { FailureRecord } from '../../../../api/message/failure-record.ts'
import type { RunEvent, RunStatus, RunSummary } from '../../../../api/workflow/definition/handle.ts'
import { columns } from '../../terminal/layout.ts'
import { elapsed, show, size, visible } from '../../terminal/text.ts'

/** How many characters of a value or an error a line shows. */
const SHOWN_CHARACTERS = 200

export const RUN_HEADS: readonly string[] = ['WORKFLOW', 'ID', 'STATE', 'STARTED', 'CHANGED', 'ERROR']

export function runRow({ workflow, id, state, startedAt, changedAt, error }: RunSummary): readonly string[] {
  return [workflow, id, state, timeText(startedAt), timeText(changedAt), cut(errorText(error))]
}

/** Says in one line how a run stands, such as `run 'a' of workflow 'order' is waiting`. */
export function stateText({ workflow, id, state, error }: RunSummary): string {
  const verb = state === 'completed' || state === 'failed' ? 'has' : 'is'
  const isPlain = error === undefined || state === 'cancelled' || state === 'killed'
  return visible(`run '${id}' of workflow '${workflow}' ${verb} ${state}${isPlain ? '' : `: ${errorText(error)}`}`)
}

/** @param isFull whether values stay whole, and the error has its stack */
export function statusText(status: RunStatus, isFull: boolean): Promise<string> {
  const { workflow, id, state, startedAt, changedAt, version, steps, waitsFor, progress, parent, traceId, error } =
    status
  const stack = isFull ? (error?.stack?.split('\n').filter((line) => /^\s+at /.test(line)) ?? []) : []
  const facts = [
    ['run', `${workflow} ${id}`],
    ['state', `${state} since ${timeText(changedAt)}`],
    ['started', timeText(startedAt)],
    ['version', String(version ?? '')],
    ['steps', String(steps)],
    ['waits for', waitsFor.join(', ')],
    ...Object.entries(status.unread).map(([name, count]) => ['unread', `signal '${name}' (${count})`]),
    ...Object.entries(status.labels).map(([name, value]) => ['label', `${name}=${value}`]),
    ['progress', valueText(progress, isFull)],
    ['parent', parent === undefined ? '' : `${parent.workflow} ${parent.id}`],
    ['trace', traceId ?? ''],
    ['error', errorText(error)],
    ...(error?.causes ?? []).map((cause) => ['cause', cause]),
    ...stack.map((line) => ['', line]),
  ]
  return columns(facts.filter(([, text]) => text !== ''))
}

export function timelineText(events: readonly RunEvent[], isFull: boolean): Promise<string> {
  const rows = events.map((event) => {
    const { type, at, kind, name, count = 1, attempt, began } = event
    const call = [kind, name, count > 1 ? `#${count}` : undefined].filter((part) => part !== undefined).join(' ')
    const took = began === undefined ? '' : elapsed(Math.max(0, at - began))
    return [timeText(at), type, call, String(attempt ?? ''), took, valueText(detailOf(event), isFull)]
  })
  return columns([['TIME', 'EVENT', 'CALL', 'ATTEMPT', 'TOOK', 'VALUE OR ERROR'], ...rows])
}

function detailOf({ type, kind, value, valueBytes, error, losers }: RunEvent): unknown {
  if (losers !== undefined) return `won against ${losers.join(', ') || 'no other member'}`
  if (error !== undefined) return errorText(error)
  if (valueBytes !== undefined) return `(${type === 'start' ? 'an input' : 'a result'} of ${size(valueBytes)})`
  if (type === 'fork') return `of run '${show(value)}'`
  // Only a timeout gives these waits an event of their own.
  return kind === 'until' || kind === 'signal' ? 'timed out' : value
}

function errorText(error: FailureRecord | undefined): string {
  return error === undefined ? '' : `${error.code ?? error.name}: ${error.message}`
}

function valueText(value: unknown, isFull: boolean): string {
  if (value === undefined) return ''
  return isFull ? show(value) : cut(show(value))
}

function cut(text: string): string {
  if (text.length <= SHOWN_CHARACTERS) return text
  // The cut must not split a pair of surrogates.
  return `${text.slice(0, SHOWN_CHARACTERS).replace(/[\ud800-\udbff]$/, '')}…`
}

function timeText(time: number): string {
  return new Date(time).toISOString()
}
