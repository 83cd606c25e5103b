/** Keeps a session lease alive: it tells one shard that this process is alive. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { HeldLease } from '../../../call/held-lease.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { encodeEphemeral, encodeGrant, encodeLease, LEASE_COMMAND } from '../../format/command/lease.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { commandVerb, type Done, type Encode } from '../route/body.ts'
import type { Verb } from '../route/operation.ts'
import type { Router, Subscriber } from '../route/router.ts'
import { ShardStream } from '../stream/shard-stream.ts'
import { KEEP_ALIVE } from './delegation.ts'
import { REVOKE } from './revoke.ts'

const GRANT = commandVerb(LEASE_COMMAND.grant)
const RELEASE: Verb<Done> = { ...REVOKE, isRelease: true }

/**
 * The part of the ttl by which the owner gives up earlier than the cluster, as a margin for clocks of different speed.
 */
const MARGIN = 1 / 16
/** Pause before a lease is revoked again after a failure. */
const RETRY_DELAY_MS: Millis = 1000

/** Keeps a lease of this process alive. */
export class SessionLease implements Subscriber {
  readonly id: number
  readonly shard: number
  readonly ttl: Millis
  /** Renews the lease together with others, once it is granted. Without it, the lease has a timer of its own. */
  beat: { add(lease: SessionLease): void } | undefined
  readonly #router: Router
  readonly #held: HeldLease
  /** When the last keep-alive was sent. */
  #sentAt: Millis
  #timer: Timer | undefined
  #forget: (() => void) | undefined
  /** Shows the leader that the holder of an ephemeral lease is connected. */
  #presence: ShardStream | undefined
  /** Whether the cluster has confirmed that the lease is over. */
  #isGone = false
  /** Whether the lease is being revoked in the background, because the cluster could not be reached. */
  #isRevoking = false

  private constructor(router: Router, id: number, shard: number, ttl: Millis) {
    this.#router = router
    this.id = id
    this.shard = shard
    this.ttl = ttl
    const sentAt = router.clock.now()
    this.#sentAt = sentAt
    const onEnd = (): void => this.#stop()
    this.#held = new HeldLease(router.clock, { name: `lease ${id}`, ttl, margin: ttl * MARGIN, sentAt, onEnd })
  }

  /**
   * Aborts with `LEASE_LOST` when the lease is lost. Reading this property compares the clock, so that the signal is
   * right even before a timer has run.
   */
  get lost(): AbortSignal {
    return this.#held.lost
  }

  get isOver(): boolean {
    return this.#held.isEnded
  }

  static async grant(router: Router, shard: number, ttl: Millis, options: CallOptions): Promise<SessionLease> {
    const { lease, granted } = SessionLease.begin(router, shard, ttl, options)
    await granted
    lease.note()
    return lease
  }

  /** Lets the next program on this data directory end the lease, if this process dies. */
  note(): void {
    if (!this.isOver) this.#forget = this.#router.options.leaseNotes?.add(this)
  }

  /**
   * Asks for a lease. Later requests to the same shard may rely on the lease at once, because they arrive after this
   * one.
   */
  static begin(
    router: Router,
    shard: number,
    ttl: Millis,
    options: CallOptions,
  ): { readonly lease: SessionLease; readonly granted: Promise<void> } {
    const lease = new SessionLease(router, randomId(router.random), shard, Math.ceil(ttl))
    const granted = router
      .ask(GRANT, shard, options, (writer) => encodeGrant(writer, lease.id, lease.ttl))
      .then(() => {
        if (lease.isOver) return
        router.subscribers.add(lease)
        // The lease lasts from the moment when it was asked for, so its first keep-alive may not wait for a beat.
        lease.#keepLater()
        lease.beat?.add(lease)
      })
    return { lease, granted }
  }

  /** Lets the renewer extend the lease while the event loop is blocked, for at most `pauseLimit`. */
  delegate(pauseLimit: Millis): void {
    const delegation = { renewed: { shard: this.shard, lease: this.id }, ttl: this.ttl, pauseLimit }
    this.#held.renewals = this.#router.options.renewer?.take(delegation, this.#held.renewedAt)
  }

  /** Lets the lease end when this program's connection closes. */
  makeEphemeral(): void {
    if (!this.isOver) this.#presence ??= this.#showPresence()
  }

