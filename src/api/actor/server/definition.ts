/** Defines actors: a state, and handlers that others call one at a time. */

import {
  badArgument,
  checkChoice,
  checkFlag,
  checkFunction,
  checkInteger,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { checkName } from '../../data/name.ts'
import type { Handlers } from '../process/actor-ref.ts'
import { BLUEPRINT, type Blueprint, type Spawnable } from '../process/definition.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import { DEFAULT_MAILBOX, type MailboxOptions, type MailboxRules } from '../process/mailbox.ts'
import type { DownSignal, ExitSignal } from '../process/notice.ts'
import { protocolOf } from '../process/protocol.ts'
import type { ActorSelf } from './self.ts'
import { type Behaviour, Server } from './server.ts'

/**
 * The functions and options of an actor. Write `state` before `handlers`, because TypeScript infers types in this
 * order.
 */
export interface ActorOptions<State, Known extends Handlers, Input> {
  /**
   * Returns the first state of the actor. `input` comes from `spawn`. If it throws, the start fails; with
   * `self.exit('ignore')` the actor does not run, and that counts as no failure. If you use `self` here, declare it as
   * `self: ActorSelf`, because TypeScript does not know the state yet.
   */
  readonly state: (input: Input, self: ActorSelf<State>) => State | Promise<State>
  /**
   * The functions that others call, as `actor.call.add(2)` or `actor.cast.add(2)`. They run one after the other, even
   * while one waits for a promise. A caller gets the result of its handler. If a handler throws, the actor ends.
   */
  readonly handlers: Known & Readonly<Record<string, (self: ActorSelf<State>, ...given: never[]) => unknown>>
  /** Handles the messages that others `send`. */
  readonly message?: (self: ActorSelf<State>, message: unknown) => unknown
  /**
   * Handles trapped exit signals. The exit signal of the actor that started this one does not come here: it ends this
   * actor after a clean-up.
   */
  readonly exited?: (self: ActorSelf<State>, signal: ExitSignal) => unknown
  /** Handles the notices of the actor's monitors. */
  readonly down?: (self: ActorSelf<State>, signal: DownSignal) => unknown
  /** Runs when `self.idleAfter` had been called and no message has come in time. */
  readonly idle?: (self: ActorSelf<State>) => unknown
  /**
   * Cleans up before the end. The actor ends only when this function has returned. The function does not run after an
   * exit signal that was not trapped, nor after `'kill'`.
   */
  readonly terminate?: (self: ActorSelf<State>, reason: ExitReason) => unknown
  /** Whether exit signals come as notices. Default false: they end the actor. */
  readonly trapExits?: boolean
  /**
   * Runs the actor in a thread of its own, so that its computations do not delay the rest of the program. Functions
   * cannot be sent to a thread: it imports the module that exports this definition. So pass `import.meta.url`.
   */
  readonly isolate?: string
  /** The limits of the actor's mailbox. */
  readonly mailbox?: MailboxOptions
}

/** The definition of an actor, made by {@link defineActor}. */
export interface ActorDefinition<Known extends Handlers = Handlers, Input = never> extends Spawnable<Known, Input> {
  /** Tells the definition of an actor from others. */
  readonly kind: 'actor'
}

const OPTIONS: ReadonlySet<string> = new Set([
  'state',
  'handlers',
  'message',
  'exited',
  'down',
  'idle',
  'terminate',
  'trapExits',
  'isolate',
  'mailbox',
])
const FUNCTIONS = ['message', 'exited', 'down', 'idle', 'terminate'] as const
const MAILBOX_OPTIONS: ReadonlySet<string> = new Set(['count', 'bytes', 'overflow'])

/**
 * Defines an actor: a state that only its own handlers see and change, one message at a time.
 *
 * @param name 1 to 128 characters of `A–Z a–z 0–9 . _ : / -`
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const counter = defineActor('counter', {
 *   state: () => ({ n: 0 }),
 *   handlers: { add: (self, by: number) => (self.state.n += by) },
 * })
 * const one = await troupe.spawn(counter)
 * await one.call.add(2)
 */
export function defineActor<State, Known extends Handlers, Input = undefined>(
  name: string,
  options: ActorOptions<State, Known, Input>,
): ActorDefinition<Known, Input> {
  checkName('the name of an actor', name)
  refuseUnknownOptions('defineActor', options, OPTIONS)
  const { state, handlers, trapExits = false, isolate, mailbox } = options
  checkFunction('state', state)
  checkFlag('trapExits', trapExits)
  for (const name of FUNCTIONS) if (options[name] !== undefined) checkFunction(name, options[name])
  if (isolate !== undefined) checkModule(isolate)
  const behaviour: Behaviour = { ...options, handlers: checkedHandlers(handlers), trapExits } as unknown as Behaviour
  const rules = mailboxRules(mailbox)
  return {
    kind: 'actor',
    name,
    [BLUEPRINT]: {
      type: name,
      protocol: protocolOf(behaviour.handlers.keys()),
      mailbox: rules,
      create: (kind, parent) =>
        isolate === undefined || kind.home.isolate === undefined
          ? new Server(kind, parent, behaviour)
          : kind.home.isolate(kind, parent, { module: isolate, trapExits }),
    } satisfies Blueprint,
  }
}

function checkModule(isolate: string): void {
  if (typeof isolate !== 'string' || !/^(file|data):/.test(isolate))
    throw badArgument('isolate', '`import.meta.url` of the module that exports this actor', isolate)
}

/** Completes the options of a mailbox with their defaults. */
export function mailboxRules(options: MailboxOptions = {}): MailboxRules {
  refuseUnknownOptions('mailbox', options, MAILBOX_OPTIONS)
  const rules = { ...DEFAULT_MAILBOX, ...options }
  checkInteger('mailbox.count', rules.count, 1)
  checkInteger('mailbox.bytes', rules.bytes, 1)
  checkChoice('mailbox.overflow', rules.overflow, ['reject', 'drop-oldest'])
  return rules
}

function checkedHandlers(handlers: Handlers): ReadonlyMap<string, Handlers[string]> {
  if (typeof handlers !== 'object' || handlers === null)
    throw badArgument('handlers', 'an object of functions', handlers)
  const found = new Map(Object.entries(handlers))
  for (const [name, handler] of found) {
    checkFunction(`handlers.${name}`, handler)
    if (name === 'then')
      throw badArgument('the name of a handler', "another name than 'then', which marks promises", name)
  }
  return found
}
