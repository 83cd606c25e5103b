/** Writes stored messages as JSON. */

import type { FailureRecord } from '../../../api/message/failure-record.ts'
import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined, LATEST_MS } from '../../../base/argument.ts'
import { FLOW_HEADER, LARGE_HEADER, PARENT_HEADER } from '../../../base/binary/headers.ts'
import type { MessageHolder } from '../../../contract/contract.ts'
import { type Field, optionalInteger } from '../../operation/field.ts'
import type { JsonValue } from './answer/basic.ts'
import type { HolderItem, MessageAnswer, MessageItem } from './answer/queues.ts'
import { optionalJson, toJson } from './json-value.ts'
import { cutValue } from './run.ts'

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
    ...(isFlow ? { flowRole: 'flow' } : PARENT_HEADER in headers && { flowRole: 'child' }),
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

/** The class, the code and the status of an error. */
export function kindOf({ name, code, status }: FailureRecord): string {
  return [...new Set([name, code ?? [], status ?? []].flat().map(String))].join(' ')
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
