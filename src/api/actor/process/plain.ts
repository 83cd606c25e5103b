/** Processes without a definition: one function, which reads its mailbox itself. */

import { checkFunction } from '../../../base/argument.ts'
import { checkedDurationOrInfinity, type Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { rejectForCaller } from '../../../call/caller-stack.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { ActorCall } from './call.ts'
import type { Blueprint, ProcessBody } from './definition.ts'
import { ENVELOPE, type Envelope } from './envelope.ts'
import { type ExitReason, reasonOf } from './exit-reason.ts'
import { DEFAULT_MAILBOX, type MailboxCursor } from './mailbox.ts'
import { Process, type ProcessKind } from './process.ts'
import { ANY_PROTOCOL } from './protocol.ts'
import { Self } from './self.ts'
import { endedError, type Target } from './target.ts'

/** A call or cast to a process without handlers. */
export class ActorRequest {
  /** The name of the method that the caller used. */
  readonly name: string
  /** The arguments that the caller has passed. */
  readonly given: readonly unknown[]
  readonly #envelope: Envelope

  /** @internal */
  constructor(envelope: Envelope) {
    this.name = envelope.name
    this.given = envelope.content as readonly unknown[]
    this.#envelope = envelope
  }

  /** Replies to the caller. Does nothing for a cast, after the first reply, and after the end of the process. */
  reply(value: unknown): void {
    if (this.#envelope instanceof ActorCall) this.#envelope.reply(value)
  }

  /** Lets the caller's promise reject with this error. */
  fail(error: Error): void {
    if (this.#envelope instanceof ActorCall) this.#envelope.fail(error, 'application')
  }
}

/**
 * The first parameter of a process, which is a function that reads its own mailbox: `spawn(async (self) => { for await
 * (const message of self.mailbox) … })`.
 */
export class ProcessSelf<Message = unknown> extends Self {
  readonly #process: PlainProcess

  /** @internal */
  constructor(process: PlainProcess) {
    super(process)
    this.#process = process
  }

  /**
   * The messages of this process, oldest first. Besides what others `send`, it contains an `ExitSignal` for each trapped
   * exit signal, a `DownSignal` for each monitored actor that has ended, and an `ActorRequest` for each call and cast.
   */
  get mailbox(): AsyncIterable<Message> {
    return { [Symbol.asyncIterator]: () => ({ next: () => this.#process.next() as Promise<IteratorResult<Message>> }) }
  }

  /**
   * Takes the oldest message that `fits`, and waits for one if there is none. The other messages stay in the mailbox,
   * in order. Rejects with `TIMEOUT` after `timeout`; by default it waits without limit.
   */
  receive<Wanted extends Message = Message>(
    fits?: (message: Message) => boolean,
    { timeout = Number.POSITIVE_INFINITY }: { readonly timeout?: Duration } = {},
  ): Promise<Wanted> {
    this.alive()
    if (fits !== undefined) checkFunction('fits', fits)
    const timeoutMs = checkedDurationOrInfinity('timeout', timeout)
    return this.#process.receive(fits as ((message: unknown) => boolean) | undefined, timeoutMs) as Promise<Wanted>
  }

  /** Takes the oldest message that `fits` without waiting; undefined if there is none. */
  take<Wanted extends Message = Message>(fits?: (message: Message) => boolean): Wanted | undefined {
    this.alive()
    if (fits !== undefined) checkFunction('fits', fits)
    return this.#process.take(fits as ((message: unknown) => boolean) | undefined) as Wanted | undefined
  }
}

/** A `receive` that waits for a message. */
interface Receiver {
  readonly fits: ((message: unknown) => boolean) | undefined
  readonly resolve: (message: unknown) => void
  readonly reject: (reason: unknown) => void
  timer: Timer | undefined
  /** The end of the mailbox when no message fitted: the search goes on from there. */
  seen: MailboxCursor | undefined
  /** Whether `resolve` gets an iterator's result instead of the message. */
  readonly isIterating: boolean
}

class PlainProcess extends Process {
  readonly #body: ProcessBody
  readonly #self: ProcessSelf
  #hasBegun = false
  #receiver: Receiver | undefined = undefined
  /** The calls that this process has taken and not answered yet. */
  #open: Set<ActorCall> | undefined = undefined

  constructor(kind: ProcessKind, parent: Target | undefined, body: ProcessBody) {
    super(kind, parent)
    this.#body = body
    this.#self = new ProcessSelf(this)
  }

  start(): void {}

  started(): void {
    this.schedule()
  }

  override deliver(envelope: Envelope): void {
    // A process without handlers has no clean-up, so `stop` ends it like a signal.
    if (envelope.kind === ENVELOPE.stop) this.end(envelope.content)
    else super.deliver(envelope)
  }

  runSlice(): void {
    this.phase = 'busy'
    if (!this.#hasBegun) {
      this.#hasBegun = true
      void this.#run()
      return
    }
    const receiver = this.#receiver
    if (receiver === undefined) return
    try {
      const envelope = this.#find(receiver.fits, receiver.seen)
      if (envelope === undefined) {
        receiver.seen = this.mailbox.cursor
        this.phase = 'idle'
        return
      }
      this.#settle(receiver)
      const message = messageOf(envelope)
      receiver.resolve(receiver.isIterating ? { done: false, value: message } : message)
    } catch (thrown) {
      this.#settle(receiver)
      receiver.reject(thrown)
    }
  }

  next(): Promise<IteratorResult<unknown>> {
    return new Promise((resolve, reject) => {
      this.#wait({
        fits: undefined,
        resolve: resolve as (result: unknown) => void,
        reject,
        timer: undefined,
        seen: undefined,
        isIterating: true,
      })
    })
  }

  receive(fits: Receiver['fits'], timeout: Millis): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const receiver: Receiver = {
        fits,
        resolve,
        reject,
        timer: undefined,
        seen: undefined,
        isIterating: false,
      }
      this.#wait(receiver)
      if (timeout === Number.POSITIVE_INFINITY || this.#receiver !== receiver) return
      receiver.timer = atDeadline(this.world, this.world.clock.now() + timeout, () => {
        // A message may have come in time, while other processes had their time slices.
        if (this.phase === 'scheduled') this.runSlice()
        if (this.#receiver !== receiver) return
        this.#settle(receiver)
        rejectForCaller(
          resolve,
          reject,
          new TroupeError(
            'TIMEOUT',
            `no matching message came for \`receive\` of ${this.type} ${this.id} within ${timeout} ms: check what was sent, or allow more time`,
          ),
          'troupe',
        )
      })
    })
  }

  take(fits: Receiver['fits']): unknown {
    const envelope = this.#find(fits)
    return envelope === undefined ? undefined : messageOf(envelope)
  }

  protected release(reason: ExitReason): void {
    for (const call of this.#open ?? []) call.fail(endedError(this, reason, 'unknown'))
    const receiver = this.#receiver
    if (receiver === undefined) return
    this.#settle(receiver)
    rejectForCaller(receiver.resolve, receiver.reject, endedError(this, reason, 'failed'), 'troupe')
  }

  async #run(): Promise<void> {
    try {
      await this.#body(this.#self as never)
      this.end('normal')
    } catch (thrown) {
      this.end(reasonOf(thrown))
    }
  }

  #wait(receiver: Receiver): void {
    if (this.hasEnded) receiver.reject(endedError(this, this.reason, 'failed'))
    else if (this.#receiver !== undefined) receiver.reject(secondReceiver())
    else {
      this.#receiver = receiver
      // Let other processes run before this one handles a message that waits already.
      if (this.mailbox.count > 0) this.schedule()
      else this.phase = 'idle'
    }
  }

  #settle(receiver: Receiver): void {
    receiver.timer?.cancel()
    this.#receiver = undefined
    if (!this.hasEnded) this.phase = 'busy'
  }

  #find(fits: Receiver['fits'], seen?: MailboxCursor): Envelope | undefined {
    const { mailbox } = this
    for (;;) {
      const envelope = fits === undefined ? mailbox.shift() : mailbox.take((each) => fits(messageOf(each)), seen)
      if (!(envelope instanceof ActorCall)) return envelope
      if (!envelope.isSettled) return this.#keep(envelope)
      this.world.discard(envelope, this, 'its caller does not wait any more')
    }
  }

  /** Remembers a call until it is settled, so that the end of this process can fail it. */
  #keep(call: ActorCall): ActorCall {
    this.#open = call.keepIn(this.#open)
    return call
  }
}

export function plainBlueprint(body: ProcessBody): Blueprint {
  return {
    type: body.name === '' ? 'process' : body.name,
    protocol: ANY_PROTOCOL,
    mailbox: DEFAULT_MAILBOX,
    create: (kind, parent) => new PlainProcess(kind, parent, body),
  }
}

function messageOf(envelope: Envelope): unknown {
  return envelope.kind === ENVELOPE.call || envelope.kind === ENVELOPE.cast
    ? new ActorRequest(envelope)
    : envelope.content
}

function secondReceiver(): TroupeError {
  return new TroupeError(
    'CONFLICT',
    'an earlier `receive` of this actor still waits for a message: await it before the next one',
  )
}
