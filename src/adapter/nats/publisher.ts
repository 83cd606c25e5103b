/**
 * Stores messages of the application in streams, each once, even if replies are lost or a stream has no leader for a
 * while.
 */

import { randomBytes } from 'node:crypto'
import type { MsgHdrs } from '@nats-io/transport-node'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { JetStream, Stored } from './api.ts'
import type { Deadline } from './client.ts'

/** The header by which a stream recognises a message that comes again. */
export const MESSAGE_ID = 'Nats-Msg-Id'
const PAUSE_MS: Millis = 50

export interface Outgoing {
  readonly subject: string
  readonly payload: Uint8Array
  readonly headers: MsgHdrs
}

/** Returns the bytes of a message with its headers. */
export function sizeOf({ payload, headers }: Omit<Outgoing, 'subject'>): number {
  let bytes = payload.length
  for (const [name, values] of headers) for (const value of values) bytes += name.length + Buffer.byteLength(value) + 4
  return bytes
}

/** Throws if the message is too large for the server. `reserve` is the room for headers that the message gets later. */
export function checkSize(api: JetStream, message: Omit<Outgoing, 'subject'>, reserve = 512): void {
  const most = api.client.mostBytes - reserve
  const bytes = sizeOf(message)
  if (bytes <= most) return
  throw new TroupeError(
    'TOO_LARGE',
    `a message must have at most ${most} bytes with its headers on this NATS server, got ${bytes}: raise \`max_payload\` in its configuration, or send less`,
  )
}

/**
 * Stores a message in its stream.
 *
 * @param again finds the stream of the message again, or creates it
 */
export async function publish(
  api: JetStream,
  message: Outgoing,
  deadline: Deadline,
  again: () => Promise<{ readonly stream: string }>,
): Promise<Stored> {
  if (!message.headers.has(MESSAGE_ID)) message.headers.set(MESSAGE_ID, randomBytes(12).toString('base64url'))
  for (;;) {
    const stored = await api.store({ ...message, effect: 'write-once' }, deadline)
    if (stored !== undefined) return stored
    const { stream } = await again()
    await api.client.until(deadline, (signal) => pauseUnlessAborted(REAL_TIME, PAUSE_MS, signal))
    if (deadline.isOver) {
      throw new TroupeError('NO_QUORUM', `the stream ${stream} of NATS has no leader: check the servers of the cluster`)
    }
  }
}
