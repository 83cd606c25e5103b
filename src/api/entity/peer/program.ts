/** Another program that runs or calls entities, as long as it is there. The signals of a turn leave in one message. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Peer } from '../../../contract/contract.ts'
import { PeerLink, WAITING_BYTES } from '../../link/link.ts'
import type { Abortable } from '../run/request.ts'
import { type CallOrigin, NO_ORIGIN } from './signal.ts'

/** The size from which on a message is sent before the turn of the event loop ends. */
const MESSAGE_BYTES = 64 * 1024

export interface Offer {
  readonly name: string
  readonly version: number
  /** The names of the handlers and queries. */
  readonly handlers: readonly string[]
  /** The names of the queries alone. */
  readonly queries: readonly string[]
  /** The map of the entities, which decides their shards. */
  readonly map: string
  /** Programs of version 0.5.0 ask for this before they leave stragglers in a shard that they hand over. */
  readonly awaitsStragglers: true
  /** Programs of version 0.5.0 do not know the order `load`. */
  readonly takesLoads?: true
}

/** The bytes with which a program joins the others, decoded. */
export interface JoinInfo {
  /** The id of the program. It stays the same when the program loses its connection and joins again. */
  readonly id: string
  readonly offers: readonly Offer[]
  /** Programs of version 0.5.0 do not know the parts of shards. */
  readonly knowsParts?: true
}

/** A call that was sent to another program. */
export interface Sent {
  /** The program that has the call; undefined once that program has answered. */
  sentTo: OtherProgram | undefined
  /** Whether that program has said that the handler begins alone. */
  isAlone: boolean
  /** Called when the program has carried out the call. */
  answer(encoded: Uint8Array): void
  reject(error: unknown): void
  /** Called when the program has not executed the call. */
  moved(): void
  /** Called when the program is lost, and may have carried out the call. */
  lost(program: OtherProgram): void
}

export class OtherProgram extends PeerLink<Sent, Abortable & { readonly noted?: (() => void) | undefined }> {
  readonly id: string
  readonly offers: ReadonlyMap<string, Offer>
  readonly knowsParts: boolean
  /** The shards that are near the other program, by definition; see `Shards.isNear`. */
  readonly near: Map<string, ReadonlySet<number>> = new Map()
  /** The origin of the next call of the other program. */
  origin: CallOrigin = NO_ORIGIN
  /** How many messages the other program has sent. */
  messages = 0
  readonly #writer = new ByteWriter(1024)
  /** Where the present signal (a message to the other program) begins in the buffer. */
  #start = 0

  constructor(peer: Peer, { id, offers, knowsParts }: JoinInfo) {
    super()
    this.open(peer)
    this.id = id
    this.knowsParts = knowsParts === true
    this.offers = new Map(offers.map((offer) => [offer.name, offer]))
  }

  /** Throws `OVERLOADED` if too many calls wait for the program. */
  checkRoom(): void {
    if (this.hasRoom) return
    throw new TroupeError(
      'OVERLOADED',
      `more than ${WAITING_BYTES} bytes wait to be sent to another program: wait until some calls have finished`,
    )
  }

  /** Begins a signal (a message to the other program). Write its content, then call `end`. */
  begin(signal: number): ByteWriter {
    // Signals that the program sends one after the other, without waiting in between, leave in one message.
    if (this.#writer.length === 0) void Promise.resolve().then(() => this.#flush())
    this.#start = this.#writer.length
    this.#writer.u32(0)
    this.#writer.u8(signal)
    return this.#writer
  }

  end(): void {
    this.#writer.patchU32(this.#start, this.#writer.length - this.#start - 4)
    if (this.#writer.length > MESSAGE_BYTES) this.#flush()
  }

  #flush(): void {
    if (this.#writer.length === 0) return
    this.post(this.#writer.bytes.subarray(0, this.#writer.length))
    this.#writer.length = 0
  }
}
