/** Maps in etcd: each entry is a key of etcd. Its revision is etcd's revision of its last change. */

import { orAborted } from '../../call/pause.ts'
import type {
  Absent,
  CallOptions,
  KeyRange,
  MapSize,
  Maps,
  ReadOptions,
  Receipt,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import { fenced, wrongRevision } from '../../contract/errors.ts'
import type { WatchStarts } from '../shared/watch-starts.ts'
import { WriteOrder } from '../shared/write-order.ts'
import {
  below,
  condition,
  countOf,
  deletedOf,
  deleteRequest,
  keysOf,
  METHODS,
  putRequest,
  rangeRequest,
  revisionOf,
  step,
  type TransactionAnswer,
  transactionAnswer,
  transactionRequest,
} from './api.ts'
import type { EtcdClient } from './client.ts'
import type { EtcdKeys } from './names.ts'
import type { Message } from './protobuf.ts'
import { scan } from './scan.ts'

const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'disk' }
/** The receipt of a local read. Its age is unknown, because a member of etcd does not tell how old its answer is. */
const LOCAL: Receipt = { ...RECEIPT, guarantee: 'local', ageMs: Number.POSITIVE_INFINITY }

const LIST_PAGE = 1000

export class EtcdMaps implements Maps {
  readonly #client: EtcdClient
  readonly #names: EtcdKeys
  readonly #starts: WatchStarts
  readonly #order = new WriteOrder()

  constructor(client: EtcdClient, names: EtcdKeys, starts: WatchStarts) {
    this.#client = client
    this.#names = names
    this.#starts = starts
  }

  get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    const isLocal = options.read === 'local'
    return this.#client.calls.run(options, async (signal) => {
      const request = rangeRequest(this.#names.mapFolder(map) + key, { isLocal })
      const [found] = keysOf(await this.#client.send(isLocal ? METHODS.localRange : METHODS.range, request, signal))
      const receipt = isLocal ? LOCAL : RECEIPT
      return found === undefined
        ? { value: undefined, receipt }
        : { value: found.value, revision: found.changed, receipt }
    })
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    const at = this.#names.mapFolder(map) + key
    return this.#write(map, at, options, async (signal) => {
      if (options.ifRevision === undefined && options.fence === undefined) {
        const answer = await this.#client.send(METHODS.put, putRequest(at, value), signal)
        return { revision: revisionOf(answer), receipt: RECEIPT }
      }
      const { revision } = await this.#change(at, step.put(at, value), options, signal)
      return { revision, receipt: RECEIPT }
    })
  }

  delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    const at = this.#names.mapFolder(map) + key
    return this.#write(map, at, options, async (signal) => {
      const { revision, deleted } = await this.#change(at, step.delete(at), options, signal)
      return { existed: deleted[0] === true, revision, receipt: RECEIPT }
    })
  }

  clear(map: string, options: CallOptions): Promise<number> {
    const folder = this.#names.mapFolder(map)
    const earlier = this.#order.allEnded(folder)
    return this.#write(map, folder, options, async (signal) => {
      await orAborted(earlier, signal)
      return deletedOf(await this.#client.send(METHODS.deleteRange, deleteRequest(below(folder)), signal))
    })
  }

  async *scan(map: string, { from, until }: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry> {
    const folder = this.#names.mapFolder(map)
    const range = { from: folder + from, until: until === '' ? below(folder).until : folder + until }
    let left = options.limit
    for await (const { key, value, changed } of scan(this.#client, range, options)) {
      yield { key: key.slice(folder.length), value, revision: changed }
      if (--left <= 0) return
    }
  }

  /** Reads keys page by page. If a map does not end within a page, etcd only counts its keys. */
  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#client.calls.run(options, async (signal) => {
      const sizes = new Map<string, number>()
      const { from: first, until } = below(this.#names.maps)
      const folderOf = (key: string): string => key.slice(0, key.indexOf('/', first.length) + 1)
      for (let from = first; ;) {
        const request = rangeRequest({ from, until }, { limit: LIST_PAGE, what: 'keys' })
        const folders = keysOf(await this.#client.send(METHODS.range, request, signal)).map(({ key }) => folderOf(key))
        for (const folder of folders) sizes.set(folder, (sizes.get(folder) ?? 0) + 1)
        const last = folders.at(-1)
        if (last === undefined || folders.length < LIST_PAGE) break
        const rest = rangeRequest(below(last), { what: 'count' })
        sizes.set(last, countOf(await this.#client.send(METHODS.range, rest, signal)))
        from = below(last).until
      }
      const all = Array.from(sizes, ([folder, keys]) => ({ name: this.#names.mapOf(folder), keys }))
      return all.sort((one, other) => (one.name < other.name ? -1 : 1))
    })
  }

  #write<Result>(
    map: string,
    at: string,
    options: CallOptions,
    write: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    return this.#client.calls.run(options, (signal) =>
      this.#order.run(at, signal, async () => {
        const starting = this.#starts.wait(map)
        if (starting !== undefined) await orAborted(starting, signal)
        return write(signal)
      }),
    )
  }

  async #change(
    at: string,
    change: Message,
    { ifRevision, fence }: WriteOptions,
    signal: AbortSignal,
  ): Promise<TransactionAnswer> {
    const holder = fence && this.#names.lock(fence.name).holder(fence.token)
    const request = transactionRequest({
      conditions: [
        ...(ifRevision === undefined ? [] : [condition.changedAt(at, ifRevision)]),
        ...(holder === undefined ? [] : [condition.exists(holder)]),
      ],
      steps: [change],
      otherwise: [step.range(at), ...(holder === undefined ? [] : [step.range(holder)])],
    })
    const answer = transactionAnswer(await this.#client.send(METHODS.transaction, request, signal))
    if (answer.succeeded) return answer
    const [[present] = [], [held] = []] = answer.found
    if (fence !== undefined && held === undefined) throw fenced(fence)
    throw wrongRevision(ifRevision ?? 0n, present?.changed ?? 0n)
  }
}
