/**
 * Takes messages of queues for clients that settle them later. A new consumer costs a request to each shard, so clients
 * that ask again at once get the consumer of an earlier request.
 */

import { waitAtMost } from '../../../api/data/waiting.ts'
import type { QueueHandle } from '../../../api/message/queue/queue-handle.ts'
import type { ReceivedMessage } from '../../../api/message/queue/troupe-queue.ts'
import { engineOf } from '../../../api/message/worker/notice-worker.ts'
import { storageOf } from '../../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { setNewest } from '../../../base/collection/set-newest.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import { queueNamed } from '../../operation/dataset.ts'
import { placeIn } from './holdings.ts'
import { ClientMessage, type Holder } from './reception.ts'

/** How long a request waits for further messages after the first one. */
const LINGER_MS: Millis = 20
/** How long the delivery of a waiting message may take, even if the client does not want to wait. */
const DELIVERY_MS: Millis = 1_000
/** How long a consumer with room waits for the next request. No other worker gets its messages meanwhile. */
const KEPT_MS: Millis = 100
const MOST_KEPT = 1_000
/** A broker may count an attempt for a message that is given back, or change its place. */
const KEEPING_ENGINES: ReadonlySet<string> = new Set(['native', 'postgres', 'memory'])

const keyOf = (place: string, consumer: string): string => `${place}\0${consumer}`

type Queue = QueueHandle<unknown, unknown>
type Next = IteratorResult<ReceivedMessage<unknown>, unknown>

export interface ReceptionOptions {
  readonly queue: string
  readonly wait: Millis
  readonly limit: number
  readonly lease: Millis
  readonly consumer: string
  /** Aborts when the client that receives the messages hangs up. */
  readonly signal: AbortSignal
  /** Ends the wait. */
  readonly lasting: AbortSignal
}

export class Receivers {
  readonly ports: TimePorts
  readonly #isStopping: () => boolean
  /** The consumers that may serve another request. */
  readonly kept: Set<Receiver> = new Set()
  /** When a client could last have asked again, by queue and name of the consumer. */
  readonly #freedAt = new Map<string, Millis>()

  constructor(ports: TimePorts, isStopping: () => boolean) {
    this.ports = ports
    this.#isStopping = isStopping
  }

