/** The types that all definitions of actors share. */

import type { Handlers } from './actor-ref.ts'
import type { MailboxRules } from './mailbox.ts'
import type { Process, ProcessKind } from './process.ts'
import type { Protocol } from './protocol.ts'
import type { Target } from './target.ts'

/** The key under which a definition has its {@link Blueprint}. */
export const BLUEPRINT: unique symbol = Symbol('blueprint')

export interface Blueprint {
  readonly type: string
  readonly protocol: Protocol
  readonly mailbox: MailboxRules
  create(kind: ProcessKind, parent: Target | undefined): Process
}

/**
 * Something that `spawn` can start: an actor, a state machine, a supervisor. Programs that only call the actor need no
 * more than the type of its definition.
 */
export interface Spawnable<Known extends Handlers = Handlers, Input = never> {
  /** The name of the definition, which people see and other programs use. */
  readonly name: string
  /** Tells the runtime how to start the actor. Applications do not use this property. */
  readonly [BLUEPRINT]: object
  /** A property that exists only in the types: the handlers that others can call, and the `input` of `spawn`. */
  readonly types?: { readonly handlers: Known; readonly input: (input: Input) => void }
}

/** The function of a process without a definition. Its parameter is `self`. */
export type ProcessBody = (self: never) => unknown

/** The type of a definition's handlers: `HandlersOf<typeof counter>`. */
export type HandlersOf<Definition> = Definition extends Spawnable<infer Known, never> ? Known : Handlers
