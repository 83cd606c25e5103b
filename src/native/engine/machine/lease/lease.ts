/** The leases of a shard, and what depends on them: locks, places in queues, and attached keys. */

import { assert, required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { isRanged } from '../../../../base/key/ranged-name.ts'
import { KEY_LIMIT_BYTES, LOCK_DELAY_LIMIT_MS, LOCK_VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { MovedHold } from '../../../../contract/contract.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { BINDING_COMMAND, type Binding, readBinding } from '../../../format/command/binding.ts'
import { expectEnd, expectQueryEnd, type Outcome, STATUS } from '../../../format/command/command.ts'
import {
  FINAL_GRANT,
  FORGOTTEN,
  GRANT_MAP,
  LEASE_COMMAND,
  LEASE_MAP,
  LEASE_QUERY,
  LOCK_MAP,
} from '../../../format/command/lease.ts'
import { SINCE } from '../former/rules.ts'
import type { LeaseView } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import { beginAnswer, setOutcome } from '../table/reply.ts'
import { type FrozenTable, type Renewal, type ShardServices, TABLE, type Table, type Task } from '../table/table.ts'
import { Fences } from './fence.ts'
import { type Claim, Lock } from './lock.ts'
import { type AttachedKey, encodeLeases, type LeaseState, readLeases } from './snapshot.ts'

const MOST_PAGE_BYTES = 1024 * 1024

interface Lease {
  readonly id: number
  readonly ttlMs: number
  /** How long the lease lasts under a new leader: see `LeaseView.leases`. */
  leftMs: number
  readonly locks: Set<Lock>
  /** The keys that are attached to the lease, by {@link attachedName}. */
  readonly keys: Map<string, AttachedKey>
}

/**
 * The table of leases. When a lease ends, its claims (held or awaited locks) are removed in the order of their numbers,
 * and then its keys in the order of attaching. A snapshot keeps both orders.
 *
 * Invariant: every claim of a lock has a lease that exists and knows the lock. Invariant: idle locks are not kept.
 */
export class LeaseTable implements Table, LeaseView {
  readonly type: number = TABLE.lease
  version = 0
  readonly followUps: Map<number, Binding> = new Map()
  readonly #services: ShardServices
  readonly #limits: MachineLimits
  readonly #leases: Map<number, Lease> = new Map()
  readonly #locks: Map<string, Lock> = new Map()
  /** The names of the locks in order. Sorted when first needed, and dropped when a lock is added or removed. */
  #names: readonly string[] | undefined = undefined
  readonly #shut: Set<Lock> = new Set()
  readonly #attached: Map<string, Lease> = new Map()
  readonly #fences: Fences
  readonly ephemeral: Set<number> = new Set()
  /** Whether a migration is about to move the leased keys of a map. The new engine then sends their end to its feed. */
  keepsKeys: (map: string) => boolean = () => false
  #claims = 0
  #waiting = 0
  #dueAt: LeaderMicros = Number.POSITIVE_INFINITY

  constructor(services: ShardServices, limits: MachineLimits = MACHINE_LIMITS) {
    this.#services = services
    this.#limits = limits
    this.#fences = new Fences(limits.fences)
  }

  get dueAt(): LeaderMicros {
    return this.#dueAt
  }

  leases(): ReturnType<LeaseView['leases']> {
    return this.#leases.values()
  }

  /** Called when an attached key was written again or deleted, and so no longer belongs to the lease. */
  keyChanged(map: string, key: string): void {
    const name = attachedName(map, key)
    this.#attached.get(name)?.keys.delete(name)
    this.#attached.delete(name)
  }

  /** Called when a map has lost all its keys at once. */
  mapCleared(map: string): void {
    const prefix = attachedName(map, '')
    for (const [name, lease] of this.#attached) {
      if (!name.startsWith(prefix)) continue
      lease.keys.delete(name)
      this.#attached.delete(name)
    }
  }

  /** Whether a key of this map ends with a lease. */
  hasKeysOf(map: string): boolean {
    if ([...this.followUps.values()].some((followUp) => followUp.map === map)) return true
    const prefix = attachedName(map, '')
    return [...this.#attached.keys()].some((name) => name.startsWith(prefix))
  }

  get hasAttached(): boolean {
    return this.#attached.size > 0
  }

  isAttached(map: string, key: string): boolean {
    return this.hasAttached && this.#attached.has(attachedName(map, key))
  }

  hasClaims(lease: number): boolean {
    return (this.#leases.get(lease)?.locks.size ?? 0) > 0
  }

  /**
   * Yields, for each lock after `after`, the permits that programs may believe they have. A lock that is closed after the
   * loss of its holder has all its permits taken.
   *
   * @param times no lease was renewed after `renewedAt`
   */
  *holds(after: string, times: Record<'renewedAt' | 'now', LeaderMicros>): Generator<readonly MovedHold[]> {
    const msUntil = (end: LeaderMicros): number => Math.ceil((end - times.now) / 1000)
    this.#names ??= [...this.#locks.keys()].sort(compareKeys)
    for (const name of this.#names.filter((each) => compareKeys(each, after) > 0)) {
      const { of, holders, shutUntil } = required(this.#locks.get(name), 'a listed lock')
      const holds = Array.from(holders, ({ lease, permits, value, delayMs }) => {
        return { permits, value, ms: msUntil(times.renewedAt + (this.#known(lease).ttlMs + delayMs) * 1000) }
      })
      const free = of - holds.reduce((sum, { permits }) => sum + permits, 0)
      if (free > 0) holds.push({ permits: free, value: NO_BYTES, ms: msUntil(shutUntil) })
      yield holds.filter(({ ms }) => ms > 0).map((hold) => ({ type: 'hold', name, of, ...hold }))
    }
  }

  /** Ends all leases, and opens the locks that are closed. */
  endAll(time: LeaderMicros): void {
    for (const id of [...this.#leases.keys()].sort((a, b) => a - b)) this.#endLease(this.#known(id), false, time)
    for (const lock of this.#shut) lock.shutUntil = time
    this.advance(time)
  }

  bindings(): readonly Binding[] {
    const attached = [...this.#leases.values()].flatMap(({ id, keys }) =>
      [...keys.values()].filter(({ map }) => isRanged(map)).map((key) => ({ ...key, lease: id, home: 0 })),
    )
    return [...attached, ...this.followUps.values()]
  }

  has(lease: number): boolean {
    return this.#leases.has(lease)
  }

  get hasWaiters(): boolean {
    return this.#waiting > 0
  }

  *waiters(): Generator<{ readonly lease: number; readonly lock: string }> {
    for (const lock of this.#locks.values()) {
      if (lock.waiting > 0) for (const { lease } of lock.waiters) yield { lease, lock: lock.name }
    }
  }

  run(task: Task): void {
    const { kind } = task
    if (this.#mustStay(task)) setOutcome(task.outcome, STATUS.overloaded)
    else if (kind === LEASE_COMMAND.grant) this.#grant(task)
    else if (kind === LEASE_COMMAND.acquire) this.#acquire(task)
    else if (kind === LEASE_COMMAND.leaseExpire) this.#end(task, true)
    else if (kind === LEASE_COMMAND.ephemeral) this.#markEphemeral(task)
    else if (kind === LEASE_COMMAND.leaseRemaining) this.#noteRemaining(task)
    else if (kind === LEASE_COMMAND.fence) setOutcome(task.outcome, STATUS.unsupported)
    else if (kind === LEASE_COMMAND.attach) this.#attach(task)
    else if (kind === BINDING_COMMAND.bind) this.#bind(task)
    else if (kind === BINDING_COMMAND.unbind) this.#unbind(task)
    else if (kind === BINDING_COMMAND.followUpsDone) this.#removeFollowUps(task)
    else if (kind === BINDING_COMMAND.leased) setOutcome(task.outcome, STATUS.unsupported)
    else this.apply(task)
  }

  check(task: Task): void {
    const { kind, reader, outcome } = task
    setOutcome(outcome, STATUS.ok)
    if (kind === LEASE_COMMAND.revoke) readLease(reader)
    else if (kind === LEASE_COMMAND.letGo) readLetGo(reader)
    else if (kind === LEASE_COMMAND.fence) this.#checkFence(task)
    else if (kind === LEASE_COMMAND.attach) this.#checkAttach(task)
    else if (kind === BINDING_COMMAND.leased) this.#checkLeased(task)
    else {
      setOutcome(outcome, STATUS.unsupported)
      return
    }
    expectEnd(reader, task.end)
  }

  apply(task: Task): void {
    const { kind } = task
    if (kind === LEASE_COMMAND.revoke) this.#end(task, false)
    else if (kind === LEASE_COMMAND.letGo) this.#letGo(task)
    else if (kind === LEASE_COMMAND.fence) this.#fence(task)
    else if (kind === LEASE_COMMAND.attach) this.#applyAttach(task)
    else if (kind === BINDING_COMMAND.leased) this.#applyLeased(task)
    else setOutcome(task.outcome, STATUS.unsupported)
  }

  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    if (kind === LEASE_QUERY.lock) this.#queryLock(reader, reply)
    else if (kind === LEASE_QUERY.verify) this.#verify(reader, reply)
    else if (kind === LEASE_QUERY.locks) this.#queryLocks(reader, reply)
    else return false
    return true
  }

  advance(time: LeaderMicros): void {
    const due = [...this.#shut].filter((lock) => lock.shutUntil <= time)
    // Order the locks by revisions as well, because a snapshot does not keep the order of this set.
    for (const lock of due.sort((a, b) => a.shutUntil - b.shutUntil || a.revision - b.revision)) {
      lock.shutUntil = 0
      this.#shut.delete(lock)
      this.#change(lock, time)
    }
    this.#updateDueAt()
  }

  /** Keeps the remaining time of each closed lock when the shard's time jumps. Leases run by the leader's monotonic clock. */
  postpone(jump: LeaderMicros): void {
    for (const lock of this.#shut) lock.shutUntil += jump
    this.#updateDueAt()
  }

  /** Freezes the table. Encodes it at once, because leases and locks are few and small beside maps and messages. */
  freeze(): FrozenTable {
    const sections = encodeLeases(this.#state())
    return { sections: () => sections, release(): void {} }
  }

  load(section: ByteReader, renewal?: Renewal): void {
    const age = renewal?.age ?? 0
    // A backup has none of the keys of range shards that end with a lease.
    const isKept = (map: string): boolean => renewal === undefined || !isRanged(map)
    readLeases(section, {
      lease: (id, ttlMs) => this.#begin(id, ttlMs),
      remaining: (id, leftMs) => {
        this.#known(id).leftMs = leftMs
      },
      ephemeral: (id) => void this.ephemeral.add(this.#known(id).id),
      attached: (lease, key) => {
        if (isKept(key.map)) this.#attachTo(this.#known(lease), key)
      },
      followUp: (number, followUp) => {
        if (isKept(followUp.map)) this.followUps.set(number, followUp)
      },
      lock: (lock) => this.#loadLock({ ...lock, shutUntil: lock.shutUntil && lock.shutUntil + age }),
      claim: (name, claim, held) => this.#loadClaim(name, claim, held),
      fence: (name, token, touched) => this.#fences.load(name, token, touched + age),
      forgotten: (token, touched) => this.#fences.loadForgotten(token, touched + age),
    })
    this.version++
  }

  #grant(task: Task): Outcome {
    const { reader, outcome, time } = task
    const id = readLease(reader)
    const ttlMs = reader.u53()
    expectEnd(reader, task.end)
    if (ttlMs === 0) throw malformed('the ttl of a lease must be positive')
    if (this.#leases.has(id)) return setOutcome(outcome, STATUS.duplicate)
    if (this.#leases.size >= this.#limits.leases) return setOutcome(outcome, STATUS.full)
    this.#begin(id, ttlMs)
    this.version++
    return setOutcome(outcome, STATUS.ok, this.#services.revise(time))
  }

  #begin(id: number, ttlMs: number): void {
    this.#leases.set(id, { id, ttlMs, leftMs: ttlMs, locks: new Set(), keys: new Map() })
  }

  #markEphemeral({ reader, end, outcome }: Task): void {
    const id = readLease(reader)
    const isNear = reader.u8() === 1
    expectEnd(reader, end)
    if (isNear && this.has(id)) this.ephemeral.add(id)
    else this.ephemeral.delete(id)
    setOutcome(outcome, this.has(id) ? STATUS.ok : STATUS.absent)
  }

  #noteRemaining({ reader, end, outcome, time }: Task): void {
    while (reader.at < end) {
      const lease = this.#leases.get(readLease(reader))
      const leftMs = reader.u53()
      if (lease === undefined) continue
      if (leftMs > 0) lease.leftMs = Math.min(leftMs, lease.ttlMs)
      else if (onlyWaits(lease)) this.#endLease(lease, true, time)
    }
    expectEnd(reader, end)
    setOutcome(outcome, STATUS.ok)
  }

  #mustStay({ kind, reader: { bytes, at, end } }: Task): boolean {
    if (kind !== LEASE_COMMAND.revoke && kind !== LEASE_COMMAND.leaseExpire) return false
    const keys = this.#leases.get(readLease(new ByteReader(bytes, at, end)))?.keys
    return keys?.values().some(({ map }) => this.keepsKeys(map)) === true
  }

  #end(task: Task, expired: boolean): Outcome {
    const { reader, outcome, time } = task
    const id = readLease(reader)
    expectEnd(reader, task.end)
    const lease = this.#leases.get(id)
    if (lease === undefined) return setOutcome(outcome, STATUS.absent)
    return setOutcome(outcome, STATUS.ok, this.#endLease(lease, expired, time))
  }

  /** Ends a lease: it loses its locks, and its keys are deleted. Returns the revision of the end. */
  #endLease(lease: Lease, expired: boolean, time: LeaderMicros): number {
    const { id } = lease
    this.#leases.delete(id)
    this.ephemeral.delete(id)
    this.version++
    for (const lock of [...lease.locks].sort((a, b) => numberOf(a, id) - numberOf(b, id))) {
      const { held, claim } = required(this.#remove(lock, lease), 'a claim of the lease')
      if (expired && held) this.#shutFor(lock, claim.delayMs, time)
      this.#change(lock, time)
    }
    for (const [name, { map, key, revision }] of lease.keys) {
      this.#attached.delete(name)
      if (isRanged(map)) this.#addFollowUp({ map, key, revision, lease: 0, home: 0 }, time)
      else this.#services.deleteKey(map, key, revision, time)
    }
    this.#services.leaseEnded(id, time)
    return this.#announce(LEASE_MAP, String(id), NO_BYTES, time)
  }

  #acquire(task: Task): Outcome {
    const { reader, outcome, time } = task
    const name = reader.text(KEY_LIMIT_BYTES)
    const id = readLease(reader)
    const permits = reader.u32()
    const of = reader.u32()
    const flags = reader.u8()
    const delayMs = reader.u53()
    const value = reader.blob(LOCK_VALUE_LIMIT_BYTES)
    expectEnd(reader, task.end)
    if (permits === 0 || permits > of || flags > 1 || delayMs > LOCK_DELAY_LIMIT_MS)
      throw malformed('a request for a lock has invalid permits, flags or lockDelay')
    const lease = this.#leases.get(id)
    if (lease === undefined) return setOutcome(outcome, STATUS.fenced)
    const present = this.#locks.get(name)
    // A repeated request gets the same answer.
    if (present?.holder(id) !== undefined) return setOutcome(outcome, STATUS.ok, numberOf(present, id))
    if (present?.waiter(id) !== undefined) return setOutcome(outcome, STATUS.waiting, numberOf(present, id))
    const isUsed = present !== undefined && present.holding + present.waiting > 0
    if (isUsed && present.of !== of) return setOutcome(outcome, STATUS.conflict, present.of)
    const isFree = present?.isFree(permits) ?? true
    if (!isFree && flags === 1) return setOutcome(outcome, STATUS.conflict)
    if (!this.#hasRoom(present, isFree)) return setOutcome(outcome, STATUS.full)
    const lock = present ?? this.#create(name, of)
    lock.of = of
    const number = this.#services.revise(time)
    const claim = { lease: id, permits, delayMs, number, value: value.slice() }
    if (isFree) lock.hold(claim)
    else this.#wait(lock, claim)
    lease.locks.add(lock)
    this.#claims++
    this.#tell(lock, time)
    return setOutcome(outcome, isFree ? STATUS.ok : STATUS.waiting, number)
  }

  #hasRoom(lock: Lock | undefined, isFree: boolean): boolean {
    const { claims, waiters } = this.#limits
    if (this.#claims >= claims || (lock === undefined && this.#locks.size >= claims)) return false
    return isFree || lock === undefined || lock.waiting < waiters
  }

  #letGo(task: Task): Outcome {
    const { reader, outcome, time } = task
    const { name, lease: id, to } = readLetGo(reader)
    expectEnd(reader, task.end)
    const lease = this.#leases.get(id)
    const lock = this.#locks.get(name)
    const removed = lease && lock && this.#remove(lock, lease)
    if (lock === undefined || removed === undefined) return setOutcome(outcome, STATUS.absent)
    lock.prefer(to)
    return setOutcome(outcome, STATUS.ok, this.#change(lock, time))
  }

  #checkFence({ reader, outcome, time, level }: Task): void {
    const { name, token, isHome } = readFence(reader)
    const lock = this.#locks.get(name)
    if (isHome || lock !== undefined) {
      if (lock?.isHeldBy(token) !== true) setOutcome(outcome, STATUS.fenced, lock?.newestToken)
      return
    }
    const highest = this.#fences.highest(name)
    if (token === 0 || highest > token) setOutcome(outcome, STATUS.fenced, highest)
    else if (
      level >= SINCE.replacedFences ? !this.#fences.isSure(name, token, time) : !this.#fences.hasRoom(name, time)
    ) {
      setOutcome(outcome, STATUS.overloaded, FORGOTTEN)
    }
  }

  #fence({ reader, outcome, time, level }: Task): void {
    const { name, token, isHome } = readFence(reader)
    if (!isHome && !this.#locks.has(name)) {
      if (level >= SINCE.replacedFences && this.#fences.highest(name) === 0) this.#fences.makeRoom(time)
      this.#fences.see(name, token, time)
    }
    setOutcome(outcome, STATUS.ok, token)
  }

  #attach(task: Task): void {
    const start = task.reader.at
    this.check(task)
    if (task.outcome.status !== STATUS.ok) return
    task.reader.at = start
    this.apply(task)
  }

  #checkAttach({ reader, outcome }: Task): void {
    const { map, key, lease } = readAttach(reader)
    if (!this.#leases.has(lease)) setOutcome(outcome, STATUS.fenced)
    else if (!this.#attached.has(attachedName(map, key)) && this.#attached.size >= this.#limits.attachedKeys) {
      setOutcome(outcome, STATUS.full)
    }
  }

  #applyAttach({ reader, outcome, time }: Task): void {
    const { map, key, lease } = readAttach(reader)
    const owner = this.#leases.get(lease)
    // If another part of the transaction has ended the lease, the key is deleted like the others of the lease.
    const revision = this.#services.revise(time)
    if (owner === undefined) this.#services.deleteKey(map, key, revision, time)
    else this.#attachTo(owner, { map, key, revision })
    setOutcome(outcome, STATUS.ok, revision)
  }

  #attachTo(lease: Lease, attached: AttachedKey): void {
    const name = attachedName(attached.map, attached.key)
    this.#attached.get(name)?.keys.delete(name)
    this.#attached.set(name, lease)
    lease.keys.set(name, attached)
    if (!isRanged(attached.map)) this.#services.reportNextChange(attached.map, attached.key, attached.revision)
  }

  #checkLeased({ reader, outcome }: Task): void {
    if (readBinding(reader).lease === 0) throw malformed('the id of a lease must be positive')
    if (this.followUps.size >= this.#limits.attachedKeys) setOutcome(outcome, STATUS.full)
  }

  /** The outcome is still that of the `set` before this part. */
  #applyLeased({ reader, outcome, time }: Task): void {
    this.#addFollowUp({ ...readBinding(reader), revision: outcome.revision }, time)
  }

  #bind({ reader, end, outcome, time }: Task): Outcome {
    const { map, key, revision, lease } = readBinding(reader)
    expectEnd(reader, end)
    if (!isRanged(map)) throw malformed('only a key of a range shard can be bound to a lease')
    const name = attachedName(map, key)
    const owner = this.#leases.get(lease)
    const bound = this.#attached.get(name)?.keys.get(name)
    const used = this.#attached.size + this.followUps.size - (bound === undefined ? 0 : 1)
    if (revision === 0 && owner === undefined) return setOutcome(outcome, STATUS.fenced)
    // Keys that have passed the check are written already, so they get more room.
    if (used >= this.#limits.attachedKeys * (revision === 0 ? 1 : 2)) return setOutcome(outcome, STATUS.full)
    if (revision <= (bound?.revision ?? 0)) return setOutcome(outcome, STATUS.ok)
    if (owner === undefined) this.#addFollowUp({ map, key, revision, lease: 0, home: 0 }, time)
    else this.#attachTo(owner, { map, key, revision })
    return setOutcome(outcome, STATUS.ok)
  }

  #unbind({ reader, end, outcome }: Task): void {
    const { map, key, revision } = readBinding(reader)
    expectEnd(reader, end)
    const name = attachedName(map, key)
    if (this.#attached.get(name)?.keys.get(name)?.revision === revision) this.keyChanged(map, key)
    setOutcome(outcome, STATUS.ok)
  }

  /** A follow-up's number is a revision of this shard, so no number comes twice. */
  #addFollowUp(followUp: Binding, time: LeaderMicros): void {
    this.followUps.set(this.#services.revise(time), followUp)
  }

  #removeFollowUps({ reader, end, outcome }: Task): void {
    while (reader.at + 8 <= end) this.followUps.delete(reader.u53())
    setOutcome(outcome, STATUS.ok)
  }

  #create(name: string, of: number): Lock {
    const lock = new Lock(name, of)
    this.#locks.set(name, lock)
    this.#names = undefined
    return lock
  }

  #wait(lock: Lock, claim: Claim): void {
    lock.wait(claim)
    this.#waiting++
  }

  #remove(lock: Lock, lease: Lease): ReturnType<Lock['remove']> {
    const removed = lock.remove(lease.id)
    if (removed === undefined) return undefined
    if (!removed.held) this.#waiting--
    lease.locks.delete(lock)
    this.#claims--
    assert(this.#waiting >= 0 && this.#waiting <= this.#claims, 'each claim was counted, and waits at most once')
    return removed
  }

  #shutFor(lock: Lock, delayMs: number, time: LeaderMicros): void {
    if (delayMs === 0) return
    lock.shutUntil = Math.max(lock.shutUntil, time + delayMs * 1000)
    this.#shut.add(lock)
    this.#dueAt = Math.min(this.#dueAt, lock.shutUntil)
  }

  /**
   * Grants a lock to the claims that wait for it, after a claim was removed or the lock is no longer closed. Returns
   * the revision of the change.
   */
  #change(lock: Lock, time: LeaderMicros): number {
    for (let next = lock.takeNext(); next !== undefined; next = lock.takeNext()) {
      this.#waiting--
      const number = this.#services.revise(time)
      lock.hold({ ...next, number })
      const value = this.#services.isMigrating() ? NO_BYTES : FINAL_GRANT
      this.#services.announce({ map: GRANT_MAP, key: String(next.lease), value })
    }
    return this.#tell(lock, time)
  }

  #tell(lock: Lock, time: LeaderMicros): number {
    if (lock.isIdle) {
      this.#locks.delete(lock.name)
      this.#names = undefined
    }
    lock.revision = this.#announce(LOCK_MAP, lock.name, lock.isIdle ? NO_BYTES : lock.encode(true), time)
    return lock.revision
  }

  /**
   * Announces a change of a lease or lock to watches. Each announcement has its own revision, because watches continue
   * after the last one that they have seen.
   */
  #announce(map: string, key: string, value: Uint8Array, time: LeaderMicros): number {
    const revision = this.#services.revise(time)
    this.#services.announce({ map, key, value })
    return revision
  }

  #updateDueAt(): void {
    this.#dueAt = Number.POSITIVE_INFINITY
    for (const { shutUntil } of this.#shut) if (shutUntil < this.#dueAt) this.#dueAt = shutUntil
  }

  #queryLock(reader: ByteReader, reply: ByteWriter): void {
    const lock = this.#locks.get(reader.text(KEY_LIMIT_BYTES))
    expectQueryEnd(reader)
    beginAnswer(reply, lock === undefined ? STATUS.absent : STATUS.ok, lock?.revision)
    if (lock !== undefined) reply.raw(lock.encode())
  }

  #verify(reader: ByteReader, reply: ByteWriter): void {
    const lock = this.#locks.get(reader.text(KEY_LIMIT_BYTES))
    const token = reader.u53()
    expectQueryEnd(reader)
    const isHeld = lock?.isHeldBy(token) === true
    beginAnswer(reply, isHeld ? STATUS.ok : STATUS.fenced, isHeld ? token : (lock?.newestToken ?? 0))
  }

  #queryLocks(reader: ByteReader, reply: ByteWriter): void {
    const after = reader.text(KEY_LIMIT_BYTES)
    const limit = reader.u32()
    expectQueryEnd(reader)
    this.#names ??= [...this.#locks.keys()].sort(compareKeys)
    const later = this.#names.filter((name) => compareKeys(name, after) > 0)
    const page = new ByteWriter()
    let count = 0
    for (const name of later) {
      if (count >= limit || page.length > MOST_PAGE_BYTES) break
      page.text(name)
      page.blob(required(this.#locks.get(name), 'a listed lock').encode())
      count++
    }
    beginAnswer(reply, STATUS.ok)
    reply.u8(count < later.length ? 1 : 0)
    reply.u32(count)
    reply.raw(page.take())
  }

  #state(): LeaseState {
    return {
      leases: [...this.#leases.values()],
      followUps: this.followUps,
      ephemeral: this.ephemeral,
      locks: this.#locks.values(),
      fences: this.#fences.all,
      forgotten: this.#fences.forgotten,
    }
  }

  #loadLock({ name, of, shutUntil, revision }: Pick<Lock, 'name' | 'of' | 'shutUntil' | 'revision'>): void {
    const lock = this.#create(name, of)
    lock.shutUntil = shutUntil
    lock.revision = revision
    if (shutUntil === 0) return
    this.#shut.add(lock)
    this.#dueAt = Math.min(this.#dueAt, shutUntil)
  }

  #loadClaim(name: string, claim: Claim, held: boolean): void {
    const lock = this.#locks.get(name)
    if (lock === undefined) throw malformed('a snapshot has the holder of a lock, but not the lock itself')
    this.#known(claim.lease).locks.add(lock)
    if (held) lock.hold(claim)
    else this.#wait(lock, claim)
    this.#claims++
  }

  #known(id: number): Lease {
    const lease = this.#leases.get(id)
    if (lease === undefined) throw malformed('a snapshot has a lock or key of a lease, but not the lease itself')
    return lease
  }
}