  #showPresence(): ShardStream {
    const stream = new ShardStream({ operation: OPERATION.presence, shard: this.shard }, this.#router, {
      encode: (writer) => encodeEphemeral(writer, this.id, !this.#router.isDirect),
      // The leader may have ended the lease while the stream was closed.
      event: () => this.#keep(),
      lost: () => {},
    })
    stream.begin()
    return stream
  }

  /** Ends the lease at once, so that others need not wait until it runs out. */
  driverClosed(error: TroupeError): void {
    this.#held.lose('ended with its driver', error)
    this.#revoke({}).catch(() => {})
  }

  /** Ends the lease here, because the cluster says that it does not exist any more. */
  ended(): void {
    this.#isGone = true
    this.#held.lose('has ended in the cluster')
  }

  /**
   * Ends the lease in the cluster. Also resolves if the lease was over already. A lease that this process considers
   * lost may still exist in the cluster and block others, so it is revoked in the background. Rejects if the cluster
   * does not answer in time, and then also continues in the background.
   */
  async end(options: CallOptions): Promise<void> {
    this.#held.end()
    if (this.#isGone) return
    if (this.#held.signal.aborted) {
      this.#keepRevoking()
      return
    }
    try {
      await this.#revoke(options)
    } catch (error) {
      this.#keepRevoking()
      throw isTroupeError(error) ? this.#later(error) : error
    }
  }

  #later(cause: TroupeError): TroupeError {
    const message =
      `${cause.message}; the lease ends once the cluster can be reached, ` +
      `at the latest after its ttl of ${this.ttl} ms`
    return new TroupeError(cause.code, message, { details: cause.details, cause, outcome: 'unknown' })
  }

  /** Revokes the lease repeatedly until it has certainly run out, though a new leader may extend it. */
  #keepRevoking(): void {
    if (this.#isRevoking || this.#isGone) return
    this.#isRevoking = true
    const { clock, scheduler } = this.#router
    const end = clock.now() + 2 * this.ttl
    const again = (): void => {
      const left = end - clock.now()
      if (left <= 0 || this.#isGone || this.#router.isClosed) return
      this.#revoke({ timeout: left }).catch(() => void scheduler.at(clock.now() + RETRY_DELAY_MS, again))
    }
    again()
  }

  async #revoke(options: CallOptions): Promise<void> {
    await this.#router.ask(RELEASE, this.shard, options, (writer) => encodeLease(writer, this.id))
    this.#isGone = true
  }

  #keepLater(): void {
    this.#timer?.cancel()
    const at = Math.min(this.#sentAt + this.ttl / 3, this.#held.validUntil)
    this.#timer = this.#router.scheduler.at(at, () => this.#keep())
  }

  /** Extends the lease three times in each ttl. An answer counts if it arrives before the lease ends. */
  #keep(): void {
    if (this.isOver || this.lost.aborted) return
    SessionLease.renew(this.#router, this.shard, [this])
    if (this.beat === undefined) this.#keepLater()
    else this.#watchEnd()
  }

  /** Announces the loss on time, although nobody reads `lost`. The next beat cancels this timer. */
  #watchEnd(): void {
    if (!this.isOver && !this.lost.aborted)
      this.#timer = this.#router.scheduler.at(this.#held.validUntil, () => this.#watchEnd())
  }

  /** Whether a keep-alive cannot wait for the next beat. A lease that may run out before that sets its own timer. */
  isDueBefore(nextBeat: Millis): boolean {
    if (this.lost.aborted) return false
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#held.hasRunOut(nextBeat)) this.#watchEnd()
    return this.#sentAt + this.ttl / 3 < nextBeat
  }

  /** Sends one keep-alive for these leases of a shard. */
  static renew(router: Router, shard: number, leases: readonly SessionLease[]): void {
    const now = router.clock.now()
    let timeout = 0
    for (const lease of leases) {
      lease.#sentAt = now
      timeout = Math.max(timeout, lease.beat === undefined ? lease.#held.validUntil - now : lease.ttl)
    }
    const encode: Encode = (writer) => {
      for (const { id } of leases) encodeLease(writer, id)
    }
    router.ask(KEEP_ALIVE, shard, { timeout }, encode).then(
      (missing) => {
        for (const lease of leases)
          if (missing.includes(lease.id)) lease.ended()
          else lease.#held.renewed(now)
      },
      // Other failures need no handling, because the next keep-alive follows in time.
      (error: unknown) => {
        if (isTroupeError(error, 'MIGRATED'))
          for (const lease of leases) lease.#held.lose(`has ended (${error.message})`, error)
      },
    )
  }

  #stop(): void {
    this.#router.subscribers.delete(this)
    this.#presence?.end()
    this.#forget?.()
    this.#timer?.cancel()
  }
}
