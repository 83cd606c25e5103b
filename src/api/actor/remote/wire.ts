/** Writes the signals of actors for another program, and follows their calls in both directions. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError, type Outcome, TroupeError } from '../../../base/error.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { PeerLink } from '../../link/link.ts'
import { ActorCall } from '../process/call.ts'
import { describeReason, type ExitReason } from '../process/exit-reason.ts'
import { endedError, type Target } from '../process/target.ts'
import { SIGNAL } from './signal.ts'

/** A call of this program whose reply comes from the other one. */
interface Pending {
  readonly call: ActorCall
  /** The called process; undefined for a request to the other program itself. */
  readonly target: Target | undefined
}

export class Wire extends PeerLink<Pending, ActorCall> {
  readonly #codec: ValueCodec
  /** The name of the other program. */
  readonly #program: string
  readonly #writer = new ByteWriter(256)
  #last = 0

  constructor(codec: ValueCodec, program: string) {
    super()
    this.#codec = codec
    this.#program = program
  }

  /** Encodes an exit reason. A reason that cannot be encoded, or has no room, is replaced by an error that describes it. */
  encodeReason(reason: ExitReason): Uint8Array {
    try {
      const content = this.#codec.lenient.encode(reason)
      if (this.hasRoomFor(content)) return content
    } catch {
      // Go on with the description.
    }
    return this.#codec.encode(new Error(describeReason(reason)))
  }

  /** Begins a signal. Encode its value before, because encoding may run code of the application. */
  begin(type: number): ByteWriter {
    this.#writer.length = 0
    this.#writer.u8(type)
    return this.#writer
  }

  /** Adds the encoded value to the present signal, and sends the signal or lets it wait. */
  send(content?: Uint8Array): void {
    if (content !== undefined) this.#writer.raw(content)
    this.post(this.#writer.bytes.subarray(0, this.#writer.length))
  }

  /** Sends a signal about the call or monitor with this number. */
  sendAbout(type: number, number: number, content?: Uint8Array): void {
    this.begin(type).u32(number)
    this.send(content)
  }

  /** Registers a call of this program until it is settled. Returns its number. */
  addCall(call: ActorCall, target: Target | undefined): number {
    do this.#last = (this.#last + 1) >>> 0
    while (this.sent.has(this.#last))
    const number = this.#last
    this.sent.set(number, { call, target })
    call.onSettled(() => {
      if (this.sent.delete(number) && this.isOpen)
        this.sendAbout(SIGNAL.abandoned, number, this.encodeReason(call.failure))
    })
    return number
  }

  /** Creates the local call that stands for a call from the other program. */
  accept(number: number, name: string, given: readonly unknown[], target?: Target): ActorCall {
    const call = new ActorCall(
      name,
      given,
      (value) => this.received.delete(number) && this.#reply(number, value, name, target),
      (error) => this.received.delete(number) && this.sendAbout(SIGNAL.failure, number, this.encodeReason(error)),
    )
    call.hasPromise = false
    this.received.set(number, call)
    return call
  }

  /** Fails a call whose process does not exist in the other program. */
  missed(number: number): void {
    const pending = this.takeSent(number)
    if (pending?.target !== undefined) pending.call.fail(endedError(pending.target, 'noproc', 'failed'))
  }

  /** Ends a call for whose reply the other program does not wait any more. */
  abandoned(number: number, error: unknown): void {
    const call = this.received.get(number)
    this.received.delete(number)
    call?.fail(error)
  }

  /** Closes the link and fails all calls, because the other program is out of reach. */
  lost(reason: ExitReason): void {
    this.close()
    const received = [...this.received.values()]
    this.received.clear()
    for (const { call, target } of this.takeAllSent()) {
      call.fail(target === undefined ? lostError(this.#program) : endedError(target, reason, 'unknown'))
    }
    for (const call of received) call.fail(lostError(this.#program))
  }

  #reply(number: number, value: unknown, name: string, target: Target | undefined): void {
    let content: Uint8Array
    try {
      content = this.#codec.encode(value)
      if (!this.hasRoomFor(content)) throw fullError(this.#program)
    } catch (thrown) {
      const error =
        target === undefined ? thrown : unsentError(thrown, `the reply to \`${name}\` from`, target, 'unknown')
      this.sendAbout(SIGNAL.failure, number, this.encodeReason(error))
      return
    }
    this.sendAbout(SIGNAL.reply, number, content)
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
