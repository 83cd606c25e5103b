/** Copies the keys of a frozen map to a map that is filling, and verifies the copy. */

import { invalidArgument, shown } from '../../../base/argument.ts'
import { isEqualSpan, spanOf } from '../../../base/binary/span.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { REGISTER_LIMIT_BYTES } from '../../../base/limit.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type WallMillis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type { FedMap, Revision, ScannedEntry } from '../../../contract/contract.ts'
import { checkKeyOf } from '../../data/key.ts'
import { ENTITY_PREFIX, isSameMap, type MapIdentity, shortName } from '../../data/map/catalogue.ts'
import { movedFeed } from '../../data/map/feed.ts'
import { listMaps } from '../../data/map/listing.ts'
import { decodeRecord } from '../../entity/state/record.ts'
import { batchesOf, copyKeys } from '../copy/copier.ts'
import { BATCH_KEYS, type Epoch, type Side, type SidePorts, sideOf } from './side.ts'

const NAME_LIMIT = 128

/** How far a conversion has come. */
export interface ConversionProgress {
  /** The conversion reads the keys to see that they fit the new definition, copies them, and reads them back. */
  readonly phase: 'checking' | 'copying' | 'verifying'
  /** How many keys this phase has done. */
  readonly keys: number
}

export interface CopyPorts extends SidePorts {
  readonly onProgress: (progress: ConversionProgress) => void
}

/** The map that keeps the older value of each key that both definitions had. */
export function replacedMapOf({ name }: MapIdentity): string {
  return `troupe/replaced/${shortName(name)}`.slice(0, NAME_LIMIT)
}

export class Copy {
  readonly source: Side
  readonly target: Side
  readonly #ports: CopyPorts
  readonly #from: MapIdentity
  readonly #to: MapIdentity

  constructor(ports: CopyPorts, from: MapIdentity, to: MapIdentity) {
    this.#ports = ports
    this.#from = from
    this.#to = to
    this.source = sideOf(ports, from)
    this.target = sideOf(ports, to)
  }

