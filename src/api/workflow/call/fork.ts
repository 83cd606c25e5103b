/** Starts a run with the beginning of another run's history. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { newHead } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import { isCounted, RUN_TICKET } from '../history/history.ts'
import { callKey, callTitle, type HistoryRecord, isOutcome, parseCall } from '../history/record.ts'
import type { Commander } from './commander.ts'
import { readRun } from './inspect.ts'

export interface Fork {
  readonly origin: string
  readonly id: string
  readonly from: string
  readonly count: number
}

export async function fork(commander: Commander, wanted: Fork, options: CallOptions): Promise<void> {
  const { store } = commander
  const { id } = wanted
  const { head: origin, records } = await readRun(store, wanted.origin, options)
  const copied = copiedOf(records, wanted, store.nameOf(wanted.origin))
  const taken = (): TroupeError =>
    new TroupeError('CONFLICT', `${store.nameOf(id)} exists: choose another id for the fork`)
  if ((await store.readHead(id, options)).head !== undefined) throw taken()
  const fresh = newHead(Math.floor(await store.time(id, options)), store.parts.random)
  const pages = await store.writePages(fresh.nonce, copied, options)
  const { version, seed, inputHash, keep } = origin
  const plan = (draft: Draft): void => {
    if (draft.head?.nonce === fresh.nonce) return
    if (draft.head !== undefined) throw taken()
    draft.begin({ ...fresh, version, seed, inputHash, keep, pages, steps: copied.filter(isCounted).length })
    draft.post(id, { type: 'wake', alarm: 0 })
  }
  await commander.change(id, { plan }, options).catch(async (error: unknown) => {
    if (isTroupeError(error, 'CONFLICT')) await store.expirePages({ nonce: fresh.nonce, pages }, 1)
    throw error
  })
}

/** Returns the first step before `end` that the run has undone. Of the steps with one name, the latest are undone first. */
function undoneOf(records: readonly HistoryRecord[], end: number): string | undefined {
  const undos = new Map<string, number>()
  let first: string | undefined
  for (const [at, { type, subject }] of [...records.entries()].reverse()) {
    const { kind, name } = parseCall(subject)
    const left = undos.get(name) ?? 0
    if (type === 'done' && kind === 'undo') undos.set(name, left + 1)
    if (type !== 'done' || kind !== 'step' || left === 0) continue
    undos.set(name, left - 1)
    if (at < end) first = subject
  }
  return first
}

/** The fork gets the results and signals before the step. It makes the unfinished calls again, from their first attempt. */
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
  // The code has begun with the permit of its run. The number tells that permit from the one which the fork needs.
  return before.flatMap((record) => {
    if (record.type === 'permit' && record.subject === RUN_TICKET) return { ...record, number: 1 }
    return record.type === 'start' || isCounted(record) ? record : []
  })
}
