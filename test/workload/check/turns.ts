/** Checks that transactions end after a few runs, and that their messages and records keep their order. */

import type { Millis } from '../../../src/base/time.ts'

/** A transaction, the commit of a handler, or a plain `send` or `publish`. */
export interface NotedCall {
  readonly type: 'call'
  readonly id: string
  /** The lines to which the call adds a note. A line has the messages or the records of one key. */
  readonly lines: readonly string[]
  readonly begun: Millis
  /** Infinity unless the call has succeeded. */
  ended: Millis
  /** How often its function has run. */
  runs: number
  /** Whether no fault could cost the call its turn. */
  readonly isCalm: boolean
  /** The code of its error. */
  code?: string
}

export interface Note {
  /** The id of the call. */
  readonly by: string
  /** The place of its transaction among all that have read or changed the counter; undefined for other calls. */
  readonly place?: number
}

export interface Line {
  readonly type: 'line'
  readonly name: string
  readonly notes: readonly Note[]
}

/** A call loses to its own program and to another one, and then gets a turn. An earlier turn may still end that. */
export const MOST_RUNS = 6

/** Returns a sentence for each broken promise. */
export function checkTurns(calls: readonly NotedCall[], lines: readonly Line[]): readonly string[] {
  const calm = calls.filter(({ isCalm }) => isCalm)
  const byId = new Map(calls.map((call) => [call.id, call]))
  return [
    ...calm.filter(({ runs }) => runs > MOST_RUNS).map(({ id, runs }) => `${id} has run ${runs} times without a fault`),
    ...calm.filter(({ code }) => code === 'TIMEOUT').map(({ id }) => `${id} has timed out without a fault`),
    ...lines.flatMap((line) => [...checkOrder(line, byId), ...checkCounts(line, calls)]),
  ]
}

function checkOrder({ name, notes }: Line, calls: ReadonlyMap<string, NotedCall>): readonly string[] {
  const broken: string[] = []
  let latest: NotedCall | undefined
  let highest: Note | undefined
  for (const note of notes) {
    const call = calls.get(note.by)
    if (call === undefined) return [`${name} has a note of ${note.by}, which nobody has called`]
    // A call that awaits another one begins at the very time at which that has ended.
    if (latest !== undefined && call.ended <= latest.begun)
      broken.push(`${name} has ${latest.id} before ${call.id}, which had ended before that began`)
    if (note.place !== undefined && note.place < (highest?.place ?? 0))
      broken.push(`${name} has ${highest?.by} before ${call.id}, which has used the counter earlier`)
    else if (note.place !== undefined) highest = note
    if (latest === undefined || call.begun > latest.begun) latest = call
  }
  return broken
}

function checkCounts({ name, notes }: Line, calls: readonly NotedCall[]): readonly string[] {
  const ids = new Set(notes.map(({ by }) => by))
  const lost = calls.filter(({ id, lines, ended }) => Number.isFinite(ended) && lines.includes(name) && !ids.has(id))
  return [
    ...(ids.size < notes.length ? [`${name} has a note twice`] : []),
    ...lost.map(({ id }) => `${name} lacks the note of ${id}, which has succeeded`),
  ]
}
