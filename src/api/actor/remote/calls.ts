/** The calls between this program and another one, in both directions. */

import { TurnoverMap } from '../../../base/collection/turnover.ts'
import { isTroupeError, type Outcome, TroupeError } from '../../../base/error.ts'
import { Call } from '../process/call.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import { endedError, type Target } from '../process/target.ts'
import { SIGNAL } from './signal.ts'
import type { Wire } from './wire.ts'

/** A call of this program whose reply comes from the other one. */
interface Pending {
  readonly call: Call
  /** The called process; undefined for a request to the other program itself. */
  readonly target: Target | undefined
}

export class RemoteCalls {
  readonly #wire: Wire
  /** The name of the program at the other end of the connection. */
  readonly #program: string
  readonly #own = new TurnoverMap<number, Pending>()
  /** Calls of the other program that wait for their replies. */
  readonly #theirs = new TurnoverMap<number, Call>()
  #last = 0

  constructor(wire: Wire, program: string) {
    this.#wire = wire
    this.#program = program
  }

  /** Registers a call of this program until it is settled. Returns its number. */
  begin(call: Call, target: Target | undefined): number {
    const number = this.#nextNumber()
    this.#own.set(number, { call, target })
    call.onSettled(() => {
      if (!this.#own.delete(number) || !this.#wire.isOpen) return
      const reason = this.#wire.encodeReason(call.failure)
      this.#wire.begin(SIGNAL.abandoned).u32(number)
      this.#wire.send(reason)
    })
    return number
  }

  /** Creates the local call that stands for a call from the other program. */
  accept(number: number, name: string, given: readonly unknown[], target?: Target): Call {
    const call = new Call(
      name,
      given,
      (value) => this.#reply(number, value, name, target),
      (reason) => this.#fail(number, reason),
    )
    this.#theirs.set(number, call)
    return call
  }

  replied(number: number, value: unknown): void {
    this.#take(number)?.call.reply(value)
  }

  failed(number: number, error: unknown): void {
    this.#take(number)?.call.fail(error)
  }

  /** Fails a call whose process does not exist in the other program. */
  missed(number: number): void {
    const pending = this.#take(number)
    if (pending?.target !== undefined) pending.call.fail(endedError(pending.target, 'noproc', 'failed'))
  }

  /** Ends a call for whose reply the other program does not wait any more. */
  abandoned(number: number, error: unknown): void {
    const call = this.#theirs.get(number)
    this.#theirs.delete(number)
    call?.fail(error)
  }

  /** Fails all calls, because the other program is out of reach. */
  lost(reason: ExitReason): void {
    const own = [...this.#own.values()]
    const theirs = [...this.#theirs.values()]
    this.#own.clear()
    this.#theirs.clear()
    for (const { call, target } of own) {
      call.fail(target === undefined ? lostError(this.#program) : endedError(target, reason, 'unknown'))
    }
    for (const call of theirs) call.fail(lostError(this.#program))
  }

  #take(number: number): Pending | undefined {
    const pending = this.#own.get(number)
    this.#own.delete(number)
    return pending
  }

  #reply(number: number, value: unknown, name: string, target: Target | undefined): void {
    if (!this.#theirs.delete(number)) return
    let content: Uint8Array
    try {
      content = this.#wire.encode(value)
      if (!this.#wire.hasRoomFor(content)) throw fullError(this.#program)
    } catch (error) {
      this.#sendFailure(
        number,
        target === undefined ? error : unsentError(error, `the reply to \`${name}\` from`, target, 'unknown'),
      )
      return
    }
    this.#wire.begin(SIGNAL.reply).u32(number)
    this.#wire.send(content)
  }

  #fail(number: number, error: unknown): void {
    if (this.#theirs.delete(number)) this.#sendFailure(number, error)
  }

  #sendFailure(number: number, error: unknown): void {
    const content = this.#wire.encodeReason(error)
    this.#wire.begin(SIGNAL.failure).u32(number)
    this.#wire.send(content)
  }

  #nextNumber(): number {
    this.#last = (this.#last + 1) >>> 0
    return this.#own.has(this.#last) ? this.#nextNumber() : this.#last
  }
}

export function fullError(program: string): TroupeError {
  return new TroupeError(
    'OVERLOADED',
    `too much data waits to be sent to the program ${program}: make fewer calls at a time, or send less`,
  )
}

/**
 * Adds the actor to the error of a call or reply that cannot be sent.
 *
 * @param subject the words before the actor, such as "the call of `add` to"
 */
export function unsentError(error: unknown, subject: string, { type, id }: Target, outcome: Outcome): unknown {
  if (!isTroupeError(error, 'OVERLOADED', 'TOO_LARGE', 'UNSERIALIZABLE')) return error
  const { code, message, details, cause } = error
  return new TroupeError(code, `${subject} ${type} ${id} cannot be sent: ${message}`, {
    details: { ...details, actor: id },
    cause,
    outcome,
  })
}

/** The error of a request to a program that is out of reach. */
export function lostError(program: string): TroupeError {
  return new TroupeError(
    'UNREACHABLE',
    `the program '${program}' has ended or is out of reach: choose one that \`troupe.actors.programs()\` lists`,
    {
      details: { program },
    },
  )
}
