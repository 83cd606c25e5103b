/** Sets and lists the feeds of maps. Each hash shard has all feeds, and sends the changes of its own keys. */

import { Backoff } from '../../../base/backoff.ts'
import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { LONG_PAUSES } from '../../../call/retry.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, FedMap, MapFeed } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import { FEED_COMMAND, FEED_STEP, FEEDS_QUERY, kindOfTarget, readRoute, writeRoute } from '../../format/command/feed.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import type { Part } from '../../format/command/transaction.ts'
import { ASK, commandVerb } from '../route/body.ts'
import type { Router } from '../route/router.ts'

const FEED = commandVerb(FEED_COMMAND)

export interface FeedTargets {
  /** Gives all shards the rules of a target. */
  prepareTarget(target: MapFeed['to'], options: CallOptions): Promise<void>
}

interface FeedPorts {
  readonly router: Router
  readonly targets: () => FeedTargets
  /** The maps whose feed this driver has begun to remove. It may be left only in a shard that is down. */
  readonly removing: Set<string>
}

/** A change needs all shards. Those with a majority can tell that there is none: see decision 162. */
export async function setFeed(
  { router, targets, removing }: FeedPorts,
  map: string,
  feed: MapFeed | undefined,
  options: CallOptions,
): Promise<void> {
  const deadline = router.clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
  const shards = await router.whenReady(options)
  const partOf = (step: keyof typeof FEED_STEP): Part => feedPart(map, feed, shards.length, FEED_STEP[step])
  const announce = partOf('announce')
  const up = shards.every((shard) => router.isDown(shard)) ? shards : shards.filter((shard) => !router.isDown(shard))
  const tell = async (all: readonly number[], { encode }: Part): Promise<boolean> => {
    const asked = all.map((shard) => router.ask(FEED, shard, options, encode))
    const told = await allEnded(asked).catch((error: unknown) => Promise.reject(explained(error, feed)))
    if (told.some(({ status }) => status === 'waiting'))
      throw new TroupeError(
        'TIMEOUT',
        `the feed of the map '${map}' still sends a \`clear\`: let its target take the records`,
      )
    return told.every(({ status }) => status === 'duplicate')
  }
  const isListed = async (asked: readonly number[]): Promise<boolean> =>
    (await listFeeds(router, options, asked)).some(({ name }) => name === map)
  if (feed !== undefined) await targets().prepareTarget(feed.to, options)
  // A removal must not make an empty cluster look used, nor fail in one that cannot have feeds yet.
  if (!feed && !removing.has(map) && !(await isListed(up))) return
  if (!feed) removing.add(map)
  if (await tell(up, announce)) return
  await tell(
    shards.filter((shard) => !up.includes(shard)),
    announce,
  )
  // Another program may set another feed meanwhile. Each one goes on until it has seen its own on all shards.
  for (const backoff = new Backoff(LONG_PAUSES, router.random); ;) {
    await tell(shards, partOf('change'))
    await tell(shards, partOf('settle'))
    if (feed ? await tell(shards, announce) : !(await isListed(shards))) break
    if (router.clock.now() > deadline)
      throw new TroupeError(
        'TIMEOUT',
        `another program sets the feed of the map '${map}': give all the same definition`,
      )
    await pause(router, backoff.next(), options.signal)
    if (await tell(shards, announce)) break
  }
  removing.delete(map)
}

function explained(error: unknown, feed: MapFeed | undefined): unknown {
  if (isTroupeError(error, 'FULL'))
    return new TroupeError('TOO_LARGE', 'the cluster has reached its limit of feeds: remove one with `feed: false`')
  if (!isTroupeError(error, 'CONFLICT')) return error
  return new TroupeError('MIGRATED', `'${feed?.to.name}' is in a migration, or has moved: name another target`)
}

/** Returns the command for each hash shard. */
export function feedPart(
  map: string,
  feed: MapFeed | undefined,
  shards: number,
  step: number = FEED_STEP.settle,
): Part {
  if (feed !== undefined && isRanged(map)) {
    const rule = `the map '${map}' cannot have a feed on Troupe's engine, because its keys move between shards`
    throw new TroupeError('UNSUPPORTED', `${rule}: leave out \`sharding\`, or remove the feed`)
  }
  const partitions = feed?.to.kind === 'topic' ? feed.to.rules.partitions : 0
  const encode: Part['encode'] = (writer) => {
    writer.text(map)
    writer.u8(step)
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
