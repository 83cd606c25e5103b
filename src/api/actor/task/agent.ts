/** Agents: actors that keep one value for the actors of their program. */

import { checkFunction } from '../../../base/argument.ts'
import type { Spawnable } from '../process/definition.ts'
import { type ActorDefinition, defineActor } from '../server/definition.ts'
import type { ActorSelf } from '../server/self.ts'

/** The calls that an agent answers. Their arguments are functions, so only actors of the same program can call it. */
export type AgentCalls<Value> = {
  /** Resolves with the agent's value, or with the result of `select`. */
  readonly get: <Selected = Value>(self: never, select?: (value: Value) => Selected) => Selected
  /** Replaces the agent's value by the result of `change`, and resolves with the new value. */
  readonly update: (self: never, change: (value: Value) => Value | Promise<Value>) => Promise<Value>
}

/** The definition of an agent, made by {@link defineAgent}. */
export interface AgentDefinition<Value = unknown> extends Spawnable<AgentCalls<Value>, undefined> {
  readonly kind: 'agent'
}

/**
 * Defines an agent: a value that changes by one function after the other.
 *
 * @example
 * const settings = await troupe.spawn(defineAgent('settings', () => ({ theme: 'dark' })))
 * await settings.call.update((value) => ({ ...value, theme: 'light' }))
 */
export function defineAgent<Value>(name: string, first: () => Value | Promise<Value>): AgentDefinition<Value> {
  checkFunction('first', first)
  const definition = defineActor(name, {
    state: first,
    handlers: {
      get: (self, select: (value: Value) => unknown = (value) => value) => select(self.state),
      update: async (self: ActorSelf<Value>, change: (value: Value) => Value | Promise<Value>) => {
        self.state = await change(self.state)
        return self.state
      },
    },
  })
  return { ...(definition as ActorDefinition<AgentCalls<Value>, undefined>), kind: 'agent' }
}
