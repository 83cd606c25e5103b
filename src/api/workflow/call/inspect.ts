/** Describes stored runs for people and tools. */

import { defined } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { decodeFailure, failureRecord } from '../../message/failure-record.ts'
import type { RunEvent, RunStatus } from '../definition/handle.ts'
import { notFound } from '../history/commands.ts'
import type { Head } from '../history/head.ts'
import { type HistoryRecord, isOutcome, parseCall } from '../history/record.ts'
import type { RunStore } from '../history/store.ts'
import type { RunValues } from '../history/values.ts'
import { answerOf } from '../run/requests.ts'

const EVENTS: readonly RunEvent['type'][] = [
  'start',
  'done',
  'retry',
  'failed',
  'spawn',
  'signal',
  'cancel',
  'resume',
  'recovered',
  'end',
  'update',
  'answer',
  'fork',
]

export interface StoredRun {
  readonly head: Head
  readonly records: readonly HistoryRecord[]
}

export async function readRun(store: RunStore, id: string, options: CallOptions): Promise<StoredRun> {
  const { head } = await store.readHead(id, options)
  if (head === undefined) throw notFound(store.nameOf(id))
  return { head, records: await store.readRecords(id, head, options) }
}

export function statusOf({ workflow, values }: RunStore, id: string, head: Head): RunStatus {
  const { state, startedAt, changedAt, version, steps, waitsFor, parent, progress, trace } = head
  return {
    workflow,
    id,
    state,
    startedAt,
    changedAt,
    error: decodeFailure(head.error),
    version: version === 0 ? undefined : version,
    steps,
    waitsFor,
    progress: progress.length === 0 ? undefined : values.decode(progress),
    labels: Object.fromEntries(head.labels.map(({ name, value }) => [name, value])),
    unread: Object.fromEntries(head.unread),
    parent: parent && { workflow: parent.workflow, id: parent.id },
    traceId: trace.split('-')[1],
  }
}

export function eventsOf(records: readonly HistoryRecord[], values: RunValues): RunEvent[] {
  const updates = new Set(records.filter(({ type }) => type === 'update').map(({ number }) => number))
  return records.flatMap((record) => {
    const { at, subject, value } = record
    const type = record.type === 'taken' ? 'signal' : EVENTS.find((each) => each === record.type)
    if (type === undefined || (type === 'answer' && !updates.has(record.number))) return []
    const isError =
      type === 'retry' ||
      type === 'failed' ||
      type === 'cancel' ||
      (type === 'end' && subject !== 'completed') ||
      (type === 'answer' && answerOf(record).state === 'failed')
    const content = isError
      ? { error: value.length > 0 ? failureRecord(values.decodeError(value)) : undefined }
      : { value: value.length > 0 ? values.decode(value) : undefined }
    return { type, at, ...defined({ ...subjectOf(record), ...content }) }
  })
}

function subjectOf(record: HistoryRecord): Record<string, unknown> {
  const { type, subject, number, began } = record
  if (type === 'signal' || type === 'taken' || type === 'update' || type === 'answer') return { name: subject }
  if (!isOutcome(record) && type !== 'spawn') return {}
  const { kind, name, count } = parseCall(subject)
  return { kind, name: name || undefined, count, attempt: number || undefined, began: began > 0 ? began : undefined }
}
