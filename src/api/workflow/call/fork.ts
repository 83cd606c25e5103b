/** Starts a run with the beginning of another run's history. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { UNKNOWABLE_OPERATION } from '../../../contract/convention/known-outcome.ts'
import { STARTED_KEEP_MS } from '../definition/limits.ts'
import { newHead } from '../history/changes.ts'
import { unnamedRulesOf } from '../history/codec.ts'
import type { Draft } from '../history/draft.ts'
import { isCounted, RUN_TICKET } from '../history/history.ts'
import { type LabelChange, relabelled } from '../history/labels.ts'
import {
  callKey,
  callTitle,
  type HistoryRecord,
  isInert,
  isOutcome,
  largeOf,
  parseCall,
  type RecordType,
  recordOf,
  recordsOf,
} from '../history/record.ts'
import { FORKING_MS, type RunStore } from '../history/store.ts'
import type { RunValues } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import type { Commander } from './commander.ts'
import { readRun } from './inspect.ts'

export interface Fork {
  readonly origin: string
  readonly id: string
  readonly from: string
  readonly count: number
  readonly priority?: number | undefined
  readonly labels: readonly LabelChange[]
}

export async function fork(commander: Commander, wanted: Fork, options: CallOptions): Promise<void> {
  const { store } = commander
  const { id } = wanted
  const { head: origin, records } = await readRun(store, wanted.origin, options)
  const copied = copiedOf(records, wanted, store)
  const taken = (): TroupeError =>
    new TroupeError('CONFLICT', `${store.nameOf(id)} exists: choose another id for the fork`)
  if ((await store.readHead(id, options)).head !== undefined) throw taken()
  const labels = relabelled(origin.labels, wanted.labels, recordsOf(records, 'start')[0]?.inherited)
  const fresh = newHead(Math.floor(await store.time(id, options)), randomId(store.parts.random))
  const marks = [
    { type: 'rules', version: recordsOf(records, 'rules')[0]?.version ?? unnamedRulesOf(records) },
    { type: 'fork', origin: store.values.encode(wanted.origin, 'the origin') },
  ] as const
  const own = copied.map((record) =>
    record.type === 'start'
      ? { ...record, firstNonce: fresh.nonce, priority: wanted.priority ?? record.priority }
      : record,
  )
  const all = [...own, ...marks.map((mark) => recordOf(mark, fresh.startedAt))]
  const large = copied.flatMap((record) => largeOf(record) ?? [])
  const from = { run: wanted.origin, nonce: origin.nonce }
  await new LargeValues(store).copy(large, from, { run: id, nonce: fresh.nonce }, options)
  const pages = await store.writePages(id, fresh.nonce, all, options)
  const { version, seed, inputHash, givenHash, keep } = origin
  let absentAt = fresh.startedAt
  const plan = (draft: Draft, isInDoubt = false): void => {
    // While the answer was missing, the fork may have continued as new, or someone may have deleted it.
    if (draft.history.firstNonce === fresh.nonce || draft.deleted === fresh.nonce) return
    if (draft.head !== undefined) throw taken()
    if (!isInDoubt) absentAt = draft.now
    if (draft.now - absentAt > Math.min(keep, STARTED_KEEP_MS)) throw mayBeGone(store.nameOf(id), id)
    if (draft.now - fresh.startedAt > FORKING_MS / 2)
      throw new TroupeError('TIMEOUT', `the fork of ${store.nameOf(wanted.origin)} has taken too long: try again`)
    draft.begin({
      ...fresh,
      version,
      seed,
      inputHash,
      givenHash,
      keep,
      labels,
      pages,
      steps: copied.filter(isCounted).length,
    })
    draft.post(id, { type: 'wake', alarm: 0 })
  }
  await commander.change(id, { plan }, options).catch(async (error: unknown) => {
    if (isTroupeError(error, 'CONFLICT')) await store.expirePages({ nonce: fresh.nonce, pages }, 1)
    throw error
  })
}

/** A first commit may have made a fork that has left no trace, neither its head nor its marker. */
function mayBeGone(name: string, id: string): TroupeError {
  const message = `${name} may have run, and expired or been deleted since: check its effects before you fork again`
  return new TroupeError('OUTCOME_UNKNOWN', message, { details: { operationId: UNKNOWABLE_OPERATION, id } })
}

