/**
 * The index of all runs: one key for each, in the order of workflow, state and start. Lists and watches read it, and the
 * next owner of a shard finds the interrupted runs in it.
 */

import { LATEST_MS } from '../../../base/argument.ts'
import { ByteReader, type ByteWriter, equalBytes } from '../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../base/time.ts'
import { lossOf } from '../../../base/value/lost-value.ts'
import type { Shards, TransactionEffect } from '../../../contract/contract.ts'
import { decodeFailure, failureRecord } from '../../message/failure-record.ts'
import type { RunState, RunSummary } from '../definition/handle.ts'
import type { Draft } from './draft.ts'
import { type Head, hasEnded, type OpenHead } from './head.ts'
import { labelPrefix } from './labels.ts'
import { PLACEMENT } from './mail.ts'

export const INDEX: string = `troupe/workflow/index@${PLACEMENT}`
export const LABEL_INDEX: string = `troupe/workflow/label@${PLACEMENT}`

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
function indexKey(workflow: string, id: string, head: Pick<Head, 'state' | 'startedAt' | 'salt'>): string {
  return `${indexPrefix(workflow, head.state, head.startedAt)} ${id}\0${head.salt}`
}

/** The commit that changes the entries of a run. */
interface Indexing {
  readonly former: Head | undefined
  readonly draft: Pick<Draft, 'workflow' | 'id' | 'now'>
  readonly shards: Shards
  readonly writer: ByteWriter
}

/** Adds the changes of the indexes to `effects`, and notes the endings of their keys in the head. */
export function index({ former, draft, shards, writer }: Indexing, head: OpenHead, effects: TransactionEffect[]): void {
  const { workflow, id, now } = draft
  const isMoved = former?.state !== head.state || former.salt !== head.salt
  const isChanged = isMoved || !equalBytes(former.error, head.error)
  if (!isChanged && former.labels === head.labels) return
  const stem = stemOf(draft, head)
  if (isChanged) head.changedAt = now
  if (isMoved) head.salt = saltOf(stem, id, shards)
  const value = indexValue(head, writer)
  const set = (map: string, key: string): void => {
    const entry = { type: 'set', map, key, value } as const
    effects.push(hasEnded(head) ? Object.assign(entry, { ttl: head.keep }) : entry)
  }
  if (isMoved && former !== undefined) effects.push({ type: 'delete', map: INDEX, key: indexKey(workflow, id, former) })
  if (isChanged) set(INDEX, stem + head.salt)
  if (head.labels.length + (former?.labels.length ?? 0) === 0) return
  head.labels = head.labels.map((label) => ({ ...label, salt: saltOf(labelPrefix(label) + stem, id, shards) }))
  const keys = labelKeys(workflow, id, head)
  for (const key of former === undefined ? [] : labelKeys(workflow, id, former))
    if (!keys.includes(key)) effects.push({ type: 'delete', map: LABEL_INDEX, key })
  for (const key of keys) set(LABEL_INDEX, key)
}

/** The effects that take a run out of the indexes. */
export function unindex(workflow: string, id: string, head: Head): TransactionEffect[] {
  const labels = labelKeys(workflow, id, head).map((key) => ({ type: 'delete', map: LABEL_INDEX, key }) as const)
  return [{ type: 'delete', map: INDEX, key: indexKey(workflow, id, head) }, ...labels]
}

function labelKeys(workflow: string, id: string, { labels, state, startedAt }: Head): string[] {
  return labels.map((label) => labelPrefix(label) + indexKey(workflow, id, { state, startedAt, salt: label.salt }))
}

/** Lets the commit of this draft move the entry of a run into the run's own shard. */
export function reindex(draft: Draft, head: Head, shards: Shards): void {
  draft.change({ salt: saltOf(stemOf(draft, head), draft.id, shards) })
}

/** The key of an entry without its ending. */
function stemOf({ workflow, id }: Indexing['draft'], { state, startedAt }: Head): string {
  return indexKey(workflow, id, { state, startedAt, salt: 0 }).slice(0, -1)
}

/** Finds the ending with which a key of an index lies in the run's own shard. Commits and moves then need only that shard. */
function saltOf(stem: string, id: string, shards: Shards): number {
  const shard = shards.shardOf(id)
  const shardWith = shards.after?.(stem) ?? ((rest: string): number => shards.shardOf(stem + rest))
  for (let salt = 0; salt < 32 * shards.keys.length; salt++) if (shardWith(String(salt)) === shard) return salt
  return 0
}

/** `[0 u8, changed f64, error]`. The first byte says that the value consists of plain bytes. */
function indexValue({ changedAt, error }: Head, writer: ByteWriter): Uint8Array {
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
