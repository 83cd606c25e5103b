/** Reads the queues, messages and deduplication windows of all shards for a migration. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { decodeHeaders, LARGE_HEADER, PARENT_HEADER } from '../../../base/binary/headers.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type {
  CallOptions,
  Flows,
  MovedMessage,
  MovedParent,
  MovedQueue,
  MovedWindow,
} from '../../../contract/contract.ts'
import { parentOf, WAITING_FOR_CHILDREN } from '../../../contract/convention/flow.ts'
import { messageId } from '../../../contract/convention/message.ts'
import { NEVER } from '../../format/command/batch.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply } from '../../format/command/command.ts'
import { MIGRATION_QUERY } from '../../format/command/migration.ts'
import { readWholeMessage, type WholeMessage } from '../../format/command/moved-message.ts'
import { DEATHS, decodeSettings } from '../../format/command/queue.ts'
import { type LargePayloads, largeOf } from '../queue/large.ts'
import { PAGE_LIMIT } from '../route/lists.ts'
import { itemsOf, type Listing, type MigrationShards } from './shards.ts'

const QUEUES: Listing<MovedQueue> = {
  kind: MIGRATION_QUERY.queues,
  encode(writer, after) {
    writer.text(after)
    writer.u32(PAGE_LIMIT)
  },
  read(reader) {
    const [name, isPaused, hasRules, rules] = [
      reader.text(),
      reader.u8() === 1,
      reader.u8() === 1,
      decodeSettings(reader),
    ]
    return { type: 'queue', name, rules: hasRules ? rules : undefined, isPaused }
  },
  nameOf: ({ name }) => name,
}

export async function readQueues(shards: MigrationShards, options: CallOptions): Promise<readonly MovedQueue[]> {
  const queues = new Map<string, MovedQueue>()
  for (const queue of await shards.list(QUEUES, await shards.router.whenReady(options), options)) {
    const { rules = queue.rules, isPaused = false } = queues.get(queue.name) ?? {}
    queues.set(queue.name, { ...queue, rules, isPaused: isPaused || queue.isPaused })
  }
  return [...queues.values()].sort((a, b) => compareKeys(a.name, b.name))
}

/** Resolves with the name by which its children know a flow; with `''` if the shard has no flow of this name. */
export async function askFlow(
  shards: MigrationShards,
  { queue, name, shard }: { readonly queue: string; readonly name: string; readonly shard: number },
  options: CallOptions,
): Promise<string> {
  const answer = await shards.ask(MIGRATION_QUERY.flow, shard, options, (writer) => {
    writer.text(queue)
    writer.text(name)
  })
  return new ByteReader(answer, ANSWER_HEAD_BYTES).text()
}

export interface ReaderPorts {
  readonly shards: MigrationShards
  readonly large: LargePayloads
  readonly flows: Required<Pick<Flows, 'outcomes'>>
}

/** Reads one queue. */
export class QueueReader {
  readonly #ports: ReaderPorts
  readonly #queue: string
  readonly #options: CallOptions
  /** The names of the flows that the messages of the present pages name as their parents. */
  readonly #flows = new Map<string, Promise<string>>()

  constructor(ports: ReaderPorts, queue: string, options: CallOptions) {
    this.#ports = ports
    this.#queue = queue
    this.#options = options
  }

