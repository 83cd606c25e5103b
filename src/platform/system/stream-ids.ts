/** Signs the ids of server-sent events, so that a client resumes a stream only from a position that it was given. */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { defineMap } from '../../api/data/map/map.ts'
import { type HandleParts, MapHandle } from '../../api/data/map/map-handle.ts'
import type { Follower } from '../../api/message/follow.ts'
import type { MessageParts } from '../../api/message/parts.ts'
import { type Following, followShared, type Sources } from '../../api/message/shared-stream.ts'
import { TopicHandle } from '../../api/message/topic/topic-handle.ts'
import { defineTopic } from '../../api/message/topic.ts'
import { required } from '../../base/assert.ts'
import { CommonWork } from '../../base/collection/common-work.ts'
import { ignoreConflict, ignoring, isTroupeError } from '../../base/error.ts'
import { orAborted } from '../../call/pause.ts'

type Parts = HandleParts & MessageParts

export interface StreamIds {
  /** Returns the id of a position; `''` if there is no key. */
  readonly idOf: (position: string) => string
  /** Like `idOf`, but signs the position after an item once for all clients of the same stream. */
  readonly idAfter: (item: object, position: string) => string
  /** Returns undefined unless this stream has given out the id. */
  readonly positionOf: (id: string) => string | undefined
}

const NAME = 'troupe/sse'
/** The key of each Troupe, by its signal. */
const keys = new WeakMap<AbortSignal, Promise<string | undefined>>()
const SOURCES: Sources = new WeakMap()
const IDS = new Map<string, CommonWork<string>>()

/** @param stream tells this stream from all others */
export async function streamIds(parts: Parts | undefined, stream: unknown, signal: AbortSignal): Promise<StreamIds> {
  const key = parts && (await orAborted(keyOf(parts), signal))
  const scope = JSON.stringify(stream)
  const sign = (secret: string, text: string): string => createHmac('sha256', secret).update(text).digest('base64url')
  const idOf = (position: string): string => (key && position ? `${position}~${sign(key, scope + position)}` : '')
  const positionOf = (id: string): string | undefined => {
    const position = id.slice(0, Math.max(0, id.lastIndexOf('~')))
    const [given, right] = [Buffer.from(id), Buffer.from(idOf(position))]
    return given.length === right.length && timingSafeEqual(given, right) ? position : undefined
  }
  const ids = CommonWork.join(IDS, scope, signal)
  return { idOf, positionOf, idAfter: (item, position) => ids.resultOf(item, () => idOf(position)) }
}

/** Sends a source to a client that knows ids, on a stream that it shares with other clients of this thread. */
export function followWithIds(source: Following, client: Follower, ids: StreamIds): Promise<void> {
  return followShared(SOURCES, source, withIds(client, ids))
}

/** Stands between a stream, which knows positions, and a client, which knows ids. */
function withIds(client: Follower, { idOf, idAfter, positionOf }: StreamIds): Follower {
  const position = positionOf(client.lastId)
  return {
    lastId: position ?? '',
    signal: client.signal,
    open: () => client.open(),
    reset: (reason, at) => client.reset(reason === 'new' && position === undefined ? 'unknown' : reason, idOf(at)),
    send: (item, at, shown, isShared) => client.send(item, at && idAfter(item, at), shown, isShared),
  }
}

/** All programs of an engine share the first key that one of them has stored: in a map, or else in a topic. */
async function storedKey(parts: Parts): Promise<string | undefined> {
  const fresh = randomBytes(32).toString('hex')
  const map = await (async () => new MapHandle(defineMap<string>(NAME), parts))().catch(ignoring('UNSUPPORTED'))
  if (map !== undefined) {
    const known = await map.get('key')
    if (known === undefined) await map.set('key', fresh, { ifRevision: 0n }).catch(ignoreConflict)
    return (known ?? (await map.get('key')))?.value
  }
  const topic = new TopicHandle(defineTopic<string>(NAME, { partitions: 1, retention: Infinity }), parts)
  const { first, end } = required((await topic.partitions())[0], 'a partition')
  if (first === end) await topic.publish(fresh)
  for await (const { records } of topic.subscribe({ from: 'earliest' })) return records[0]?.value
  throw parts.ending.reason
}

/** Reads the key once. In an outage, the client comes back. If the engine refuses the key, its stream has no ids. */
function keyOf(parts: Parts): Promise<string | undefined> {
  const failed = (error: unknown): undefined => {
    keys.delete(parts.ending)
    if (!isTroupeError(error) || error.code === 'CLOSED' || (error.retryable && error.code !== 'FULL')) throw error
    const message = `server-sent events cannot resume, because the engine refuses their key in '${NAME}': ${error.message}`
    parts.log?.addOnce(NAME, { level: 'warn', module: 'program', code: error.code, message })
  }
  return keys.getOrInsertComputed(parts.ending, () => storedKey(parts).catch(failed))
}
