/** A call that another program has sent to an entity of this one. */

import { TroupeError } from '../../../base/error.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { Abortable, DueTimer, Order, Request, Suspicion } from '../run/request.ts'
import type { OtherProgram } from './program.ts'
import { ANSWER, type CallSignal, SIGNAL } from './signal.ts'

export interface ReceiverParts {
  readonly clock: Clock
  readonly codec: ValueCodec
  /** The codec of errors, which also keeps their own fields. */
  readonly errorCodec: ValueCodec
}

export class ReceivedCall implements Request, Abortable {
  readonly id: string
  readonly handler: string
  readonly callers: readonly string[]
  readonly due: DueTimer | undefined
  readonly order: Order | undefined
  readonly trace: Request['trace']
  readonly isRepeat: boolean
  readonly origin: NonNullable<Request['origin']>
  readonly step: Request['step']
  readonly since: Request['since']
  readonly context: undefined
  readonly suspicion: Suspicion | undefined
  /** Called when the caller knows that the handler begins alone. */
  noted: (() => void) | undefined
  readonly #input: Uint8Array
  readonly #from: OtherProgram
  readonly #number: number
  readonly #deadline: Millis
  readonly #parts: ReceiverParts
  #run: Abortable | undefined
  #isCancelled = false

  constructor(from: OtherProgram, signal: CallSignal, parts: ReceiverParts) {
    this.id = signal.id
    this.handler = signal.handler
    this.callers = signal.callers
    this.due = signal.due
    this.order = signal.order
    this.trace = signal.trace
    this.isRepeat = signal.isRepeat
    this.step = from.origin.step
    this.since = from.origin.since
    this.origin = { program: from.id, number: signal.number }
    // Copy the input: the signal is a view of a frame, and the call may wait for long.
    this.#input = signal.encodedInput.slice()
    this.#from = from
    this.#number = signal.number
    this.#deadline = parts.clock.now() + signal.left
    this.#parts = parts
    if (from.origin.isSuspect === true) this.suspicion = { deadline: this.#deadline, tell: () => this.#tell() }
  }

  #tell(): Promise<void> {
    return new Promise((resolve) => {
      this.noted = resolve
      this.#from.begin(SIGNAL.alone).u53(this.#number)
      this.#from.end()
    })
  }

  get input(): readonly unknown[] {
    return this.#parts.codec.decode(this.#input) as readonly unknown[]
  }

  get isOver(): boolean {
    return this.#isCancelled || this.#parts.clock.now() >= this.#deadline
  }

  identify(): NonNullable<Request['origin']> {
    return this.origin
  }

  begin(run: Abortable): void {
    this.#run = run
  }

  /** Ends the call, because its caller has given up. */
  abort(reason: unknown): void {
    this.#isCancelled = true
    // A call that has not begun gets no answer, so remove it now.
    this.#remove()
    this.#run?.abort(reason)
  }

  resolve(result: unknown): void {
    this.answer(this.#parts.codec.encode(result))
  }

  answer(encoded: Uint8Array): void {
    if (this.#from.hasRoomFor(encoded)) this.#answer(ANSWER.done, encoded)
    else
      this.reject(
        new TroupeError(
          'OVERLOADED',
          'the reply was dropped, because too many bytes wait for the calling program: make fewer calls at once',
          { outcome: this.#run === undefined ? 'failed' : 'unknown' },
        ),
      )
  }

  reject(error: unknown): void {
    const { errorCodec } = this.#parts
    let content: Uint8Array
    try {
      content = errorCodec.encode(error)
    } catch {
      content = errorCodec.encode(new Error(failureRecord(error).message))
    }
    this.#answer(ANSWER.failed, content)
  }

  moved(): void {
    this.#answer(ANSWER.moved, new Uint8Array(0))
  }

  #remove(): void {
    // Do nothing if the same call was sent again and has replaced this one.
    if (this.#from.received.get(this.#number) === this) this.#from.received.delete(this.#number)
  }

  #answer(answer: number, content: Uint8Array): void {
    this.#remove()
    const writer = this.#from.begin(SIGNAL.answer)
    writer.u53(this.#number)
    writer.u8(answer)
    writer.raw(content)
    this.#from.end()
  }
}
