/** Describes stored runs for people and tools. */

import { defined } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { decodeFailure, failureRecord } from '../../message/failure-record.ts'
import type { RunEvent, RunStatus } from '../definition/handle.ts'
import { notFound } from '../history/commands.ts'
import type { Head } from '../history/head.ts'
import { type HistoryRecord, parseCall, recordsOf, referenceIn } from '../history/record.ts'
import type { RunStore } from '../history/store.ts'
import type { RunValues } from '../history/values.ts'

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
  const updates = new Set(recordsOf(records, 'update').map(({ id }) => id))
  const takers = new Map(recordsOf(records, 'took').map(({ call, id }) => [`${id} ${parseCall(call).name}`, call]))
  const stopped = new Set(recordsOf(records, 'cancelChild').map(({ call }) => call))
  const content = (bytes: Uint8Array, isError = false): Partial<RunEvent> => {
    if (bytes.length === 0) return {}
    const reference = referenceIn(bytes)
    if (reference !== undefined) return { valueBytes: reference.bytes }
    return isError ? { error: failureRecord(values.decodeError(bytes)) } : { value: values.decode(bytes) }
  }
  const detailsOf = (record: HistoryRecord): object | false => {
    switch (record.type) {
      case 'done':
        if (record.call.startsWith('undo ')) return callOf(record)
        return { ...callOf(record), valueBytes: record.large?.bytes, ...content(record.value) }
      case 'retry':
        return { ...callOf(record), ...content(record.error, true) }
      case 'failed': {
        // Only the error of a call that this run has stopped counts attempts. Others have met another run's cancellation.
        const error = values.decodeError(record.error)
        const attempts = isTroupeError(error, 'CANCELLED') && (stopped.has(record.call) ? 0 : error.details.attempts)
        const mark = typeof attempts === 'number' && { type: 'cancelled', attempt: attempts || undefined }
        return { ...callOf(record), ...content(record.error, true), ...mark }
      }
      case 'race': {
        const [name, ...losers] = record.members.length === 0 ? [] : (values.decode(record.members) as string[])
        return { name, losers }
      }
      case 'spawn':
        return { ...callOf(record), ...content(record.child) }
      case 'signal': {
        const taker = takers.get(`${record.id} ${record.name}`)
        return { name: record.name, count: taker && parseCall(taker).count, ...content(record.value) }
      }
      case 'taken':
      case 'update':
        return { name: record.name, ...content(record.value) }
      case 'answer':
        return updates.has(record.id) && { name: record.name, ...content(record.value, record.isError) }
      case 'start':
      case 'end':
        return content(record.value, record.type === 'end' && record.state !== 'completed')
      case 'cancel':
      case 'retried':
        return content(record.error, true)
      case 'fork':
      case 'debt':
        return { type: 'fork', ...content(record.origin) }
      default:
        return (record.type === 'resume' || record.type === 'recovered') && {}
    }
  }
  return records.flatMap((record) => {
    const details = detailsOf(record)
    const type = (record.type === 'taken' ? 'signal' : record.type) as RunEvent['type']
    return details === false ? [] : { type, at: record.at, ...defined(details) }
  })
}

function callOf({ call, attempt, ...times }: { call: string; attempt?: number; at: number; began?: number }): object {
  const began = Math.min(times.began ?? 0, times.at)
  const { kind, name, count } = parseCall(call)
  return { kind, name: name || undefined, count, attempt: attempt || undefined, began: began || undefined }
}
