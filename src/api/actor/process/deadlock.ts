/** Finds actors that wait for each other. */

import { TroupeError } from '../../../base/error.ts'
import type { Deadlines } from '../../../call/deadlines.ts'
import type { ActorCall, Party } from './call.ts'
import { Process } from './process.ts'
import type { Target } from './target.ts'

/** The most calls that the search for a cycle looks at. */
const MOST_CALLS = 10_000

/** The error for a call that can never be answered, because its caller keeps the target busy; undefined for others. */
export function hopelessCall(caller: Target | undefined, target: Target, name: string): TroupeError | undefined {
  if (caller === undefined) return undefined
  if (caller === target) {
    // Report no deadlock, because no handler waits for this call: it comes from a promise that a handler did not await.
    if (caller instanceof Process && (caller.phase === 'idle' || caller.phase === 'scheduled')) return undefined
    return deadlock(
      `${nameOf(target)} calls its own handler \`${name}\`, which cannot run before the present one has ended. Use \`cast\`, or call a function`,
      [target, target],
    )
  }
  if (!waitsForStart(target, caller)) return undefined
  return deadlock(
    `${nameOf(caller)} calls its supervisor, which waits until this actor has started. Call later, for example in \`self.next\``,
    [caller, target, caller],
  )
}

/** Whether a supervisor waits until this process has started, as its child or further down in its tree. */
function waitsForStart(supervisor: Target, process: Target): boolean {
  let each: Target | undefined = process
  while (each instanceof Process && each.phase === 'starting') {
    each = each.parent
    if (each === supervisor) return each instanceof Process && each.isStartingChild
  }
  return false
}

/** Lists, for each actor that waits for a reply, one of its calls. */
export function waitingCalls(deadlines: Deadlines<ActorCall>): ReadonlyMap<Party, ActorCall> {
  const waiting = new Map<Party, ActorCall>()
  for (const call of deadlines.items(MOST_CALLS)) if (call.caller !== undefined) waiting.set(call.caller, call)
  return waiting
}

/** The error for a call that has timed out because actors wait for each other in a cycle; undefined for others. */
export function waitingCycle(call: ActorCall, waiting: ReadonlyMap<Party, ActorCall>): TroupeError | undefined {
  const { caller, target } = call
  if (caller === undefined || target === undefined) return undefined
  const awaited = (party: Party): Party | undefined => {
    const other = waiting.get(party)
    return other?.isSettled === false ? other.target : undefined
  }
  const cycle = [caller]
  for (let next: Party | undefined = target; next !== undefined; next = awaited(next)) {
    const isClosed = next === caller
    if (!isClosed && cycle.includes(next)) return undefined
    cycle.push(next)
    if (isClosed)
      return deadlock(
        `these actors wait for each other: ${cycle.map(nameOf).join(' → ')}. Use \`cast\` for one of the calls`,
        cycle,
      )
  }
  return undefined
}

function deadlock(why: string, cycle: readonly Party[]): TroupeError {
  return new TroupeError('DEADLOCK', `this call can never get a reply: ${why}`, {
    details: { cycle: cycle.map(({ id }) => id) },
  })
}

function nameOf({ type, id }: Party): string {
  return `${type} ${id}`
}
