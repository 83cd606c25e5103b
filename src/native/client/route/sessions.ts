/** Opens the sessions that identify a driver's writes, and ends them. Their sequence numbers begin at the shard's time. */

import type { Random } from '../../../base/random.ts'
import type { Clock, Millis, WallMillis } from '../../../base/time.ts'
import { COMMAND, encodeEndSession, sequenceAt } from '../../format/command/command.ts'
import type { Level } from '../../format/command/level.ts'
import { idempotentVerb } from './body.ts'
import type { Link } from './link.ts'
import { Operation } from './operation.ts'
import { ClientSession } from './session.ts'
import type { ShardRoute } from './shard-route.ts'

/** Ends the session that the operation carries. */
const END_SESSION = idempotentVerb(
  COMMAND.endSession,
  (writer, { session }) => encodeEndSession(writer, session),
  () => undefined,
)

/** How far a session may begin ahead of the nodes' time, which is a little old when it arrives. */
const MOST_AHEAD_MS: Millis = 60_000

export class ClientSessions {
  readonly #clock: Clock
  readonly #random: Random
  /** The level on which the cluster's members have agreed. */
  level: Level = 0
  /** How far the nodes' time is ahead of the monotonic clock; Infinity if they have not told it. */
  #nodesAhead: Millis = Number.POSITIVE_INFINITY

  constructor({ clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = clock
    this.#random = random
  }

  /** Notes the time of the nodes. A shard refuses sessions from the future, which leaves a repeated write in doubt. */
  toldTime(time: WallMillis | undefined): void {
    if (time !== undefined && time > 0) this.#nodesAhead = time - this.#clock.now()
  }

  /** Returns the session of the next write to a shard. */
  of(route: ShardRoute): ClientSession {
    if (route.session === undefined || route.session.isRetired || route.session.isFull)
      route.session = new ClientSession(this.#random, this.#sequence() + route.lead)
    return route.session
  }

  /** Notes that the shard has dropped a session. The next one may count from `restart`, unless that is 0. */
  forgotten(route: ShardRoute, restart: number): void {
    if (restart > 0) route.lead = restart - this.#sequence()
  }

  /** Ends a session without waiting for an answer: a shard drops unused sessions by itself after an hour. */
  end({ session, shard }: ShardRoute, link: Link | undefined): void {
    if (session?.isOver !== true) return
    const operation = new Operation(END_SESSION, { shard })
    operation.name(session.id, 0)
    link?.send(operation)
  }

  /** The first sequence number of a session that begins now, by this driver's clock unless that is far ahead. */
  #sequence(): number {
    const latest = this.#clock.now() + this.#nodesAhead + MOST_AHEAD_MS
    return sequenceAt(Math.floor(Math.min(this.#clock.wallTime(), latest) * 1000))
  }
}
