/** Turns the processes of a scenario into definitions of actors. */

import { defineMachine, type MachineSelf } from '../../../src/api/actor/machine/definition.ts'
import type { ProcessBody, Spawnable } from '../../../src/api/actor/process/definition.ts'
import type { DownSignal, ExitSignal } from '../../../src/api/actor/process/notice.ts'
import type { ProcessSelf } from '../../../src/api/actor/process/plain.ts'
import type { Self } from '../../../src/api/actor/process/self.ts'
import { defineRegistry } from '../../../src/api/actor/registry/definition.ts'
import { defineActor } from '../../../src/api/actor/server/definition.ts'
import type { ActorSelf, Caller } from '../../../src/api/actor/server/self.ts'
import type { ChildOptions } from '../../../src/api/actor/supervisor/child.ts'
import { defineSupervisor } from '../../../src/api/actor/supervisor/definition.ts'
import { defineDynamicSupervisor } from '../../../src/api/actor/supervisor/dynamic.ts'
import type { AutoShutdown, Strategy } from '../../../src/api/actor/supervisor/supervisor.ts'
import type { Action, MachineRule, ProcessSpec, Term } from './scenario.ts'
import type { Stage } from './stage.ts'

/** A message that makes the receiving process run a function. */
export class Command {
  readonly run: (self: Self) => unknown

  constructor(run: (self: Self) => unknown) {
    this.run = run
  }
}

interface ServerState {
  held: Caller | undefined
}
type ServerSelf = ActorSelf<ServerState>

/** The definition or function that runs a process of a scenario. */
export function definitionOf(stage: Stage, spec: ProcessSpec): Spawnable | ProcessBody {
  if (spec.kind !== undefined) stage.kinds.set(spec.id, spec.kind)
  switch (spec.kind) {
    case 'plain':
      return plain(stage, spec)
    case 'machine':
      return machine(stage, spec)
    case 'registry':
      return defineRegistry(spec.id, { keys: spec.keys ?? 'unique' })
    case 'supervisor':
      return defineSupervisor(spec.id, {
        strategy: dashed(spec.strategy ?? 'one_for_one') as Strategy,
        intensity: spec.intensity ?? 3,
        period: 1000 * (spec.period ?? 5),
        autoShutdown: dashed(spec.auto_shutdown ?? 'never') as AutoShutdown,
        children: (spec.children ?? []).map((child) => childOf(stage, child)),
      })
    case 'dynamic':
      return defineDynamicSupervisor(spec.id, {
        intensity: spec.intensity ?? 3,
        period: 1000 * (spec.period ?? 5),
        ...(spec.max_children === undefined ? {} : { maxChildren: spec.max_children }),
      })
    default:
      return server(stage, spec)
  }
}

export function childOf(stage: Stage, spec: ProcessSpec): ChildOptions {
  const { id, restart, shutdown, significant, via } = spec
  const name = via === undefined ? spec.name : { registry: stage.registry(via[0]), key: via[1] }
  return {
    run: definitionOf(stage, spec),
    id,
    ...(name === undefined ? {} : { name }),
    ...(restart === undefined ? {} : { restart }),
    ...(shutdown === undefined ? {} : { shutdown: timeOf(shutdown) }),
    ...(significant === undefined ? {} : { significant }),
  }
}

function dashed(word: string): string {
  return word.replaceAll('_', '-')
}

function timeOf(shutdown: NonNullable<ProcessSpec['shutdown']>): number | 'kill' {
  if (shutdown === 'brutal_kill') return 'kill'
  return shutdown === 'infinity' ? Number.POSITIVE_INFINITY : shutdown
}

function plain(stage: Stage, spec: ProcessSpec): ProcessBody {
  const { id, traps = false, keeps = false } = spec
  const body = async (self: ProcessSelf): Promise<void> => {
    self.trapExits = traps
    for (;;) {
      const message = await self.receive(keeps ? (waiting) => waiting instanceof Command : undefined)
      if (message instanceof Command) await message.run(self)
      else stage.log(`${id} got ${stage.show.message(message)}`)
    }
  }
  return Object.defineProperty(body, 'name', { value: id })
}

function server(stage: Stage, spec: ProcessSpec): Spawnable {
  const { id, traps = false, ending } = spec
  const react = reactions(stage, spec)
  const got = (_: ServerSelf, signal: ExitSignal | DownSignal): void =>
    stage.log(`${id} got ${stage.show.message(signal)}`)
  return defineActor(id, {
    state: (_: undefined, self: ServerSelf): ServerState => {
      startOf(spec, stage.countStart(id), self)
      const { first } = spec
      if (first !== undefined) self.next(() => react(self, 'continue', first[1]))
      return { held: undefined }
    },
    handlers: {
      call: (self, text: string) => react(self, 'call', text),
      cast: (self, text: string) => react(self, 'cast', text),
    },
    message: (self, message) => {
      if (message instanceof Command) return message.run(self)
      return react(self, 'message', String(message))
    },
    exited: got,
    down: got,
    idle: (self) => react(self, 'timeout', 'timeout'),
    terminate: async (_, reason) => {
      stage.log(`${id} cleans up ${stage.show.term(reason)}`)
      if (ending !== undefined) await stage.sleep(ending)
    },
    trapExits: traps,
  })
}

