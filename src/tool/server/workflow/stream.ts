/** Writes the stream of a run as server-sent events, whose ids are the signed offsets. */

import type { RunHandle, RunStreamEntry } from '../../../api/workflow/definition/handle.ts'
import { badArgument } from '../../../base/argument.ts'
import type { StreamIds } from '../../../platform/system/stream-ids.ts'
import { PlacedEvent } from '../http/stream.ts'
import type { RunStreamItem } from '../schema/answer/workflows.ts'
import { valueOrReason } from '../schema/json-value.ts'

/** Returns the offset after a client's last event; undefined if the client has had none. */
export function offsetAfter(ids: StreamIds, lastId = ''): number | undefined {
  if (lastId === '') return undefined
  const position = ids.positionOf(lastId)
  if (position !== undefined) return Number(position) + 1
  throw badArgument('the header Last-Event-ID', 'the id of an event of this stream', lastId, {
    remedy: 'leave it out, and name an offset with `from`',
  })
}

/** Reads no faster than its caller. */
export async function* streamEvents(
  run: RunHandle,
  entries: AsyncIterable<RunStreamEntry>,
  ids: StreamIds,
  signal: AbortSignal,
): AsyncGenerator<PlacedEvent> {
  for await (const entry of entries) yield new PlacedEvent(itemOf(entry), ids.idOf(`${entry.offset}`))
  yield new PlacedEvent({ state: (await run.status({ signal }))?.state }, undefined, 'end')
}

function itemOf({ value, ...entry }: RunStreamEntry): RunStreamItem {
  return value === undefined ? entry : { ...entry, ...valueOrReason(value) }
}
