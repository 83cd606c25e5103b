/** Sets and lists the feeds of maps. Each hash shard has all feeds, and sends the changes of its own keys. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, FedMap, MapFeed } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import { FEED_COMMAND, FEEDS_QUERY, kindOfTarget, readRoute, writeRoute } from '../../format/command/feed.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import { ASK, commandVerb } from '../route/body.ts'
import type { Router } from '../route/router.ts'

const FEED = commandVerb(FEED_COMMAND)

export interface FeedTargets {
  /** Gives all shards the rules of a target. Resolves with whether it is a queue that has one shard. */
  prepareTarget(target: MapFeed['to'], options: CallOptions): Promise<boolean>
}

export async function setFeed(
  { router, targets }: { readonly router: Router; readonly targets: () => FeedTargets },
  map: string,
  feed: MapFeed | undefined,
  options: CallOptions,
): Promise<void> {
  if (feed !== undefined && isRanged(map))
    throw new TroupeError('UNSUPPORTED', `the map '${map}' cannot have a feed, because its keys move between shards`)
  const shards = await router.whenReady(options)
  // A removal must not make an empty cluster look used, nor fail in one that cannot have feeds yet.
  if (feed === undefined && !(await listFeeds(router, options)).some(({ name }) => name === map)) return
  const route = feed && {
    ...feed,
    target: feed.to.name,
    shards: shards.length,
    partitions: feed.to.kind === 'topic' ? feed.to.rules.partitions : 0,
    isSingle: await targets().prepareTarget(feed.to, options),
  }
  const tell = (shard: number): Promise<unknown> =>
    router.ask(FEED, shard, options, (writer) => {
      writer.text(map)
      if (route !== undefined) writeRoute(writer, route)
    })
  await allEnded(shards.map(tell)).catch((error: unknown) => {
    if (isTroupeError(error, 'FULL'))
      throw new TroupeError('TOO_LARGE', 'the cluster has reached its limit of feeds: remove one with `feed: false`')
    if (!isTroupeError(error, 'CONFLICT')) throw error
    throw new TroupeError('MIGRATED', `'${route?.target}' is in a migration, or has moved: name another target`)
  })
}

/** Asks all shards, because a call that has failed may have reached only some. */
export async function listFeeds(router: Router, options: CallOptions): Promise<FedMap[]> {
  const feeds = new Map<string, FedMap>()
  const read = async (shard: number, after: string): Promise<void> => {
    const page = await router.ask(ASK, shard, options, (writer) => {
      writer.u8(FEEDS_QUERY)
      writer.text(after)
    })
    let name = after
    for (const reader = new ByteReader(page, ANSWER_HEAD_BYTES); reader.remaining > 0;) {
      name = reader.text()
      const route = readRoute(reader)
      feeds.set(name, { name, kind: kindOfTarget(route), target: route.target })
    }
    if (name !== after) await read(shard, name)
  }
  const shards = await router.whenReady(options)
  // A node of 0.5.0 does not know the query, and its cluster has no feeds.
  const unlessOld = (error: unknown): void => {
    if (router.sessions.level >= LEVEL_0_6 || !isTroupeError(error, 'UNSUPPORTED', 'VERSION_SKEW')) throw error
  }
  await allEnded(shards.map((shard) => read(shard, '').catch(unlessOld)))
  return [...feeds.values()].sort((one, other) => compareKeys(one.name, other.name))
}
