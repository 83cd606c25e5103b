/** Reads the runs of a workflow from their maps, and turns the changes of a run into the effects of a commit. */

import { ByteWriter, equalBytes, NO_BYTES } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { Once } from '../../../call/once.ts'
import type { CallOptions, Revision, Shards, TransactionEffect } from '../../../contract/contract.ts'
import { differences } from '../../entity/state/difference.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { End } from './changes.ts'
import type { Draft } from './draft.ts'
import { decodeHead, encodeHead, type Head, hasEnded, tailOf } from './head.ts'
import { isCounted } from './history.ts'
import { INDEX, indexKey, indexValue, saltOf } from './index-entry.ts'
import { PLACEMENT, Post } from './mail.ts'
import { type HistoryRecord, readRecords, writeRecord } from './record.ts'
import { RunValues } from './values.ts'

/** The records leave the head for a page of their own from this size on, so that a step never costs more. */
const PAGE_BYTES = 4096
/** A page takes no further record from this size on. */
const CHUNK_BYTES = 16_384
const PAGES_AT_ONCE = 32
/** How long the pages of a replaced history stay for those who are reading them. */
const READING_MS: Millis = 60_000
const PAGES = `troupe/workflow/page@${PLACEMENT}`

export type StoreParts = Pick<MessageParts, 'driver' | 'codec' | 'clock' | 'scheduler' | 'random'>

/** The head of a run as it is stored. A run that does not exist has revision 0. */
export interface StoredHead {
  readonly head: Head | undefined
  readonly revision: Revision
  readonly bytes: Uint8Array
}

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
  readonly values: RunValues = new RunValues()
  readonly #post: Post
  /** Each commit reuses these buffers, because allocating one costs more than filling it. */
  readonly #writer = new ByteWriter()
  readonly #tail = new ByteWriter()
  readonly #shards = new Once<Shards>()

  constructor(workflow: string, parts: StoreParts) {
    this.workflow = workflow
    this.map = `troupe/workflow/run/${workflow}@${PLACEMENT}`
    this.parts = parts
    this.#post = new Post(parts.codec)
  }

  /** The shards of the runs; undefined until `learnShards` has resolved. */
  get shards(): Shards | undefined {
    return this.#shards.get('')
  }

  learnShards(): Promise<Shards> {
    return this.#shards.ensure('', () => this.parts.driver.transactions.shards(this.map, {}))
  }

  async readHead(id: string, options: CallOptions): Promise<StoredHead> {
    const found = await this.parts.driver.maps.get(this.map, id, options)
    if (found.value === undefined) return NOT_STORED
    return { head: decodeHead(found.value), revision: found.revision, bytes: found.value }
  }

  async readRecords(id: string, head: Head, options: CallOptions): Promise<HistoryRecord[]> {
    const pages: Uint8Array[] = []
    await eachPage(head, async (key, number) => {
      const { value } = await this.parts.driver.maps.get(PAGES, key, options)
      if (value === undefined)
        throw new TroupeError(
          'DATA_DAMAGED',
          `${this.nameOf(id)} lacks page ${number} of its history: restore a backup`,
        )
      pages[number] = value.subarray(1)
    })
    return [...pages, head.tail].flatMap(readRecords)
  }

  /** Writes records as the pages of a run that does not exist yet. Resolves with the number of pages. */
  async writePages(nonce: number, records: readonly HistoryRecord[], options: CallOptions): Promise<number> {
    const pages = chunksOf(NO_BYTES, records, new ByteWriter())
    await eachPage({ nonce, pages: pages.length }, (key, number) =>
      this.parts.driver.maps.set(PAGES, key, pageOf(pages[number] ?? NO_BYTES), options),
    )
    return pages.length
  }

  async expirePages(history: Pick<Head, 'nonce' | 'pages'>, ttl: Millis): Promise<void> {
    await eachPage(history, (key) => this.parts.driver.expiry.touch(PAGES, key, ttl, {}))
  }

  nameOf(id: string): string {
    return `run '${id}' of workflow '${this.workflow}'`
  }

  seal(former: StoredHead, draft: Draft, changed: Head, shards: Shards): Sealed {
    const { id } = draft
    const effects = [...draft.effects]
    const head = this.#indexed(
      { former: former.head, draft, shards },
      paged(changed, draft, effects, this.#tail),
      effects,
    )
    const gone = former.head !== undefined && former.head.nonce !== head.nonce ? former.head : undefined
    const ttl = hasEnded(head) ? { ttl: head.keep } : undefined
    const expired = gone ?? (ttl && head)
    if (expired !== undefined && expired.pages > 0) {
      const { nonce, pages } = expired
      draft.post(id, { type: 'expire', nonce, pages, ttl: Math.min(TTL_LIMIT_MS, (ttl?.ttl ?? 0) + READING_MS) })
    }
    for (const letter of draft.letters) effects.push(this.#post.effectOf(letter))
    const bytes = encodeHead(head, this.#writer)
    const hunks = ttl === undefined ? differences(former.bytes, bytes) : undefined
    effects.push({ type: 'set', map: this.map, key: id, value: bytes, ifRevision: former.revision, hunks, ...ttl })
    return { effects, head: { ...head, tail: tailOf(bytes, head.tail.length) }, bytes }
  }

  /** Adds the changes of the index. */
  #indexed(
    { former, draft, shards }: { readonly former: Head | undefined; readonly draft: Draft; readonly shards: Shards },
    changed: Head,
    effects: TransactionEffect[],
  ): Head {
    const { workflow, id, now } = draft
    const isMoved = former?.state !== changed.state
    if (!isMoved && equalBytes(former.error, changed.error)) return changed
    if (isMoved && former !== undefined)
      effects.push({ type: 'delete', map: INDEX, key: indexKey(workflow, id, former) })
    const head = { ...changed, changedAt: now, salt: isMoved ? saltOf(workflow, id, changed, shards) : former.salt }
    const entry = {
      type: 'set',
      map: INDEX,
      key: indexKey(workflow, id, head),
      value: indexValue(head, this.#writer),
    } as const
    effects.push(hasEnded(head) ? { ...entry, ttl: head.keep } : entry)
    return head
  }
}

/** Returns how a run has ended. */
export function endOf({ state, tail }: Head): End {
  return { state, value: readRecords(tail).at(-1)?.value ?? NO_BYTES }
}

/** Appends the new records. The last record of a run stays in its head, where those who wait for the result read it. */
function paged(head: Head, { records }: Draft, effects: TransactionEffect[], writer: ByteWriter): Head {
  if (records.length === 0) return head
  const chunks = chunksOf(head.tail, records, writer)
  const isKept = hasEnded(head) || (chunks.at(-1)?.length ?? 0) < PAGE_BYTES
  const tail = (isKept ? chunks.pop() : undefined) ?? NO_BYTES
  for (const [at, chunk] of chunks.entries())
    effects.push({ type: 'set', map: PAGES, key: pageKey(head.nonce, head.pages + at), value: pageOf(chunk) })
  return { ...head, steps: head.steps + records.filter(isCounted).length, tail, pages: head.pages + chunks.length }
}

/** Encodes records behind `tail`, in parts that each fit into one value. The last part is a view of the writer. */
function chunksOf(tail: Uint8Array, records: readonly HistoryRecord[], writer: ByteWriter): Uint8Array[] {
  const chunks: Uint8Array[] = []
  writer.raw(tail)
  for (const record of records) {
    if (writer.length >= CHUNK_BYTES) chunks.push(writer.copy())
    writeRecord(writer, record)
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
