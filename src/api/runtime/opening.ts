/** Holds back the calls of a Troupe that is still opening. They reach the driver in their order, within their timeouts. */

import { messageOf, TroupeError } from '../../base/error.ts'
import type { TimePorts } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import type { CallOptions, Membership } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import type { PolledIterator } from '../../contract/facet/call.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { type Facet, type Method, methodOf, wrapDriver } from '../../contract/middleware/wrap.ts'
import type { Operation } from '../../contract/operations.ts'
import { type CallEnd, endOfCall, within } from '../data/waiting.ts'

const MOST_WAITING = 100_000
const DONE = { done: true, value: undefined } as const

/** The stages of an opening. Both reject if it fails, or if the Troupe closes before. */
export interface Opening {
  /** Resolves when the driver can tell its status. */
  readonly connected: Promise<void>
  /** Resolves when the driver may get all calls. */
  readonly ready: Promise<void>
  /** Gives up the opening, unless it has ended. */
  cancel(reason: unknown): void
}

export function openingDriver(driver: CompleteDriver, opening: Opening, ports: TimePorts): CompleteDriver {
  const [statuses, calls] = [new Line(opening.connected, ports), new Line(opening.ready, ports)]
  const replace = (operation: Operation, facet: Facet): Method => {
    const method = methodOf(operation, facet)
    const late = lateMethod(calls, operation, method)
    return (...args) => (calls.isFree ? method : late)(...args)
  }
  const connection: Partial<CompleteDriver> = {
    status: (options) => statuses.call(options, driver.status),
    ping: (options) => calls.call(options, async (left) => driver.ping?.(left)),
    outcome: (id, options) => calls.call(options, (left) => driver.outcome(id, left)),
    settled: () => (calls.isEmpty ? driver.settled() : calls.enter({}, driver.settled)),
    close: () => {
      opening.cancel(closed())
      return driver.close()
    },
  }
  return Object.assign(
    wrapDriver(driver, () => true, replace),
    connection,
  )
}

function lateMethod(line: Line, { facet, args: roles, isSync }: Operation, method: Method): Method {
  const at = roles.length - (roles.at(-1) === 'convert' ? 2 : 1)
  return (...args) => {
    if (facet === 'peers') return lateMembership(line, () => method(...args) as Membership)
    const options = args[at] as CallOptions
    if (isSync !== true) return line.call(options, (left) => method(...args.with(at, left)) as Promise<unknown>)
    // Only the streams that end by themselves have a timeout.
    const limit = roles[at] === 'options' ? options : { ...options, timeout: Number.POSITIVE_INFINITY }
    return { [Symbol.asyncIterator]: () => lateIterator(line, limit, () => method(...args) as AsyncIterable<unknown>) }
  }
}

/** Unlike `lateStream`, this begins in its place among the calls, and keeps `poll`, which makes workers faster. */
function lateIterator<Item>(
  line: Line,
  options: CallOptions & { readonly draining?: AbortSignal },
  start: () => AsyncIterable<Item>,
): PolledIterator<Item> {
  let source: PolledIterator<Item> | undefined
  let first: Promise<IteratorResult<Item>> | undefined
  const ending = new AbortController()
  const begin = async (): Promise<IteratorResult<Item>> => {
    const left = new JoinedSignal([options.signal, options.draining, ending.signal])
    try {
      return await line.call({ ...options, signal: left.signal }, () => {
        source = start()[Symbol.asyncIterator]()
        return source.next()
      })
    } catch (error) {
      if (error !== left.signal.reason || options.signal?.aborted === true) throw error
      return DONE
    } finally {
      left.release()
    }
  }
  return {
    poll: () => source?.poll?.(),
    next: () => {
      if (first !== undefined) return source?.next() ?? first.then(() => source?.next() ?? DONE)
      first = begin()
      return first
    },
    return: async () => {
      first ??= Promise.resolve(DONE)
      ending.abort()
      return source?.return?.() ?? DONE
    },
  }
}

function lateMembership(line: Line, join: () => Membership): Membership {
  let joined: Membership | undefined
  let hasLeft = false
  const ready = line.enter({}, async () => {
    if (!hasLeft) joined = join()
    await joined?.ready
  })
  return {
    get id() {
      return joined?.id ?? ''
    },
    ready,
    leave: () => {
      hasLeft = true
      joined?.leave()
    },
  }
}

/** The calls that wait for one stage of the opening. */
class Line {
  readonly #ports: TimePorts
  readonly #waiting = new Set<() => void>()
  #isOpen = false
  #failure: unknown

  constructor(stage: Promise<void>, ports: TimePorts) {
    this.#ports = ports
    const end = (failure?: unknown): void => {
      this.#isOpen = failure === undefined
      this.#failure = failure
      for (const wake of this.#waiting) wake()
    }
    stage.then(() => end(), end)
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** Whether a new call would overtake no other. */
  get isFree(): boolean {
    return this.#isOpen && this.isEmpty
  }

  /** Calls `send` in its turn, with the rest of the `timeout`. */
  call<Result>(options: CallOptions, send: (left: CallOptions) => Promise<Result>): Promise<Result> {
    if (this.isFree) return send(options)
    const end = endOfCall(this.#ports, options)
    const { clock } = this.#ports
    return this.enter(end, () => send({ ...options, timeout: Math.max(1, Math.ceil(end.deadline - clock.now())) }))
  }

  async enter<Result>(end: CallEnd, send: () => Promise<Result>): Promise<Result> {
    // The first error may be retryable, but no later call can succeed.
    if (this.#failure !== undefined) throw neverOpened(this.#failure)
    if (this.#waiting.size >= MOST_WAITING)
      throw new TroupeError('OVERLOADED', `${MOST_WAITING} calls wait for this Troupe to open: await \`troupe.opened\``)
    let wake = (): void => {}
    const woken = new Promise<void>((resolve) => (wake = resolve))
    this.#waiting.add(wake)
    if (this.#isOpen) wake()
    try {
      await within(woken, 'the opening of this Troupe', end, this.#ports)
    } finally {
      this.#waiting.delete(wake)
    }
    end.signal?.throwIfAborted()
    if (this.#failure !== undefined) throw this.#failure
    return send()
  }
}

function neverOpened(cause: unknown): TroupeError {
  return new TroupeError('CLOSED', `this Troupe has never opened: ${messageOf(cause)}`, { cause })
}
