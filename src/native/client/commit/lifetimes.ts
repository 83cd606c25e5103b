/** Chooses the moment from which all keys of a transaction over several shards count their `ttl`. */

import type { Millis } from '../../../base/time.ts'
import type { Ticket } from '../../format/command/intent.ts'
import type { PartsByShard, Prepared } from './attempt.ts'
import { hasLifetimes } from './keys.ts'

/** Tickets run a little ahead of the time, and clocks count in steps. */
const TOLERANCE_MS: Millis = 1

/**
 * Adds the moment to the tickets of the shards whose keys expire. It is the latest of their dates: the time at which the
 * last of these shards was prepared. If a shard's own time cannot have reached that yet, its clock is behind the others.
 * It then gets a time that it has certainly reached, so that no key outlives its `ttl`.
 */
export function dated(tickets: readonly Prepared[], parts: PartsByShard, now: Millis): readonly Ticket[] {
  const expires = ({ shard }: Ticket): boolean => hasLifetimes(parts.get(shard))
  if (!tickets.some(expires)) return tickets
  const latest = Math.max(...tickets.filter(expires).map(({ date }) => date))
  return tickets.map((ticket) => {
    if (!expires(ticket)) return ticket
    const { number, date, sentAt, answeredAt } = ticket
    const agrees = latest - date <= (now - sentAt + TOLERANCE_MS) * 1000
    return { ...ticket, since: number + (agrees ? latest - date : Math.floor((now - answeredAt) * 1000)) }
  })
}