  /** Throws `INVALID_ARGUMENT` or `TOO_LARGE` for a key that the target cannot have. */
  async check(): Promise<void> {
    const [fed, other] = await Promise.all([this.#fed(this.#from), this.#fed(this.#to)])
    if (other !== undefined) throw this.#stays('its copies would be sent again: remove the feed of the new definition')
    if (fed !== undefined && (this.#to.kind !== 'strong' || isRanged(this.#to.name) || !(await this.isTargetEmpty())))
      throw this.#stays('the new definition can have none, or has keys of its own: remove the feed')
    if (fed !== undefined) await movedFeed(this.#ports.parts.driver, fed, this.#ports.call)
    for await (const batch of this.#batches('checking')) {
      for (const entry of batch) checkEntry(this.#to, entry, this.#ports.parts.codec)
      // Both the key and its copy would expire.
      if (fed !== undefined && batch.some(({ ttl }) => ttl !== undefined))
        throw this.#stays('it has keys that expire: take their `ttl` away, or remove the feed')
    }
  }

  /** The last records of the frozen source must arrive before the first ones of the target. */
  async awaitFeed(): Promise<void> {
    const { parts, call } = this.#ports
    if ((await this.#fed(this.#from)) === undefined) return
    await parts.driver.catchUp?.({ ...call, timeout: call.timeout ?? DEFAULT_TIMEOUT_MS })
  }

  /** Call this while neither map takes writes. */
  async moveFeed(): Promise<void> {
    const { parts, call } = this.#ports
    const fed = await this.#fed(this.#from)
    if (fed === undefined) return
    await parts.driver.maps.setFeed?.(this.#to.name, await movedFeed(parts.driver, fed, call), call)
    await parts.driver.maps.setFeed?.(fed.name, undefined, call)
  }

  async #fed({ kind, name }: MapIdentity): Promise<FedMap | undefined> {
    const { parts, call } = this.#ports
    return (await parts.driver.maps.feeds?.(call))?.find((fed) => kind === 'strong' && fed.name === name)
  }

  #stays(cause: string): TroupeError {
    return new TroupeError(
      'UNSUPPORTED',
      `the map '${shortName(this.#from.name)}' cannot move with a feed, because ${cause}`,
    )
  }

  /** Whether a conversion that has ended has moved the keys of the source. */
  async isSourceConverted(): Promise<boolean> {
    try {
      if (this.#from.kind === 'strong') for await (const _ of this.source.scan()) break
      return false
    } catch (error) {
      if (isTroupeError(error, 'CONVERTED')) return true
      throw error
    }
  }

  /** Asks the list of maps, because the mark of the target bars its scans. */
  async isTargetEmpty(): Promise<boolean> {
    const { parts, call } = this.#ports
    const maps = await listMaps(parts.driver, call, this.#to.kind === 'paxos' ? [this.#to.name] : [])
    return !maps.some((map) => isSameMap(map, this.#to))
  }

  /** Resolves with the number of keys, once a whole pass has found each of them in the target. */
  run(epoch: Epoch): Promise<number> {
    const hasConditions = this.#to.kind !== 'eventual'
    return copyKeys<ScannedEntry>({
      batches: (phase) => this.#batches(phase),
      write: (batch) =>
        allEnded(batch.map((entry) => (hasConditions ? this.#create(entry, epoch) : this.#settle(entry, epoch)))),
      repair: async (batch) => (await allEnded(batch.map((entry) => this.#settle(entry, epoch)))).includes(true),
      unsettled: () =>
        new TroupeError('CONFLICT', 'keys still change while they are copied: stop the programs that write them'),
    })
  }

  /** Counts the values that have lost against a later write under the other definition. */
  async countReplaced(): Promise<number> {
    let keys = 0
    for await (const _ of sideOf(this.#ports, { name: replacedMapOf(this.#from), kind: 'strong' }).scan()) keys++
    return keys
  }

  /** Yields the keys of the source, and reports the progress after each batch. */
  async *#batches(phase: ConversionProgress['phase']): AsyncGenerator<readonly ScannedEntry[]> {
    let keys = 0
    for await (const batch of batchesOf(this.source.scan(), BATCH_KEYS)) {
      yield batch
      keys += batch.length
      this.#ports.onProgress({ phase, keys })
    }
    if (keys === 0) this.#ports.onProgress({ phase, keys })
  }

  /** Saves a read for the usual key, which the target does not have. */
  async #create(entry: ScannedEntry, epoch: Epoch): Promise<boolean> {
    try {
      return await this.#write(entry, 0n, epoch)
    } catch (error) {
      if (!isTroupeError(error, 'CONFLICT')) throw error
      return this.#settle(entry, epoch, true)
    }
  }

  /**
   * Makes sure that the target has the key. Of two values, it gets the later one, and the other one is kept aside.
   * Resolves with true if it has written the key.
   *
   * @param isFirst whether this run has yet to write the key, so that an equal value may have another expiry
   */
  async #settle(entry: ScannedEntry, epoch: Epoch, isFirst = false): Promise<boolean> {
    const found = await this.target.read(entry.key)
    if (found !== undefined) {
      // Only the revisions of strong maps follow the clock.
      const isLater = this.#from.kind === this.#to.kind && entry.revision > found.revision
      const lost = { map: replacedMapOf(this.#from), key: entry.key, value: (isLater ? found : entry).value }
      if (!isEqualSpan(spanOf(found.value), spanOf(entry.value)))
        await epoch.commit(async () => [{ type: 'set', ...lost }])
      else if (!isFirst) return false
      if (!isLater) return false
    }
    return this.#write(entry, found?.revision ?? 0n, epoch)
  }

  async #write(entry: ScannedEntry, ifRevision: Revision, epoch: Epoch): Promise<boolean> {
    const lifetime = entry.ttl === undefined ? {} : await this.#lifetime(entry.key)
    if (lifetime === undefined) return false
    await this.target.write({ ...entry, ...lifetime }, ifRevision, epoch)
    return true
  }

  /** Tells the expiry of a key so that no delay of its copy moves it. Undefined if the key has expired. */
  async #lifetime(key: string): Promise<{ readonly ttl: Millis; readonly since?: WallMillis } | undefined> {
    const { clock } = this.#ports.parts
    const began = clock.now()
    const { time: earliest } = await this.target.lifetime(key)
    const { time, ttl } = await this.source.lifetime(key)
    if (ttl === undefined) return undefined
    if (time === undefined || earliest === undefined) return { ttl }
    // The time of the source counts only as far as the target's can agree, because one of them may await a correction.
    const since = Math.min(Math.max(time, earliest), earliest + clock.now() - began)
    // A read rounds the remaining time up.
    return { ttl: Math.max(1, ttl - 1), since }
  }
}

function checkEntry(to: MapIdentity, { key, value, ttl }: ScannedEntry, codec: SidePorts['parts']['codec']): void {
  checkKeyOf(to.name, key)
  // These kinds get decoded values. A failure during the copy would leave the source frozen.
  if (to.kind !== 'strong') checkReadable(key, () => codec.decode(value))
  if (to.kind === 'paxos' && ttl !== undefined)
    throw invalidArgument(`the key ${shown(key)} expires, which no key of a Paxos map can: remove its \`ttl\``)
  if (to.kind === 'paxos' && value.length > REGISTER_LIMIT_BYTES) {
    const rule = `a value of a Paxos map may have at most ${REGISTER_LIMIT_BYTES} bytes`
    throw new TroupeError('TOO_LARGE', `${rule}, got ${value.length} for ${shown(key)}: delete or shorten it`)
  }
  if (to.name.startsWith(ENTITY_PREFIX) && decodeRecord(value).timers.size > 0) {
    const remedy = 'cancel the timers first, or keep the placement, which changes only the speed'
    throw invalidArgument(`the entity ${shown(key)} has a timer, which cannot move: ${remedy}`)
  }
}

function checkReadable(key: string, decode: () => unknown): void {
  try {
    decode()
  } catch {
    const remedy = 'call `troupe.cluster.convert` in a program with the `codec` that has written it'
    throw invalidArgument(`this program cannot decode the value of ${shown(key)}: ${remedy}`)
  }
}
