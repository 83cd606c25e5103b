/** Writes keys that expire, and looks at them in every way, mostly just before and after their expiry. */

import type { MapDefinition } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import { pick } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { Violation } from '../../../src/testing/simulation/check/ledger.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import type { Life, Sighting, Timed, Watched } from '../check/expiry.ts'
import { defineStrongMaps, OWNERS, type StrongMaps } from '../strong-maps.ts'
import { attempt } from '../workload.ts'

export const SESSIONS: StrongMaps<number> = defineStrongMaps('sessions')
/** The same maps, with a cache in each program. */
const CACHED = defineStrongMaps<number>('sessions', { cache: true })

const CALL = { timeout: 3000 }
const TTL_MS: readonly Millis[] = [200, 1000, 3000, 6000]
/** No key has this revision, so a write that needs it only tells the key's own. */
const NO_REVISION = 2n ** 60n

interface Session {
  readonly map: MapDefinition<number>
  readonly key: string
  readonly life: Life
}

type Found = { readonly ttl?: Millis } | undefined
type Look = (troupe: Troupe, session: Session) => Promise<Found>

/** A key that should expire has no time left, if its entry names none. */
const timed = (found: Found): Found => found && { ttl: found.ttl ?? 0 }

const LOOKS: Readonly<Record<string, Look>> = {
  get: (troupe, { map, key }) => troupe.map(map).get(key, CALL).then(timed),
  local: (troupe, { map, key }) =>
    troupe
      .map(map)
      .get(key, { read: 'local', ...CALL })
      .then(timed),
  cached: (troupe, { map, key }) =>
    troupe
      .map(CACHED[SESSIONS.indexOf(map)] ?? map)
      .get(key, CALL)
      .then(timed),
  async scan(troupe, { map, key }) {
    // A scan of a map with `sharding: 'hash-range'` costs 256 reads.
    if (map === SESSIONS[2]) return troupe.map(map).get(key, CALL).then(timed)
    for await (const entry of troupe.map(map).scan({ prefix: key, ...CALL })) return timed(entry)
    return undefined
  },
  async condition(troupe, { map, key }) {
    try {
      await troupe.map(map).set(key, 0, { ifRevision: NO_REVISION, ...CALL })
    } catch (error) {
      if (!isTroupeError(error, 'CONFLICT')) throw error
      return error.details.revision === 0n ? undefined : {}
    }
    throw new Violation(`a write of ${key} has ignored its condition`)
  },
  transaction: (troupe, { map, key }) =>
    troupe.transaction(async ({ get }) => {
      const [found] = await Promise.all([get(map, key), ...SESSIONS.map((other) => get(other, `${OWNERS[0]}/none`))])
      return found === undefined ? undefined : {}
    }, CALL),
}

export class ExpiringKeys {
  readonly lives: Life[] = []
  readonly watches: Watched[] = []
  /** The watch that runs now, for each map. */
  readonly current: Map<string, Watched> = new Map()
  readonly #all: Session[] = []

  /** Writes a new key, or two in one transaction. */
  async create(troupe: Troupe, context: ProgramContext): Promise<void> {
    const { random, now } = context
    const write: Timed = { begun: now(), ended: Number.POSITIVE_INFINITY, ttl: pick(random, TTL_MS) }
    const { ttl } = write
    const first = this.#add(context, write)
    const both = random.below(4) === 0 ? [first, this.#add(context, write)] : undefined
    const call =
      both === undefined
        ? troupe.map(first.map).set(first.key, 1, { ttl, ...CALL })
        : troupe.transaction(({ set }) => {
            for (const { map, key } of both) set(map, key, 1, { ttl })
          }, CALL)
    if ((await attempt<unknown>(call)).outcome === 'ok') write.ended = now()
  }

  /** Looks at a key that expires about now, or gives it a longer life. */
  async visit(troupe: Troupe, { random, now }: ProgramContext): Promise<void> {
    const aim = now() + (random.next() - 0.5) * pick(random, [100, 1000, 10_000])
    const distance = ({ life: { write, touch = write } }: Session): Millis => Math.abs(touch.begun + touch.ttl - aim)
    const [session] = this.#all.toSorted((one, other) => distance(one) - distance(other))
    if (session === undefined) return
    const { life } = session
    if (life.touch === undefined && now() > life.write.ended && random.below(12) === 0)
      return this.#touch(troupe, session, now)
    const [by, look] = pick(random, Object.entries(LOOKS))
    await sight(life, by, now, look(troupe, session))
  }

  /** Reads every key. Resolves with whether all were absent. */
  async areGone(troupe: Troupe, { now }: ProgramContext): Promise<boolean> {
    const read = ({ map, key, life }: Session) => sight(life, 'get', now, troupe.map(map).get(key, CALL).then(timed))
    return (await Promise.all(this.#all.map(read))).every((sighting) => sighting?.isPresent === false)
  }

  /** Creates the program that watches all maps. A watch begins again whenever it has fallen too far behind. */
  watcher(): Program {
    return {
      name: 'watcher',
      run: async (troupe, context) => {
        await Promise.all(SESSIONS.map((map) => this.#watch(troupe, map, context)))
      },
    }
  }

  async #watch(troupe: Troupe, map: MapDefinition<number>, context: ProgramContext): Promise<void> {
    const { ending: signal, now, sleep } = context
    while (!signal.aborted) {
      const watch: Watched = { type: 'watch', changes: [] }
      this.watches.push(watch)
      this.current.set(map.name, watch)
      try {
        for await (const { type, key } of troupe.map(map).watch({ signal }))
          watch.changes.push({ type, key: `${map.name}:${key}`, at: now() })
      } catch (error) {
        if (!signal.aborted && !isTroupeError(error, 'COMPACTED')) throw error
        await sleep(100)
      }
    }
  }

  async #touch(troupe: Troupe, { map, key, life }: Session, now: () => Millis): Promise<void> {
    const touch: Timed = { begun: now(), ended: Number.POSITIVE_INFINITY, ttl: life.write.ttl + 1000 }
    life.touch = touch
    const touching = troupe.map(map).touch(key, touch.ttl, CALL)
    const found = touching.then(({ existed }) => (existed ? {} : undefined))
    const sighting = await sight(life, 'touch', now, found)
    if (sighting?.isPresent === true) touch.ended = now()
    else if (sighting !== undefined) touch.ttl = 0
  }

  #add({ random }: ProgramContext, write: Timed): Session {
    const [map, key] = [pick(random, SESSIONS), `${pick(random, OWNERS)}/${this.#all.length}.`]
    const life: Life = { type: 'life', key: `${map.name}:${key}`, write, sightings: [] }
    this.lives.push(life)
    this.#all.push({ map, key, life })
    return { map, key, life }
  }
}

/** Records what a call that has just begun finds. Resolves with undefined if the call fails. */
async function sight(life: Life, by: string, now: () => Millis, call: Promise<Found>): Promise<Sighting | undefined> {
  const begun = now()
  const found = await attempt(call)
  if (found.outcome !== 'ok') return undefined
  const sighting = { by, begun, ended: now(), isPresent: found.value !== undefined, ...found.value }
  life.sightings.push(sighting)
  return sighting
}
