/** How all drivers mark a flow that waits, and the header by which a child knows where its result goes. */

import type { IfDead } from '../contract.ts'

/** The result of a child that has ended without one: `undefined`, as applications encode it. */
export const NO_RESULT: Readonly<Uint8Array> = Uint8Array.of(1, 0xd4, 0, 0)
/** The due time of a flow that still waits for its children. */
export const WAITING_FOR_CHILDREN: number = Number.MAX_SAFE_INTEGER
const SHARDS_LIMIT = 65_536

/** The flow of a child, and the number that the child has in it. */
export interface Parent {
  readonly queue: string
  readonly flow: string
  readonly child: number
  readonly shard: number
  readonly ifDead?: IfDead | undefined
}

/** Encodes the header of a child. The default of `ifDead` is left out. */
export function headerOf({ shard, child, flow, queue, ifDead = 'wait' }: Parent): string {
  return JSON.stringify([shard, child, flow, queue, ...(ifDead === 'wait' ? [] : [ifDead])])
}

export function parentOf(header: string): Parent | undefined {
  try {
    const [shard, child, flow, queue, last]: unknown[] = JSON.parse(header)
    const isOurs = typeof flow === 'string' && typeof queue === 'string' && isBelow(shard, SHARDS_LIMIT)
    const ifDead = last === 'continue' || last === 'fail' ? last : 'wait'
    return isOurs ? { shard: Number(shard), child: Number(child), flow, queue, ifDead } : undefined
  } catch {
    return undefined
  }
}

/** The name of a flow, and the queue of each child. One queue stands for all children if they share it. */
export interface Outline {
  readonly name: string
  readonly queues: readonly string[]
}

/** Encodes the header of a flow as `[name, distinct queues, ...the index of each child's queue]`. */
export function outlineHeader({ name, queues }: Outline): string {
  const distinct = [...new Set(queues)]
  return JSON.stringify([name, distinct, ...(distinct.length > 1 ? queues.map((one) => distinct.indexOf(one)) : [])])
}

export function outlineOf(header = ''): Outline | undefined {
  try {
    const [name, distinct, ...indexes]: [unknown, unknown[], ...number[]] = JSON.parse(header)
    const queues = (indexes.length > 0 ? indexes : [0]).map((at) => distinct[at])
    return typeof name === 'string' && queues.every((one) => typeof one === 'string') ? { name, queues } : undefined
  } catch {
    return undefined
  }
}

function isBelow(value: unknown, limit: number): boolean {
  return Number.isInteger(value) && Number(value) >= 0 && Number(value) < limit
}
