/**
 * Holds back the first calls under a definition until the engine has its feed. Refuses them if it would hide the keys of a
 * map (decision 135).
 */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { lazy } from '../../../base/lazy.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type { Once } from '../../../call/once.ts'
import { isTransient, LONG_PAUSES, type RetryPorts, retry } from '../../../call/retry.ts'
import type { UnfinishedWrites } from '../../../call/unfinished-writes.ts'
import type { CallOptions, MapSize } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { outside } from '../../../contract/middleware/within.ts'
import { methodOf, wrapDriver } from '../../../contract/middleware/wrap.ts'
import type { Caches } from '../cache/caches.ts'
import { followedDriver } from '../cache/followed-driver.ts'
import { heldMethod, Line } from '../line.ts'
import {
  type Converting,
  catalogueOf,
  entryKey,
  isSameMap,
  type MapIdentity,
  type MapOpener,
  mapWords,
  shortName,
} from './catalogue.ts'
import { type Feeding, storeFeed } from './feed.ts'
import { hasKeys, listMaps, probeMaps } from './listing.ts'
import { hiddenBy, hidingText } from './namesakes.ts'

/** How long a check waits for a majority, before it takes the word of the nearest replicas. */
const MAJORITY_WAIT_MS: Millis = 1000
const CALL = { timeout: 5000 }

export interface GatePorts extends RetryPorts {
  readonly driver: CompleteDriver
  /** The driver of the application's calls, below the caches. */
  readonly traced: CompleteDriver
  readonly hasOneEngine: boolean
  readonly caches: Caches
  readonly opener: MapOpener
  readonly closed: AbortSignal
  readonly unfinished: UnfinishedWrites
  /** The lists of maps that are under way. Many new maps at once would otherwise each list all others. */
  readonly lists: Once<readonly MapSize[]>
}

export class Gate {
  readonly #feed: Feeding['feed']
  readonly #after: Promise<void> | undefined
  readonly #map: MapIdentity
  readonly #ports: GatePorts
  /** Undefined before the first call. Also after a refusal, because a conversion may follow it. */
  #line: Line | undefined

  /** Returns the driver for the handles of the map. */
  readonly driver: () => CompleteDriver = lazy(() => {
    const { traced, caches, unfinished } = this.#ports
    // The driver does not know of a held write, so `drain` would miss it.
    const counted: Gate['call'] = (options, send) => this.call(options, send).finally(unfinished.begin())
    const gated = wrapDriver(
      traced,
      ({ args }) => args[0] === 'name',
      (operation, facet) => heldMethod(this, operation, methodOf(operation, facet), counted),
    )
    return followedDriver(gated, caches)
  })

  /** @param after settles when the feed of an earlier definition is set, so that the later one wins */
  constructor(map: MapIdentity, ports: GatePorts, feed?: Feeding['feed'], after?: Promise<void>) {
    this.#feed = feed
    this.#after = after
    this.#map = map
    this.#ports = ports
  }

  get isFree(): boolean {
    return this.#line?.isFree === true
  }

  call<Result>(options: CallOptions, send: (left: CallOptions) => Promise<Result>): Promise<Result> {
    const ports = this.#ports
    const timeout = Math.min(MAJORITY_WAIT_MS, Math.ceil((options.timeout ?? DEFAULT_TIMEOUT_MS) / 4))
    const check = (): Promise<void> => outside(ports, () => this.#check(timeout))
    this.#line ??= new Line(check(), `the first look at the map ${mapWords(this.#map)}`, ports)
    return this.#line.call(options, send)
  }

  /** Resolves when a transaction or a handler may use the map. */
  pass(options: CallOptions): Promise<void> {
    return this.call(options, async () => {})
  }

  async #check(timeout: Millis): Promise<void> {
    const note = (error: unknown): boolean => {
      if (this.#line !== undefined) this.#line.obstacle = error
      return isTransient(error)
    }
    const policy = { ...LONG_PAUSES, isTransient: note }
    const { closed } = this.#ports
    if (closed.aborted) return
    // After a lasting error, the driver or its login lacks the means. Or the calls will fail in the same way.
    const hidden = await retry(this.#ports, policy, closed, () => this.#hidden(timeout)).catch(() => [])
    const [feed, { name }] = [this.#feed, this.#map]
    const store = async (wanted: NonNullable<Feeding['feed']>): Promise<void> => {
      await this.#after
      // The feed would send the copies.
      if (wanted !== false && this.#ports.driver.maps.setFeed !== undefined) await this.#refuseFilling(timeout)
      await storeFeed(this.#ports, name, wanted, CALL)
    }
    try {
      closed.throwIfAborted()
      if (hidden.length > 0)
        throw new TroupeError('CONVERTED', hidingText(this.#map, hidden), { details: { map: name } })
      if (feed !== undefined) await retry(this.#ports, policy, closed, () => store(feed))
    } catch (error) {
      this.#line = undefined
      throw error
    }
  }

  async #hidden(timeout: Millis): Promise<readonly MapIdentity[]> {
    const map = this.#map
    const { driver, lists } = this.#ports
    const isFilled =
      map.kind === 'eventual'
        ? (await driver.eventualMaps.list(CALL)).some(({ name }) => name === map.name)
        : map.kind === 'strong' && (await hasKeys(driver.maps, map.name, timeout).catch(() => false))
    if (isFilled || (await this.#others(timeout, lists)).length === 0) return []
    const [accepted = []] = await Promise.all([
      this.#entryOf<readonly MapIdentity[]>('accepted', timeout),
      this.#refuseFilling(timeout),
    ])
    // Look again, because a conversion may have ended in the meantime.
    return hiddenBy(map, await this.#others(timeout), accepted)
  }

  async #refuseFilling(timeout: Millis): Promise<void> {
    const converting = await this.#entryOf<Converting>('converting', timeout)
    if (converting !== undefined && isSameMap(converting.to, this.#map))
      throw new TroupeError('TIMEOUT', `the keys of ${mapWords(this.#map)} are being converted: see \`troupe doctor\``)
  }

  async #entryOf<Value>(topic: 'accepted' | 'converting', timeout: Millis): Promise<Value | undefined> {
    const read = (options: object): Promise<{ readonly value: Value } | undefined> =>
      catalogueOf<Value>(this.#ports.opener).get(entryKey(topic, this.#map.name), options)
    return (await read({ timeout }).catch(() => read({ ...CALL, read: 'local' })))?.value
  }

  /** Lists the namesakes that have keys; none if this map has keys too. */
  async #others(timeout: Millis, lists?: GatePorts['lists']): Promise<readonly MapIdentity[]> {
    const map = this.#map
    const { driver, opener } = this.#ports
    const name = shortName(map.name)
    const isEventual = map.kind === 'eventual'
    const nearest = async (error: unknown): Promise<readonly MapIdentity[]> => {
      if (isTroupeError(error, 'UNSUPPORTED')) return probeMaps(driver, opener, name, CALL)
      if (this.#line !== undefined) this.#line.obstacle = error
      const options = { ...(isEventual ? { timeout } : CALL), enough: 1, read: 'local' } as const
      const listed = listMaps(driver, options, map.kind === 'paxos' ? [name] : [], lists)
      // A node answers for an eventually consistent map even if it reaches no replica of some shard.
      return isEventual ? listed.catch(() => []) : listed
    }
    const all = await listMaps(driver, { timeout, enough: 1 }, [name], lists).catch(nearest)
    return all.some((other) => isSameMap(other, map)) ? [] : all.filter((other) => shortName(other.name) === name)
  }
}
