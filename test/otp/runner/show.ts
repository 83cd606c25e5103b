/** Writes reasons, messages and references as the traces of Erlang's OTP do. */

import type { ActorRef } from '../../../src/api/actor/process/actor-ref.ts'
import { DownSignal, ExitSignal } from '../../../src/api/actor/process/notice.ts'
import { isTroupeError } from '../../../src/base/error.ts'

/** The error of a step whose call has failed. Traces show this error as `call(reason)`. */
export class CallFailure extends Error {
  readonly reason: unknown

  constructor(reason: unknown) {
    super('the call of a scenario has failed')
    this.reason = reason
  }
}

/** The error that stands for an `ArgumentError` of Elixir. */
export class BadArgument extends Error {}

/** Maps words of Troupe to those of OTP, Erlang's library for processes, where the two differ. */
const WORDS: Readonly<Record<string, string>> = {
  'failed-to-start': 'failed_to_start_child',
  'not-found': 'not_found',
  present: 'already_present',
}

export class Show {
  readonly #idOf: (actor: ActorRef) => string

  constructor(idOf: (actor: ActorRef) => string) {
    this.#idOf = idOf
  }

  term(value: unknown): string {
    if (typeof value === 'string') return WORDS[value] ?? value
    if (Array.isArray(value)) return `{${value.map((part) => this.term(part)).join(',')}}`
    if (value instanceof CallFailure) return `call(${this.term(value.reason)})`
    if (value instanceof BadArgument) return 'badarg'
    if (value === undefined) return 'nil'
    if (isTroupeError(value, 'CONFLICT') && 'actor' in value.details) return this.#taken(value.details.actor)
    if (isTroupeError(value, 'ACTOR_ENDED')) return this.term(value.details.reason)
    if (value instanceof Error) return 'crash'
    if (typeof value === 'object' && value !== null && 'cast' in value) return this.#idOf(value as ActorRef)
    return typeof value === 'number' || typeof value === 'boolean' ? `${value}` : 'map'
  }

  /** Writes a message as in an event such as `got …`. */
  message(message: unknown): string {
    if (message instanceof ExitSignal) return `exit ${this.#nameOf(message.from)} ${this.term(message.reason)}`
    if (message instanceof DownSignal)
      return `down ${message.name ?? this.#nameOf(message.from)} ${this.term(message.reason)}`
    return this.term(message)
  }

  #nameOf(actor: ActorRef | undefined): string {
    return actor === undefined ? 'other' : this.#idOf(actor)
  }

  #taken(actor: unknown): string {
    return `{already_started,${this.term(actor)}}`
  }
}