  /** Returns an empty list if no message comes in time. Rejects with the signal's reason when the client hangs up. */
  async receive(troupe: Troupe, namespace: string, options: ReceptionOptions): Promise<readonly ClientMessage[]> {
    const place = placeIn(namespace, 'queue', options.queue)
    const key = keyOf(place, options.consumer)
    const resting = [...this.kept].filter((one) => one.key === key && one.isResting)
    // A consumer with more room would keep messages that nobody has asked for.
    const fitting = resting.filter(({ room }) => room === options.limit)
    const found = fitting.find(({ hasOffer }) => hasOffer) ?? fitting[0]
    if (found !== undefined) return found.take(options)
    for (const other of resting) if (other.hasOffer) void other.drain()
    const queue = troupe.queue(queueNamed(options.queue)) as Queue
    const isSoon = this.ports.clock.now() - (this.#freedAt.get(key) ?? Number.NEGATIVE_INFINITY) <= KEPT_MS
    const isKept = isSoon && (await givesBackFreely(troupe, queue.name, options.lasting))
    const receiver = new Receiver(this, queue, place, options)
    if (isKept && this.kept.size < MOST_KEPT) this.kept.add(receiver)
    return receiver.take(options)
  }

  /** Gives back the messages that wait for the next request, so that an action on their queue reaches them. */
  async giveBack(place: string): Promise<void> {
    await Promise.all([...this.kept].filter((one) => one.place === place).map((receiver) => receiver.drain()))
  }

  /** Notes that a client may ask again. Returns whether the consumer may wait for that. */
  freed(receiver: Receiver): boolean {
    setNewest(this.#freedAt, receiver.key, this.ports.clock.now(), MOST_KEPT)
    return this.kept.has(receiver) && !this.#isStopping()
  }
}

/** A message that goes back has still used its place in a rate. */
async function givesBackFreely(troupe: Troupe, queue: string, signal: AbortSignal): Promise<boolean> {
  const parts = storageOf(troupe)
  if (!KEEPING_ENGINES.has(engineOf(parts, queue).name)) return false
  return (await parts.driver.queueAdmin.hasRate?.(queue, { signal, timeout: DELIVERY_MS }).catch(() => true)) === false
}

/** A consumer that serves one request at a time. A message begins its attempt only when a request takes it. */
class Receiver implements Holder {
  readonly place: string
  readonly key: string
  readonly #all: Receivers
  readonly #queue: Queue
  readonly #prefetch: number
  readonly #draining = new AbortController()
  readonly #messages: AsyncIterator<ReceivedMessage<unknown>>
  /** The messages that clients have. */
  readonly #held = new Set<ReceivedMessage<unknown>>()
  #state: 'asked' | 'resting' | 'draining' = 'asked'
  #next: Promise<Next>
  /** Decides on the message that has come between two requests. */
  #offer: ((isWanted: boolean) => void) | undefined
  #timer: Timer | undefined

  constructor(all: Receivers, queue: Queue, place: string, { limit: prefetch, consumer }: ReceptionOptions) {
    this.place = place
    this.key = keyOf(place, consumer)
    this.#all = all
    this.#queue = queue
    this.#prefetch = prefetch
    const options = { prefetch, consumer, draining: this.#draining.signal }
    this.#messages = queue.receive(options, () => this.#isWanted())[Symbol.asyncIterator]()
    this.#next = this.#read()
  }

  get isResting(): boolean {
    return this.#state === 'resting'
  }

  get hasOffer(): boolean {
    return this.#offer !== undefined
  }

  get room(): number {
    return this.#prefetch - this.#held.size
  }

  async take({ wait, limit, lease, signal, lasting }: ReceptionOptions): Promise<readonly ClientMessage[]> {
    const { ports } = this.#all
    const taken: ClientMessage[] = []
    this.#enter('asked')
    try {
      while (taken.length < limit) {
        let result = await waitAtMost(ports, taken.length === 0 ? wait : LINGER_MS, this.#next, lasting)
        if (result === undefined && taken.length === 0 && wait < DELIVERY_MS)
          result = await waitAtMost(ports, await this.#deliveryTime(lasting), this.#next, lasting)
        if (result === undefined || result.done === true) break
        this.#held.add(result.value)
        taken.push(new ClientMessage(this.place, result.value, ports, this))
        if (taken.length < limit) this.#next = this.#read()
      }
      this.#state = 'resting'
      if (taken.length === limit) this.#next = this.#read()
      if (lasting.aborted || !this.#all.kept.has(this)) await this.drain()
      if (this.room > 0) this.#rest()
      signal.throwIfAborted()
      const isHeld = await allEnded(taken.map((message) => message.lease(lease)))
      return taken.filter((_, at) => isHeld[at])
    } catch (error) {
      if (this.#state === 'asked') this.#state = 'resting'
      await Promise.allSettled([this.drain(), ...taken.map((message) => message.release())])
      throw error
    }
  }

  /** Takes no more messages. The loop stays open while clients have some, because its end would give them back. */
  async drain(): Promise<void> {
    this.#all.kept.delete(this)
    if (this.#state === 'asked') return
    if (this.#state === 'resting') {
      this.#draining.abort()
      this.#enter('draining')
      // A message may have begun after the end of its request. The next read gives back all later ones.
      const giveBack = (late: Next): unknown => late.done || Promise.all([late.value.release(), this.#messages.next()])
      this.#next.then(giveBack).catch(() => undefined)
    }
    if (this.#held.size === 0) await this.#messages.return?.().catch(() => undefined)
  }

  leave(message: ReceivedMessage<unknown>): void {
    if (this.#held.delete(message) && this.#state !== 'asked') this.#rest()
  }

  #enter(state: 'asked' | 'draining'): void {
    this.#state = state
    this.#timer?.cancel()
    this.#offer?.(state === 'asked')
    this.#timer = undefined
    this.#offer = undefined
  }

  #rest(): void {
    if (this.#all.freed(this)) this.#drainLater()
    else void this.drain()
  }

  #drainLater(): void {
    const { clock, scheduler } = this.#all.ports
    this.#timer ??= scheduler.at(clock.now() + KEPT_MS, () => void this.drain())
  }

  #isWanted(): boolean | Promise<boolean> {
    if (this.#state !== 'resting') return this.#state === 'asked'
    this.#drainLater()
    return new Promise((resolve) => {
      this.#offer = resolve
    })
  }

  /** A read is always open, so that the loop gives back what a burst brings beyond its `prefetch`. */
  #read(): Promise<Next> {
    const next = this.#messages.next()
    const end = (): void => void this.drain()
    next.then(({ done }) => done === true && end(), end)
    return next
  }

  /** Returns how much longer a short poll waits, so that it does not miss a message that is on its way. */
  async #deliveryTime(signal: AbortSignal): Promise<Millis> {
    const stats = await this.#queue.stats({ signal, timeout: DELIVERY_MS }).catch(() => undefined)
    return stats !== undefined && stats.waiting > (stats.held ?? 0) && !stats.isPaused ? DELIVERY_MS : LINGER_MS
  }
}