function startOf({ starts = ['ok'] }: ProcessSpec, nth: number, self: Self): void {
  const start = starts[nth - 1] ?? starts.at(-1) ?? 'ok'
  if (start === 'crash') throw new Error('boom')
  if (start === 'ignore') self.exit('ignore')
  if (typeof start !== 'string') self.exit(start[1])
}

/** Runs the actions that the scenario lists for a received text. A caller that gets no reply keeps waiting. */
function reactions(
  stage: Stage,
  { id, on = {} }: ProcessSpec,
): (self: ServerSelf, kind: string, text: string) => unknown {
  return async function react(self, kind, text): Promise<unknown> {
    stage.log(`${id} handles ${kind}${kind === text ? '' : ` ${text}`}`)
    const actions = on[text] ?? (kind === 'call' ? [['reply', 'ok'] as Action] : [])
    const caller = actions.some(([name]) => name === 'stop_reply') ? undefined : self.hold()
    for (const [name, first, second] of actions) {
      if (name === 'sleep') await stage.sleep(first as number)
      else if (name === 'reply') caller?.reply(first)
      else if (name === 'hold') self.state.held = caller
      else if (name === 'answer') self.state.held?.reply(first)
      else return leave(self, [name, first as Term, second as Term], (next) => react(self, 'continue', next))
    }
    return undefined
  }
}

/** Performs an action that can only be the last one of a list. */
function leave(self: ServerSelf, [name, first, second]: Action, continueWith: (text: string) => unknown): unknown {
  if (name === 'crash') throw new Error('boom')
  if (name === 'stop') self.exit(first)
  if (name === 'stop_reply') self.stop(first)
  else if (name === 'continue') self.next(() => continueWith(String(first)))
  else self.idleAfter(Number(first))
  return second
}

function machine(stage: Stage, { id, state = '', rules = [] }: ProcessSpec): Spawnable {
  const names = new Set([state, ...rules.flatMap((rule) => [rule.in, rule.to ?? state])])
  const enter = (self: MachineSelf): void => {
    stage.log(`${id} enters ${self.state}`)
    act(self, ruleOf(rules, self.state, 'enter'))
  }
  const event = async (self: MachineSelf, given: string | Command): Promise<unknown> => {
    if (given instanceof Command) return given.run(self)
    stage.log(`${id} in ${self.state} handles ${kindOf(self)} ${given}`)
    const rule = ruleOf(rules, self.state, given)
    for (const [name, duration] of rule?.actions ?? []) {
      if (name === 'sleep') await stage.sleep(duration as number)
    }
    const stop = rule?.actions?.find(([name]) => name === 'stop')
    if (stop !== undefined) self.exit(stop[1])
    if (rule?.repeat === true) self.repeat()
    else if (rule?.to !== undefined) self.go(rule.to)
    return act(self, rule)
  }
  const states: Record<string, Readonly<Record<string, (self: MachineSelf, given: never) => unknown>>> = {
    ...Object.fromEntries(Array.from(names, (name) => [name, {}])),
    '*': { enter, call: event, cast: event, message: event, event },
  }
  return defineMachine(id, {
    data: () => undefined,
    initial: state,
    states,
    terminate: (_, reason) => stage.log(`${id} cleans up ${stage.show.term(reason)}`),
  })
}

function ruleOf(rules: readonly MachineRule[], state: string, text: string): MachineRule | undefined {
  return rules.find((rule) => (rule.in === state || rule.in === 'any') && rule.on === text)
}

function kindOf({ event }: MachineSelf): string {
  const source = event?.source ?? ''
  return source === 'timeout' ? `named_timeout ${event?.timer}` : source.replaceAll('-', '_')
}

/** Does the actions of a rule, and returns the reply to the caller. A caller without a reply keeps waiting. */
function act(self: MachineSelf, rule: MachineRule | undefined): unknown {
  let reply: unknown
  let hasReply = false
  for (const [name, first, second, third] of rule?.actions ?? []) {
    if (name === 'postpone') self.postpone()
    else if (name === 'next_event') self.insert('event', first)
    else if (name === 'state_timeout') self.stateTimeout(Number(first), 'event', second)
    else if (name === 'event_timeout') self.eventTimeout(Number(first), 'event', second)
    else if (name === 'named_timeout' && second === 'cancel') self.cancelTimeout(String(first))
    else if (name === 'named_timeout') self.timeout(String(first), Number(second), 'event', third)
    else if (name === 'reply') {
      reply = first
      hasReply = true
    }
  }
  const isPostponed = rule?.actions?.some(([name]) => name === 'postpone') === true
  if (!hasReply && !isPostponed) self.hold()
  return reply
}
