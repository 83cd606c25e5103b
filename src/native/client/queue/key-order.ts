/**
 * Keeps the order of keys while large messages are uploaded, or wait for room in a full queue: later messages of the
 * same key wait until the slow one is in the queue, or has failed.
 */

import { TroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { atDeadline, timeLeft } from '../../../call/deadlines.ts'
import type { CallOptions, Fence, Sent } from '../../../contract/contract.ts'
import { overloadedError } from '../route/failure.ts'

export type FencedOptions = CallOptions & { readonly fence?: Fence }

/** A message that waits to be sent. */
export interface Sending {
  /** A text that identifies the message's key and queue. */
  readonly key: string
  /** Whether later messages of the key must wait for this one. */
  readonly isSlow: boolean
  readonly send: (options: FencedOptions) => Promise<Sent>
}

interface Waiting {
  readonly isSlow: boolean
  readonly begin: () => Promise<Sent>
}

/** How many messages may wait behind slow ones. The same limit applies to the calls that are under way. */
const WAITING_LIMIT = 65_536
/** The longest wait of a message without a timeout: enough to upload 256 MiB over a slow connection. */
const LONGEST_WAIT_MS: Millis = 600_000

export class KeyOrder {
  readonly #ports: TimePorts
  /** The keys of which a slow message is being sent, each with its later messages in their order. */
  readonly #busy = new Map<string, Set<Waiting>>()
  #count = 0

  constructor(ports: TimePorts) {
    this.#ports = ports
  }

  /** Whether no slow message is being sent, so that no other message has to wait. */
  get isIdle(): boolean {
    return this.#busy.size === 0
  }

  send(sending: Sending, options: FencedOptions): Promise<Sent> {
    const present = this.#busy.get(sending.key)
    if (present !== undefined) return this.#hold(present, sending, options)
    const sent = sending.send(options)
    if (sending.isSlow) {
      const later = new Set<Waiting>()
      this.#busy.set(sending.key, later)
      this.#follow(sent, sending.key, later)
    }
    return sent
  }

  #hold(later: Set<Waiting>, { isSlow, send }: Sending, options: FencedOptions): Promise<Sent> {
    const { clock } = this.#ports
    const { signal, timeout } = options
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      if (this.#count >= WAITING_LIMIT) throw overloadedError(`${WAITING_LIMIT} messages behind others of their key`)
      const deadline = clock.now() + (timeout ?? LONGEST_WAIT_MS)
      const leave = (): void => {
        timer.cancel()
        leaveSignal?.()
        later.delete(waiting)
        this.#count--
      }
      const fail = (error: unknown): void => {
        leave()
        reject(error)
      }
      const begin = (): Promise<Sent> => {
        leave()
        const sent = send(timeout === undefined ? options : { ...options, timeout: timeLeft(deadline, clock.now()) })
        resolve(sent)
        return sent
      }
      const timer = atDeadline(this.#ports, deadline, () => fail(lateError()))
      const leaveSignal = signal && onAbort(signal, () => fail(signal.reason))
      const waiting = { isSlow, begin }
      later.add(waiting)
      this.#count++
    })
  }

  /** Sends the later messages, up to the next slow one, when the slow message has been sent or has failed. */
  #follow(slow: Promise<Sent>, key: string, later: Set<Waiting>): void {
    const proceed = (): void => {
      for (const { isSlow, begin } of later) {
        const sent = begin()
        if (isSlow) {
          this.#follow(sent, key, later)
          return
        }
      }
      this.#busy.delete(key)
    }
    slow.then(proceed, proceed)
  }
}

function lateError(): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    'the message was not sent, because an earlier one with the same key was still under way: it is large, or the queue ' +
      'is full. Allow a longer `timeout`, add workers, or send the message with another key',
  )
}
