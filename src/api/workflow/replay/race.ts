/** `run.race`: waits for the first of its members, and cancels the others. */

import { badArgument } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import { Call } from './call.ts'
import { Scope } from './scope.ts'

export interface RacePorts {
  /** Calls a function with a `run` of its own. */
  begin(part: (run: never) => unknown, scope: Scope): unknown
  /** Cancels a loser, and puts its signals back. Returns a promise if it has steps to undo. */
  drop(loser: Scope): Promise<unknown> | undefined
}

/** The end of a function, which a race cannot mistake for the value of a call. */
class Ended {
  readonly name: string
  readonly outcome: Promise<unknown>

  constructor(name: string, outcome: Promise<unknown>) {
    this.name = name
    this.outcome = outcome
  }
}

type Member = readonly [name: string, member: Call | ((run: never) => unknown)]

export function checkedMembers(members: Readonly<Record<string, unknown>>): Member[] {
  if (Object.prototype.toString.call(members) !== '[object Object]' || Object.keys(members).length === 0)
    throw badArgument('the members of `run.race`', "a plain object such as { late: run.sleep('1h') }", members)
  return Object.entries(members).map(([name, given]) => {
    const member = typeof given === 'function' ? (given as (run: never) => unknown) : Call.of(given)
    if (member !== undefined) return [name, member]
    throw badArgument(`member '${name}' of \`run.race\``, 'one call of `run`, or a function `(run) => …`', given)
  })
}

/** The waits are direct members of a `Promise.race`, so those that lose take no signal, and can be used again. */
export async function race(members: readonly Member[], parent: Scope, ports: RacePorts): Promise<unknown> {
  const scopes = new Map<string, Scope>()
  const racing = members.map(([name, member]) => {
    if (member instanceof Call) return member.promise
    const scope = new Scope(parent)
    scope.takers = []
    scopes.set(name, scope)
    const outcome = (async () => ports.begin(member, scope))()
    const end = (): Ended => new Ended(name, outcome)
    return outcome.then(end, end)
  })
  const first = await Promise.race(racing).catch(() => undefined)
  const calls = members.flatMap(([name, call]) => (call instanceof Call ? { name, call, outcome: call.promise } : []))
  const winner =
    first instanceof Ended
      ? first
      : required(
          calls.find(({ call }) => call.outcome !== undefined),
          'the winner',
        )
  for (const { name, call } of calls) {
    if (call.isWait || call.promise === winner.outcome || call.work?.isUncancellable === true) continue
    call.scope = new Scope(call.scope)
    scopes.set(name, call.scope)
  }
  await Promise.allSettled([...scopes].map(([name, scope]) => name !== winner.name && ports.drop(scope)))
  return { name: winner.name, value: await winner.outcome }
}
