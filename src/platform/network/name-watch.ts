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

  /** The names that wait for the first lookup. */
  get unknown(): readonly string[] {
    return this.#hasLookedUp ? [] : this.#addresses.filter(hasName)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  /**
   * Connects to the found addresses. A name with one address stays a name: certificates contain it, and it may point to
   * another machine later.
   */
  #redial(): void {
    this.#dial([...new Set(this.#addresses.flatMap((address) => this.#found.get(address) ?? [address]))])
  }

  async #review(): Promise<void> {
    let isNews = false
    for (const address of this.#addresses.filter(hasName)) {
      const { host, port } = parseAddress(address)
      // If the name cannot be looked up now, the nodes that it had before may still be there.
      const hosts = await this.#lookup(host).catch(() => undefined)
      if (hosts === undefined) continue
      const before = this.#found.get(address)
      const found = hosts.length > 1 ? hosts.map((each) => formatAddress({ host: each, port })).sort() : undefined
      if (found?.join() === before?.join()) continue
      isNews = true
      if (found === undefined) this.#found.delete(address)
      else this.#found.set(address, found)
    }
    if (this.#isClosed) return
    this.#hasLookedUp = true
    if (isNews) this.#redial()
    this.#timer = setTimeout(() => void this.#review(), this.#backoff.next()).unref()
  }
}

function hasName(address: string): boolean {
  const { host } = parseAddress(address)
  return isIP(host) === 0 && host !== 'localhost'
}

async function lookupAll(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address)
}
