/** `run.race`: waits for the first of its members, and cancels the others. */

import { badArgument } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import type { WallMillis } from '../../../base/time.ts'
import { Call } from './call.ts'
import type { Rules } from './rules.ts'
import { Scope } from './scope.ts'

type Part = (run: never) => unknown

export interface RacePorts {
  readonly rules: Rules
  /** The scope of the function in `run.race` that begins at this moment. */
  beginning: Scope | undefined
  /** The waits whose time was over before their races. Each is resolved after the signals that came in time. */
  readonly overdue: { readonly until: WallMillis; readonly resolve: () => void }[]
  /** Returns the result of a call that must not go on: its scope is cancelled, or the time is wrong. */
  refusal(method: string, scope: Scope): Promise<never> | undefined
  /** Cancels a loser, and puts its signals back. Returns a promise if it has steps or children to undo. */
  drop(loser: Scope, member?: Call): Promise<unknown> | undefined
  /** Called when a function has thrown. A bug pauses the run before the race undoes a loser. */
  threw(error: unknown, scope: Scope): void
  /** Marks a race in the history. The winner is the first of these names. */
  decided(members: readonly string[]): void
}

interface Member {
  readonly name: string
  readonly outcome: Promise<unknown>
  readonly call?: Call
  readonly scope?: Scope
}

/** The waits are direct members of a `Promise.race`, so those that lose take no signal, and can be used again. */
export function race(
  given: object,
  parent: Scope,
  ports: RacePorts,
  runOf: (scope: Scope) => unknown,
): Promise<unknown> {
  const parts = checkedMembers(given)
  // The rules see the end of a race only through a call. This one stands for all functions, and is never open.
  const functions = new Call({ kind: 'step', count: 0, name: '', scope: Scope.ofRace(parent) }, ports.rules)
  let first: Member | undefined
  const members = parts.map(([name, part]): Member => {
    if (part instanceof Call && !part.isExpired) return { name, outcome: part.promise, call: part }
    const member = { name, ...(part instanceof Call ? postponed(part, ports) : begun(part, parent, ports, runOf)) }
    const end = (): void => {
      first ??= member
      functions.resolve(functions)
    }
    member.outcome.then(end, end)
    return member
  })
  const decided = async (result: unknown): Promise<unknown> => {
    const winner = required(result === functions ? first : members.find(({ call }) => call?.outcome), 'the winner')
    const losers = members.filter(({ outcome }) => outcome !== winner.outcome)
    if (parent.cancellation === undefined) ports.decided([winner, ...losers].map(({ name }) => name))
    await Promise.allSettled(losers.flatMap((loser) => drop(loser, ports) ?? []))
    return ports.refusal('race', parent) ?? { name: winner.name, value: await winner.outcome }
  }
  const racing = members.flatMap(({ call }) => call?.promise ?? [])
  return Promise.race([functions.promise, ...racing]).then(decided, decided)
}

function begun(part: Part, parent: Scope, ports: RacePorts, runOf: (scope: Scope) => unknown): Omit<Member, 'name'> {
  const [outer, scope] = [ports.beginning, Scope.ofRace(parent)]
  ports.beginning = scope
  const outcome = (async () => part(runOf(scope) as never))()
  ports.beginning = outer
  outcome.catch((error: unknown) => ports.threw(error, scope))
  return { scope, outcome }
}

function postponed({ until, promise }: Call, { overdue }: RacePorts): Omit<Member, 'name'> {
  return { outcome: new Promise<void>((resolve) => overdue.push({ until, resolve })).then(() => promise) }
}

function drop({ call, scope }: Member, ports: RacePorts): Promise<unknown> | undefined {
  if (call === undefined) return scope && ports.drop(scope)
  if (call.isWait || call.work?.isUncancellable === true) return undefined
  call.scope = new Scope(call.scope)
  return ports.drop(call.scope, call)
}

function checkedMembers(members: object): (readonly [name: string, member: Call | Part])[] {
  if (Object.prototype.toString.call(members) !== '[object Object]' || Object.keys(members).length === 0)
    throw badArgument('the members of `run.race`', "a plain object such as { late: run.sleep('1h') }", members)
  return Object.entries(members).map(([name, given]: [string, unknown]) => {
    const member = typeof given === 'function' ? (given as Part) : Call.of(given)
    if (member !== undefined) return [name, member]
    throw badArgument(`member '${name}' of \`run.race\``, 'one step, wait or child, or a function `(run) => …`', given)
  })
}
