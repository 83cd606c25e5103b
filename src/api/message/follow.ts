/** Reads a topic or the changes of a map from a client's position on, and tells the client when that is impossible. */

import { defined } from '../../base/argument.ts'
import { required } from '../../base/assert.ts'
import { isTroupeError } from '../../base/error.ts'
import { offsetsText, readOffsets } from '../../base/event-stream.ts'
import type { KeyRange } from '../../contract/contract.ts'
import type { Reading } from '../data/reading.ts'
import type { MessageParts } from './parts.ts'
import type { TroupeTopic } from './topic.ts'

/** The calls of a topic that a stream uses. */
export type FollowedTopic<Value = unknown> = Pick<TroupeTopic<Value, never>, 'partitions' | 'subscribe'>

/** The call of a map that a stream uses. */
export interface FollowedMap<Change = { readonly key: string; readonly cursor?: string }> {
  /** Yields the changes of the map. */
  watch(options: { readonly signal: AbortSignal }): AsyncIterable<Change>
}

interface FollowOptions {
  readonly from?: 'earliest' | 'latest'
  readonly prefix?: string
  readonly range?: Partial<KeyRange>
}

/** The client has no position, its position is too old, or the position is not from this source. */
export type ResetReason = 'new' | 'expired' | 'unknown'

export interface Follower {
  /** The position that the client has sent; `''` for none. */
  readonly lastId: string
  readonly signal: AbortSignal
  /** Begins the response, unless it has begun. */
  open(): void
  /** Tells the client that it lacks earlier events, and gets all later ones. */
  reset(reason: ResetReason, id: string): void
  /**
   * Returns a promise if the client accepts no more until then.
   *
   * @param shown returns the data of the default event
   * @param isShared whether other clients get the same item, so that this one must not change it
   */
  send(item: object, id: string | undefined, shown: () => unknown, isShared?: boolean): Promise<void> | undefined
}

/** The position after the last event of a source that has an end. */
export const END = 'end'

/** The reading of an entity or a run, which knows how to follow its source. */
export interface OwnReading extends Reading {
  readonly parts: MessageParts
  follow(client: Follower): Promise<void>
}

export async function followTopic(topic: FollowedTopic, client: Follower, { from }: FollowOptions): Promise<void> {
  const { lastId, signal } = client
  const partitions = await topic.partitions({ signal })
  const given = readOffsets(lastId) ?? []
  const isKnown =
    given.length === partitions.length &&
    partitions.every(({ end }, at) => required(given[at], 'a given offset') <= end)
  const offsets = partitions.map(({ first, end }, at) => {
    const wanted: bigint = isKnown ? required(given[at], 'a given offset') : from === 'earliest' ? first : end
    return wanted < first ? first : wanted
  })
  if (!isKnown) client.reset(lastId === '' ? 'new' : 'unknown', offsetsText(offsets))
  else if (offsets.some((offset, at) => offset !== given[at])) client.reset('expired', offsetsText(offsets))
  client.open()
  const batches = topic.subscribe({
    signal,
    from: { offsets: new Map(offsets.entries()) },
    onSkipped: ({ partition, next }) => {
      offsets[partition] = next
      client.reset('expired', offsetsText(offsets))
    },
  })
  for await (const { records } of batches) {
    for (const record of records) {
      offsets[record.partition] = record.offset + 1n
      await client.send(record, offsetsText(offsets), () => record.value)
    }
  }
}

export async function followMap(map: FollowedMap, client: Follower, { prefix, range }: FollowOptions): Promise<void> {
  let from = client.lastId === '' ? undefined : client.lastId
  let reason: ResetReason = 'new'
  // A watch has no cursor before its first change. The empty id makes the client forget its old one.
  const onStanding = (): void => (from === undefined ? client.reset(reason, '') : client.open())
  for (;;) {
    let hasSent = false
    try {
      const options = { ...defined({ prefix, range, from }), onStanding, signal: client.signal }
      for await (const change of map.watch(options)) {
        hasSent = true
        await client.send(change, change.cursor, () => ({ ...change, cursor: undefined, headers: undefined }))
      }
      return
    } catch (error) {
      if (isTroupeError(error, 'COMPACTED') && (hasSent || from !== undefined)) reason = 'expired'
      else if (isTroupeError(error, 'INVALID_ARGUMENT') && from !== undefined) reason = 'unknown'
      else throw error
      from = undefined
    }
  }
}
