/** Writes the stream of a run as server-sent events, whose ids are the offsets. */

import type { RunHandle, RunStreamEntry } from '../../../api/workflow/definition/handle.ts'
import { badArgument } from '../../../base/argument.ts'
import { PlacedEvent } from '../http/stream.ts'
import type { RunStreamItem } from '../schema/answer/workflows.ts'
import { valueOrReason } from '../schema/json-value.ts'

/** Returns the offset after a client's last event; undefined if the client has had none. */
export function offsetAfter(lastId = ''): number | undefined {
  if (lastId === '') return undefined
  if (/^\d{1,15}$/.test(lastId)) return Number(lastId) + 1
  throw badArgument('the header Last-Event-ID', 'the id of an event of this stream', lastId)
}

/** Reads no faster than its caller. */
export async function* streamEvents(
  run: RunHandle,
  entries: AsyncIterable<RunStreamEntry>,
  signal: AbortSignal,
): AsyncGenerator<PlacedEvent> {
  for await (const entry of entries) yield new PlacedEvent(itemOf(entry), `${entry.offset}`)
  yield new PlacedEvent({ state: (await run.status({ signal }))?.state }, undefined, 'end')
}

function itemOf({ value, ...entry }: RunStreamEntry): RunStreamItem {
  return value === undefined ? entry : { ...entry, ...valueOrReason(value) }
}
