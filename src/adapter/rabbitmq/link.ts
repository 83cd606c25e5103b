/** Keeps a connection to RabbitMQ, which is opened when it is first needed, and again whenever it breaks. */

import { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { setImmediate as turn } from 'node:timers/promises'
import type { Channel, Connection } from 'rabbitmq-client'
import type { Pauses } from '../../base/backoff.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { onAbort } from '../../call/aborts.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted, pauseUnlessAborted } from '../../call/pause.ts'
import { retry } from '../../call/retry.ts'
import { missingClient } from '../../contract/errors.ts'
import type { Calls } from '../shared/calls.ts'
import { beginningAt, firstThatAnswers } from '../shared/dial.ts'
import { FreezeWatch, THAW_MS } from '../shared/freeze-watch.ts'
import { missedSecret, secretOf } from '../shared/secret.ts'
import { REAL_TIME } from '../shared/time.ts'
import { connectionOptions, type RabbitmqLogin, shownAddress } from './address.ts'
import { keepBytes } from './body.ts'
import { dialError, textOf } from './refusal.ts'

/** The pauses before a further attempt to connect or to consume. */
export const PAUSES: Pauses = { firstMs: 50, longestMs: 2000 }
/** How long `close` waits for the orderly end of a connection. */
const CLOSE_MS: Millis = 1000

/** From this size on, gathered messages leave at once, so that RabbitMQ works while the application sends more. */
const GATHERED_BYTES = 16 * 1024

/** One connection, from its opening to its end. */
export class RabbitmqSession {
  /** Resolves when the connection has ended, whatever the reason. */
  readonly ended: Promise<void>
  /** The reason that RabbitMQ gives for accepting no messages from this connection; undefined if it accepts them. */
  blocked: string | undefined
  /** When RabbitMQ last confirmed a message on this connection. */
  confirmedAt: Millis = Number.NEGATIVE_INFINITY
  readonly #connection: Connection
  readonly #end: AbortController
  readonly #channels = new Set<Channel>()
  #gathered: Promise<void> | undefined
  readonly #freezes: FreezeWatch
  #isInDoubt = false

  constructor(connection: Connection, end: AbortController) {
    this.#connection = connection
    this.#end = end
    this.#freezes = new FreezeWatch(end.signal)
    // Each channel that publishes listens to the connection, so Node must not warn of many listeners.
    connection.setMaxListeners(0)
    this.ended = new Promise((resolve) => end.signal.addEventListener('abort', () => resolve(), { once: true }))
    connection.on('connection.blocked', (reason) => {
      this.blocked = reason
    })
    connection.on('connection.unblocked', () => {
      this.blocked = undefined
    })
  }

  get isOpen(): boolean {
    return !this.#end.signal.aborted
  }

  /** Whether messages must wait until `onUnblocked` calls. After a freeze, RabbitMQ must first answer a request. */
  mustWait(): boolean {
    if (this.#freezes.hasThawed()) void this.#check()
    return this.#isInDoubt || this.blocked !== undefined
  }

  async #check(): Promise<void> {
    // RabbitMQ reads nothing from a blocked connection.
    if (this.blocked !== undefined) return
    this.#isInDoubt = true
    const timer = atDeadline(REAL_TIME, performance.now() + THAW_MS, () => this.#end.abort())
    try {
      await this.ping()
      this.#isInDoubt = false
      if (this.blocked === undefined) this.#connection.emit('connection.unblocked')
    } catch {
      this.#end.abort()
    }
    timer.cancel()
  }

  /**
   * Opens a channel. An error of a channel only ends that channel. Its owner learns of it from the calls that the
   * channel rejects.
   */
  async channel(): Promise<Channel> {
    this.mustWait()
    const channel = await this.#connection.acquire({ emitErrorsFromChannel: true })
    keepBytes(channel)
    this.#channels.add(channel)
    channel.on('close', () => this.#channels.delete(channel))
    channel.on('error', () => undefined)
    return channel
  }

  /**
   * Sends what is written in this turn of the event loop with one system call. The client would make one for each
   * message. It does not document its socket; without one, messages leave one by one. Resolves when
   * they have left.
   */
  gather(): Promise<void> | undefined {
    const { _socket: socket } = this.#connection as { readonly _socket?: unknown }
    if (!(socket instanceof Socket)) return undefined
    if (this.#gathered === undefined) {
      socket.cork()
      this.#gathered = turn().then(() => {
        this.#gathered = undefined
        socket.uncork()
      })
    } else if (socket.writableLength >= GATHERED_BYTES) {
      socket.uncork()
      socket.cork()
    }
    return this.#gathered
  }

  /** Rejects unless RabbitMQ answers, and accepts messages from this connection. */
  async ping(): Promise<void> {
    if (this.blocked !== undefined) {
      throw new TroupeError('OVERLOADED', `RabbitMQ accepts no messages (${this.blocked}): free its memory or disk`)
    }
    const channel = await this.channel().catch((cause: unknown) => {
      throw new TroupeError('UNREACHABLE', `RabbitMQ does not answer (${textOf(cause)}): check that it runs`, { cause })
    })
    void channel.close()
  }

