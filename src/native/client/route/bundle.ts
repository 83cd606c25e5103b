/** Sends calls that follow each other, and differ only in their last fields, as one command. */

import { required } from '../../../base/assert.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type TimePorts } from '../../../base/time.ts'
import type { TracedOptions } from '../../../contract/facet/call.ts'
import { isSettled } from '../../format/command/command.ts'
import { Bodies, type Done } from './body.ts'
import type { Link } from './link.ts'
import { afterAll, BUNDLED_CALLS, type Caller, Operation, SendAgain, Unbundled, type Verb } from './operation.ts'

/** A kind of call that can be a part of a bundle, such as the sending of a message. */
export interface Bundling<Answer> {
  /** The command for a single call. Its body is the head, followed by the call's own fields. */
  readonly one: Verb<Answer>
  /** The command for several calls, of which the shard executes all or none; see {@link bundleVerb}. */
  readonly all: Verb<Done>
  /** Writes the fields that all calls for a queue share. */
  encodeHead(writer: ByteWriter, queue: string): void
  /** @param later the number of calls after this one in the bundle */
  answerOf(done: Done, later: number): Answer
}

export interface BundlerPorts extends TimePorts {
  /** Whether the driver is open. */
  isOn(): boolean
  admit(operation: Operation<unknown>, options: TracedOptions): void
  /** Returns the operations that are under way. */
  operations(): readonly Operation<unknown>[]
  /** The link that the next request for this shard will probably use. Each link calls `send` before its turn ends. */
  linkTo(shard: number): Pick<Link, 'flushSoon'> | undefined
}

/** All calls of a bundle have this queue, shard and timeout. */
export interface BundleName {
  readonly queue: string
  readonly shard: number
  readonly timeout: Millis | undefined
}

/** A call with a larger payload is sent alone, because a bundle would save little. */
export const BUNDLED_BYTES = 4096

/** Makes the verb throw `Unbundled` if the shard refuses the bundle. The driver then sends its calls one by one. */
export function bundleVerb(verb: Verb<Done>): Verb<Done> {
  return {
    ...verb,
    decode(bytes, operation) {
      try {
        return verb.decode(bytes, operation)
      } catch (error) {
        if (!isTroupeError(error) || error.code === 'DATA_DAMAGED') throw error
        // An earlier copy may still take effect, unless the session has stored this refusal.
        throw operation.isExposed && !isSettled(bytes[0] ?? 0) ? new SendAgain(false) : new Unbundled()
      }
    },
  }
}

/** Only one bundle is open at a time, and the router sends it before the next operation. So none overtakes it. */
export class Bundler {
  readonly #ports: BundlerPorts
  readonly #bodies = new Bodies()
  #open: Bundle<unknown> | undefined

  constructor(ports: BundlerPorts) {
    this.#ports = ports
  }

  /** Whether a call with these options can be a part of a bundle, which has no signal or trace of its own. */
  takes({ signal, trace }: TracedOptions): boolean {
    return signal === undefined && trace === undefined && this.#ports.isOn()
  }

