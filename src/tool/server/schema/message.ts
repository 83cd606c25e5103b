/** Writes stored messages as JSON. */

import type { FailureRecord } from '../../../api/message/failure-record.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined, LATEST_MS } from '../../../base/argument.ts'
import { CHILD_HEADER, FLOW_HEADER, LARGE_HEADER, PARENT_HEADER } from '../../../base/binary/headers.ts'
import type { MessageHolder } from '../../../contract/contract.ts'
import { type Field, optionalInteger } from '../../operation/field.ts'
import type { JsonValue } from './answer/basic.ts'
import type { HolderItem, MessageAnswer, MessageItem } from './answer/queues.ts'
import { optionalJson, toJson } from './json-value.ts'
import { cutValue } from './run.ts'

const REFUSED_PORT = /\bconnect E[A-Z]+ \S{1,256}:(\d{1,5})\b/

export const VALUE_LIMIT: Field<number | undefined> = optionalInteger(
  'A value whose JSON has more characters is cut. Default: none is cut.',
  0,
)

export function messageItem(message: InspectedQueueMessage, payloads: boolean, valueLimit?: number): MessageItem {
  const { id, key, state, attempts, sentAt, dueAt, priority, death, diedAt, lastError, holder, headers } = message
  // A flow that waits for its children is due at a later time than any call accepts.
  const isFlow = FLOW_HEADER in headers || dueAt > LATEST_MS
  return {
    id,
    key,
    state,
    attempts,
    sentAt,
    dueAt,
    priority,
    ...defined({ death, diedAt, holder: holder && holderItem(holder) }),
    ...(isFlow ? { flowRole: 'flow' } : (PARENT_HEADER in headers || CHILD_HEADER in headers) && { flowRole: 'child' }),
    ...(payloads && payloadOf(message, valueLimit)),
    ...errorItem(lastError, payloads),
  }
}

export function messageAnswer(message: InspectedQueueMessage, payloads: boolean): MessageAnswer {
  const { firstError, progress, result } = message
  return {
    ...messageItem(message, payloads),
    ...(payloads &&
      defined({
        firstError: optionalJson(firstError),
        progress: optionalJson(progress),
        result: optionalJson(result),
      })),
  }
}

export function errorItem(
  error: FailureRecord | undefined,
  payloads: boolean,
): Pick<MessageItem, 'errorKind' | 'error'> {
  if (error === undefined) return {}
  return { errorKind: kindOf(error), ...(payloads && { error: error as unknown as JsonValue }) }
}

/** The class, the codes and the status of an error, and the port to which it could not connect. */
export function kindOf({ name, message, code, causeCode, status, causes = [], errors = [] }: FailureRecord): string {
  const port = REFUSED_PORT.exec([message, causes, errors].flat().join('\n'))?.[1]
  const parts = [name, code, causeCode, status, port && `port ${port}`].filter((part) => part !== undefined)
  return [...new Set(parts.map(String))].join(' ')
}

export function valueItem(value: unknown, limit: number | undefined): ReturnType<typeof cutValue> {
  return limit === undefined ? { value: toJson(value) } : cutValue(value, limit)
}

function payloadOf({ value, headers }: InspectedQueueMessage, limit: number | undefined): Partial<MessageItem> {
  const { [LARGE_HEADER]: large, ...own } = headers
  if (large === undefined) return { ...valueItem(value, limit), headers }
  return { valueBytes: Number.parseInt(large, 10), headers: own }
}

function holderItem({ consumer, attempt, startedAt }: MessageHolder): HolderItem {
  return { consumer, attempt, ...defined({ startedAt }) }
}
