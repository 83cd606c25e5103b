/**
 * The presence of this program in one room. One statement at a time posts parcels and collects those of the
 * other members. Each statement can be repeated, so a lost connection loses no message.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { withJitter } from '../../../base/backoff.ts'
import { messageOf } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pauseUnlessAborted, repeat } from '../../../call/pause.ts'
import { isRetryable } from '../../../call/retry.ts'
import type { Membership, PeerHandler } from '../../../contract/contract.ts'
import { closed } from '../../../contract/errors.ts'
import type { SharedRenewals } from '../../../platform/renewer/shared-renewals.ts'
import { REAL_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import { warn } from '../../shared/warning.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, newId, numbersArray } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import { ROUND_MS } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'
import { PRESENCE_MS } from '../schema/peers.ts'
import { helloOf, PostgresPeer } from './peer.ts'

const JOIN: Statement = { text: 'SELECT @.join_room($1, $2, $3)', isWrite: false, isUnlogged: true, isUrgent: true }
const EXCHANGE: Statement = {
  text: 'SELECT * FROM @.exchange($1, $2, $3, $4, $5, $6, $7, $8)',
  isWrite: false,
  isPrepared: true,
  isUnlogged: true,
}
const COLLECT: Statement = { text: 'SELECT * FROM @.collect($1)', isWrite: false, isUnlogged: true }
/** The poll renews the presence each second. After this time without a renewal, the member's own statement does. */
const RENEW_MS: Millis = 2000
/** How long a statement may take, and how long statements may fail until the peers count as lost. */
const SILENCE_MS: Millis = 5000
const RETRY_DELAY_MS: Millis = 200

export interface Joining {
  readonly name: string
  readonly info: Uint8Array
  readonly handler: PeerHandler
}

interface Parcel {
  /** Null if the others have removed this member. Its own id says that it must collect its parcels. */
  readonly sender: bigint | null
  /** The number of the batch in which its sender has posted it. */
  readonly turn: bigint
  readonly bytes: Uint8Array | null
}

/** The time in which the server has one row for this member. No message passes from one session to the next. */
class MemberSession {
  readonly id: bigint
  /** The other members, by the ids of their sessions. */
  readonly peers = new Map<bigint, PostgresPeer>()
  /** The last batch of each sender that this member has read, and that the server may still have. */
  readonly read = new Map<bigint, bigint>()
  /** The parcels of the present batch by their receivers, until the server has confirmed them. */
  readonly posting = new Map<bigint, Uint8Array>()
  batch = 0
  hasJoined = false
  renewedAt: Millis = Number.NEGATIVE_INFINITY
  /** Undefined if the renewer does not extend this session. */
  shared: SharedRenewals | undefined

  constructor(id: bigint) {
    this.id = id
  }

  /** Begins the next batch, if the last one is confirmed and messages wait. Returns false if the last one is repeated. */
  pack(): boolean {
    if (this.posting.size > 0) return false
    for (const [id, peer] of this.peers) {
      const parcel = peer.takeParcel()
      if (parcel !== undefined) this.posting.set(id, parcel)
    }
    if (this.posting.size > 0) this.batch++
    return true
  }

  renewed(sentAt: Millis): void {
    this.renewedAt = sentAt
    if (this.shared === undefined) return
    this.shared.sentAt = sentAt
    this.shared.answeredAt = REAL_TIME.clock.now()
  }

  /** The last arguments of the SQL function `exchange`. */
  get values(): Values {
    const { read, batch, posting } = this
    const posted = [batch, numbersArray([...posting.keys()]), bytesArray([...posting.values()])]
    return [numbersArray([...read.keys()]), numbersArray([...read.values()]), ...posted]
  }
}

export class PostgresMembership implements Membership {
  readonly id: string
  readonly #ready = Promise.withResolvers<void>()
  readonly ready: Promise<void> = this.#ready.promise
  readonly #parts: PostgresParts
  readonly #joining: Joining
  readonly #hello: Uint8Array
  #session = new MemberSession(newId())
  #wakeup: Wakeup | undefined
  #hasLeft = false
  #hasWarned = false

  constructor(parts: PostgresParts, joining: Joining) {
    this.#parts = parts
    this.#joining = joining
    this.id = this.#session.id.toString(36)
    this.#hello = helloOf(this.id, joining.info)
    this.ready.catch(() => {})
  }

