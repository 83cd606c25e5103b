/**
 * Lets a program start while a broker behind an outbox is away. No call reaches the broker before its driver has
 * connected, because that checks the settings on which the driver's promises depend.
 */

import { isTroupeError, messageOf, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { aborted, JoinedSignal } from '../../call/aborts.ts'
import { lateStream } from '../../call/late-stream.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { isTransient, type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions, ConnectOptions, FacetDriver } from '../../contract/contract.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'
import { closed } from '../../contract/errors.ts'
import { facetsOf } from '../../contract/middleware/complete.ts'
import { type Facet, invoke, type Method } from '../../contract/middleware/wrap.ts'
import { FACET_NAMES, type Operation, operationsOf } from '../../contract/operations.ts'
import type { TroupeParts } from './parts.ts'

/** How long `open` waits for a broker. Fastify gives a plug-in 10 s. */
const CONNECT_MS: Millis = 5000
/** A broker that refuses the program may be repaired, too. */
const RECONNECT: RetryPolicy = { firstMs: 100, longestMs: 2000, isTransient: () => true }
const WARNING_MS: Millis = 60_000

type Ports = Pick<TroupeParts, 'clock' | 'scheduler' | 'random' | 'log'>

/** Wraps a driver whose `connect` then rejects only if the broker refuses it. */
export function mayBeAbsent(driver: FacetDriver, ports: Ports): FacetDriver {
  const contact = new Contact(driver, ports)
  const { name, lacks = [], emulates = [] } = driver
  const [status, queueLengths] = [driver.status?.bind(driver), driver.queueLengths?.bind(driver)]
  const facets = FACET_NAMES.map((each) => {
    const facet = driver[each] as object as Facet | undefined
    const present = operationsOf(each).filter(({ method }) => facet?.[method] !== undefined)
    return [each, facet && Object.fromEntries(present.map((one) => [one.method, contact.methodOf(one, facet)]))]
  })
  return {
    name,
    lacks,
    emulates,
    ...facetsOf(Object.fromEntries(facets)),
    ...(driver.outcome && { outcome: driver.outcome.bind(driver) }),
    ...(driver.checkOutgoing && { checkOutgoing: driver.checkOutgoing.bind(driver) }),
    ...(driver.isWithin && { isWithin: driver.isWithin.bind(driver) }),
    ...(status && { status: (call) => contact.ask(() => status(call)) }),
    ...(queueLengths && { queueLengths: (call) => contact.ask(() => queueLengths(call)) }),
    ...((driver.ping !== undefined || !status) && { ping: (call) => contact.ask(async () => driver.ping?.(call)) }),
    connect: (options) => contact.connect(options),
    settled: async () => driver.settled?.(),
    close: () => contact.close(),
  }
}

function isAbsence(error: unknown): boolean {
  return isTransient(error) && tlsRemedy(messageOf(error)) === undefined
}

class Contact {
  readonly #driver: FacetDriver
  readonly #ports: Ports
  /** Aborts when the driver has connected late, or closes. */
  readonly #over = new AbortController()
  /** The reason why the driver has not connected; undefined if it has. */
  #failure: TroupeError | undefined
  readonly #warnsAt = new Map<string, Millis>()

  constructor(driver: FacetDriver, ports: Ports) {
    this.#driver = driver
    this.#ports = ports
  }

  async connect(options: ConnectOptions): Promise<void> {
    try {
      await this.#driver.connect?.({ timeout: CONNECT_MS, ...options })
    } catch (error) {
      if (!isAbsence(error)) throw error
      this.#note(error)
      // The attempts end only when the driver closes.
      retry(this.#ports, RECONNECT, this.#over.signal, () => this.#again(options)).catch(() => undefined)
    }
  }

  close(): Promise<void> {
    this.#failure &&= closed()
    this.#over.abort()
    return this.#driver.close()
  }

  /** Asks for the state of the broker, and does not wait for a connection. */
  async ask<Answer>(question: () => Promise<Answer>): Promise<Answer> {
    if (this.#failure !== undefined) throw this.#failure
    return question().catch((error: unknown) => {
      throw isTransient(error) ? this.#report(error) : error
    })
  }

  /** The last argument of each operation on queues and topics has its options. */
  methodOf(operation: Operation, facet: Facet): Method {
    return (...args) => {
      if (this.#failure === undefined) return invoke(operation, facet, args)
      const options = args.at(-1) as CallOptions
      const call = (left: CallOptions): unknown => invoke(operation, facet, args.with(-1, left))
      if (operation.isSync !== true) return this.#within(options).then(call)
      const isEndless = operation.result === 'deliveries' || operation.result === 'batches'
      return lateStream(async (left) => {
        await (isEndless ? this.#wait([options.signal, left], aborted) : this.#within(options))
        return call(options) as AsyncIterable<unknown>
      })
    }
  }

  async #again(options: ConnectOptions): Promise<void> {
    const { name } = this.#driver
    await this.#driver.connect?.(options).catch((error: unknown) => {
      this.#note(error)
      throw error
    })
    this.#failure = undefined
    this.#over.abort()
    this.#ports.log?.add({
      level: 'info',
      module: 'outbox',
      code: 'CONNECTED',
      message: `the broker '${name}' answers now`,
    })
  }

  /** Waits for the connection within the time of a call. Resolves with the options for the rest of that time. */
  async #within(options: CallOptions): Promise<CallOptions> {
    const { clock } = this.#ports
    const { signal, timeout = DEFAULT_TIMEOUT_MS } = options
    const end = clock.now() + timeout
    await this.#wait([signal], (over) =>
      Number.isFinite(end) ? pauseUnlessAborted(this.#ports, timeout, over) : aborted(over),
    )
    return { ...options, timeout: Math.max(1, end - clock.now()) }
  }

  async #wait(
    signals: readonly (AbortSignal | undefined)[],
    until: (over: AbortSignal) => Promise<unknown>,
  ): Promise<void> {
    const over = new JoinedSignal([this.#over.signal, ...signals])
    await until(over.signal)
    over.release()
    for (const signal of signals) signal?.throwIfAborted()
    if (this.#failure !== undefined) throw this.#failure
  }

  #note(error: unknown): void {
    if (!this.#over.signal.aborted) this.#failure = this.#report(error)
  }

  /** Logs a failure, and returns it with the name of the broker. */
  #report(cause: unknown): TroupeError {
    const { clock, log } = this.#ports
    const code = isTroupeError(cause) ? cause.code : 'INTERNAL'
    const [level, state] = isAbsence(cause) ? (['warn', 'is away'] as const) : (['error', 'cannot be used'] as const)
    const message = `the broker '${this.#driver.name}' ${state}, and commits keep their messages in the outbox: ${messageOf(cause)}`
    if (clock.now() >= (this.#warnsAt.get(level) ?? Number.NEGATIVE_INFINITY)) {
      this.#warnsAt.set(level, clock.now() + WARNING_MS)
      log?.add({ level, module: 'outbox', code, message })
    }
    return new TroupeError(code, message, { cause })
  }
}
