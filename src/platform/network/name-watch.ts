/**
 * Finds the nodes behind names that stand for several addresses, such as a headless service of Kubernetes. Such a name
 * gets more addresses while pods start, so it is looked up again and again.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { clearTimeout, setTimeout } from 'node:timers'
import { formatAddress, parseAddress } from '../../api/runtime/address.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Millis } from '../../base/time.ts'

type Lookup = (host: string) => Promise<readonly string[]>

const LOOKUP_MS: Millis = 2000
/** The pause between two lookups doubles, up to this many times the first one. A new list of addresses resets it. */
const MOST_PAUSES = 32

export class NameWatch {
  readonly #dial: (addresses: readonly string[]) => void
  readonly #lookup: Lookup
  readonly #backoff: Backoff
  /** The addresses behind each name that stands for several. */
  readonly #found = new Map<string, readonly string[]>()
  /** The names at which a node has answered since their last lookup. */
  readonly #outdated = new Set<string>()
  #addresses: readonly string[] = []
  #timer: NodeJS.Timeout | undefined
  /** Whether there is a name to look up from time to time. */
  #isReviewing = false
  #isClosed = false
  #hasLookedUp = false

  /** @param dial connects to exactly these addresses from now on */
  constructor(dial: (addresses: readonly string[]) => void, lookup: Lookup = lookupAll, everyMs: Millis = LOOKUP_MS) {
    this.#dial = dial
    this.#lookup = lookup
    this.#backoff = new Backoff({ firstMs: everyMs, longestMs: MOST_PAUSES * everyMs }, { next: Math.random })
  }

  /** Connects to the nodes at these addresses, and looks their names up from time to time. */
  dial(addresses: readonly string[]): void {
    this.#addresses = addresses
    this.#backoff.reset()
    this.#redial()
    if (this.#isReviewing || !addresses.some(hasName)) return
    this.#isReviewing = true
    void this.#review()
  }

  /** The names that wait for a lookup, which may find further nodes. */
  get unknown(): readonly string[] {
    return this.#addresses.filter((address) => (this.#hasLookedUp ? this.#outdated.has(address) : hasName(address)))
  }

  /** The host names whose lookup has led to this address. */
  namesOf(found: string): readonly string[] {
    return this.#addresses
      .filter((name) => this.#found.get(name)?.includes(found))
      .map((name) => parseAddress(name).host)
  }

  /**
   * Looks a name up at once, because a node has answered there. The last lookup may have failed, or have come too
   * early. New nodes that took this node for the only one could found a second cluster.
   */
  answered(address: string): void {
    if (!this.#addresses.includes(address) || !hasName(address)) return
    this.#outdated.add(address)
    void this.#lookUp(address)
  }

  /** Ends the wait for a name at which no node runs any more. */
  vacated(address: string): void {
    this.#outdated.delete(address)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  /** Connects to the found addresses. A name with one address stays a name: it may point to another machine later. */
  #redial(): void {
    this.#dial([...new Set(this.#addresses.flatMap((address) => this.#found.get(address) ?? [address]))])
  }

  async #review(): Promise<void> {
    for (const address of this.#addresses.filter(hasName)) await this.#lookUp(address)
    if (this.#isClosed) return
    this.#hasLookedUp = true
    this.#timer = setTimeout(() => void this.#review(), this.#backoff.next()).unref()
  }

  async #lookUp(address: string): Promise<void> {
    const { host, port } = parseAddress(address)
    // If the name cannot be looked up now, the nodes that it had before may still be there.
    const hosts = await this.#lookup(host).catch(() => undefined)
    if (hosts === undefined || this.#isClosed) return
    this.#outdated.delete(address)
    const found = hosts.length > 1 ? hosts.map((each) => formatAddress({ host: each, port })).sort() : undefined
    if (found?.join() === this.#found.get(address)?.join()) return
    if (found === undefined) this.#found.delete(address)
    else this.#found.set(address, found)
    this.#redial()
  }
}

function hasName(address: string): boolean {
  const { host } = parseAddress(address)
  return isIP(host) === 0 && host !== 'localhost'
}

async function lookupAll(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address)
}