  /** Resolves when this program has left the room, or the driver has closed. */
  async run(): Promise<void> {
    const { database, notifier, renewer } = this.#parts
    const { pauseLimit } = this.#joining.handler
    while (!this.#hasLeft && !database.calls.closing.aborted) {
      const session = this.#session
      const { id } = session
      if (pauseLimit !== undefined)
        session.shared = renewer.take({ table: 'members', id, ttl: PRESENCE_MS, pauseLimit }, REAL_TIME.clock.now())
      const stop = this.#renew(session)
      await notifier.during(topicOf('peer', `${id}`), (wakeup) => this.#keep(session, wakeup))
      stop()
      if (session.shared !== undefined) session.shared.isEnded = true
      for (const sender of session.peers.keys()) this.#lose(session, sender)
      this.#session = new MemberSession(id + 1n)
    }
  }

  leave(): void {
    this.#hasLeft = true
    for (const peer of this.#session.peers.values()) peer.end()
    this.#ready.reject(closed())
    this.#wakeup?.wake()
  }

  /** Renews the session until the returned function is called. */
  #renew(session: MemberSession): () => void {
    const { notifier, poll } = this.#parts
    const leave = poll.add({
      everyMs: () => ROUND_MS,
      inquire: (sentAt) => ({
        questions: [{ kind: 'member', name: notifier.listener ?? '', numbers: [session.id] }],
        answered: ([answer]) => {
          if (answer === Number.POSITIVE_INFINITY) return session.renewed(sentAt)
          session.renewedAt = Number.NEGATIVE_INFINITY
          this.#wakeup?.nudge()
        },
      }),
    })
    const stop = repeat(REAL_TIME, RENEW_MS, async () => {
      const left = session.renewedAt + RENEW_MS - REAL_TIME.clock.now()
      if (left <= 0) this.#wakeup?.nudge()
      return Math.max(left, RETRY_DELAY_MS)
    })
    return () => {
      leave()
      stop()
    }
  }

  /** Resolves when the session has ended. */
  async #keep(session: MemberSession, wakeup: Wakeup): Promise<void> {
    const { calls } = this.#parts.database
    const { clock, random } = REAL_TIME
    this.#wakeup = wakeup
    for (let failingSince: Millis | undefined; !calls.closing.aborted;) {
      // Let the other messages of this turn of the event loop join the parcel.
      await nextTurn()
      try {
        if (!(await calls.run({ timeout: SILENCE_MS }, (signal) => this.#exchange(session, signal)))) return
        failingSince = undefined
        if (!this.#hasLeft)
          await this.#parts.notifier.until(wakeup, [{ kind: 'parcels', numbers: [session.id] }], calls.closing)
      } catch (error) {
        this.#report(error)
        failingSince ??= clock.now()
        if (clock.now() - failingSince >= SILENCE_MS && (session.hasJoined || this.#hasLeft)) return
        await pauseUnlessAborted(REAL_TIME, withJitter(RETRY_DELAY_MS, random), calls.closing)
        // Messages that wait behind a repeated batch need another statement.
        wakeup.wake()
      }
    }
  }

  /** Returns whether the session goes on. */
  async #exchange(session: MemberSession, signal: AbortSignal): Promise<boolean> {
    const { database, notifier } = this.#parts
    if (!session.hasJoined) await database.attempt(JOIN, [session.id, bytesOf(this.#joining.name), this.#hello], signal)
    session.hasJoined = true
    const now = REAL_TIME.clock.now()
    const isLast = session.pack() && this.#hasLeft
    const isRenewal = now >= session.renewedAt + RENEW_MS
    const purpose = isLast ? 'leave' : isRenewal ? 'renew' : 'look'
    const { listener = null } = notifier
    let parcels = await database.attempt<Parcel>(EXCHANGE, [session.id, purpose, listener, ...session.values], signal)
    if (isRenewal) session.renewed(now)
    session.posting.clear()
    session.read.clear()
    if (isLast || parcels[0]?.sender === null) return false
    if (parcels[0]?.sender === session.id) parcels = await database.attempt<Parcel>(COLLECT, [session.id], signal)
    for (const parcel of parcels) if (!this.#hasLeft) this.#receive(session, parcel)
    this.#ready.resolve()
    // Without notifications, look again soon, because more parcels may follow.
    if (parcels.length > 0 && listener === null) this.#wakeup?.wake()
    return true
  }

  #receive(session: MemberSession, { sender, turn: batch, bytes }: Parcel): void {
    if (sender === null) return
    const { handler } = this.#joining
    session.read.set(sender, batch)
    if (bytes === null) this.#lose(session, sender)
    else if (batch > 0n) session.peers.get(sender)?.unpack(bytes, handler)
    else {
      const peer = new PostgresPeer(bytes, () => this.#wakeup?.wake())
      session.peers.set(sender, peer)
      handler.joined(peer)
    }
  }

  #lose({ peers }: MemberSession, sender: bigint): void {
    const peer = peers.get(sender)
    peers.delete(sender)
    peer?.end()
    if (peer !== undefined && !this.#hasLeft) this.#joining.handler.left(peer)
  }

  /** An outage needs no warning, because each call reports it. */
  #report(error: unknown): void {
    if (this.#hasWarned || this.#hasLeft || isRetryable(error)) return
    this.#hasWarned = true
    warn('TROUPE_PEERS', `this program cannot reach the other programs, and tries again: ${messageOf(error)}`)
  }
}