  /** Asks all shards for their next page at once. The messages of a key are in one shard. */
  async *pages(): AsyncGenerator<readonly (MovedMessage | MovedWindow)[]> {
    const shards = await this.#ports.shards.router.whenReady(this.#options)
    for (let open = shards.map((shard) => ({ shard, after: 0 })); open.length > 0;) {
      const pages = await Promise.all(open.map(({ shard, after }) => this.#page(shard, after)))
      for (const { shard, messages } of pages) yield* this.#withPayloads(messages, shard)
      open = pages.filter(({ after }) => after > 0)
      this.#flows.clear()
    }
    yield* this.#windows(shards)
  }

  async #page(shard: number, after: number): Promise<{ shard: number; after: number; messages: MovedMessage[] }> {
    const answer = await this.#ports.shards.ask(MIGRATION_QUERY.messages, shard, this.#options, (writer) => {
      writer.text(this.#queue)
      writer.u53(after)
    })
    const messages: MovedMessage[] = []
    const linking: Promise<void>[] = []
    for (const stored of itemsOf(answer, readWholeMessage)) {
      const message = present(this.#queue, shard, stored)
      const at = messages.push(message) - 1
      if (stored.flow === '' && stored.parents.length === 0 && !(PARENT_HEADER in message.headers)) continue
      linking.push(this.#linked(message, stored).then((linked) => void messages.splice(at, 1, linked)))
    }
    await Promise.all(linking)
    return { shard, after: decodeCommandReply(answer).revision, messages }
  }

  /** Adds the children and the parents to a message. */
  async #linked(message: MovedMessage, stored: WholeMessage): Promise<MovedMessage> {
    const { [PARENT_HEADER]: first, ...headers } = message.headers
    const named = first === undefined ? stored.parents : [first, ...stored.parents]
    const parents = (await Promise.all(named.map((header) => this.#parent(header)))).flat()
    if (stored.flow === '') return { ...message, headers, parents }
    const ends = await this.#ports.flows.outcomes(this.#queue, message.id, this.#options)
    return { ...message, headers, parents, flow: { name: givenName(stored.flow), ends } }
  }

  /** Resolves with no parent if the flow is gone, because a later one may have its name. */
  async #parent(header: string): Promise<readonly MovedParent[]> {
    const { shards } = this.#ports
    const parent = parentOf(header)
    if (parent === undefined || parent.shard >= shards.router.shards.length) return []
    const { queue, flow, child, shard, ifDead = 'wait' } = parent
    const name = givenName(flow)
    const key = JSON.stringify([shard, queue, name])
    const asked = this.#flows.getOrInsertComputed(key, () => askFlow(shards, { queue, name, shard }, this.#options))
    return (await asked) === flow ? [{ queue, flow: name, child, ifDead }] : []
  }

  /** Yields each message with a large payload in a page of its own, so that only one such payload is in memory. */
  async *#withPayloads(messages: readonly MovedMessage[], shard: number): AsyncGenerator<readonly MovedMessage[]> {
    let from = 0
    for (const [at, message] of messages.entries()) {
      const name = message.payload.length > 0 ? undefined : largeOf(message.headers)
      if (name === undefined) continue
      if (at > from) yield messages.slice(from, at)
      from = at + 1
      const { [LARGE_HEADER]: _, ...headers } = message.headers
      const between = async (): Promise<void> => this.#options.signal?.throwIfAborted()
      yield [
        { ...message, headers, payload: await this.#ports.large.fetch(name, { queue: this.#queue, shard }, between) },
      ]
    }
    if (from < messages.length) yield messages.slice(from)
  }

  /** A window whose key was unknown at its arrival is in every shard, and is yielded once. */
  async *#windows(shards: readonly number[]): AsyncGenerator<readonly MovedWindow[]> {
    const queue = this.#queue
    const listing: Listing<MovedWindow> = {
      kind: MIGRATION_QUERY.windows,
      encode(writer, after) {
        writer.text(queue)
        writer.text(after)
      },
      read: (reader) => ({
        type: 'window',
        queue,
        deduplication: reader.text(),
        key: reader.text(),
        until: reader.u53() / 1000,
      }),
      nameOf: ({ deduplication }) => deduplication,
    }
    const seen = new Set<string>()
    const isNew = ({ deduplication, until }: MovedWindow): boolean =>
      seen.size < seen.add(`${until} ${deduplication}`).size
    const readers = shards.map((shard) => this.#ports.shards.pages(listing, shard, this.#options))
    for (let isOver = false; !isOver;) {
      const pages = await Promise.all(readers.map((reader) => reader.next()))
      isOver = pages.every(({ done }) => done === true)
      const windows = pages.flatMap(({ done, value }) => (done === true ? [] : value.filter(isNew)))
      if (windows.length > 0) yield windows
    }
  }
}

/** The name of a flow without the number that tells it from earlier flows of this name. */
function givenName(flow: string): string {
  const end = flow.lastIndexOf('\0')
  return end > 0 ? flow.slice(0, end) : flow
}

function present(queue: string, shard: number, stored: WholeMessage): MovedMessage {
  const body = new ByteReader(stored.body)
  const reason = DEATHS[stored.death - 1]
  return {
    type: 'message',
    id: messageId(shard, stored.id),
    queue,
    key: stored.key,
    headers: decodeHeaders(body.blob()),
    payload: body.blob(),
    priority: stored.priority,
    sentAt: stored.time / 1000,
    dueAt: stored.due === WAITING_FOR_CHILDREN ? WAITING_FOR_CHILDREN : stored.due / 1000,
    expiresAt: stored.expires === NEVER ? undefined : stored.expires / 1000,
    attempts: stored.attempts,
    blocksKey: stored.blocksKey,
    firstError: stored.firstError,
    lastError: stored.lastError,
    progress: stored.progress,
    death: reason && { reason, at: stored.died / 1000 },
    deduplication: stored.deduplication || undefined,
    isSuccessor: stored.isSuccessor,
    flow: undefined,
    parents: [],
  }
}
