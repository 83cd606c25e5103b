/** Encodes what a leader tells the other replicas when it steps down. See decision 100. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { type ConsumeRequest, readConsumeRequest, writeConsumeRequest } from './delivery.ts'

/** `[term u53, count u32, (lease u53) …, (holder blob) …]` */
export interface HandoverNote {
  /** The term in which the sender has led. Only the leader of the next term may rely on the handover note. */
  readonly term: number
  /** The ephemeral leases whose connections have just closed. */
  readonly absent: readonly number[]
  /** The consumers that may still work on messages. Their claims are the messages that they keep if they return late. */
  readonly holders: readonly ConsumeRequest[]
}

export function encodeHandoverNote({ term, absent, holders }: HandoverNote): Uint8Array {
  const [writer, request] = [new ByteWriter(), new ByteWriter()]
  writer.u53(term)
  writer.u32(absent.length)
  for (const lease of absent) writer.u53(lease)
  for (const holder of holders) {
    writeConsumeRequest(request, holder)
    writer.blob(request.lend())
  }
  return writer.take()
}

export function decodeHandoverNote(bytes: Uint8Array): HandoverNote {
  const reader = new ByteReader(bytes)
  const term = reader.u53()
  const absent: number[] = []
  const holders: ConsumeRequest[] = []
  for (let left = reader.u32(); left > 0; left--) absent.push(reader.u53())
  while (reader.remaining > 0) holders.push(readConsumeRequest(new ByteReader(reader.blob())))
  return { term, absent, holders }
}