/** Returns the steps that the run has undone after `end`. An `undo` of 0.5.0 counts for the latest step with its name. */
export function undoneOf(records: readonly HistoryRecord[], end: number, values: RunValues): HistoryRecord<'done'>[] {
  const undos = new Map<string, number[]>()
  const steps: HistoryRecord<'done'>[] = []
  for (const [at, record] of [...records.entries()].reverse()) {
    if (record.type !== 'done') continue
    const { kind, name } = parseCall(record.call)
    const step = kind === 'undo' && record.value.length > 0 ? String(values.decode(record.value)) : name
    const later = undos.get(record.call) ?? undos.get(step) ?? []
    if (kind === 'undo') undos.set(step, [...later, at])
    else if (kind === 'step' && (later.pop() ?? 0) > end) steps.push(record)
  }
  return steps.reverse()
}

export function copyOf(record: HistoryRecord): HistoryRecord | [] {
  // The code has begun with the permit of its run. The id tells that permit from the one which the copy needs.
  if (record.type === 'permit' && record.call === RUN_TICKET) return { ...record, id: 1 }
  return record.type === 'start' || isInert(record) || isCounted(record) ? record : []
}

/** The fork gets the results and signals before the step. It makes the unfinished steps again, from their first attempt. */
function copiedOf(records: readonly HistoryRecord[], { origin, from, count }: Fork, store: RunStore): HistoryRecord[] {
  const [name, key] = [store.nameOf(origin), callKey('step', count, from)]
  const end = records.findIndex((record) => isOutcome(record) && record.call === key)
  if (end < 0) {
    const calls = records.filter(isOutcome).map(({ call }) => parseCall(call))
    const steps = new Set(calls.filter(({ kind }) => kind === 'step').map((call) => call.name))
    if (!steps.has(from)) throw invalidArgument(unknownName(`${name} has no finished attempt of step`, from, steps))
    throw invalidArgument(`${name} has not used step '${from}' ${count} times: choose a lower \`count\``)
  }
  const before = records.slice(0, end)
  if (before.some(({ type }) => type === 'cancel'))
    throw invalidArgument(`${name} was cancelled before step '${from}': fork from an earlier step`)
  const undone = undoneOf(records, end, store.values).find((step) => before.includes(step))?.call
  if (undone !== undefined)
    throw invalidArgument(
      `${name} has undone ${callTitle(undone)}, which a fork would count as done: fork from that step`,
    )
  const callsOf = (some: readonly HistoryRecord[], ...types: RecordType[]): Set<string> =>
    new Set(recordsOf(some, ...types).flatMap((record) => ('call' in record ? record.call : [])))
  // The fork takes the result of a child that was under way, or waits for it. One that has failed begins again.
  const begun = callsOf(before, 'spawn', 'adopt', 'sent')
  const results = recordsOf(records.slice(end), 'done').filter(({ call }) => begun.has(call))
  const lost = callsOf(records, 'failed', 'cancelChild', 'killChild')
  const finished = callsOf([...before, ...results], 'done', 'failed')
  const lastEvent = before.findLastIndex(isCounted)
  const copied = before.flatMap((record, at): HistoryRecord | [] => {
    const { type } = record
    // A wait that has begun together with the step begins again with it.
    if (type === 'rules' || (type === 'wait' && at > lastEvent)) return []
    if (type === 'spawn' || type === 'adopt')
      return finished.has(record.call) || !lost.has(record.call) ? { ...record, type: 'adopt' } : []
    return copyOf(record)
  })
  // A signal that is on its way must not be sent again.
  const sent = recordsOf(before, 'sent').filter(({ call }) => !finished.has(call) && !lost.has(call))
  return [
    ...copied,
    ...results,
    ...sent.map((each) => ({ ...each, type: 'done' as const, attempt: 0, value: NO_BYTES })),
  ]
}
