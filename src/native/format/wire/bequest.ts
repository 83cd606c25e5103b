/** Encodes what a leader tells the other replicas when it steps down. See decision 100. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'

/** `[term u53, (consumption u53, queue text) …]` */
export interface Bequest {
  /** The term in which the sender has led. Only the leader of the next term may rely on the bequest. */
  readonly term: number
  /** The queue of each consumption that may still work on messages. */
  readonly holders: Map<number, string>
}

export function encodeBequest({ term, holders }: Bequest): Uint8Array {
  const writer = new ByteWriter()
  writer.u53(term)
  for (const [consumption, queue] of holders) {
    writer.u53(consumption)
    writer.text(queue)
  }
  return writer.take()
}

export function decodeBequest(bytes: Uint8Array): Bequest {
  const reader = new ByteReader(bytes)
  const bequest: Bequest = { term: reader.u53(), holders: new Map() }
  while (reader.remaining > 0) bequest.holders.set(reader.u53(), reader.text())
  return bequest
}
