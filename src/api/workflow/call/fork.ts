/** Starts a run with the beginning of another run's history. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { newHead } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import { isCounted, RUN_TICKET } from '../history/history.ts'
import { type LabelChange, relabelled } from '../history/labels.ts'
import { callKey, callTitle, type HistoryRecord, isInert, isOutcome, parseCall, recordOf } from '../history/record.ts'
import { FORKING_MS } from '../history/store.ts'
import type { Commander } from './commander.ts'
import { readRun } from './inspect.ts'

export interface Fork {
  readonly origin: string
  readonly id: string
  readonly from: string
  readonly count: number
  readonly labels: readonly LabelChange[]
}

export async function fork(commander: Commander, wanted: Fork, options: CallOptions): Promise<void> {
  const { store } = commander
  const { id } = wanted
  const { head: origin, records } = await readRun(store, wanted.origin, options)
  const copied = copiedOf(records, wanted, store.nameOf(wanted.origin))
  const taken = (): TroupeError =>
    new TroupeError('CONFLICT', `${store.nameOf(id)} exists: choose another id for the fork`)
  if ((await store.readHead(id, options)).head !== undefined) throw taken()
  const labels = relabelled(origin.labels, wanted.labels)
  const fresh = newHead(Math.floor(await store.time(id, options)), randomId(store.parts.random))
  const mark = recordOf({ type: 'fork', value: store.values.encode(wanted.origin, 'the origin') }, fresh.startedAt)
  const pages = await store.writePages(id, fresh.nonce, [...copied, mark], options)
  const { version, seed, inputHash, givenHash, keep } = origin
  const plan = (draft: Draft): void => {
    if (draft.head?.nonce === fresh.nonce) return
    if (draft.head !== undefined) throw taken()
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

/** Returns the first step before `end` that the run has undone after it. Of the steps with one name, the latest are undone first. */
function undoneOf(records: readonly HistoryRecord[], end: number): string | undefined {
  const undos = new Map<string, number[]>()
  let first: string | undefined
  for (const [at, { type, subject }] of [...records.entries()].reverse()) {
    if (type !== 'done') continue
    const { kind, name } = parseCall(subject)
    const later = undos.get(name) ?? []
    undos.set(name, later)
    if (kind === 'undo') later.push(at)
    else if (kind === 'step' && (later.pop() ?? 0) > end && at < end) first = subject
  }
  return first
}

/** The fork gets the results and signals before the step. It makes the unfinished steps again, from their first attempt. */
function copiedOf(records: readonly HistoryRecord[], { from, count }: Fork, name: string): readonly HistoryRecord[] {
  const key = callKey('step', count, from)
  const end = records.findIndex((record) => isOutcome(record) && record.subject === key)
  if (end < 0) {
    const calls = records.filter(isOutcome).map(({ subject }) => parseCall(subject))
    const steps = new Set(calls.filter(({ kind }) => kind === 'step').map((call) => call.name))
    if (!steps.has(from)) throw invalidArgument(unknownName(`${name} has no finished attempt of step`, from, steps))
    throw invalidArgument(`${name} has not used step '${from}' ${count} times: choose a lower \`count\``)
  }
  const before = records.slice(0, end)
  if (before.some(({ type }) => type === 'cancel'))
    throw invalidArgument(`${name} was cancelled before step '${from}': fork from an earlier step`)
  const undone = undoneOf(records, end)
  if (undone !== undefined)
    throw invalidArgument(
      `${name} has undone ${callTitle(undone)}, which a fork would count as done: fork from that step`,
    )
  const subjectsOf = (some: readonly HistoryRecord[], ...types: HistoryRecord['type'][]): Set<string> =>
    new Set(some.filter(({ type }) => types.includes(type)).map(({ subject }) => subject))
  // The fork takes the result of a child that was under way, or waits for it. One that has failed begins again.
  const begun = subjectsOf(before, 'spawn', 'adopt', 'sent')
  const results = records.slice(end).filter(({ type, subject }) => type === 'done' && begun.has(subject))
  const lost = subjectsOf(records, 'failed', 'release')
  const finished = subjectsOf([...before, ...results], 'done', 'failed')
  const lastEvent = before.findLastIndex(isCounted)
  const copied = before.flatMap((record, at): HistoryRecord | [] => {
    const { type, subject } = record
    // A wait that has begun together with the step begins again with it.
    if (type === 'wait' && at > lastEvent) return []
    // The code has begun with the permit of its run. The number tells that permit from the one which the fork needs.
    if (type === 'permit' && subject === RUN_TICKET) return { ...record, number: 1 }
    if (type === 'spawn' || type === 'adopt')
      return finished.has(subject) || !lost.has(subject) ? { ...record, type: 'adopt' } : []
    return type === 'start' || isInert(record) || isCounted(record) ? record : []
  })
  // A signal that is on its way must not be sent again.
  const sent = before.filter(({ type, subject }) => type === 'sent' && !finished.has(subject) && !lost.has(subject))
  return [...copied, ...results, ...sent.map((record) => ({ ...record, type: 'done' as const }))]
}
