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
import type { Part } from '../../format/command/transaction.ts'
import { ASK, commandVerb, type Done } from '../route/body.ts'
import type { Router } from '../route/router.ts'

const FEED = commandVerb(FEED_COMMAND)

export interface FeedTargets {
  /** Gives all shards the rules of a target. */
  prepareTarget(target: MapFeed['to'], options: CallOptions): Promise<void>
}

export async function setFeed(
  { router, targets }: { readonly router: Router; readonly targets: () => FeedTargets },
  map: string,
  feed: MapFeed | undefined,
  options: CallOptions,
): Promise<void> {
  const shards = await router.whenReady(options)
  const { encode } = feedPart(map, feed, shards.length)
  // A shard without a majority must not hold up a program whose feed is as the other shards have it.
  const up = shards.filter((shard) => !router.isDown(shard))
  if (feed !== undefined) await targets().prepareTarget(feed.to, options)
  // A removal must not make an empty cluster look used, nor fail in one that cannot have feeds yet.
  else if (!(await listFeeds(router, options, up)).some(({ name }) => name === map)) return
  const tell = (all: readonly number[]): Promise<Done[]> =>
    allEnded(all.map((shard) => router.ask(FEED, shard, options, encode)))
  const tellAll = async (): Promise<void> => {
    const told = await tell(up)
    const rest = tell(shards.filter((shard) => !up.includes(shard)))
    if (told.length > 0 && told.every(({ status }) => status === 'duplicate')) rest.catch(() => {})
    else await rest
  }
  await tellAll().catch((error: unknown) => {
    if (isTroupeError(error, 'FULL'))
      throw new TroupeError('TOO_LARGE', 'the cluster has reached its limit of feeds: remove one with `feed: false`')
    if (!isTroupeError(error, 'CONFLICT')) throw error
    throw new TroupeError('MIGRATED', `'${feed?.to.name}' is in a migration, or has moved: name another target`)
  })
}

/** Returns the command for each hash shard. */
export function feedPart(map: string, feed: MapFeed | undefined, shards: number): Part {
  if (feed !== undefined && isRanged(map)) {
    const rule = `the map '${map}' cannot have a feed on Troupe's engine, because its keys move between shards`
    throw new TroupeError('UNSUPPORTED', `${rule}: leave out \`sharding\`, or remove the feed`)
  }
  const partitions = feed?.to.kind === 'topic' ? feed.to.rules.partitions : 0
  const encode: Part['encode'] = (writer) => {
    writer.text(map)
    if (feed !== undefined) writeRoute(writer, { ...feed, target: feed.to.name, shards, partitions })
  }
  return { kind: FEED_COMMAND, encode }
}

/** Asks all shards, because a call that has failed may have reached only some. */
export async function listFeeds(router: Router, options: CallOptions, asked?: readonly number[]): Promise<FedMap[]> {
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
      const isBusy = reader.u8() === 1 || feeds.get(name)?.isBusy === true
      feeds.set(name, {
        name,
        kind: kindOfTarget(route),
        target: route.target,
        isOfEntities: route.isOfEntities,
        isBusy,
      })
    }
    if (name !== after) await read(shard, name)
  }
  const shards = asked ?? (await router.whenReady(options))
  // A node of 0.5.0 does not know the query, and its cluster has no feeds.
  const unlessOld = (error: unknown): void => {
    if (router.sessions.level >= LEVEL_0_6 || !isTroupeError(error, 'UNSUPPORTED', 'VERSION_SKEW')) throw error
  }
  await allEnded(shards.map((shard) => read(shard, '').catch(unlessOld)))
  return [...feeds.values()].sort((one, other) => compareKeys(one.name, other.name))
}
