/** Checks the option `feed` of maps and entities, and tells the engine of it. */

import { badArgument, checkFlag, refuseUnknownOptions } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, FedMap, MapFeed } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'

/** The definition of a topic or a queue. */
export interface FeedTarget {
  /** The kind of the definition. */
  readonly kind: 'topic' | 'queue'
  /** The name of the topic or the queue. */
  readonly name: string
}

/** The option with which data wakes work. */
export interface FeedOption {
  /**
   * Each set, deletion, expiry and eviction sends one record to this topic or queue, exactly once and in the order of its
   * key, whoever writes. The record has the key, and the new or last value. Its header `troupe-change` is `'set'`,
   * `'delete'`, `'expired'` or `'evicted'`. With `existing: true`, a new feed also sends the keys that exist. A definition
   * without this option leaves the feed as it is, and `false` removes it.
   */
  readonly feed?: FeedTarget | { readonly to: FeedTarget; readonly existing?: boolean } | false
}

/** The feed of a definition. */
export interface Feeding {
  /** The feed that the definition sets, or false if it removes one. */
  readonly feed?: MapFeed | false
}

const OPTIONS: ReadonlySet<string> = new Set(['to', 'existing'])

export function checkedFeed({ feed }: FeedOption, isOfEntities = false): Feeding {
  if (feed === undefined) return {}
  if (feed === false) return { feed }
  const given = typeof feed === 'object' && feed !== null && 'to' in feed ? feed : { to: feed as FeedTarget }
  refuseUnknownOptions('feed', given, OPTIONS)
  const { to, existing = false } = given
  checkFlag('feed.existing', existing)
  if (to?.kind !== 'topic' && to?.kind !== 'queue')
    throw badArgument('feed', 'the definition of a topic or a queue, `{ to, existing }`, or false', to)
  const { kind, name, rules } = to as MapFeed['to']
  if (
    rules !== undefined &&
    'overflow' in rules &&
    (rules.overflow === 'drop-oldest' || Number.isFinite(rules.keyLimit))
  )
    throw new TroupeError(
      'UNSUPPORTED',
      `the queue '${name}' would drop the records of a feed, or let one key stop the others: leave out \`overflow: 'drop-oldest'\` and \`perKey.limit\``,
    )
  return { feed: { to: { kind, name, rules } as MapFeed['to'], existing, isOfEntities } }
}

export function noFeed(what: string, remedy: string): TroupeError {
  return new TroupeError('UNSUPPORTED', `${what} cannot have a \`feed\`: ${remedy}`)
}

/** @param hasOneEngine whether the queues and topics are in the engine of the maps */
export async function storeFeed(
  { driver, hasOneEngine }: { readonly driver: CompleteDriver; readonly hasOneEngine: boolean },
  map: string,
  feed: MapFeed | false,
  options: CallOptions,
): Promise<void> {
  if (feed !== false && (driver.maps.setFeed === undefined || !hasOneEngine)) {
    const engine = hasOneEngine ? `on the driver '${driver.name}'` : 'in a program with several engines'
    throw noFeed(`${engine}, the map '${map}'`, 'publish its changes in a transaction')
  }
  await driver.maps.setFeed?.(map, feed || undefined, options)
}

/** Returns a feed of this engine as another map or engine can take it over. Rejects while it cannot move. */
export async function movedFeed({ topicAdmin }: CompleteDriver, fed: FedMap, call: CallOptions): Promise<MapFeed> {
  const { name, kind, target, isOfEntities } = fed
  const topic = kind === 'topic' ? (await topicAdmin.topics(call)).find((each) => each.name === target) : undefined
  const to = kind === 'queue' ? { kind, name: target, rules: undefined } : topic && { kind, ...topic }
  if (to !== undefined && !fed.isBusy) return { to, existing: false, isOfEntities }
  const cause = to
    ? 'still sends keys that existed or were cleared: let its target take them'
    : 'has lost its topic: remove it with `feed: false`'
  throw new TroupeError('CONFLICT', `the feed of the map '${name}' ${cause}, and try again`)
}
