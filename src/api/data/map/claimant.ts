/**
 * Shows other programs that this one still lives, while it computes values for `remember`. Its claims name an ephemeral lock,
 * which ends with its connection. All computations share the lock, so that none pays for it.
 */

import { type Random, randomId } from '../../../base/random.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { repeat } from '../../../call/pause.ts'
import type { Fence, Hold, Locks } from '../../../contract/contract.ts'

/** How long the lock stays after its last use, at least. It is also its ttl. */
const IDLE_MS: Millis = 10_000
/** A computation goes on without the lock if that takes longer. */
const LOCK_TIMEOUT_MS: Millis = 500

interface ClaimantPorts extends TimePorts {
  readonly driver: { readonly name: string; readonly locks: Locks }
  readonly random: Random
  readonly codec: ValueCodec
}

/** Only Troupe's own engine has ephemeral locks. It may be one of several engines. */
export function claimantOf(ports: ClaimantPorts): Claimant | undefined {
  return ports.driver.name.split(' and ').includes('native') ? new Claimant(ports) : undefined
}

export class Claimant {
  readonly #ports: ClaimantPorts
  #hold: Promise<Hold | undefined> | undefined
  #isUsed = false

  constructor(ports: ClaimantPorts) {
    this.#ports = ports
  }

  /** Returns the lock for a claim; undefined if this program has none at present. Each call keeps the lock for a while. */
  async lock(): Promise<Fence | undefined> {
    this.#isUsed = true
    this.#hold ??= this.#acquire()
    const hold = await this.#hold
    return hold?.lost.aborted === false ? { name: hold.name, token: hold.token } : undefined
  }

  /** Whether the program with this lock has certainly lost it. */
  async hasEnded({ name, token }: Fence): Promise<boolean> {
    return !(await this.#ports.driver.locks.verify(name, token, { timeout: LOCK_TIMEOUT_MS }).catch(() => true))
  }

  async #acquire(): Promise<Hold | undefined> {
    const { driver, random, codec } = this.#ports
    const mutex = { permits: 1, of: 1, lockDelay: 0, wait: false, value: codec.encode(null) }
    const options = { ...mutex, ttl: IDLE_MS, isTied: true, timeout: LOCK_TIMEOUT_MS }
    const hold = await driver.locks.acquire(`troupe/remember/${randomId(random)}`, options).catch(() => undefined)
    const stop = repeat(this.#ports, IDLE_MS, async () => {
      if (!this.#isUsed || hold?.lost.aborted !== false) {
        stop()
        this.#hold = undefined
        hold?.release({}).catch(() => {})
      }
      this.#isUsed = false
      return IDLE_MS
    })
    return hold
  }
}
