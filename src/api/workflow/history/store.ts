/** Reads the runs of a workflow from their maps, and turns the changes of a run into the effects of a commit. */

import { ByteWriter, NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { lossOf } from '../../../base/value/lost-value.ts'
import { Once } from '../../../call/once.ts'
import type { CallOptions, Revision, Shards, TransactionEffect } from '../../../contract/contract.ts'
import type { EngineClock } from '../../data/engine-clock.ts'
import { differences } from '../../entity/state/difference.ts'
import type { MessageParts } from '../../message/parts.ts'
import { type End, newHead } from './changes.ts'
import { entrySize, type Row, readRecords, rowOf, rowOfEntry, writeRow } from './codec.ts'
import type { Draft } from './draft.ts'
import {
  copyOf,
  decodeHead,
  encodeHead,
  type Head,
  hasEnded,
  isTombstone,
  type OpenHead,
  type PagedLog,
  type Stream,
  tailOf,
} from './head.ts'
import { isCounted, type RunHistory } from './history.ts'
import { index, unindex } from './index-entry.ts'
import { NO_COMMAND, PLACEMENT, Post } from './mail.ts'
import type { HistoryRecord, StreamEntry } from './record.ts'
import { derived, RunValues } from './values.ts'

/** The records leave the head for a page of their own from this size on, so that a step never costs more. */
const PAGE_BYTES = 4096
/** A page takes no further record from this size on. */
const CHUNK_BYTES = 16_384
const PAGES_AT_ONCE = 32
/** How long the pages of a replaced history stay for those who are reading them. */
export const READING_MS: Millis = 60_000
/** After this time, the pages of a fork are deleted unless the fork exists. */
export const FORKING_MS: Millis = 3_600_000
const PAGES = `troupe/workflow/page@${PLACEMENT}`
const RELIEF = { isRelief: true } as const

export interface StoreParts extends Pick<MessageParts, 'driver' | 'codec' | 'clock' | 'scheduler' | 'random'> {
  readonly engineClock: EngineClock
}

/** The head of a run as it is stored. A run that does not exist has revision 0. */
export interface StoredHead {
  readonly head: Head | undefined
  readonly revision: Revision
  readonly bytes: Uint8Array
  /** The nonce of a deleted run, while its tombstone stays. */
  readonly deleted?: number
}

type Ended = { readonly head: Head; readonly revision: Revision }
/** For `ttl`, a repeat of the start with this nonce starts no second run. A `ttl` of 0 leaves no marker. */
type Marker = { readonly nonce: number; readonly ttl: Millis }

export const NOT_STORED: StoredHead = Object.freeze({ head: undefined, revision: 0n, bytes: NO_BYTES })

/** The effects of a commit, and the head after it. The last effect writes the head. */
export interface Sealed {
  readonly effects: readonly TransactionEffect[]
  readonly head: Head
  readonly bytes: Uint8Array
}

export class RunStore {
  readonly workflow: string
  /** The map of the heads, by the ids of their runs. */
  readonly map: string
  readonly parts: StoreParts
  readonly values: RunValues
  readonly #post: Post
  /** Each commit reuses these buffers, because allocating one costs more than filling it. */
  readonly #writer = new ByteWriter()
  readonly #tail = new ByteWriter()
  readonly #shards = new Once<Shards>()

  constructor(workflow: string, parts: StoreParts) {
    this.workflow = workflow
    this.map = `troupe/workflow/run/${workflow}@${PLACEMENT}`
    this.parts = parts
    this.values = new RunValues(parts.codec)
    this.#post = new Post(parts.codec)
  }

  /** The shards of the runs; undefined until `learnShards` has resolved. */
  get shards(): Shards | undefined {
    return this.#shards.get('')
  }

  /** The engine's time. It may have to ask the shard of this run or gate. */
  async time(id: string, options: CallOptions): Promise<WallMillis> {
    const { engineClock } = this.parts
    if (engineClock.isStale) await engineClock.compare(this.map, id, options)
    return engineClock.wallTime()
  }

  learnShards(): Promise<Shards> {
    return this.#shards.ensure('', () => this.parts.driver.transactions.shards(this.map, {}))
  }

  /** Commits in the shard of a run, without its owner. Resolves with the revision of the last effect. */
  async commit(id: string, effects: readonly TransactionEffect[], options: CallOptions): Promise<Revision> {
    return (await this.parts.driver.transactions.commit({ map: this.map, key: id }, effects, options)).revision
  }

  async readHead(id: string, options: CallOptions): Promise<StoredHead> {
    const found = await this.parts.driver.maps.get(this.map, id, options)
    if (found.value === undefined) return NOT_STORED
    const { value: bytes, revision } = found
    const head = decodeHead(bytes)
    return isTombstone(head) ? { head: undefined, revision, bytes, deleted: head.nonce } : { head, revision, bytes }
  }

  async readRecords(id: string, head: Head, options: CallOptions, skipsDamage = false): Promise<HistoryRecord[]> {
    return (await this.readPages(id, head, options, skipsDamage)).flatMap(readRecords)
  }

  /** Reads all rows of the history or the stream. */
  async readPages(id: string, log: PagedLog, options: CallOptions, skipsDamage = false): Promise<Uint8Array[]> {
    const pages: Uint8Array[] = []
    await eachPage(log, async (_, number) => {
      pages[number] = await this.readPage(id, log, number, options).catch((error: unknown) => {
        if (skipsDamage && isTroupeError(error, 'DATA_DAMAGED')) return NO_BYTES
        throw error
      })
    })
    return [...pages, log.tail]
  }

  /** The tail counts as the last page. */
  async readPage(id: string, log: PagedLog, number: number, options: CallOptions): Promise<Uint8Array> {
    if (number === log.pages) return log.tail
    const { value } = await this.parts.driver.maps.get(PAGES, pageKey(log.nonce, number), options)
    if (value === undefined) {
      if ((await this.readHead(id, options)).head === undefined)
        throw new TroupeError('NOT_FOUND', `${this.nameOf(id)} was deleted while it was read`)
      const message = `${this.nameOf(id)} lacks page ${number} of its history: restore a backup, or kill the run`
      throw new TroupeError('DATA_DAMAGED', message)
    }
    const loss = lossOf(value)
    if (loss !== undefined) throw loss
    return value.subarray(1)
  }

  /** Writes records as the pages of a run that does not exist yet, and may never exist. Resolves with their number. */
  async writePages(
    id: string,
    nonce: number,
    records: readonly HistoryRecord[],
    options: CallOptions,
  ): Promise<number> {
    const pages = chunksOf(NO_BYTES, records.map(rowOf), new ByteWriter())
    const mail = { ...NO_COMMAND, fork: { nonce, pages: pages.length } }
    const sweep = this.#post.effectOf({ workflow: this.workflow, key: id, mail, delay: FORKING_MS })
    await this.commit(id, [sweep], options)
    await eachPage({ nonce, pages: pages.length }, (key, number) =>
      this.parts.driver.maps.set(PAGES, key, pageOf(pages[number] ?? NO_BYTES), options),
    )
    return pages.length
  }

  /** Copies the pages of a finished run's stream, because they will expire. */
  async copyStream(id: string, stream: Stream, options: CallOptions): Promise<Stream> {
    const copy = { ...stream, nonce: derived(stream.nonce, 'copy') }
    await eachPage(copy, async (key, number) =>
      this.parts.driver.maps.set(PAGES, key, pageOf(await this.readPage(id, stream, number, options)), options),
    )
    return copy
  }

  async expirePages(history: Pick<Head, 'nonce' | 'pages'>, ttl: Millis): Promise<void> {
    await eachPage(history, (key) => this.parts.driver.expiry.touch(PAGES, key, ttl, {}))
  }

  async deleteHead(id: string, { head, revision }: Ended, { nonce, ttl }: Marker, options: CallOptions): Promise<void> {
    const place = { map: this.map, key: id, ifRevision: revision, ...RELIEF }
    const value = encodeHead({ ...newHead(head.startedAt, nonce), state: 'killed' }, this.#writer)
    const last: TransactionEffect = ttl === 0 ? { type: 'delete', ...place } : { type: 'set', ...place, value, ttl }
    await this.commit(id, [...unindex(this.workflow, id, head), last], options)
  }

  async deletePages(head: Head, options: CallOptions): Promise<void> {
    for (const log of [head, head.stream ?? []].flat())
      await eachPage(log, (key) => this.parts.driver.maps.delete(PAGES, key, options))
  }

  nameOf(id: string): string {
    return `run '${id}' of workflow '${this.workflow}'`
  }

  seal(former: StoredHead, draft: Draft, changed: Head, shards: Shards): Sealed {
    const { id } = draft
    const effects = [...draft.effects]
    const head = copyOf(changed)
    // The last record of a run stays in its head, where those who wait for the result read it.
    if (draft.records.length > 0)
      append(head, chunksOf(head.tail, draft.records.map(rowOf), this.#tail), effects, hasEnded(head))
    head.steps += draft.records.filter(isCounted).length
    if (draft.entries.length > 0) head.stream = extended(head, draft.entries, effects)
    index({ former: former.head, draft, shards, writer: this.#writer }, head, effects)
    const ttl = hasEnded(head) ? { ttl: head.keep } : undefined
    if (former.head?.nonce !== head.nonce) expire(draft, former.head, 0)
    if (ttl !== undefined) for (const log of [head, head.stream]) expire(draft, log, head.keep)
    for (const letter of draft.letters) effects.push(this.#post.effectOf(letter))
    const bytes = encodeHead(head, this.#writer)
    const hunks = ttl === undefined ? differences(former.bytes, bytes) : undefined
    const write = { type: 'set', map: this.map, key: id, value: bytes, ifRevision: former.revision, hunks } as const
    effects.push(Object.assign(write, ttl, draft.isRelief ? RELIEF : undefined))
    head.tail = tailOf(bytes, head.tail.length)
    return { effects, head, bytes }
  }
}

/** Returns how a run has ended. With its history, nothing has to be decoded. */
export function endOf({ state, tail }: Head, history?: RunHistory): End {
  const end = history?.find({ type: 'end' }) ?? readRecords(tail).findLast((record) => record.type === 'end')
  return { state, value: end?.value ?? NO_BYTES }
}

function expire(draft: Draft, log: PagedLog | undefined, keep: Millis): void {
  if (log === undefined || log.pages === 0) return
  const ttl = Math.min(TTL_LIMIT_MS, keep + READING_MS)
  draft.post(draft.id, { type: 'expire', nonce: log.nonce, pages: log.pages, ttl })
}

/** Replaces the tail of a log by these chunks. Those that are full become pages. */
function append(
  log: Pick<OpenHead, keyof PagedLog>,
  chunks: Uint8Array[],
  effects: TransactionEffect[],
  keepsLast = false,
): void {
  const isKept = keepsLast || (chunks.at(-1)?.length ?? 0) < PAGE_BYTES
  log.tail = (isKept ? chunks.pop() : undefined) ?? NO_BYTES
  for (const chunk of chunks)
    effects.push({ type: 'set', map: PAGES, key: pageKey(log.nonce, log.pages++), value: pageOf(chunk) })
}

/** Returns the stream of a run with further entries. */
function extended(head: Head, entries: readonly StreamEntry[], effects: TransactionEffect[]): Stream {
  const stream = { nonce: derived(head.nonce, 'stream'), pages: 0, tail: NO_BYTES, length: 0, bytes: 0, ...head.stream }
  const rows = entries.map((entry) => rowOfEntry(entry, stream.length++))
  for (const entry of entries) stream.bytes += entrySize(entry)
  append(stream, chunksOf(stream.tail, rows, new ByteWriter()), effects)
  return stream
}

/** Encodes rows behind `tail`, in parts that each fit into one value. The last part is a view of the writer. */
function chunksOf(tail: Uint8Array, rows: readonly Row[], writer: ByteWriter): Uint8Array[] {
  const chunks: Uint8Array[] = []
  writer.raw(tail)
  for (const row of rows) {
    if (writer.length >= CHUNK_BYTES) chunks.push(writer.copy())
    writeRow(writer, row)
  }
  chunks.push(writer.lend())
  return chunks
}

function pageKey(nonce: number, number: number): string {
  return `${nonce.toString(36)} ${number}`
}

/** The first byte says that the value consists of plain bytes. */
function pageOf(records: Uint8Array): Uint8Array {
  const page = new Uint8Array(1 + records.length)
  page.set(records, 1)
  return page
}

async function eachPage(
  { nonce, pages }: Pick<Head, 'nonce' | 'pages'>,
  use: (key: string, number: number) => Promise<unknown>,
): Promise<void> {
  for (let first = 0; first < pages; first += PAGES_AT_ONCE) {
    const length = Math.min(PAGES_AT_ONCE, pages - first)
    await Promise.all(Array.from({ length }, (_, at) => use(pageKey(nonce, first + at), first + at)))
  }
}
