/** Holds back calls until a stage has ended. They reach the driver in their order, within their timeouts. */

import { messageOf, TroupeError } from '../../base/error.ts'
import type { TimePorts } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { reasonOf } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { PolledIterator } from '../../contract/facet/call.ts'
import type { Method } from '../../contract/middleware/wrap.ts'
import type { Operation } from '../../contract/operations.ts'
import { type CallEnd, endOfCall, within } from './waiting.ts'

const MOST_WAITING = 100_000
const DONE = { done: true, value: undefined } as const

type Holder = Pick<Line, 'isFree' | 'call'>

export function heldMethod(
  line: Holder,
  { args: roles, isSync }: Operation,
  method: Method,
  call: Line['call'] = (options, send) => line.call(options, send),
): Method {
  const at = roles.length - (roles.at(-1) === 'convert' ? 2 : 1)
  const late: Method = (...args) => {
    const options = args[at] as CallOptions
    if (isSync !== true) return call(options, (left) => method(...args.with(at, left)) as Promise<unknown>)
    // Only the streams that end by themselves have a timeout.
    const limit = roles[at] === 'options' ? options : { ...options, timeout: Number.POSITIVE_INFINITY }
    return { [Symbol.asyncIterator]: () => lateIterator(line, limit, () => method(...args) as AsyncIterable<unknown>) }
  }
  return (...args) => (line.isFree ? method : late)(...args)
}

/** Unlike `lateStream`, this begins in its place among the calls, and keeps `poll`, which makes workers faster. */
function lateIterator<Item>(
  line: Holder,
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

export class Line {
  /** The latest failure of a stage that goes on. It takes the place of a timeout. */
  obstacle: unknown
  readonly #what: string
  readonly #ports: TimePorts
  readonly #waiting = new Set<() => void>()
  #isOpen = false
  #failure: unknown

  /** @param what the stage, for error messages */
  constructor(stage: Promise<void>, what: string, ports: TimePorts) {
    this.#what = what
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
      throw new TroupeError('OVERLOADED', `${MOST_WAITING} calls wait for ${this.#what}: wait until one has finished`)
    const { promise: woken, resolve: wake } = Promise.withResolvers<void>()
    this.#waiting.add(wake)
    if (this.#isOpen) wake()
    try {
      await within(woken, this.#what, end, this.#ports)
    } catch (error) {
      throw reasonOf(error, this.obstacle)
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
