/**
 * Keeps queues below the limits that an operator sets on their streams. At a limit, NATS deletes the oldest message: a
 * stream that can delay messages cannot have `discard: new`.
 */

import { performance } from 'node:perf_hooks'
import { RecentNames } from '../../base/collection/recent-names.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { Once } from '../../call/once.ts'
import { orAborted } from '../../call/pause.ts'
import { warn } from '../shared/warning.ts'
import { WriteOrder } from '../shared/write-order.ts'
import { ERRORS, type JetStream, type Stored } from './api.ts'
import { Deadline } from './client.ts'
import { type Outgoing, sizeOf } from './publisher.ts'
import type { QueueStream } from './queue-catalog.ts'
import { type StreamInfo, streamInfo, unless } from './streams.ts'

/** The subjects on which NATS announces new settings of streams. Each ends with the name of its stream. */
const UPDATED = '$JS.EVENT.ADVISORY.STREAM.UPDATED'
/** How long the settings of a stream count as known. An announcement can get lost, or be hidden from the user. */
const KNOWN_MS: Millis = 5000
/** The most bytes that NATS and the driver add to a message and its subject. */
const ADDED_BYTES = 200

interface Known {
  readonly isLimited: boolean
  readonly until: Millis
}

export class QueueLimits {
  readonly #api: JetStream
  readonly #known = new Once<Known>()
  /** The queues whose `max_age` has caused a warning. */
  readonly #warned = new RecentNames<true>()
  /** Lets the messages to a limited stream take turns, so that each sees the room that the one before has left. */
  readonly #order = new WriteOrder()

  constructor(api: JetStream) {
    this.#api = api
    api.client.listen(`${UPDATED}.*`, (subject) => this.#known.forget(subject.slice(UPDATED.length + 1)))
  }

  /** Calls `store` if the stream has room for the message, and rejects with `FULL` otherwise. */
  async admit(
    target: QueueStream,
    message: Outgoing,
    deadline: Deadline,
    store: () => Promise<Stored>,
  ): Promise<Stored> {
    const { stream } = target
    const { client } = this.#api
    let known = this.#known.get(stream)
    if (known === undefined || performance.now() >= known.until) {
      const look = (): Promise<Known> => this.#look(target)
      known = await client.until(deadline, (signal) => orAborted(this.#known.refresh(stream, look), signal))
    }
    if (!known.isLimited) return store()
    const storeIfRoom = async (signal: AbortSignal): Promise<Stored> => {
      signal.throwIfAborted()
      for (;;) {
        const info = await streamInfo(this.#api, stream, deadline)
        if (info !== undefined && !hasRoom(info, message)) throw full(target)
        // Let NATS refuse the message if another program has taken the room meanwhile.
        message.headers.set('Nats-Expected-Last-Sequence', `${info?.state.last_seq ?? 0}`)
        const result = await unless(store(), ERRORS.wrongSequence, ERRORS.unsettledSequence)
        if (result !== undefined) return result
      }
    }
    return client.until(deadline, (signal) => this.#order.run(stream, signal, () => storeIfRoom(signal)))
  }

  /** Finds out whether NATS deletes messages at a limit of the stream. All callers wait for the same request. */
  async #look(target: QueueStream): Promise<Known> {
    try {
      const info = await streamInfo(this.#api, target.stream, new Deadline({}))
      if ((info?.config.max_age ?? 0) > 0) this.#warnOfAge(target)
      const isLimited = info !== undefined && limitsOf(info).some(Number.isFinite)
      return { isLimited, until: performance.now() + KNOWN_MS }
    } catch (error) {
      // Keep the last answer while the stream has no leader: the message itself waits for one.
      if (!isTroupeError(error, 'NO_QUORUM')) throw error
      return this.#known.get(target.stream) ?? { isLimited: false, until: 0 }
    }
  }

  #warnOfAge({ name, stream }: QueueStream): void {
    if (name.endsWith('.dead') || this.#warned.get(name) === true) return
    this.#warned.set(name, true)
    const message = `the stream ${stream} has a \`max_age\`, so NATS deletes messages of the queue '${name}' that no worker has handled: remove this limit to keep them`
    warn('TROUPE_NATS', message)
  }
}

/** Returns the numbers of messages and of bytes beyond which NATS deletes messages. */
function limitsOf({ config }: StreamInfo): readonly [messages: number, bytes: number] {
  const limit = (value = 0): number => (config.discard === 'old' && value > 0 ? value : Number.POSITIVE_INFINITY)
  const { max_msgs_per_subject: each = 0 } = config
  // The limit of a subject deletes messages even with `discard: new`.
  return [Math.min(limit(config.max_msgs), each > 0 ? each : Number.POSITIVE_INFINITY), limit(config.max_bytes)]
}

/** Messages may fill half of a stream. Each can cause a second entry: its count of returns, or its delayed copy. */
function hasRoom(info: StreamInfo, message: Outgoing): boolean {
  const [messages, bytes] = limitsOf(info)
  const size = sizeOf(message) + message.subject.length + ADDED_BYTES
  return 2 * (info.state.messages + 1) <= messages && 2 * (info.state.bytes + size) <= bytes
}

function full({ name, stream }: QueueStream): TroupeError {
  return new TroupeError(
    'FULL',
    `queue '${name}' may fill half of the limits of its stream ${stream}, at which NATS would delete messages: add workers, or raise the limits`,
  )
}
