/** A flow is a message that waits for the results of its children, which are messages of any queues. */

import { type ByteReader, type ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { CHILDREN_LIMIT } from '../../../../base/limit.ts'
import { NO_RESULT } from '../../../../contract/convention/flow.ts'
import type { StoredLoss } from '../../../format/command/child-loss.ts'
import { readOptional, writeOptional } from '../../../format/command/queue.ts'

/** The state of a flow. A change replaces the whole object. */
export interface Flow {
  /**
   * The name by which the flow's children refer to it: its name in the queue, usually followed by a number; see {@link
   * flowNameOf}.
   */
  readonly name: string
  /** The results of the children, by their numbers; undefined for a child that is not done. */
  readonly results: readonly (Uint8Array | undefined)[]
  readonly missing: number
  /** The children that have ended without being done, by their numbers. Their result is {@link NO_RESULT}. */
  readonly losses: ReadonlyMap<number, StoredLoss>
}

/** The flow's name in its queue, where it is unique. */
export function flowNameOf({ name }: Pick<Flow, 'name'>): string {
  const end = name.lastIndexOf('\0')
  return end > 0 ? name.slice(0, end) : name
}

export function beginFlow(name: string, children: number): Flow {
  return { name, results: Array.from<undefined>({ length: children }), missing: children, losses: new Map() }
}

/**
 * Adds a child's result. Returns the same object if the child has already arrived, or does not belong to the flow. The
 * result of a child that became a dead letter, and was then redriven, is added as long as the flow waits for other
 * children.
 */
export function arrived(flow: Flow, child: number, result: Uint8Array): Flow {
  const isRedriven = flow.missing > 0 && flow.losses.has(child)
  if (child >= flow.results.length || (flow.results[child] !== undefined && !isRedriven)) return flow
  const results = flow.results.with(child, result)
  if (!isRedriven) return { ...flow, results, missing: flow.missing - 1 }
  const losses = new Map(flow.losses)
  losses.delete(child)
  return { ...flow, results, losses }
}

/** Notes that a child of a flow has ended without being done. Returns the same object if that changes nothing. */
export function lost(flow: Flow, child: number, loss: StoredLoss): Flow {
  // A child that was redriven and has died again has a newer error. Deleting its dead letter changes nothing.
  if (flow.losses.has(child)) return flow.missing > 0 && loss.death !== undefined ? withLoss(flow, child, loss) : flow
  const next = arrived(flow, child, NO_RESULT)
  return next === flow ? flow : withLoss(next, child, loss)
}

export function withLoss(flow: Flow, child: number, loss: StoredLoss): Flow {
  return { ...flow, losses: new Map(flow.losses).set(child, loss) }
}

export function writeFlow(writer: ByteWriter, flow: Flow | undefined): void {
  writer.text(flow?.name ?? '')
  if (flow === undefined) return
  writer.u16(flow.results.length)
  for (const result of flow.results) writeOptional(writer, result)
}

export function readFlow(reader: ByteReader): Flow | undefined {
  const name = reader.text()
  if (name === '') return undefined
  const count = reader.u16()
  if (count > CHILDREN_LIMIT) throw malformed(`a flow must have at most ${CHILDREN_LIMIT} children, got ${count}`)
  const results = Array.from({ length: count }, () => readOptional(reader)?.slice())
  return { name, results, missing: results.filter((result) => result === undefined).length, losses: new Map() }
}
