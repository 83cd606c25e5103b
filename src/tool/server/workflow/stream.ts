/** Writes the stream of a run as server-sent events, whose ids are the offsets. */

import type { RunHandle, RunStreamEntry } from '../../../api/workflow/definition/handle.ts'
import { badArgument } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import { PlacedEvent } from '../http/stream.ts'
import type { RunStreamItem } from '../schema/answer/workflows.ts'
import { toJson } from '../schema/json-value.ts'

/** Returns the offset after a client's last event; undefined if the client has had none. */
export function offsetAfter(lastId = ''): number | undefined {
  if (lastId === '') return undefined
  if (/^\d{1,15}$/.test(lastId)) return Number(lastId) + 1
  throw badArgument('the header Last-Event-ID', 'the id of an event of this stream', lastId)
}

/** Reads no faster than its caller. */
export async function* streamEvents(run: RunHandle, from: number, signal: AbortSignal): AsyncGenerator<PlacedEvent> {
  for await (const entry of run.stream({ from, signal })) yield new PlacedEvent(itemOf(entry), `${entry.offset}`)
  yield new PlacedEvent({ state: (await run.status({ signal }))?.state }, undefined, 'end')
}

function itemOf({ value, ...entry }: RunStreamEntry): RunStreamItem {
  try {
    return value === undefined ? entry : { ...entry, value: toJson(value) }
  } catch (error) {
    // Ending the stream would bring the client back to the same entry for ever.
    if (isTroupeError(error)) return { ...entry, unreadable: error.message }
    throw error
  }
}
