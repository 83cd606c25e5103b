/** Sends the `set`s or the messages with keys that one turn has for a shard as one `bundle` command. Each keeps its own result. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type { TracedOptions } from '../../../contract/facet/call.ts'
import {
  ANSWER_HEAD_BYTES,
  COMMAND,
  decodeCommandReply,
  decodePartReplies,
  encodeHead,
  isCommitted,
  STATUS,
} from '../../format/command/command.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { BUNDLED_BYTES } from './bundle.ts'
import { BUNDLED_CALLS, Operation, type Verb } from './operation.ts'
import type { OperationMeters } from './operation-meters.ts'
import type { ShardRoute } from './shard-route.ts'

export interface ShardBundlePorts {
  readonly meters: OperationMeters | undefined
  admit(operation: Operation<unknown>, options: TracedOptions): void
  /** Lets a part go on as an operation of its own: handles its reply, or sends it again if it has none. */
  release(part: Operation<unknown>, reply: Uint8Array | undefined): void
}

/** With so many calls in open bundles, all of them leave. The nodes then work while the application makes more calls. */
const OPEN_CALLS = 256

/** The reply that all parts share, with the number of the last one; or the reply to each; or none. */
type Replies = Uint8Array | readonly Uint8Array[]

export type BundleVerb = Verb<Replies>

interface OpenBundle {
  readonly shard: number
  readonly verb: BundleVerb
  readonly map: string
  readonly timeout: Millis
  readonly parts: Operation<unknown>[]
}

/**
 * Makes the verb for bundles of commands of this kind.
 *
 * @param encodePart writes the whole body of the first part, or the key and the value of a further one
 */
export function shardBundleVerb(
  kind: number,
  encodePart: (writer: ByteWriter, part: Operation<unknown>, isFirst: boolean) => void,
): BundleVerb {
  return {
    operation: OPERATION.command,
    isWrite: true,
    isOrdered: true,
    encode(writer: ByteWriter, bundle: Operation<Replies>): void {
      const { parts = [] } = bundle
      encodeHead(writer, COMMAND.bundle, bundle)
      writer.u8(kind)
      writer.u8(parts.length)
      for (const part of parts) encodePart(writer, part, part === parts[0])
    },
    decode(bytes: Uint8Array, { calls }: Operation<Replies>): Replies {
      if (decodeCommandReply(bytes).status === 'conflict') return decodePartReplies(bytes, calls)
      return isCommitted(bytes[0] ?? 0) ? bytes : []
    },
  }
}

/**
 * Each shard has at most one open bundle, and the router sends all of them before any other operation. So no call
 * overtakes an earlier one. The router admits, sends and repeats only the bundle. A part becomes an operation of its own
 * unless all parts have succeeded together.
 */
export class ShardBundles {
  readonly #ports: ShardBundlePorts
  readonly #ofShard: (OpenBundle | undefined)[] = []
  /** The open bundles in the order of their first calls, and those that have left early. */
  readonly #begun: OpenBundle[] = []
  #calls = 0
  /** The reply that the present part would have got alone. */
  readonly #reply = new ByteWriter(ANSWER_HEAD_BYTES)

  constructor(ports: ShardBundlePorts) {
    this.#ports = ports
  }

  /** Adds a new operation to the bundle of its shard. Returns false if it must be sent alone. */
  add(
    verb: BundleVerb,
    part: Operation<unknown>,
    route: ShardRoute,
    { signal, trace, timeout = DEFAULT_TIMEOUT_MS }: TracedOptions,
  ): boolean {
    const { shard, openLink } = route
    if (signal !== undefined || trace !== undefined || part.value.length > BUNDLED_BYTES) return false
    // An engine in this process gets its requests before the turn ends, and works on them beside the application.
    if (openLink === undefined || openLink.isInProcess) return false
    let open = this.#ofShard[shard]
    if (open === undefined || open.verb !== verb || open.map !== part.map || open.timeout !== timeout) {
      if (open !== undefined) this.#send(open)
      open = { shard, verb, map: part.map, timeout, parts: [] }
      this.#ofShard[shard] = open
      this.#begun.push(open)
      openLink.flushSoon()
    }
    if (open.parts.push(part) === BUNDLED_CALLS) this.#send(open)
    if (++this.#calls === OPEN_CALLS) this.send()
    return true
  }

  /** Sends all open bundles. */
  send(): void {
    if (this.#calls === 0) return
    this.#calls = 0
    for (const open of this.#begun.splice(0)) if (this.#ofShard[open.shard] === open) this.#send(open)
  }

  #send({ shard, verb, map, timeout, parts }: OpenBundle): void {
    this.#ofShard[shard] = undefined
    const options = { timeout }
    if (parts.length > 1) {
      const bundle = new Operation(verb, { map, shard, callers: parts, parts })
      const answered = (replies: Replies): void => this.#answered(bundle, parts, replies)
      const failed = (error: unknown): void => {
        if (bundle.state !== 'new') this.#failed(bundle, parts, error)
      }
      bundle.resolve = answered
      bundle.reject = failed
      this.#ports.admit(bundle, options)
      // The limits of the driver may have room for some calls, although they have none for all.
      if (bundle.state !== 'new') return
    }
    for (const part of parts) this.#ports.admit(part, options)
  }

  #answered(bundle: Operation<unknown>, parts: readonly Operation<unknown>[], replies: Replies): void {
    if (ArrayBuffer.isView(replies)) {
      this.#succeeded(bundle, parts, replies)
      return
    }
    for (const [at, part] of parts.entries()) {
      const reply = replies[at]
      // The shard may have run a part without a reply, and runs a held one later. The leader answers a copy of either.
      const isOpen = reply === undefined || reply[0] === STATUS.held
      part.inherit(bundle, at, isOpen)
      this.#ports.release(part, isOpen ? undefined : reply)
    }
  }

  #succeeded(bundle: Operation<unknown>, parts: readonly Operation<unknown>[], shared: Uint8Array): void {
    const first = decodeCommandReply(shared).revision - parts.length + 1
    const reply = this.#reply
    let at = 0
    for (const part of parts) {
      reply.length = 0
      reply.u8(shared[0] ?? 0)
      reply.u53(first + at)
      part.inherit(bundle, at++)
      let answer: unknown
      try {
        answer = part.verb.decode(reply.bytes, part)
      } catch (error) {
        this.#fail(part, error)
        continue
      }
      part.source?.settle(part.sequence)
      this.#ports.meters?.answered(part, answer)
      part.resolve(answer)
    }
  }

  /** After an unknown outcome, the bundle's own sequence stays open. So the shard keeps the replies to all parts. */
  #failed(bundle: Operation<unknown>, parts: readonly Operation<unknown>[], error: unknown): void {
    for (const [at, part] of parts.entries()) {
      part.inherit(bundle, at)
      this.#fail(part, isTroupeError(error, 'OUTCOME_UNKNOWN') ? withId(error, part.id) : error)
    }
  }

  #fail(part: Operation<unknown>, error: unknown): void {
    part.source?.settle(part.sequence)
    this.#ports.meters?.failed(part, error)
    part.reject(error)
  }
}

function withId({ message, details, cause }: TroupeError, operationId: string): TroupeError {
  return new TroupeError('OUTCOME_UNKNOWN', message, { details: { ...details, operationId }, cause })
}
