/** Checks keys that expire: each is visible until its expiry, invisible from then on, and watches report its expiry once. */

import type { Millis } from '../../../src/base/time.ts'

/** The times of a call. `ended` is Infinity until the call has succeeded. */
export interface Span {
  readonly begun: Millis
  ended: Millis
}

/** A write that gives a key its time to live. */
export interface Timed extends Span {
  /** 0 if a touch has found no key. */
  ttl: Millis
}

export interface Sighting extends Span {
  /** The kind of call, such as `'scan'`. `'local'` and `'cached'` reads may miss writes. */
  readonly by: string
  readonly isPresent: boolean
  /** The remaining time, if the call tells it. */
  readonly ttl?: Millis
}

/** A key that is written once, and touched at most once with a longer `ttl`. */
export interface Life {
  readonly type: 'life'
  readonly key: string
  readonly write: Timed
  touch?: Timed
  readonly sightings: Sighting[]
}

/** The changes that one watch has shown. */
export interface Watched {
  readonly type: 'watch'
  readonly changes: { readonly type: string; readonly key: string; readonly at: Millis }[]
}

/** Leader time may differ from true time by this share of a duration. */
const DRIFT = 0.01

/**
 * Returns a sentence for each broken promise.
 *
 * @param slackMs how far the times of two leaders may differ; Infinity if clocks are wrong
 * @param lateMs the same for keys that outlive their time
 */
export function checkExpiry(
  lives: readonly Life[],
  watches: readonly Watched[],
  slackMs: Millis,
  lateMs: Millis = slackMs,
): readonly string[] {
  const byKey = new Map(lives.map((life) => [life.key, life]))
  return [
    ...lives.flatMap((life) => [
      ...checkReturn(life),
      ...life.sightings.flatMap((one) => checkTime(life, one, slackMs, lateMs)),
    ]),
    ...checkTogether(lives, slackMs),
    ...watches.flatMap((watch) => checkWatch(watch, byKey, slackMs)),
  ]
}

/** Returns the keys whose write a watch has shown, and not yet their expiry. */
export function awaitedBy({ changes }: Watched): readonly string[] {
  const last = new Map(changes.map(({ key, type }) => [key, type]))
  return [...last].filter(([, type]) => type === 'set').map(([key]) => key)
}

function isLinearizable({ by }: Sighting): boolean {
  return by !== 'local' && by !== 'cached'
}

/** The time by which the write has certainly happened. */
function writtenBy({ write, sightings }: Life): Millis {
  return Math.min(write.ended, ...sightings.filter(({ isPresent }) => isPresent).map(({ ended }) => ended))
}

/** The earliest expiry of the key for a call that begins at this time. */
function earliestEnd({ write, touch }: Life, at: Millis): Millis {
  const { begun, ttl } = touch !== undefined && touch.ended < at ? touch : write
  return begun + ttl * (1 - DRIFT)
}

function latestEnd(life: Life): Millis {
  const { write, touch } = life
  const first = writtenBy(life) + write.ttl * (1 + DRIFT)
  // A touch of unknown outcome may still happen, but only while the key lives.
  return touch === undefined ? first : Math.max(first, Math.min(first, touch.ended) + touch.ttl * (1 + DRIFT))
}

/** A key that has ended never comes back, whatever the clocks say. */
function checkReturn(life: Life): readonly string[] {
  const written = writtenBy(life)
  const current = life.sightings.filter(isLinearizable)
  for (const gone of current.filter(({ isPresent, begun }) => !isPresent && begun > written)) {
    const back = current.find(({ isPresent, begun }) => isPresent && begun >= gone.ended)
    if (back !== undefined) return [`${life.key} was absent for ${describe(gone)}, and is back for ${describe(back)}`]
  }
  return []
}

function checkTime(life: Life, sighting: Sighting, slackMs: Millis, lateMs: Millis): readonly string[] {
  const { begun, ended, isPresent, ttl } = sighting
  const [earliest, latest] = [earliestEnd(life, begun) - slackMs, latestEnd(life) + lateMs]
  const isCurrent = isLinearizable(sighting) && begun > writtenBy(life)
  const told = (what: string, expiresAt: Millis): readonly string[] => [
    `${life.key} ${what} for ${describe(sighting)}, but it expires at ${Math.round(expiresAt)} ms`,
  ]
  if (!isPresent) return isCurrent && ended < earliest ? told('is absent', earliest) : []
  if (begun > latest) return told('is present', latest)
  if (ttl === undefined) return []
  if (!(ttl > 0) || begun + ttl > latest) return told(`has ${ttl} ms left`, latest)
  return isCurrent && ended + ttl < earliest ? told(`has ${ttl} ms left`, earliest) : []
}

/** The keys of one transaction share their write, and must expire together. Each of their shards may be off by `slackMs`. */
function checkTogether(lives: readonly Life[], slackMs: Millis): readonly string[] {
  const expiries = new Map<Timed, { readonly key: string; readonly from: Millis; readonly until: Millis }[]>()
  for (const { key, write, touch, sightings } of lives) {
    const told = touch === undefined ? sightings.filter(isLinearizable) : []
    const own = told.flatMap(({ begun, ended, ttl }) =>
      ttl === undefined ? [] : { key, from: begun + ttl, until: ended + ttl },
    )
    expiries.set(write, [...(expiries.get(write) ?? []), ...own])
  }
  return [...expiries].flatMap(([{ ttl }, all]) => {
    const most = 2 * (slackMs + ttl * DRIFT)
    const late = all.find(({ key, from }) => all.some((other) => other.key !== key && from - other.until > most))
    return late === undefined
      ? []
      : [`${late.key} expires at ${Math.round(late.from)} ms, after another key of its transaction`]
  })
}

function checkWatch({ changes }: Watched, lives: ReadonlyMap<string, Life>, slackMs: Millis): readonly string[] {
  const expired = new Set<string>()
  return changes.flatMap(({ type, key, at }) => {
    const life = lives.get(key)
    if (life === undefined || type === 'delete') return [`a watch shows a ${type} of ${key}, which nobody has made`]
    if (expired.has(key)) return [`a watch shows '${type}' of ${key} after 'expired'`]
    if (type !== 'expired') return []
    expired.add(key)
    const seen = life.sightings.filter(isLinearizable).find(({ isPresent, begun }) => isPresent && begun > at)
    if (seen !== undefined) return [`${key} is present for ${describe(seen)}, after a watch has shown 'expired'`]
    return at < earliestEnd(life, at) - slackMs
      ? [`a watch shows the expiry of ${key} early, at ${Math.round(at)} ms`]
      : []
  })
}

function describe({ by, begun, ended }: Sighting): string {
  return `a ${by} call from ${begun.toFixed(1)} to ${ended.toFixed(1)} ms`
}