  /** Calls `unblocked` when RabbitMQ accepts messages again, until the channel closes. */
  onUnblocked(channel: Channel, unblocked: () => void): void {
    this.#connection.on('connection.unblocked', unblocked)
    channel.on('close', () => this.#connection.off('connection.unblocked', unblocked))
  }

  async close(): Promise<void> {
    const late = new AbortController()
    for (const channel of this.#channels) void channel.close()
    await Promise.race([this.#connection.close(), pauseUnlessAborted(REAL_TIME, CLOSE_MS, late.signal)])
    late.abort()
    this.#end.abort()
  }
}

export class RabbitmqLink {
  readonly #addresses: readonly URL[]
  readonly #login: RabbitmqLogin
  readonly #calls: Calls
  #session: Promise<RabbitmqSession> | undefined
  /**
   * The position of the address to try first: the one after the last that was tried, so that connections spread over
   * the cluster.
   */
  #next: number

  constructor(addresses: readonly URL[], login: RabbitmqLogin, calls: Calls) {
    this.#addresses = addresses
    this.#login = login
    this.#calls = calls
    this.#next = Math.floor(REAL_TIME.random.next() * addresses.length)
  }

  /** Aborts when the driver closes. */
  get closing(): AbortSignal {
    return this.#calls.closing
  }

  /** Opens the connection unless it is open. Rejects if no address accepts it. */
  async session(): Promise<RabbitmqSession> {
    this.#calls.throwIfClosed()
    this.#session ??= this.#open()
    return this.#session
  }

  /** Opens the connection like `session`, but tries until that succeeds or the signal aborts. */
  async lasting(signal: AbortSignal): Promise<RabbitmqSession> {
    try {
      return await retry(REAL_TIME, { ...PAUSES, isTransient: () => true }, signal, () =>
        orAborted(this.session(), signal),
      )
    } catch {
      throw signal.reason
    }
  }

  /** Closes the connection. The calls of the driver must be closed already. */
  async close(): Promise<void> {
    const session = await this.#session?.catch(() => undefined)
    await session?.close()
  }

  async #open(): Promise<RabbitmqSession> {
    try {
      const session = await this.#dialAny()
      void session.ended.then(() => {
        this.#session = undefined
      })
      return session
    } catch (error) {
      this.#session = undefined
      throw error
    }
  }

  #dialAny(): Promise<RabbitmqSession> {
    return firstThatAnswers(beginningAt(this.#addresses, this.#next), (url) => {
      this.#next++
      this.#calls.throwIfClosed()
      return this.#dial(url)
    })
  }

  /**
   * Opens a new `Connection` of the client. Each serves only once, because the client renews a broken connection with
   * the old password.
   */
  async #dial(url: URL): Promise<RabbitmqSession> {
    const { Connection } = await import('rabbitmq-client').catch((cause: unknown) => {
      throw missingClient('RabbitMQ', 'rabbitmq-client@5', cause)
    })
    const { password, ...login } = this.#login
    const secret = password === undefined ? undefined : await secretOf(password, this.#calls).catch(missedSecret)
    const end = new AbortController()
    const options = connectionOptions(url, { ...login, password: secret }, end.signal)
    const connection = new Connection(options)
    const session = new RabbitmqSession(connection, end)
    const abort = (): void => end.abort()
    this.closing.addEventListener('abort', abort)
    try {
      await new Promise<void>((resolve, reject) => {
        connection.on('connection', resolve)
        connection.on('error', (error) => {
          reject(dialError(error, shownAddress(url)))
          end.abort()
          void connection.close()
        })
      })
    } finally {
      this.closing.removeEventListener('abort', abort)
    }
    return session
  }
}

/**
 * How long a consumer waits for a message until it asks anew, at the latest after twice this time. RabbitMQ does not tell
 * its consumers of every change, such as of a queue that is deleted and created again within some milliseconds.
 */
const IDLE_MS: Millis = 5000

/**
 * Resolves when the signal aborts, RabbitMQ ends the consumer of a channel, or the consumer is idle.
 *
 * @param progress returns the number of received messages, and whether the consumer could begin anew now
 */
export function consumerEnd(
  channel: Channel,
  signal: AbortSignal,
  progress: () => readonly [received: number, canRestart: boolean],
): Promise<'ended' | 'idle'> {
  return new Promise((resolve) => {
    let [before] = progress()
    const watch = setInterval(() => {
      const [received, canRestart] = progress()
      if (canRestart && received === before) end('idle')
      before = received
    }, IDLE_MS).unref()
    const end = (how: 'ended' | 'idle'): void => {
      clearInterval(watch)
      leave()
      resolve(how)
    }
    const ended = (): void => end('ended')
    const leave = onAbort(signal, ended)
    if (signal.aborted) ended()
    channel.on('close', ended)
    channel.on('basic.cancel', ended)
  })
}
