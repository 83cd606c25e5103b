/** Translates between Troupe's values and the messages of NATS, which other programs read and write too. */

import type { Msg, MsgHdrs } from '@nats-io/transport-node'
import { type Mark, MarkedValues } from '../shared/value/marked-values.ts'
import { ID } from './headers.ts'
import { MESSAGE_ID } from './publisher.ts'

/** The header that says how to read a message. */
const MARK = 'Troupe-Value'
/** Matches the ids that version 0.2.0 gives to messages and to dead letters. */
const OWN_ID = /^([\w-]{16}|dead-\d+)$/

export class Payloads {
  readonly #values: MarkedValues

  /** @param codec `'json'`: other programs can read the values */
  constructor(codec: 'troupe' | 'json') {
    this.#values = new MarkedValues(codec)
  }

  /** Returns the content of a message for a value, and may mark the message in its headers. */
  write(payload: Uint8Array, headers: MsgHdrs): Uint8Array {
    const { value, mark } = this.#values.write(payload)
    if (mark !== '') headers.set(MARK, mark)
    return value
  }

  /** Returns the content for a copy of a received message, with the same bytes, and marks the copy as the original. */
  copy(message: Msg, into: MsgHdrs): Uint8Array {
    const mark = this.#markOf(message)
    if (mark !== '') into.set(MARK, mark)
    return message.data
  }

  read(message: Msg): Uint8Array {
    return this.#values.read(message.data, this.#markOf(message))
  }

  #markOf({ data, headers }: Msg): Mark {
    const isOwn = headers !== undefined && (OWN_ID.test(headers.get(MESSAGE_ID)) || headers.has(ID))
    return this.#values.markOf(data, headers?.get(MARK), !isOwn)
  }
}
