/**
 * Removes expired keys from Redis, whose own expiry would neither reach watches nor the order of a map's keys.
 *
 * A program sweeps the maps that it writes. It also enters them in a schedule, from which any program takes over. A
 * script cannot do that together with the write, because the schedule lies in another slot of a cluster.
 */

import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import { BACKGROUND_TIME } from '../shared/time.ts'
import type { Argument, RedisLink } from './link.ts'
import { MAP_SCRIPTS } from './map-script.ts'
import type { RedisKeys } from './names.ts'
import { listOf, type Reply, textOf } from './reply.ts'
import { type Script, scriptOf, WHOLE } from './script.ts'

const ROUND_MS: Millis = 1000
/** How long a map is left to the program that has entered or claimed it. */
const CLAIM_MS: Millis = 2000
/** The most maps that a program claims at once. */
const MOST_MAPS = 100

/** The schedule has the time of each map's next sweep, in microseconds. Its first write needs no memory. */
const SCHEDULE = `${WHOLE}
local clock = redis.call('TIME')
local function after(ms) return whole(clock[1] * 1000000 + clock[2] + ms * 1000) end
local function plan(map, time)
  redis.call('ZREM', KEYS[1], map)
  if time then redis.call('ZADD', KEYS[1], time, map) end
end
`

export const SWEEPER_SCRIPTS: Readonly<Record<'enter' | 'claim' | 'release', Script>> = {
  /** Enters a map: `map`. */
  enter: scriptOf(`${SCHEDULE}plan(ARGV[1], after(${CLAIM_MS}))`),
  /** Claims the maps that are due. Returns the time that marks this claim, and the maps. */
  claim: scriptOf(`${SCHEDULE}
local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', after(0), 'LIMIT', 0, ${MOST_MAPS})
for _, map in ipairs(due) do plan(map, after(${CLAIM_MS})) end
return { after(${CLAIM_MS}), due }`),
  /** Plans the next sweep, or none, unless a writer has entered the map meanwhile: `map, claim, milliseconds`. */
  release: scriptOf(`${SCHEDULE}
if tonumber(redis.call('ZSCORE', KEYS[1], ARGV[1]) or 0) == tonumber(ARGV[2]) then
  plan(ARGV[1], ARGV[3] ~= '' and after(ARGV[3]))
end`),
}

export class RedisSweeper {
  readonly #link: RedisLink
  readonly #names: RedisKeys
  /** The maps that this program has entered since its last round. */
  readonly #entered = new Set<string>()
  /** The maps that this program has failed to enter. */
  readonly #missed = new Set<string>()
  /** The maps that this program sweeps now. */
  readonly #busy = new Set<string>()
  #isRunning = false

  constructor(link: RedisLink, names: RedisKeys) {
    this.#link = link
    this.#names = names
  }

  /** Begins the rounds, which go on until the driver closes. */
  start(): void {
    if (!this.#isRunning) void this.#keepSweeping()
    this.#isRunning = true
  }

  /** Enters the map of a write that may give a key an expiry. Does so again afterwards, in case that the write was slow. */
  async during<Result>(map: string, write: Promise<Result>): Promise<Result> {
    this.#enter(map)
    try {
      return await write
    } finally {
      this.#enter(map)
    }
  }

  #enter(map: string): void {
    if (this.#entered.has(map)) return
    this.#entered.add(map)
    this.start()
    // After a failure, the next round enters the map again.
    this.#run(SWEEPER_SCRIPTS.enter, this.#names.expiring, [map]).catch(() => this.#missed.add(map))
  }

  async #keepSweeping(): Promise<void> {
    const { closing } = this.#link.calls
    while (!closing.aborted) {
      try {
        await pause(BACKGROUND_TIME, ROUND_MS, closing)
        await this.#round()
      } catch {
        // Ignore a failure, because the next round does the work.
      }
    }
  }

  async #round(): Promise<void> {
    const own = takeAll(this.#entered)
    for (const map of takeAll(this.#missed)) this.#enter(map)
    for (const map of own) void this.#sweep(map)
    for (let count = MOST_MAPS; count === MOST_MAPS;) {
      const [claim, due] = listOf(await this.#run(SWEEPER_SCRIPTS.claim, this.#names.expiring, []))
      for (const map of listOf(due)) void this.#sweep(textOf(map), textOf(claim))
      count = listOf(due).length
    }
  }

  /** Removes the expired keys of a map, in short scripts between which Redis serves other calls. */
  async #sweep(map: string, claim?: string): Promise<void> {
    if (this.#busy.has(map)) return
    this.#busy.add(map)
    try {
      let next: Reply = 0
      while (next === 0) next = await this.#run(MAP_SCRIPTS.expire, this.#names.map(map), [])
      if (claim !== undefined)
        await this.#run(SWEEPER_SCRIPTS.release, this.#names.expiring, [map, claim, textOf(next)])
    } catch {
      // Ignore a failure, because the map stays in the schedule.
    } finally {
      this.#busy.delete(map)
    }
  }

  async #run(script: Script, key: string, given: readonly Argument[]): Promise<Reply> {
    const link = this.#link
    return await link.calls.run({}, (signal) => link.script(script, key, given, signal))
  }
}

function takeAll(maps: Set<string>): readonly string[] {
  const all = [...maps]
  maps.clear()
  return all
}
