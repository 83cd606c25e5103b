/** Notes the limits that a thread reaches. One note feeds a metric and the log, and through the log the health and `doctor`. */

import { setNewest } from '../../base/collection/set-newest.ts'
import { isTroupeError, type TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { type Family, type Meters, OTHER } from '../metric/meters.ts'
import type { LogEvent, LogReport } from './event.ts'
import { redactFailure } from './redact.ts'

/** The limits that can fail no call, each with its effect and a remedy. */
const ACUTE = {
  overflow: 'the queue is full, and makes dead letters of waiting messages. Add workers, or raise its `limit`',
  'dead-letters': 'the queue deletes its oldest dead letters. Redrive or purge them, or raise its `limit`',
  results: 'the queue deletes results before their time. Give them a shorter `retention`, or make them smaller',
  firings: 'the queue is full, so schedules miss their times. Add workers, or raise its `limit`',
  computations: 'a shard has too many computations of `remember`, so the oldest store no result. Run fewer at a time',
  streams: 'a shard has too many workers or subscriptions, so further ones wait. Close some',
  mailbox: 'a full mailbox refuses or drops messages. Send fewer, or share the work among more actors or entities',
  clients: 'the node refuses further clients. Connect to another node, or use one client for a whole process',
  answers: 'the node disconnects a client or peer that reads its answers too slowly. Check its network and its load',
  spans: 'the program drops spans, because it makes them faster than it can export them. Trace less',
  events: 'the program logs too fast, so some events are only in its own log',
} as const

/** The same for limits at which a healthy program may stay. */
const LASTING = {
  eviction: 'the map removes keys to keep within its `limit`',
  definitions: 'there are too many maps, so Troupe does not compare further definitions. Use fewer names',
  histories: 'the program uses too many queues with a `history`, so it records the dead letters of some later',
  'ended-schedules': 'a shard forgets its oldest ended schedules',
  hints: 'the node drops its hints for a node that is away, so that node catches up more slowly',
  series: 'the metrics leave out series, which `troupe_series_omitted` counts',
} as const

/** The errors with which limits refuse calls. Their messages name the limit and a remedy. */
const REFUSALS = ['FULL', 'OVERLOADED', 'TOO_LARGE', 'COMPACTED'] as const

/** The name under which the refusals of the HTTP API count. */
export const HTTP = '(http)'

export type LimitName = keyof typeof ACUTE | keyof typeof LASTING

/** @param name of the queue, map, topic or type. It must not be a key or an id, which may be private. */
export type NoteLimit = (limit: LimitName, name?: string, count?: number) => void

const EFFECTS: Readonly<Record<LimitName, string>> = { ...ACUTE, ...LASTING }
/** The least time between two events about one limit and name. */
const PAUSE_MS = { acute: 60_000, lasting: 3_600_000 }
/** How many pairs of a limit and a name have events of their own. Further names share one event for each limit. */
const MOST_NAMED = 20
/** The most events that the health shows. */
const MOST_SHOWN = 100

export interface LimitPorts {
  readonly wallTime: () => WallMillis
  readonly add: (report: LogReport) => void
}

export class LimitNotes {
  readonly #ports: LimitPorts
  readonly #families = new Map<string, Family>()
  /** For each limit and name: when its next event may come, and how often it was reached since the last one. */
  readonly #paused = new Map<string, { until: WallMillis; count: number }>()
  /** The last event of each limit and name, the oldest first. */
  readonly #shown = new Map<string, LogEvent>()
  /** The details of the errors that were noted. The copies of an error share them. */
  readonly #known = new WeakSet<object>()
  #meters: Meters | undefined

  constructor(ports: LimitPorts) {
    this.#ports = ports
  }

  /** Counts the notes from now on. Only the first meters of a thread count, so that no series appears twice. */
  countIn(meters: Meters): void {
    this.#meters ??= meters
  }

  readonly reached: NoteLimit = (limit, name = '', count = 1) => this.#note(limit, name, count, () => EFFECTS[limit])

  /** Notes a failed call, if a limit has refused it. */
  refused(error: unknown, name = ''): void {
    if (!isRefusal(error)) return
    this.#known.add(error.details)
    this.#note(error.code, name, 1, () => `a call failed with ${error.code}: ${redactFailure(error)}`)
  }

  /** Like `refused`, unless a lower layer has noted this error. */
  passed(error: unknown, name?: string): void {
    if (isTroupeError(error) && !this.#known.has(error.details)) this.refused(error, name)
  }

  /** Keeps an event for `recent`, if it is about a limit. It may come from another thread. */
  remember(event: LogEvent): void {
    if (event.details?.limit === undefined) return
    setNewest(this.#shown, keyOf(event), event, MOST_SHOWN)
  }

  get recent(): readonly LogEvent[] {
    return recentLimits([...this.#shown.values()], this.#ports.wallTime())
  }

  #note(limit: string, given: string, count: number, effect: () => string): void {
    const family = this.#families.get(limit) ?? this.#meters?.family('troupe_limit_reached_total', { limit })
    if (family !== undefined) this.#families.set(limit, family)
    family?.of(given).add(count)
    const time = this.#ports.wallTime()
    const name = this.#paused.has(`${limit} ${given}`) || this.#hasRoom(time) ? given : OTHER
    const paused = this.#paused.get(`${limit} ${name}`) ?? { until: time, count: 0 }
    paused.count += count
    // A clock that was set back must not prolong the pause.
    if (time < paused.until && time >= paused.until - pauseOf(limit)) return
    this.#paused.set(`${limit} ${name}`, { until: time + pauseOf(limit), count: 0 })
    const times = paused.count > 1 ? ` ${paused.count} times` : ''
    const report: LogReport = {
      level: limit in LASTING ? 'info' : 'warn',
      module: 'limits',
      code: 'LIMIT_REACHED',
      message: `a limit was reached${times}${name === '' ? '' : ` for '${name}'`}: ${effect()}`,
      details: { limit, name, count: paused.count },
    }
    // The health shows the limit at any level of the log.
    this.remember({ ...report, time })
    this.#ports.add(report)
  }

  #hasRoom(time: WallMillis): boolean {
    if (this.#paused.size < MOST_NAMED) return true
    for (const [key, { until }] of this.#paused) if (time >= until + PAUSE_MS.acute) this.#paused.delete(key)
    return this.#paused.size < MOST_NAMED
  }
}

export function isRefusal(error: unknown): error is TroupeError {
  return isTroupeError(error, ...REFUSALS)
}

/** Returns the last event of each limit that may still be reached: a further event would have come by now. */
export function recentLimits(events: readonly LogEvent[], now: WallMillis): readonly LogEvent[] {
  const recent = events.filter(
    ({ details, time }) => details?.limit !== undefined && now < time + pauseOf(`${details.limit}`) + PAUSE_MS.acute,
  )
  return [...new Map(recent.map((event) => [`${event.program ?? event.node} ${keyOf(event)}`, event])).values()]
}

function keyOf({ details }: LogEvent): string {
  return `${details?.limit} ${details?.name}`
}

function pauseOf(limit: string): Millis {
  return limit in LASTING ? PAUSE_MS.lasting : PAUSE_MS.acute
}
