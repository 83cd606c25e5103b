/** The feeds of the memory driver. A record enters its target at once, and a deletion may exceed the target's limit. */

import { compareKeys } from '../../base/key/key-order.ts'
import type { Effect, FedMap, MapFeed } from '../../contract/contract.ts'
import {
  CHANGE_HEADER,
  type ChangeKind,
  changeOfRemoval,
  changeOfWrite,
  type FedChange,
} from '../../contract/convention/feed.ts'

export interface FeedTargets {
  /** Gives the targets their rules. Throws `FULL` if a queue has no room. */
  check(effects: readonly Effect[]): void
  apply(effects: readonly Effect[], origin: { readonly shard: number; readonly number: number }): void
  define(target: MapFeed['to']): void
}

export class MemoryFeeds {
  /** Undefined in a driver without queues and topics. */
  targets: FeedTargets | undefined
  readonly #feeds = new Map<string, MapFeed>()

  get all(): FedMap[] {
    const all = Array.from(this.#feeds, ([name, { to, isOfEntities }]) => ({
      name,
      kind: to.kind,
      target: to.name,
      isOfEntities,
      isBusy: false,
    }))
    return all.sort((one, other) => compareKeys(one.name, other.name))
  }

  /** Returns whether the feed must send the keys that exist. */
  set(map: string, feed: MapFeed | undefined): boolean {
    const former = this.#feeds.get(map)?.to
    if (feed === undefined) {
      this.#feeds.delete(map)
      return false
    }
    this.targets?.define(feed.to)
    this.#feeds.set(map, feed)
    return feed.existing && (former?.kind !== feed.to.kind || former.name !== feed.to.name)
  }

  /** Throws `FULL` if the target has no room for this write. */
  check(map: string, key: string, value: Uint8Array): void {
    const feed = this.#feeds.get(map)
    const change = feed && changeOfWrite(feed.isOfEntities, value)
    if (feed !== undefined && change !== undefined) this.targets?.check([effectOf(feed, key, change)])
  }

  written(map: string, key: string, value: Uint8Array, former?: Uint8Array): void {
    this.#send(map, key, ({ isOfEntities }) => changeOfWrite(isOfEntities, value, former))
  }

  removed(map: string, key: string, kind: ChangeKind, former: Uint8Array): void {
    this.#send(map, key, ({ isOfEntities }) => changeOfRemoval(isOfEntities, kind, former))
  }

  #send(map: string, key: string, changeOf: (feed: MapFeed) => FedChange | undefined): void {
    const feed = this.#feeds.get(map)
    const change = feed && changeOf(feed)
    if (feed !== undefined && change !== undefined)
      this.targets?.apply([effectOf(feed, key, change)], { shard: 0, number: 0 })
  }
}

function effectOf({ to }: MapFeed, key: string, { kind, value }: FedChange): Effect {
  const record = { key, headers: { [CHANGE_HEADER]: kind }, payload: value.slice() }
  if (to.kind === 'topic') return { type: 'publish', topic: to, ...record }
  const message = { ...record, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  return { type: 'send', queue: { name: to.name, rules: undefined }, message }
}
