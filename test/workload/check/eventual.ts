/** Checks what programs saw in eventually consistent maps. */

type Outcome = 'ok' | 'failed' | 'unknown'

export type EventualEvent =
  /** A number was added to a counter, together with an element of a set. */
  | { readonly type: 'count'; readonly key: string; readonly by: number; readonly element: string; outcome: Outcome }
  /** The only writer of a key has replaced its value, and then `found` a value; -1 for none, undefined if it got no answer. */
  | {
      readonly type: 'replace'
      readonly key: string
      readonly value: number
      outcome: Outcome
      found: number | undefined
    }
  /** A key was deleted that nobody writes again. `returned`: a later read still found it. */
  | { readonly type: 'delete'; readonly key: string; outcome: Outcome; returned: boolean }
  /** A counter and its set at the end. */
  | { readonly type: 'tally'; readonly key: string; readonly sum: number; readonly seen: readonly string[] }
  /** The values at the end. */
  | { readonly type: 'left'; readonly values: Values }
  /**
   * A session has got the value 0 for ever, and then 1 for a short time. `touch` is the outcome of a call that has
   * extended it; undefined without one, or if it came too late. `found` is what a read after the short time has returned.
   */
  | { readonly type: 'session'; readonly key: string; touch: Outcome | undefined; found: number | undefined }
  /** The writer of these sessions has then cleared their map, and was told this number of keys. */
  | { readonly type: 'clear'; readonly keys: readonly string[]; readonly count: number }
  /** A watch of the sessions has started. `values` are the last ones that it has shown, with -1 for a key that has ended. */
  | { readonly type: 'watch'; readonly values: Record<string, number>; isLost: boolean }
  /** A session is about to get its first value. */
  | { readonly type: 'begin'; readonly key: string }
  /** The sessions at the end, and the keys that are left in the map that was cleared. */
  | { readonly type: 'ended'; readonly sessions: Values; readonly cleared: readonly string[] }

type Values = Readonly<Record<string, number>>
type Ended = EventualEvent & { readonly type: 'ended' }

/**
 * Returns a sentence for each broken promise.
 *
 * @param mayLose whether nodes have lost confirmed writes together with their disks
 * @param areClocksWrong whether faults have set the clocks of nodes, so that keys expire at any time
 */
export function checkEventual(
  events: readonly EventualEvent[],
  mayLose: boolean,
  areClocksWrong: boolean,
): readonly string[] {
  const broken: string[] = []
  for (const event of events) {
    if (event.type === 'tally') broken.push(...checkTally(event, events, mayLose))
    if (event.type === 'left') broken.push(...checkLeft(event.values, events, mayLose))
    if (event.type === 'ended' && !mayLose) broken.push(...checkCleared(event, events))
    if (event.type === 'ended' && !areClocksWrong)
      broken.push(...checkSessions(event, events, mayLose), ...checkWatch(event, events))
    if (event.type === 'delete' && event.returned) broken.push(`the deleted key ${event.key} was still there`)
    if (event.type !== 'replace' || event.outcome !== 'ok' || event.found === undefined) continue
    if (event.found < event.value) broken.push(`${event.key} was ${event.value}, and its writer read ${event.found}`)
  }
  return broken
}

function checkTally(
  { key, sum, seen }: EventualEvent & { readonly type: 'tally' },
  events: readonly EventualEvent[],
  mayLose: boolean,
): readonly string[] {
  const counts = events.filter((event) => event.type === 'count').filter((event) => event.key === key)
  const present = new Set(seen)
  const lost = counts.filter(({ outcome, element }) => outcome === 'ok' && !present.has(element))
  const undone = counts.filter(({ outcome, element }) => outcome === 'failed' && present.has(element))
  // Each element arrives together with its number, so the set says what the sum must be.
  const expected = counts.reduce((total, { by, element }) => total + (present.has(element) ? by : 0), 0)
  // A node sends its whole sum with each addition. So the sum can outlive elements that were lost with the node's disk.
  const possible = new Set([expected])
  for (const { by, element, outcome } of mayLose ? counts : []) {
    if (outcome !== 'failed' && !present.has(element))
      for (const other of Array.from(possible)) possible.add(other + by)
  }
  return [
    ...(lost.length > 0 && !mayLose ? [`${key} has lost ${lost.length} confirmed additions`] : []),
    ...(undone.length > 0 ? [`${key} has ${undone.length} additions that had failed`] : []),
    ...(possible.has(sum) ? [] : [`the counter ${key} is ${sum} instead of ${expected}`]),
  ]
}

function checkLeft(
  values: Readonly<Record<string, number>>,
  events: readonly EventualEvent[],
  mayLose: boolean,
): readonly string[] {
  const broken: string[] = []
  const newest = new Map<string, number>()
  for (const event of events) {
    if (event.type === 'delete' && event.outcome === 'ok' && event.key in values && !mayLose)
      broken.push(`the deleted key ${event.key} has returned`)
    if (event.type === 'replace' && event.outcome === 'ok') newest.set(event.key, event.value)
  }
  for (const [key, value] of newest) {
    const found = values[key] ?? -1
    if (found < value && !mayLose) broken.push(`${key} was ${value}, and is ${found} at the end`)
  }
  return broken
}

function checkSessions({ sessions }: Ended, events: readonly EventualEvent[], mayLose: boolean): readonly string[] {
  return events
    .filter((event) => event.type === 'session')
    .flatMap(({ key, touch, found }) => {
      const values = [found, sessions[key]]
      if (touch === undefined && values.includes(1)) return [`the session ${key} has outlived its time`]
      if (mayLose) return []
      if (values.includes(0)) return [`the session ${key} has shown the value that it had replaced`]
      return touch === 'ok' && sessions[key] !== 1 ? [`the session ${key} has ended although it was extended`] : []
    })
}

function checkCleared({ cleared }: Ended, events: readonly EventualEvent[]): readonly string[] {
  return events
    .filter((event) => event.type === 'clear')
    .flatMap(({ keys, count }) => [
      ...(count < keys.length ? [`a clear has counted ${count} keys instead of at least ${keys.length}`] : []),
      ...keys.filter((key) => cleared.includes(key)).map((key) => `the cleared key ${key} has returned`),
    ])
}

/** A watch that has not ended must have shown the last state of each key that has changed since its start. */
function checkWatch({ sessions }: Ended, events: readonly EventualEvent[]): readonly string[] {
  const at = events.findLastIndex(({ type }) => type === 'watch')
  const watch = events[at]
  if (watch?.type !== 'watch' || watch.isLost) return []
  const begun = events.slice(at).flatMap((event) => (event.type === 'begin' ? event.key : []))
  return [...new Set([...begun, ...Object.keys(watch.values)])].flatMap((key) => {
    const [shown, left] = [watch.values[key] ?? -1, sessions[key] ?? -1]
    return shown === left ? [] : [`a watch has shown ${key} as ${shown}, and it is ${left} at the end`]
  })
}
