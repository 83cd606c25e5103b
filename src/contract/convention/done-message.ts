/** Describes a message that is done, of which an engine keeps only the result. */

import type { InspectedMessage } from '../contract.ts'

const NOTHING_KNOWN = {
  key: '',
  payload: new Uint8Array(0),
  headers: {},
  attempts: 0,
  sentAt: 0,
  dueAt: 0,
  priority: 0,
  death: undefined,
  firstError: undefined,
  lastError: undefined,
  progress: undefined,
} as const

export function doneMessage(id: string, result: Uint8Array | undefined): InspectedMessage {
  return { ...NOTHING_KNOWN, id, state: 'done', result }
}
