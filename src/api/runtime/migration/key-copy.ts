/** Makes the keys of the target equal to those of the source. It writes only those that differ, and reads them back. */

import { shown } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import { equalBytes } from '../../../base/binary/bytes.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { Millis } from '../../../base/time.ts'
import type { MapSize, Migration, MovedKey } from '../../../contract/contract.ts'
import { PageSize } from '../../data/page-size.ts'
import { batchesOf, copyKeys } from '../copy/copier.ts'
import type { Changes } from './changed-keys.ts'
import { type Comparison, Digest, type Sum } from './digest.ts'
import { differs, type Load, type MigrationPorts, migrationOf, type Side } from './side.ts'

/** By how much the remaining times of a key and its copy may differ, because they are read at different moments. */
const TTL_SLACK_MS: Millis = 1000

/** A key in the source and in the target. */
type Pair = readonly [wanted: MovedKey, present: MovedKey | undefined]

export class KeyCopy {
  readonly #ports: MigrationPorts
  readonly #source: Migration
  readonly #target: Migration
  readonly #load: Load
  /** The keys that were read from each map of the target. Keys that expire are left out, because they end at any time. */
  readonly #digests = new Map<string, Digest>()
  readonly #expiring = new Set<string>()
  /** How long the last three writes took. No repair avoids a delay that all of them had. */
  #writesMs: readonly Millis[] = [0, 0, 0]

