/**
 * Gives each definition that a program uses its gate, and compares it with the maps of the cluster in the background. Warns
 * of namesakes that both have keys, and stores the `ttl` and `limit` for tools.
 */

import { defined, LONGEST_MS } from '../../../base/argument.ts'
import { pauseLength } from '../../../base/backoff.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { isTransient } from '../../../call/retry.ts'
import { allEnded } from '../../../call/steps.ts'
import { CATALOGUE } from '../../../contract/convention/catalogue.ts'
import { outside } from '../../../contract/middleware/within.ts'
import type { Log } from '../../../telemetry/log/log.ts'
import { catalogueOf, entryKey, isOwnMap, isSameMap, type KnownMap, readTopic, shortName } from './catalogue.ts'
import type { Feeding } from './feed.ts'
import { Gate, type GatePorts } from './gate.ts'
import { listMaps } from './listing.ts'
import { byShortName, HIDDEN_KEYS, hiddenBy, hidingText } from './namesakes.ts'

/** The most maps that a program compares, because their names may come from users. */
const MOST_MAPS = 1000
/** The most entries of the catalogue. Beyond them, it takes no new `ttl` or `limit`. */
const MOST_ENTRIES = 10_000
/** The pauses between the rounds of a program, while definitions keep coming or the cluster does not answer. */
const PAUSES = { firstMs: 20, longestMs: 10_000 }
const LEAST_PAUSE_MS: Millis = 500
const CALL = { timeout: 5000 }

export interface DefinitionPorts extends GatePorts {
  readonly log: Log
}

export type UsedDefinition = { readonly name: string } & Feeding &
  ({ readonly consensus: 'paxos' } | { readonly consistency: 'strong' | 'eventual' })

/** The maps with keys by their short names, and the size of the catalogue. */
interface Survey {
  readonly maps: ReadonlyMap<string, readonly KnownMap[]>
  readonly entries: number
}

export function knownMap(definition: UsedDefinition): KnownMap {
  const { name } = definition
  if ('consensus' in definition) return { name, kind: 'paxos' }
  const { ttl, limit } = definition as Partial<KnownMap>
  return { name, kind: definition.consistency, ...defined({ ttl, limit }) }
}