/** Whether the lease only waits for locks: it holds none, and no keys are attached to it. */
function onlyWaits({ id, locks, keys }: Lease): boolean {
  return keys.size === 0 && locks.size > 0 && [...locks].every((lock) => lock.waiter(id) !== undefined)
}

function numberOf(lock: Lock, lease: number): number {
  return required(lock.holder(lease) ?? lock.waiter(lease), 'a claim of the lease').number
}

function attachedName(map: string, key: string): string {
  return `${map.length}:${map}${key}`
}

function readLease(reader: ByteReader): number {
  const lease = reader.u53()
  if (lease === 0) throw malformed('the id of a lease must be positive')
  return lease
}

function readLetGo(reader: ByteReader): { readonly name: string; readonly lease: number; readonly to: number } {
  return { name: reader.text(KEY_LIMIT_BYTES), lease: readLease(reader), to: reader.u53() }
}

function readFence(reader: ByteReader): {
  readonly name: string
  readonly token: number
  readonly isHome: boolean
} {
  const name = reader.text(KEY_LIMIT_BYTES)
  const token = reader.u53()
  const home = reader.u8()
  if (home > 1) throw malformed(`the flag "home" of a fence must be 0 or 1, got ${home}`)
  return { name, token, isHome: home === 1 }
}

function readAttach(reader: ByteReader): { readonly map: string; readonly key: string; readonly lease: number } {
  return { map: reader.text(KEY_LIMIT_BYTES), key: reader.text(KEY_LIMIT_BYTES), lease: readLease(reader) }
}