  constructor(ports: MigrationPorts, load: Load) {
    this.#ports = ports
    this.#source = migrationOf(ports.source)
    this.#target = migrationOf(ports.target)
    this.#load = async (items) => {
      const began = ports.clock.now()
      await load(items)
      this.#writesMs = [...this.#writesMs.slice(1), ports.clock.now() - began]
    }
  }

  async copy({ isAll, maps }: Changes): Promise<void> {
    if (isAll) {
      const [source, target] = await this.#lists()
      for (const map of new Set([...source.keys(), ...target.keys()])) await this.#copyMap(map, source.get(map))
      return
    }
    for (const [map, keys] of maps) await (keys === 'all' ? this.#copyMap(map) : this.#copyChanged(map, [...keys]))
  }

  /** Compares a map again if the numbers of its keys differ. The source must be frozen. */
  async recount(): Promise<void> {
    const [source, target] = await this.#lists()
    for (const map of new Set([...source.keys(), ...target.keys()]))
      if (source.get(map) !== target.get(map) && !this.#expiring.has(map)) await this.#copyMap(map, source.get(map))
  }

  /** The sum of the keys in the target. */
  get sum(): Sum {
    return Digest.total(this.#digests.values())
  }

  /** Reads the whole source, which must not change any more. */
  async compare(target: Sum): Promise<Comparison> {
    const { source, call, onProgress } = this.#ports
    const digest = new Digest()
    for (const [map, count] of await sizesOf(source, this.#ports)) {
      let done = 0
      for await (const page of this.#source.keys(map, call)) {
        for (const key of page) add(digest, key, 1)
        done += page.length
        onProgress(`summing up the map '${map}': ${done} of ${count} keys`, { done, total: count })
      }
    }
    return { what: 'keys without ttl', source: digest.sum, target }
  }

  #lists(): Promise<[Map<string, number>, Map<string, number>]> {
    return Promise.all([sizesOf(this.#ports.source, this.#ports), sizesOf(this.#ports.target, this.#ports)])
  }

  /** Goes through the keys of both sides in their order. */
  async #copyMap(map: string, count = 0): Promise<void> {
    const { call, clock, onProgress } = this.#ports
    const digest = new Digest()
    this.#digests.set(map, digest)
    const copies = new Cursor(this.#target.keys(map, call))
    let done = 0
    for await (const page of this.#source.keys(map, call)) {
      const readAt = clock.now()
      const wanted = new Map(page.map((key): [string, Pair] => [key.key, [key, undefined]]))
      for await (const present of copies.upTo(page.at(-1)?.key ?? '')) {
        for (const copy of present) add(digest, copy, 1)
        for (const copy of present) wanted.set(copy.key, [wanted.get(copy.key)?.[0] ?? absent(copy), copy])
      }
      await this.#write(map, [...wanted.values()], readAt)
      done += page.length
      onProgress(`copying the map '${map}': ${done} of ${Math.max(done, count)} keys`, { done, total: count })
    }
    for await (const surplus of copies.upTo(undefined)) {
      for (const copy of surplus) add(digest, copy, 1)
      await this.#write(
        map,
        surplus.map((copy): Pair => [absent(copy), copy]),
        clock.now(),
      )
    }
  }

  async #copyChanged(map: string, keys: readonly string[]): Promise<void> {
    const { call, clock, onProgress } = this.#ports
    const size = new PageSize()
    for (let done = 0; done < keys.length;) {
      const places = keys.slice(done, done + size.items).map((key) => ({ map, key }))
      const [wanted, present] = await Promise.all([this.#source.find(places, call), this.#target.find(places, call)])
      await this.#write(
        map,
        wanted.map((key, at): Pair => [key, present[at]]),
        clock.now(),
      )
      size.saw([...wanted, ...present].map(({ value }) => value))
      done += places.length
      onProgress(`copying changes of the map '${map}': ${done} of ${keys.length} keys`, { done, total: keys.length })
    }
  }

  async #write(map: string, pairs: readonly Pair[], readAt: Millis): Promise<void> {
    const digest = this.#digests.getOrInsertComputed(map, () => new Digest())
    if (pairs.some(([{ ttl }]) => ttl !== undefined)) this.#expiring.add(map)
    const outdated = pairs.filter(([wanted, present]) => !isCopy(present, wanted))
    for (const [, present] of outdated) if (present !== undefined) add(digest, present, -1)
    const keys = outdated.map(([wanted]) => wanted)
    await copyKeys({
      batches: () => batchesOf(keys),
      write: (batch) => this.#load(batch.map((key) => aged(key, this.#ports.clock.now() - readAt))),
      repair: (batch, pass) => this.#repair(batch, pass, digest),
      unsettled: () => differs(`the expiry of a key of the map '${map}'`, this.#ports),
    })
  }

  /**
   * A delay between the read and the write of a key postpones the expiry of its copy. So keys that expire are compared
   * with the source again. Each pass allows more, because the delays of a slow target vary.
   */
  async #repair(batch: readonly MovedKey[], pass: number, digest: Digest): Promise<boolean> {
    const { call, clock } = this.#ports
    const began = clock.now()
    const hasTtl = batch.some(({ ttl }) => ttl !== undefined)
    const [copies, originals] = await Promise.all([
      this.#target.find(batch, call),
      hasTtl ? this.#source.find(batch, call) : batch,
    ])
    const slack = TTL_SLACK_MS * 2 ** pass + Math.min(...this.#writesMs) + clock.now() - began
    const wrong: MovedKey[] = []
    for (const [at, { map, key, value, ttl, revision }] of batch.entries()) {
      const [copy, original] = [required(copies[at], 'a copy'), required(originals[at], 'its original')]
      const mayHaveExpired = ttl !== undefined && copy.value === undefined
      if (!mayHaveExpired && !isSameValue(copy.value, value))
        throw differs(`the key ${shown(key)} of the map '${map}'`, this.#ports)
      if (pass === 0) add(digest, copy, 1)
      // A key that a program has written meanwhile comes again with the changes.
      if (ttl === undefined || (original.value !== undefined && original.revision !== revision)) continue
      if (Math.abs(timeLeftOf(copy) - timeLeftOf(original)) > slack) wrong.push(original)
    }
    if (wrong.length > 0) await this.#load(wrong)
    // No delay spoils a deletion, and programs may delete further keys during each pass.
    return wrong.some(({ value }) => value !== undefined)
  }
}

/** Takes keys from pages, up to a given key at a time. */
class Cursor {
  readonly #pages: AsyncIterator<readonly MovedKey[]>
  #rest: readonly MovedKey[] = []

  constructor(pages: AsyncIterable<readonly MovedKey[]>) {
    this.#pages = pages[Symbol.asyncIterator]()
  }

  /** Reads beyond `last` before it ends, so that it never meets a key that was written afterwards. */
  async *upTo(last: string | undefined): AsyncGenerator<readonly MovedKey[]> {
    for (;;) {
      const end = last === undefined ? -1 : this.#rest.findIndex(({ key }) => compareKeys(key, last) > 0)
      yield end < 0 ? this.#rest : this.#rest.slice(0, end)
      this.#rest = end < 0 ? [] : this.#rest.slice(end)
      const next = end < 0 ? await this.#pages.next() : undefined
      if (next === undefined || next.done === true) return
      this.#rest = next.value
    }
  }
}

async function sizesOf({ driver }: Side, { call }: MigrationPorts): Promise<Map<string, number>> {
  // The list may lack a map whose keys have all expired, and whose feed has yet to send that.
  const fed = ((await driver.maps.feeds?.(call)) ?? []).map(({ name }) => ({ name, keys: 0 }))
  const maps: readonly MapSize[] = [...fed, ...((await driver.maps.list?.(call)) ?? [])]
  return new Map(maps.map(({ name, keys }) => [name, keys]))
}

function add(digest: Digest, { map, key, value, ttl }: MovedKey, times: 1 | -1): void {
  if (value !== undefined && ttl === undefined) digest.add(`${map}\0${key}`, value, times)
}

function absent(key: MovedKey): MovedKey {
  return { ...key, value: undefined, ttl: undefined, revision: 0n }
}

/** Takes the time since a key was read off its `ttl`. The key stays, because a feed may have to send its end. */
function aged(key: MovedKey, ms: Millis): MovedKey {
  return key.ttl === undefined ? key : { ...key, ttl: Math.max(1, Math.ceil(key.ttl - ms)) }
}

function timeLeftOf({ value, ttl = Number.POSITIVE_INFINITY }: MovedKey): Millis {
  return value === undefined ? 0 : ttl
}

function isCopy(copy: MovedKey | undefined, { value, ttl, revision }: MovedKey): boolean {
  if (copy?.value === undefined || value === undefined) return copy?.value === value
  const expiresAlike =
    copy.ttl === undefined || ttl === undefined ? copy.ttl === ttl : Math.abs(copy.ttl - ttl) <= TTL_SLACK_MS
  return expiresAlike && copy.revision > revision && equalBytes(copy.value, value)
}

function isSameValue(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one === undefined || other === undefined ? one === other : equalBytes(one, other)
}
