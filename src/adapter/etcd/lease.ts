/** Leases of etcd: keys that are attached to one are deleted when it ends. */

import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { ignoring } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { HeldLease } from '../../call/held-lease.ts'
import type { CallOptions, LeaseHold, Leases } from '../../contract/contract.ts'
import { leaseEnded } from '../shared/errors.ts'
import { grantRequest, leaseOf, leaseRequest, METHODS, putRequest } from './api.ts'
import type { EtcdClient } from './client.ts'
import type { EtcdKeys } from './names.ts'
import type { Fields } from './protobuf.ts'

/** How often a lease is checked within its `ttl`. Every second check renews it. */
const CHECKS = 6
/** How long to try to revoke a lost or unneeded lease. If that fails, the lease expires. */
const REVOKE: CallOptions = { timeout: 2000 }

export class EtcdLease {
  readonly id: bigint
  readonly #client: EtcdClient
  readonly #held: HeldLease
  #isRenewing = false

  /**
   * A lease that etcd has granted.
   *
   * @param ttl how long the lease lasts, and the time at which it was requested
   */
  constructor(
    client: EtcdClient,
    id: bigint,
    { ttl, from }: { readonly ttl: Millis; readonly from: Millis },
    onEnd: () => void,
  ) {
    this.id = id
    this.#client = client
    const timer = setInterval(() => this.#check(), ttl / CHECKS)
    const stop = (): void => {
      clearInterval(timer)
      onEnd()
    }
    this.#held = new HeldLease(performance, { ttl, margin: ttl / CHECKS, sentAt: from, onEnd: stop })
  }

  /**
   * Aborts with `LEASE_LOST` before the lease can have ended at the server. Compares the clock, because no timer has
   * fired yet after a pause of the process.
   */
  get lost(): AbortSignal {
    if (!this.#held.isEnded && this.#held.hasRunOut(performance.now()))
      void this.lose('could not be renewed within its `ttl`')
    return this.#held.signal
  }

  /** Ends the lease. Resolves even if the lease has ended already. */
  async end(options: CallOptions = REVOKE): Promise<void> {
    this.#held.end()
    await this.#send(METHODS.revokeLease, options).catch(ignoring('LEASE_LOST'))
  }

  /** Ends the lease without waiting for the server. */
  async lose(why: string): Promise<void> {
    this.#held.lose(why)
    await this.end().catch(() => {})
  }

  #check(): void {
    const now = performance.now()
    const { renewedAt, ttl } = this.#held
    if (!this.lost.aborted && now - renewedAt >= 2 * (ttl / CHECKS) && !this.#isRenewing) void this.#renew(now)
  }

  async #renew(sentAt: Millis): Promise<void> {
    this.#isRenewing = true
    try {
      const { seconds } = leaseOf(await this.#send(METHODS.renewLease, { timeout: this.#held.ttl }))
      if (seconds > 0) this.#held.renewed(sentAt)
      else await this.lose('has ended in etcd')
    } catch {
      // If the renewal fails, the next check tries again, or gives the lease up.
    } finally {
      this.#isRenewing = false
    }
  }

  #send(method: typeof METHODS.renewLease | typeof METHODS.revokeLease, options: CallOptions): Promise<Fields> {
    return this.#client.calls.run(options, (signal) => this.#client.send(method, leaseRequest(this.id), signal))
  }
}

/** Grants the leases of a driver, and ends them with it. */
export class EtcdLeases implements Leases {
  readonly #client: EtcdClient
  readonly #names: EtcdKeys
  readonly #leases = new Set<EtcdLease>()

  constructor(client: EtcdClient, names: EtcdKeys) {
    this.#client = client
    this.#names = names
  }

  async lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    const lease = await this.#client.calls.run(options, (signal) => this.grant(options.ttl, 0, signal))
    let isOver = false
    return {
      get lost() {
        return lease.lost
      },
      set: (map, key, value, call) =>
        this.#client.calls.run(call, async (signal) => {
          lease.lost.throwIfAborted()
          if (isOver) throw leaseEnded()
          await this.#client.send(METHODS.put, putRequest(this.#names.mapFolder(map) + key, value, lease.id), signal)
        }),
      end(call) {
        isOver = true
        return lease.end(call)
      },
    }
  }

  /**
   * Asks etcd for a new lease.
   *
   * @param delay how long the attached keys stay after the lease was lost
   */
  async grant(ttl: Millis, delay: Millis, signal: AbortSignal): Promise<EtcdLease> {
    const from = performance.now()
    const request = grantRequest(Math.ceil((ttl + delay) / 1000))
    const { id } = leaseOf(await this.#client.send(METHODS.grantLease, request, signal))
    const lease = new EtcdLease(this.#client, id, { ttl, from }, () => this.#leases.delete(lease))
    this.#leases.add(lease)
    return lease
  }

  async close(): Promise<void> {
    const why = 'has ended, because this Troupe was closed'
    await Promise.all([...this.#leases].map((lease) => lease.lose(why)))
  }
}
