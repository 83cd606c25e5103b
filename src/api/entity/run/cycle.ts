/** Finds entities that wait for each other. */

import { TroupeError } from '../../../base/error.ts'
import type { AwaitedCall } from './run.ts'

/**
 * Returns the names of the entities in the cycle that a new call closes; undefined if there is none.
 *
 * @param callers the entities that wait for the new call, outermost first
 * @param called the entity that gets the call, and is busy
 */
export function cycleOf(callers: readonly string[], called: AwaitedCall): readonly string[] | undefined {
  if (callers.length === 0) return undefined
  const seen = new Set<string>()
  const paths: (readonly AwaitedCall[])[] = [[called]]
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    const last = path.at(-1)
    if (last === undefined || seen.has(last.name)) continue
    seen.add(last.name)
    const from = callers.indexOf(last.name)
    // This program cannot see the runs of other programs, so it believes that they still wait.
    const isWaiting =
      from >= 0 && ((last !== called && last.run === undefined) || waitsFor(last, callers[from + 1] ?? called.name))
    if (isWaiting) return [...callers.slice(from), ...path.map(({ name }) => name)]
    for (const next of last.run?.awaited ?? []) paths.push([...path, next])
  }
  return undefined
}

/** A handler that has returned waits no more, although a call that it has left behind still names its entity. */
function waitsFor({ run }: AwaitedCall, name: string): boolean {
  for (const call of run?.awaited ?? []) if (call.name === name) return true
  return false
}

export function cycleError(cycle: readonly string[]): TroupeError {
  return new TroupeError(
    'DEADLOCK',
    `these entities wait for each other: ${cycle.join(' → ')}. Let a handler return before the next call, or emit a message instead.`,
    { details: { cycle } },
  )
}
