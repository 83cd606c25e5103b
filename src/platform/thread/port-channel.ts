/** Connects an application and an engine in different threads, over a `MessagePort` and shared memory. */

import { performance } from 'node:perf_hooks'
import { setImmediate } from 'node:timers'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { Ring } from '../../base/collection/ring.ts'
import { TroupeError } from '../../base/error.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { FrameSlot } from './frame-slot.ts'
import { type PollingPolicy, RequesterPolling, ResponderPolling } from './polling.ts'

/** How many bytes may wait for the other thread. */
const BUDGET_BYTES = 16 * 2 ** 20

/** The size up to which copying a buffer is faster than transferring it. */
const CLONED_BYTES = 1_024

/**
 * After how many received bytes the application's timers and other input get a turn. Node would deliver up to a
 * thousand frames in one round of the event loop, and the program does some work for each.
 */
const TURN_BYTES = 16 * 1024

/** How many times a poll checks the slot before the event loop continues; this takes about 10 µs. */
const CHECKS_PER_POLL = 1_000

/** One end of a port channel, for the thread that uses it. End 0 sends requests, end 1 replies. Transfer `port`. */
export interface PortEnd {
  readonly port: MessagePort
  /**
   * How many bytes (modulo 2^32) each end has received. The sender subtracts this number from the bytes that it has
   * sent.
   */
  readonly received: SharedArrayBuffer
  /** For each end, the slot from which it takes frames. */
  readonly slots: readonly [SharedArrayBuffer, SharedArrayBuffer]
  readonly end: 0 | 1
  readonly budgetBytes: number
}

/** Asks an engine in another thread to accept a channel. */
export interface ConnectRequest {
  readonly end: PortEnd
}

export function portEnds(budgetBytes: number = BUDGET_BYTES): [PortEnd, PortEnd] {
  const { port1, port2 } = new MessageChannel()
  const shared = {
    received: new SharedArrayBuffer(8),
    slots: [FrameSlot.allocate(), FrameSlot.allocate()],
    budgetBytes,
  } as const
  return [
    { ...shared, port: port1, end: 0 },
    { ...shared, port: port2, end: 1 },
  ]
}

/**
 * Sends a frame through the port, which wakes the other thread, or through a slot while that thread polls for it
 * (docs/decisions/0015). The slot is used only when no frame is in transit through the port, so a frame in the slot is
 * always older than the next one from the port: frames stay in order.
 */
export class PortChannel implements Channel {
  readonly #port: MessagePort
  readonly #received: Uint32Array
  readonly #end: 0 | 1
  readonly #budgetBytes: number
  readonly #inward: FrameSlot
  readonly #outward: FrameSlot
  readonly #policy: PollingPolicy
  readonly #onPoll = (): void => this.#poll()
  #isPolling = false
  /** Whether a poll is scheduled for this or the next round of the event loop. */
  #isPollDue = false
  /**
   * Whether the other thread was just woken, maybe on this processor. Polling without a pause would delay it by 0.5 ms.
   */
  #sleepsBetweenPolls = false
  /** The number of bytes that were sent, modulo 2^32. */
  #sent = 0
  /** The value of `#sent` when a frame last went through the port. */
  #posted = 0
  /** Frames that wait for the next round of the event loop. The sender's budget limits them. */
  readonly #deferred = new Ring<Uint8Array>(Number.POSITIVE_INFINITY)
  /** The number of bytes that were delivered in this round of the event loop. */
  #delivered = 0
  readonly #onTurn = (): void => this.#deliverDeferred()
  #frameHandler: ((frame: Uint8Array) => void) | undefined
  #closeHandler: ((reason: Error | undefined) => void) | undefined
  #closed = false

