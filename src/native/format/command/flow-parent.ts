/** The header by which the child of a flow knows where its result goes. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { decodeHeaders, hasHeader, PARENT_HEADER } from '../../../base/binary/headers.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { ChildName } from './queue-encode.ts'

/**
 * The reaction of a flow to a child that becomes a dead letter. `'wait'`: it waits until the child is redriven and
 * done, or deleted. `'continue'`: it continues without the child. `'fail'`: it becomes a dead letter too.
 */
export type IfDead = 'wait' | 'continue' | 'fail'

const SHARDS_LIMIT = 65_536

export interface Parent extends ChildName {
  readonly shard: number
  readonly ifDead?: IfDead | undefined
}

/** Encodes the header of a child. Versions that do not know `ifDead` ignore the last item. */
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

function isBelow(value: unknown, limit: number): boolean {
  return Number.isInteger(value) && Number(value) >= 0 && Number(value) < limit
}

/** The parent header in a message's body, `[headers blob, payload blob]`; empty if the message is not a child. */
export function parentsIn(body: Uint8Array): readonly string[] {
  const header = headerIn(body, PARENT_HEADER)
  return header === undefined ? [] : [header]
}

export function headerIn(body: Uint8Array, name: string): string | undefined {
  const headers = new ByteReader(body).blob()
  if (headers.length === 0) return undefined
  try {
    return hasHeader(headers, name) ? decodeHeaders(headers)[name] : undefined
  } catch (error) {
    // Ignore a malformed header: a client that does not use this package may send headers in any format.
    if (isTroupeError(error, 'DATA_DAMAGED')) return undefined
    throw error
  }
}
