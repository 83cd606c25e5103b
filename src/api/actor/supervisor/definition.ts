import { checkChoice, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { ours } from '../../../call/caller-stack.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Spawnable } from '../process/definition.ts'
import { type ActorDefinition, defineActor } from '../server/definition.ts'
import type { ActorSelf } from '../server/self.ts'
import { type Child, type ChildRules, childRules } from './child.ts'
import { restartRules } from './restarts.ts'
import { type AutoShutdown, type ChildState, type Strategy, Supervisor, type SupervisorRules } from './supervisor.ts'

/** Options of a supervisor. */
export interface SupervisorOptions {
  /** The first children of the supervisor, in the order of their start. */
  readonly children?: readonly Child[]
  /** Which children are started again when one has crashed. Default `'one-for-one'`: only this one. */
  readonly strategy?: Strategy
  /**
   * How many restarts are allowed in `period`. After one more restart, the supervisor ends its children and itself,
   * with the reason `'shutdown'`, so that its own supervisor can start the whole tree again. Default 3.
   */
  readonly intensity?: number
  /** The period in which restarts are counted. Default `'5s'`. */
  readonly period?: Duration
  /** When the end of significant children ends the supervisor. Default `'never'`. */
  readonly autoShutdown?: AutoShutdown
  /**
   * The pause after `failures` failed restarts of a child in a row. A restart has also failed if the child ends again
   * within `period`. Default: none, as in Erlang/OTP.
   */
  readonly backOff?: (failures: number) => Duration
}

/** The calls that a supervisor answers, such as `await top.call.start(counter)`. */
export type SupervisorCalls = {
  /** Adds a child behind the others and starts it. Resolves with undefined if the child ignores its start. */
  readonly start: (self: never, child: Child) => Promise<ActorRef | undefined>
  /** Ends a child. The child stays in the list and can be restarted, unless it is temporary. */
  readonly terminate: (self: never, id: string) => Promise<void>
  /** Starts a child that is in the list and does not run. */
  readonly restart: (self: never, id: string) => Promise<ActorRef | undefined>
  /** Removes a child that does not run from the list. */
  readonly delete: (self: never, id: string) => void
  /** Lists the children in the order of their start. */
  readonly children: (self: never) => readonly ChildState[]
}

/** The definition of a supervisor, made by {@link defineSupervisor}. It can be a child of another supervisor. */
export interface SupervisorDefinition extends Spawnable<SupervisorCalls, undefined> {
  readonly kind: 'supervisor'
}

const OPTIONS: ReadonlySet<string> = new Set(['children', 'strategy', 'intensity', 'period', 'autoShutdown', 'backOff'])
const STRATEGIES: readonly Strategy[] = ['one-for-one', 'one-for-all', 'rest-for-one']
const AUTO_SHUTDOWNS: readonly AutoShutdown[] = ['never', 'any-significant', 'all-significant']

/**
 * Defines a supervisor: an actor that starts others, and starts them again when they crash.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name, option or child
 * @example
 * const tree = defineSupervisor('shop', { strategy: 'rest-for-one', children: [database, { run: cart, restart: 'transient' }] })
 * const top = await troupe.spawn(tree)
 */
export function defineSupervisor(name: string, options: SupervisorOptions = {}): SupervisorDefinition {
  const rules = supervisorRules(options)
  const definition = defineActor(name, {
    state: async (_: undefined, self: ActorSelf<Supervisor>) => {
      const supervisor = new Supervisor(self, rules)
      await supervisor.begin()
      return supervisor
    },
    handlers: {
      start: (self, child: Child) => answer(self, () => self.state.add(checkedChild(child, rules))),
      terminate: (self, id: string) => answer(self, () => self.state.terminate(id)),
      restart: (self, id: string) => answer(self, () => self.state.restart(id)),
      delete: (self, id: string) => answer(self, () => self.state.delete(id)),
      children: (self) => self.state.list(),
    },
    exited: async (self, signal) => {
      if (!(await self.state.exited(signal))) self.exit('shutdown')
    },
    terminate: (self) => self.state.end(),
    trapExits: true,
  })
  return { ...(definition as ActorDefinition<SupervisorCalls, undefined>), kind: 'supervisor' }
}

/** Answers a call of the supervisor. A wrong call rejects, and does not end the supervisor. */
async function answer<Result>(self: ActorSelf<Supervisor>, run: () => Result): Promise<Awaited<Result>> {
  try {
    return await run()
  } catch (error) {
    return self.reject(ours(error))
  }
}

function supervisorRules(options: SupervisorOptions): SupervisorRules {
  refuseUnknownOptions('defineSupervisor', options, OPTIONS)
  const { children = [], strategy = 'one-for-one', autoShutdown = 'never' } = options
  checkChoice('strategy', strategy, STRATEGIES)
  checkChoice('autoShutdown', autoShutdown, AUTO_SHUTDOWNS)
  const rules = { strategy, autoShutdown, ...restartRules(options) }
  const checked = children.map((child) => checkedChild(child, rules))
  const repeated = checked.find(({ id }, at) => checked.findIndex((other) => other.id === id) !== at)
  if (repeated !== undefined)
    throw invalidArgument(`two children have the \`id\` '${repeated.id}': give one of them another \`id\``)
  return { ...rules, children: checked }
}

function checkedChild(child: Child, { autoShutdown }: Pick<SupervisorRules, 'autoShutdown'>): ChildRules {
  const rules = childRules(child)
  if (!rules.significant) return rules
  if (autoShutdown === 'never')
    throw invalidArgument(
      `child '${rules.id}' is \`significant\`, so its supervisor needs \`autoShutdown\`: set it to 'any-significant' or 'all-significant'`,
    )
  if (rules.restart === 'permanent')
    throw invalidArgument(
      `child '${rules.id}' is \`significant\`, so it must not be permanent: set its \`restart\` to 'transient' or 'temporary'`,
    )
  return rules
}
