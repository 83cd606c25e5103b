/** Reads what the events of a run do not tell: its open calls, and the values that lie outside its history. */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { WorkflowHandle } from '../../../api/workflow/call/handle.ts'
import { readRun } from '../../../api/workflow/call/inspect.ts'
import { callTitle, isOutcome, largeOf, OPEN_CALLS_QUERY, parseCall } from '../../../api/workflow/history/record.ts'
import type { RunStore } from '../../../api/workflow/history/store.ts'
import { LargeValues } from '../../../api/workflow/large/values.ts'
import { defined, LATEST_MS } from '../../../base/argument.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { notFound } from '../../operation/dataset.ts'
import type { OpenCallsAnswer } from '../schema/answer/workflows.ts'

/** How long the program of a run may take to name its steps. */
const ASKING_MS: Millis = 2_000

type Place = { readonly workflow: string; readonly id: string }
type Open = readonly (readonly [key: string, isExecuting: boolean])[]

/** A step stores nothing when it begins, so only its program knows of it. The history has the ends of waits and pauses. */
export async function openCalls(troupe: Troupe, place: Place, options: CallOptions): Promise<OpenCallsAnswer> {
  const { head, records } = await readRun(storeOf(troupe, place), place.id, options)
  const ends = new Map<string, WallMillis>()
  for (const record of [...records, ...head.notes]) {
    if (record.type === 'wait') ends.set(record.call, record.deadline)
    else if (record.type === 'retry') ends.set(record.call, record.nextAt)
    else if (isOutcome(record)) ends.delete(record.call)
  }
  const run = troupe.workflow(place.workflow).run(place.id)
  const open: Open | undefined =
    head.state === 'running'
      ? await run
          .query<undefined, Open>(OPEN_CALLS_QUERY, undefined, { ...options, timeout: ASKING_MS })
          .catch(() => undefined)
      : [...ends.keys()].filter((key) => head.waitsFor.includes(callTitle(key))).map((key) => [key, false])
  if (open === undefined) return { items: [], isUnknown: true }
  const items = open.map(([key, isExecuting]) => {
    const until = ends.get(key) ?? Number.POSITIVE_INFINITY
    return {
      ...parseCall(key),
      isExecuting,
      ...defined({ until: isExecuting || until > LATEST_MS ? undefined : until }),
    }
  })
  return { items }
}

/** @param of the key of a call, or `start` or `end` */
export async function largeValue(
  troupe: Troupe,
  place: Place & { readonly of: string },
  options: CallOptions,
): Promise<unknown> {
  const store = storeOf(troupe, place)
  const { head, records } = await readRun(store, place.id, options)
  const record = records.find((each) => largeOf(each) && ('call' in each ? each.call : each.type) === place.of)
  if (record === undefined || !('value' in record)) throw notFound(`the run has no large value of '${place.of}'`)
  const bytes =
    record.type === 'done' && record.large !== undefined
      ? await new LargeValues(store).get({ run: place.id, nonce: head.nonce }, record.large, options)
      : await LargeValues.resolve(record.value, store.parts, options)
  return store.values.decode(bytes)
}

function storeOf(troupe: Troupe, { workflow }: Place): RunStore {
  return (troupe.workflow(workflow) as WorkflowHandle).commander.store
}