  /** Begins a call. The caller writes its own fields, of about `bytes`, and then calls `add`. */
  begin<Answer>(bundling: Bundling<Answer>, name: BundleName, bytes: number): ByteWriter {
    const open = this.#open
    if (open?.takes(bundling, name) === true && this.#bodies.hasRoom(bytes)) return open.resume()
    this.send()
    const writer = this.#bodies.begin(bytes)
    this.#open = new Bundle<unknown>(bundling, name, writer)
    const link = this.#ports.linkTo(name.shard)
    if (link === undefined) this.#ports.scheduler.defer(() => this.send())
    else link.flushSoon()
    return writer
  }

  add<Answer>(caller: Caller<Answer>): void {
    if (this.#open?.add(caller) === BUNDLED_CALLS) this.send()
  }

  /** Sends the open bundle, if there is one. */
  send(): void {
    // A caller that is refused at once may begin the next bundle.
    for (let bundle = this.#open; bundle !== undefined; bundle = this.#open) {
      this.#open = undefined
      bundle.resume()
      bundle.send(this.#bodies.end(), this.#ports)
    }
  }

  /**
   * Calls `task` once the present bundles that rely on these leases have ended. The driver has then resent the calls of
   * refused ones.
   */
  afterBundles(shard: number, tokens: ReadonlySet<number>, task: () => void): void {
    this.send()
    const ofShard = this.#ports.operations().filter((other) => other.shard === shard)
    const relying = ofShard.filter(({ callers }) => callers?.some(({ token }) => tokens.has(token)))
    afterAll(relying, task)
  }
}

class Bundle<Answer> {
  readonly #writer: ByteWriter
  readonly #bundling: Bundling<Answer>
  readonly #name: BundleName
  readonly #callers: Caller<Answer>[] = []
  readonly #start: number
  /** Where the fields of each call begin in the body, and where those of the last one end. */
  readonly #bounds: number[]

  constructor(bundling: Bundling<Answer>, name: BundleName, writer: ByteWriter) {
    this.#writer = writer
    this.#bundling = bundling
    this.#name = name
    this.#start = writer.length
    bundling.encodeHead(writer, name.queue)
    this.#bounds = [writer.length - this.#start]
  }

  takes(bundling: Bundling<unknown>, { queue, shard, timeout }: BundleName): boolean {
    const name = this.#name
    return bundling === this.#bundling && shard === name.shard && queue === name.queue && timeout === name.timeout
  }

  /** Returns the writer after the last call. Drops the fields of a call that threw an error while it wrote them. */
  resume(): ByteWriter {
    this.#writer.length = this.#start + required(this.#bounds[this.#callers.length], 'the end of a call')
    return this.#writer
  }

  /** Returns the number of calls. */
  add(caller: Caller<Answer>): number {
    this.#bounds.push(this.#writer.length - this.#start)
    return this.#callers.push(caller)
  }

  send(body: Uint8Array, ports: BundlerPorts): void {
    const { queue, shard, timeout = DEFAULT_TIMEOUT_MS } = this.#name
    const callers = this.#callers
    if (callers.length <= 1) {
      for (const caller of callers) ports.admit(this.#alone(caller, body), { timeout })
      return
    }
    const operation = new Operation(this.#bundling.all, { map: queue, shard, value: body, callers })
    const answered = (done: Done): void => {
      let later = callers.length
      for (const caller of callers) caller.resolve(this.#bundling.answerOf(done, --later))
    }
    const failed = (error: unknown): void => {
      // The limits of the driver may have room for some calls, although they have none for all.
      if (operation.state === 'new') this.#sendEach(body, ports, timeout)
      else if (error instanceof Unbundled)
        this.#sendEach(body, ports, Math.max(0, operation.deadline - ports.clock.now()))
      else for (const caller of callers) caller.reject(error)
    }
    operation.resolve = answered
    operation.reject = failed
    ports.admit(operation, { timeout })
  }

  #sendEach(body: Uint8Array, ports: BundlerPorts, timeout: Millis): void {
    const whole = this.#name.timeout ?? DEFAULT_TIMEOUT_MS
    const head = body.subarray(0, this.#bounds[0])
    for (const [at, caller] of this.#callers.entries()) {
      const own = body.subarray(this.#bounds[at], this.#bounds[at + 1])
      const value = new Uint8Array(head.length + own.length)
      value.set(head)
      value.set(own, head.length)
      const operation = this.#alone(caller, value)
      if (timeout < whole) operation.spent = Math.ceil(whole) - Math.ceil(timeout)
      ports.admit(operation, { timeout })
    }
  }

  #alone({ token, resolve, reject }: Caller<Answer>, value: Uint8Array): Operation<Answer> {
    const operation = new Operation(this.#bundling.one, {
      map: this.#name.queue,
      shard: this.#name.shard,
      value,
      token,
    })
    operation.resolve = resolve
    operation.reject = reject
    return operation
  }
}