  constructor({ port, received, slots, end, budgetBytes }: PortEnd, policy?: PollingPolicy) {
    this.#port = port
    this.#received = new Uint32Array(received)
    this.#end = end
    this.#budgetBytes = budgetBytes
    this.#inward = new FrameSlot(slots[end])
    this.#outward = new FrameSlot(slots[end === 0 ? 1 : 0])
    this.#policy = policy ?? this.#defaultPolicy()
    port.on('close', () => {
      this.#takeFromSlot()
      while (this.#deferred.length > 0) this.#deliverDeferred()
      this.#ended(new TroupeError('CLOSED', 'the other thread closed the channel'))
    })
  }

  send(frame: Uint8Array): boolean {
    const read = Atomics.load(this.#received, 1 - this.#end)
    if (this.#closed || ((this.#sent - read) >>> 0) + frame.length > this.#budgetBytes) return false
    const isPortIdle = ((read - this.#posted) | 0) >= 0
    this.#sent = (this.#sent + frame.length) >>> 0
    const isInSlot = isPortIdle && this.#putInSlot(frame)
    if (!isInSlot) this.#post(frame)
    if (!this.#policy.begin(performance.now())) return true
    this.#sleepsBetweenPolls = !isInSlot
    this.#startPolling()
    return true
  }

  onFrame(handler: (frame: Uint8Array) => void): void {
    this.#frameHandler = handler
    this.#port.on('message', (buffer: ArrayBuffer | null) => {
      this.#takeFromSlot()
      if (buffer === null) return
      this.#stopPolling()
      this.#arrived(new Uint8Array(buffer))
    })
  }

  onClose(handler: (reason: Error | undefined) => void): void {
    this.#closeHandler = handler
  }

  close(): void {
    if (this.#closed) return
    this.#port.close()
    this.#ended(undefined)
  }

  /** The application's end sends requests and decides whether both ends poll. The engine's end replies. */
  #defaultPolicy(): PollingPolicy {
    if (this.#end === 1) return new ResponderPolling(() => this.#inward.isRequesterPolling)
    return new RequesterPolling((isAwake) => {
      this.#outward.isRequesterPolling = isAwake
    })
  }

  #putInSlot(frame: Uint8Array): boolean {
    if (!this.#outward.isPolled || !this.#outward.put(frame)) return false
    // Wake the other end with an empty message if it has stopped polling meanwhile: it may have missed the frame.
    if (!this.#outward.isPolled) this.#port.postMessage(null)
    return true
  }

  #post(frame: Uint8Array): void {
    this.#posted = this.#sent
    const { buffer } = owned(frame)
    this.#port.postMessage(buffer, frame.length > CLONED_BYTES ? [buffer] : [])
  }

  #startPolling(): void {
    this.#isPolling = true
    this.#inward.isPolled = true
    this.#schedulePoll()
  }

  #stopPolling(): void {
    if (!this.#isPolling) return
    this.#isPolling = false
    this.#inward.isPolled = false
  }

  #schedulePoll(): void {
    if (this.#isPollDue) return
    this.#isPollDue = true
    setImmediate(this.#onPoll)
  }

  /** Polls for a few microseconds; other tasks of the thread run in between. */
  #poll(): void {
    this.#isPollDue = false
    if (!this.#isPolling) return
    if (this.#sleepsBetweenPolls) this.#inward.sleepBriefly()
    for (let at = 0; at < CHECKS_PER_POLL; at++) if (this.#takeFromSlot()) return
    if (!this.#policy.isOver(performance.now())) {
      this.#schedulePoll()
      return
    }
    this.#stopPolling()
    this.#takeFromSlot()
  }

  /** Takes a frame, and returns whether there was one. Stops polling first, so that the next frame comes as a message. */
  #takeFromSlot(): boolean {
    if (this.#inward.isEmpty) return false
    this.#stopPolling()
    const frame = this.#inward.take()
    if (frame !== undefined) this.#arrived(frame)
    return true
  }

  /** Defers a frame. Frames that wait here still count as unread, so that the sender's budget limits them. */
  #arrived(frame: Uint8Array): void {
    if (this.#end === 1 || (this.#deferred.length === 0 && this.#delivered < TURN_BYTES)) {
      this.#deliver(frame)
      return
    }
    if (this.#deferred.length === 0) setImmediate(this.#onTurn)
    this.#deferred.push(frame)
  }

  #deliverDeferred(): void {
    this.#delivered = 0
    while (this.#delivered < TURN_BYTES) {
      const frame = this.#deferred.shift()
      if (frame === undefined) return
      this.#deliver(frame)
    }
    if (this.#deferred.length > 0) setImmediate(this.#onTurn)
  }

  #deliver(frame: Uint8Array): void {
    this.#delivered += frame.length
    Atomics.add(this.#received, this.#end, frame.length)
    this.#policy.end(performance.now())
    this.#sleepsBetweenPolls = false
    if (!this.#closed) this.#frameHandler?.(frame)
  }

  #ended(reason: Error | undefined): void {
    if (this.#closed) return
    this.#closed = true
    this.#stopPolling()
    this.#closeHandler?.(reason)
  }
}

/** Returns the frame in a buffer of its own, which can be transferred without copying. */
function owned(frame: Uint8Array): { readonly buffer: ArrayBuffer } {
  const { buffer } = frame
  if (buffer instanceof ArrayBuffer && buffer.byteLength === frame.length) return { buffer }
  const copy = new Uint8Array(frame)
  return { buffer: copy.buffer }
}