export class Definitions {
  readonly #ports: DefinitionPorts
  readonly #seen = {
    strong: new Map<string, Gate>(),
    eventual: new Map<string, Gate>(),
    paxos: new Map<string, Gate>(),
  }
  /** The definitions whose comparison has not ended. */
  readonly #open = new Set<KnownMap>()
  /** The last feed that this program has named for each map. Each definition counts once, so that two do not take turns. */
  readonly #feeds = new Map<string, { readonly text: string; readonly stored: Promise<void> }>()
  readonly #fed = new WeakSet<UsedDefinition>()
  #left = MOST_MAPS
  #isRunning = false
  /** Ends the present pause, because a new definition has come. */
  #wake: AbortController | undefined

  constructor(ports: DefinitionPorts) {
    this.#ports = ports
    ports.closed.addEventListener('abort', () => this.#wake?.abort(), { once: true })
  }

  /**
   * Notes that the program uses a definition. The first one of each map counts, and so does one with a further feed.
   * Returns the gate, while calls need it.
   */
  use(definition: UsedDefinition): Gate | undefined {
    const { name } = definition
    const seen = this.#seen['consensus' in definition ? 'paxos' : definition.consistency]
    if (definition.feed !== undefined && !this.#fed.has(definition)) this.#feed(definition)
    const known = seen.get(name)
    if (known?.isFree === true || 'isOfTool' in definition || isOwnMap(name)) return undefined
    if (known !== undefined) return known
    if (this.#left === 0) {
      this.#ports.log.limits.reached('definitions')
      return undefined
    }
    const map = knownMap(definition)
    const gate = new Gate(map, this.#ports)
    seen.set(name, gate)
    this.#compareLater(map)
    return gate
  }

  /** The engine gets the feed also if this program never calls the map. A call would repeat a failure. */
  #feed(definition: UsedDefinition): void {
    const { name, feed } = definition
    const text = JSON.stringify(feed)
    this.#fed.add(definition)
    const former = this.#feeds.get(name)
    if (former?.text === text) return
    const map = knownMap(definition)
    const gate = new Gate(map, this.#ports, feed, former?.stored)
    if (!this.#seen.strong.has(name) && this.#left > 0) this.#compareLater(map)
    this.#seen.strong.set(name, gate)
    const stored = gate.pass({ timeout: LONGEST_MS }).catch((error: unknown) => {
      const { log, closed } = this.#ports
      if (closed.aborted || !isTroupeError(error)) return
      const message = `the feed of the map '${name}' cannot be set: ${error.message}`
      log.add({ level: 'error', module: 'map', code: error.code, message })
    })
    this.#feeds.set(name, { text, stored })
  }

  #compareLater(map: KnownMap): void {
    this.#left--
    this.#open.add(map)
    if (this.#isRunning) this.#wake?.abort()
    else void outside(this.#ports, () => this.#run())
  }

  async #run(): Promise<void> {
    const { closed } = this.#ports
    this.#isRunning = true
    // Gather the definitions of this turn, and let their first calls leave first.
    await pauseUnlessAborted(this.#ports, 0, closed)
    for (let round = 0; this.#open.size > 0 && !closed.aborted; round++) {
      const wake = new AbortController()
      this.#wake = wake
      await this.#round()
      // A new definition cuts the pause short, but not so far that ever new names keep the cluster busy.
      const pause = pauseLength(PAUSES, round)
      await pauseUnlessAborted(this.#ports, Math.min(pause, LEAST_PAUSE_MS), closed)
      await pauseUnlessAborted(this.#ports, Math.max(0, pause - LEAST_PAUSE_MS), wake.signal)
    }
    this.#isRunning = false
  }

  async #round(): Promise<void> {
    const uses = [...this.#open]
    try {
      if (this.#ports.driver.maps.list === undefined) return await this.#storePlaced(uses)
      const all = await listMaps(
        this.#ports.driver,
        { ...CALL, enough: MOST_ENTRIES },
        uses.map((map) => shortName(map.name)),
      )
      const survey = { maps: byShortName(all), entries: all.find(({ name }) => name === CATALOGUE)?.keys ?? 0 }
      if (survey.entries >= MOST_ENTRIES) await this.#prune(survey)
      await allEnded(uses.map((use) => this.#compare(use, survey)))
    } catch (error) {
      // An error that does not pass by itself means that the driver, or its login, lacks the means.
      if (!isTransient(error)) for (const use of uses) this.#open.delete(use)
    }
  }

  async #compare(map: KnownMap, survey: Survey): Promise<void> {
    const { ttl, limit } = map
    const hasLifetime = ttl !== undefined || limit !== undefined
    // An empty cluster must stay empty, so that a backup can be restored into it.
    if (hasLifetime && survey.maps.size === 0) return
    if (hasLifetime || survey.entries > 0) await this.#store(map, survey)
    await this.#warn(map, survey)
    this.#open.delete(map)
  }

  /** Without a list of maps, a later definition finds a placement only in the catalogue. */
  async #storePlaced(maps: readonly KnownMap[]): Promise<void> {
    for (const map of maps) {
      const { name, kind } = map
      if (/@[^+]/.test(name)) await this.#add({ name, kind })
      this.#open.delete(map)
    }
  }

  /** Two namesakes that both have keys go on working, so only the log can tell of them. */
  async #warn(map: KnownMap, { maps }: Survey): Promise<void> {
    const namesakes = maps.get(shortName(map.name)) ?? []
    if (namesakes.length < 2 || !namesakes.some((other) => isSameMap(other, map))) return
    const catalogue = catalogueOf(this.#ports.opener)
    const hidden = hiddenBy(map, namesakes, (await catalogue.get(entryKey('accepted', map.name), CALL))?.value ?? [])
    if (hidden.length === 0) return
    const details = { map: map.name, kind: map.kind }
    this.#ports.log.add({ level: 'warn', module: 'map', code: HIDDEN_KEYS, message: hidingText(map, hidden), details })
  }

  /** Makes the catalogue say what the definition says. Writes only if it differs. */
  async #store(map: KnownMap, { entries }: Survey): Promise<void> {
    const stored = (await catalogueOf(this.#ports.opener).get(entryKey('defined', map.name), CALL))?.value
    if (lifetimeText(stored?.find((other) => isSameMap(other, map))) === lifetimeText(map)) return
    if (stored === undefined && entries >= MOST_ENTRIES) return this.#ports.log.limits.reached('definitions')
    await this.#add(map)
  }

  async #add(map: KnownMap): Promise<void> {
    const change = (maps: readonly KnownMap[] = []): KnownMap[] => [...maps.filter((one) => !isSameMap(one, map)), map]
    await catalogueOf(this.#ports.opener).update(entryKey('defined', map.name), change, CALL)
  }

  /** Removes the entries of names without keys. */
  async #prune({ maps }: Survey): Promise<void> {
    const { opener } = this.#ports
    const unused = [...(await readTopic(opener, 'defined', CALL)).keys()].filter((name) => !maps.has(name))
    await catalogueOf(opener).deleteMany(
      unused.slice(0, MOST_MAPS).map((name) => entryKey('defined', name)),
      CALL,
    )
  }
}

function lifetimeText(map: KnownMap | undefined): string {
  return `${map?.ttl} ${map?.limit?.keys} ${map?.limit?.bytes}`
}
