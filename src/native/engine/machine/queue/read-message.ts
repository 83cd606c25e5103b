/** Reads and checks the fields of a message, for all commands that send messages. */

import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { CHILDREN_LIMIT, KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { WAITING_FOR_CHILDREN } from '../../../../contract/convention/flow.ts'
import { capped, type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import { readBody } from '../../../format/command/moved-message.ts'
import { BOUNDED, DEDUPLICATION_MODES, oneOf, SPREAD, SUCCESSOR } from '../../../format/command/queue.ts'
import { SINCE } from '../former/rules.ts'
import { type CalendarState, timeOf } from '../table/calendar.ts'
import { beginFlow, type Flow } from './flow.ts'
import type { NewMessage } from './messages.ts'
import { readPriority } from './snapshot.ts'

export interface OutgoingMessage extends NewMessage {
  /** A bundle replaces the key and the body for each of its messages. */
  key: string
  body: Uint8Array
  readonly mode: (typeof DEDUPLICATION_MODES)[number]
  /** How long the deduplication id is in use, in microseconds; 0: as long as the message exists. */
  readonly window: number
  /** The longest time for which `debounce` delays the message, in microseconds; Infinity for no limit. */
  readonly maxDelay: number
  /** Whether the sender does not know that all messages of the queue are in one shard. */
  readonly isSpread?: boolean
  readonly isSuccessor?: boolean
}

export function readFlowHead(reader: ByteReader): Flow {
  const name = reader.text(KEY_LIMIT_BYTES)
  const children = reader.u16()
  if (name === '') throw malformed('a flow must have a name')
  if (children === 0 || children > CHILDREN_LIMIT)
    throw malformed(`a flow must have 1 to ${CHILDREN_LIMIT} children, got ${children}`)
  return beginFlow(name, children)
}

export function readMessage(
  reader: ByteReader,
  time: LeaderMicros,
  flow: Flow | undefined,
  { level, calendar }: { readonly level: Level; readonly calendar: CalendarState },
): OutgoingMessage {
  const key = reader.text(KEY_LIMIT_BYTES)
  const flags = reader.u8()
  if (flags > (level >= LEVEL_0_6 ? 31 : level >= SINCE.ownLimits ? 15 : level >= SINCE.extendedQueues ? 7 : 3))
    throw malformed(`a message has flags that this version does not know: ${flags}`)
  const priority = readPriority(reader)
  const due = reader.u53()
  const expires = reader.u53()
  const deduplication = reader.text(KEY_LIMIT_BYTES)
  const mode = oneOf(DEDUPLICATION_MODES, reader.u8())
  const window = reader.u53() * 1000
  const isDated = (flags & 1) === 0
  const dueAt = isDated ? timeOf(due, calendar) : capped(time + due)
  return {
    key,
    priority,
    due: flow === undefined ? Math.max(time, dueAt) : WAITING_FOR_CHILDREN,
    isDated: isDated && flow === undefined,
    expires: expires === 0 ? NEVER : (flags & 2) !== 0 ? capped(time + expires) : timeOf(expires, calendar),
    deduplication,
    mode,
    window,
    maxDelay: (flags & BOUNDED) === 0 ? NEVER : reader.u53() * 1000,
    body: readBody(reader),
    flow,
    isSpread: (flags & SPREAD) !== 0,
    isSuccessor: (flags & SUCCESSOR) !== 0,
  }
}
