/** Answers the calls that need the code or the next change of a run: updates, queries, and waits for its stream. */

import { TroupeError } from '../../../base/error.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { End } from '../history/changes.ts'
import { changeFor, checkRoom, notFound, tooLate } from '../history/commands.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import type { Outcome, SentSignal, Start } from '../history/mail.ts'
import { OPEN_CALLS_QUERY } from '../history/record.ts'
import type { Replay } from '../replay/replay.ts'
import { noAnswer, type RequestKind } from '../replay/requests.ts'
import { enter, type RunHost, replayOf } from '../run/host.ts'
import type { FinishedRuns } from './finished-runs.ts'

const MOST_OPEN_CALLS = 100

type QueryHost = RunHost & { readonly finished: FinishedRuns }

export interface Asked extends SentSignal {
  readonly type: RequestKind
  /** Starts the run of an update if it does not exist. */
  readonly start?: Start
}

export type Question =
  | Asked
  /** A wait for the entry of the stream with this offset, or for the end of the run. */
  | { readonly type: 'entry'; readonly offset: number }
  /** Follows an outcome, brings further ones, and asks for the number of unfinished children. */
  | { readonly type: 'outcomes'; readonly more: readonly Outcome[] }

/**
 * Adds an update that the code accepts. Returns a refusal of the application, or the head whose state or history
 * must change first.
 *
 * @param replay the code of the run, which has seen all records; undefined if it is not in memory
 */
export function offerUpdate(host: RunHost, asked: Asked, draft: Draft, replay?: Replay): End | Head | undefined {
  const { store } = host
  const { head, id } = draft
  const record = { type: 'update', name: asked.name, id: asked.number } as const
  const offer = { ...record, type: 'offer', value: asked.value } as const
  if (head === undefined && asked.start !== undefined) changeFor(asked.start, store, () => draft.add(offer)).plan(draft)
  if (draft.has(record) || draft.has(offer) || draft.has({ ...record, type: 'answer' })) return undefined
  if (head === undefined) throw notFound(store.nameOf(id))
  checkRoom(record, head, draft, store)
  if (head.state === 'queued') return head
  if (draft.has({ type: 'cancel' })) throw tooLate(record, store.nameOf(id), head)
  if (replay?.hasBegun !== true || head.state === 'stuck') throw notNow(host, asked, id, head)
  if (replay.isRenewing) return head
  if (replay.hasCodeEnded) throw tooLate(record, store.nameOf(id), head)
  const verdict = enter(host, id, () => replay.requests.consider('update', asked.name, asked.value))
  if (verdict.state === 'failed') return verdict
  draft.add({ ...record, value: verdict.value })
  return undefined
}

/** Returns the answer to a stored update; undefined while there is none. */
export function answerTo(
  { store }: RunHost,
  { name, number }: Asked,
  head: Head,
  history?: RunHistory,
): End | undefined {
  const answer = history?.find({ type: 'answer', name, id: number })
  if (answer !== undefined) return { state: answer.isError ? 'failed' : 'completed', value: answer.value }
  return hasEnded(head) ? noAnswer(name, store.values) : undefined
}

/** A run whose code is not in memory is replayed for the query. */
export async function answerQuery(host: QueryHost, asked: Asked, draft: Draft, live?: Replay): Promise<End> {
  const { head, id, history } = draft
  if (head === undefined) throw notFound(host.store.nameOf(id))
  if (head.state === 'queued' || isTooNew(host, head)) throw notNow(host, asked, id, head)
  const replay =
    live ??
    (await (hasEnded(head) ? host.finished.replay(host, id, head, history) : replayOf(host, { id, head, history })))
  return answerOf(host, asked, { id, head }, replay)
}

/** Resolves with undefined unless the stored run is a finished one whose code is still in memory. */
export async function answerAgain(host: QueryHost, asked: Asked, id: string): Promise<End | undefined> {
  const { head } = await host.store.readHead(id, NO_OPTIONS)
  const replay = await host.finished.find(id, head)
  return head && replay && answerOf(host, asked, { id, head }, replay)
}

function answerOf(host: RunHost, asked: Asked, { id, head }: { id: string; head: Head }, replay: Replay): End {
  if (replay.divergence !== undefined) throw replay.divergence
  if (!replay.hasBegun) throw notNow(host, asked, id, head)
  if (asked.name === OPEN_CALLS_QUERY) {
    const calls = replay.open.values().map(({ key, work, isBusy }) => [key, work !== undefined && isBusy])
    return { state: 'completed', value: host.store.values.encodeOwn(calls.take(MOST_OPEN_CALLS).toArray()) }
  }
  return enter(host, id, () => replay.requests.consider('query', asked.name, asked.value))
}

export function isTooNew({ definition }: RunHost, { version }: Head): boolean {
  return version > (definition.options.version ?? 1)
}

function notNow(host: RunHost, { type, name }: Asked, id: string, head: Head): TroupeError {
  const { state, version } = head
  const run = host.store.nameOf(id)
  if (isTooNew(host, head) && state !== 'paused')
    return new TroupeError('UNREACHABLE', `${run} waits for a program with version ${version}: deploy that code`)
  const message = `${run} is ${state}, and takes no ${type} '${name}': read its status, and try again when it runs`
  return new TroupeError('CONFLICT', message, { details: { state } })
}
