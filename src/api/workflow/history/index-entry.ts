/**
 * The index of all runs: one key for each, in the order of workflow, state and start. Lists and watches read it, and the
 * next owner of a shard finds the interrupted runs in it.
 */

import { LATEST_MS } from '../../../base/argument.ts'
import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../base/time.ts'
import { lossOf } from '../../../base/value/lost-value.ts'
import type { Shards } from '../../../contract/contract.ts'
import { decodeFailure, failureRecord } from '../../message/failure-record.ts'
import type { RunState, RunSummary } from '../definition/handle.ts'
import type { Head } from './head.ts'
import { PLACEMENT } from './mail.ts'

export const INDEX: string = `troupe/workflow/index@${PLACEMENT}`

export function indexPrefix(workflow: string, state: RunState, time?: WallMillis): string {
  const prefix = `${workflow} ${state} `
  if (time === undefined) return prefix
  return (
    prefix +
    Math.min(LATEST_MS, Math.max(0, Math.ceil(time)))
      .toString(36)
      .padStart(9, '0')
  )
}

/** The zero ends the id, so that runs with the same time are in the order of their ids. */
export function indexKey(workflow: string, id: string, head: Pick<Head, 'state' | 'startedAt' | 'salt'>): string {
  return `${indexPrefix(workflow, head.state, head.startedAt)} ${id}\0${head.salt}`
}

/** Finds the ending with which a run's key in the index lies in the run's own shard. That only makes commits faster. */
export function saltOf(workflow: string, id: string, head: Head, shards: Shards): number {
  const shard = shards.shardOf(id)
  const stem = indexKey(workflow, id, { state: head.state, startedAt: head.startedAt, salt: 0 }).slice(0, -1)
  for (let salt = 0; salt < 32 * shards.keys.length; salt++) if (shards.shardOf(stem + salt) === shard) return salt
  return 0
}

/** `[0 u8, changed f64, error]`. The first byte says that the value consists of plain bytes. */
export function indexValue({ changedAt, error }: Head, writer: ByteWriter): Uint8Array {
  writer.u8(0)
  writer.f64(changedAt)
  writer.raw(error)
  return writer.copy()
}

export function summaryOf({ key, value }: { readonly key: string; readonly value: Uint8Array }): RunSummary {
  const [workflow = '', state, time = '', ...id] = key.slice(0, key.lastIndexOf('\0')).split(' ')
  const reader = new ByteReader(value, 1)
  const startedAt = Number.parseInt(time, 36)
  const loss = lossOf(value)
  return {
    workflow,
    id: id.join(' '),
    state: state as RunState,
    startedAt,
    changedAt: loss === undefined ? reader.f64() : startedAt,
    error: loss === undefined ? decodeFailure(reader.raw(reader.remaining)) : failureRecord(loss),
  }
}
