/** Turns a dead letter into the notice that its listeners get. */

import { ByteReader, ByteWriter, NO_BYTES, unlessMalformed } from '../../../../base/binary/bytes.ts'
import { decodeHeaders, type Headers } from '../../../../base/binary/headers.ts'
import type { DeathReason } from '../../../../contract/contract.ts'
import { type Listener, NOTICE_TTL_MS, noticeHeaders } from '../../../../contract/convention/death-notice.ts'
import { capped, type LeaderMicros } from '../../../format/command/batch.ts'
import { encodeBody } from '../../../format/command/queue.ts'
import { type CalendarState, dateOf } from '../table/calendar.ts'
import type { Messages, NewMessage } from './messages.ts'

/** A message that has just become a dead letter. */
export interface Died {
  readonly messages: Messages
  readonly slot: number
  readonly death: DeathReason
  readonly time: LeaderMicros
}

export function noticeOf(
  { messages, slot, death, time }: Died,
  listener: Listener,
  calendar: CalendarState,
): NewMessage {
  const reader = new ByteReader(messages.body(slot))
  const headers = noticeHeaders({
    number: messages.idOf(slot),
    death,
    attempts: messages.attempts.get(slot),
    sentAt: dateOf(messages.timeOf(slot), calendar) / 1000,
    diedAt: dateOf(time, calendar) / 1000,
    error: messages.details.get(slot)?.lastError ?? NO_BYTES,
    headers: readable(reader.blob()),
  })
  const body = new ByteWriter()
  encodeBody(body, { headers, payload: reader.blob() })
  const expires = capped(time + NOTICE_TTL_MS[listener] * 1000)
  return { key: messages.keyOf(slot), priority: 0, due: time, expires, deduplication: '', body: body.take() }
}

/** A client that does not use this package may send headers in any format. */
function readable(headers: Uint8Array): Headers {
  return unlessMalformed(() => decodeHeaders(headers)) ?? {}
}
