/**
 * Takes part in a consumer group. Each member looks at the group's state about once a second, gives up partitions that
 * exceed its share, and takes free ones. So a partition moves only after its owner has stopped reading it.
 */

import { randomUUID } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { DenialRetry } from '../../../call/denial.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { batchLost, closed, groupDeleted } from '../../../contract/errors.ts'
import { REAL_TIME } from '../time.ts'
import { denialRetry } from '../warning.ts'
import { GroupRecord, type TextStore } from './record.ts'
import {
  balanced,
  committed,
  type GroupState,
  isExpired,
  newGroup,
  ownedBy,
  renewed,
  type Start,
  shareOf,
  without,
} from './state.ts'

/** How often a member shows that it lives. */
const BEAT_MS: Millis = 1000
/** How often a member looks while it has more or fewer partitions than its share. */
const WAIT_MS: Millis = 200
/** After how long without a sign of life a member loses its partitions. */
const SESSION_MS: Millis = 6000

export interface GroupOptions {
  readonly topic: string
  readonly group: string
  readonly store: TextStore
  readonly wallTime: () => WallMillis
  /** How long the group keeps its offsets without a member; undefined for the time that it has. */
  readonly keepMs: Millis | undefined
  /** Finds the positions at which a new group begins, by partition. */
  readonly starts: (signal: AbortSignal) => Promise<readonly Start[]>
  readonly gained: (partition: number, from: Start) => void
  /** Called when this member must stop reading a partition. */
  readonly lost: (partition: number) => void
}

/** The offsets that the next write of the state contains. */
interface Commits {
  readonly offsets: Map<number, number>
  /** The partitions that this member has lost while the write was waiting. It may own them again by then. */
  readonly lost: Set<number>
  /** Resolves with the state after the write. */
  readonly written: Promise<GroupState | undefined>
}

type Change = (state: GroupState | undefined) => GroupState | undefined

export class AdapterGroupMember {
  readonly #id = randomUUID()
  readonly #options: GroupOptions
  readonly #record: GroupRecord
  readonly #denials: DenialRetry
  /** Aborts when this member begins to leave. */
  readonly #ending = new AbortController()
  /** Aborts when this member gives up changing the state. */
  readonly #giveUp = new AbortController()
  readonly #own = new Set<number>()
  /** For each member its last sign of life, and when this member has first seen it. */
  #signs = new Map<string, { readonly beat: number; readonly seenAt: Millis }>()
  #starts: readonly Start[] | undefined
  /** The id of the group once this member has joined it. */
  #group: string | undefined
  #session: NodeJS.Timeout | undefined
  #commits: Commits | undefined
  /** The last change of the state. Each waits for the one before, so that they do not collide. */
  #changes: Promise<unknown> = Promise.resolve()

  constructor(options: GroupOptions) {
    this.#options = options
    this.#record = new GroupRecord(options.store)
    this.#denials = denialRetry(`group '${options.group}' of '${options.topic}'`)
  }

  /** Takes part until `leave` is called. Rejects with `CLOSED` if the group was deleted. */
  async run(): Promise<void> {
    const { signal } = this.#ending
    if (isExpired(await this.#change((state) => state), this.#options.wallTime()))
      this.#starts = await this.#options.starts(signal)
    while (!signal.aborted) {
      const from = performance.now()
      const state = await this.#change((present) => this.#renewed(present))
      if (state === undefined || signal.aborted) return
      this.#group = state.id
      this.#denials.admitted()
      this.#extendSession(from)
      this.#apply(state)
      if (this.#own.size === shareOf(state, this.#id)) await this.#rest(state.keepMs)
      else await pauseUnlessAborted(REAL_TIME, WAIT_MS, signal)
    }
  }

  /** Waits for the next round. If the store renews members, that is only when something must change. */
  async #rest(keepMs: Millis): Promise<void> {
    const { store, wallTime } = this.#options
    const { signal } = this.#ending
    if (store.renew === undefined) return pauseUnlessAborted(REAL_TIME, BEAT_MS, signal)
    for (;;) {
      await pauseUnlessAborted(REAL_TIME, BEAT_MS * 0.75, signal)
      const from = performance.now()
      const state = await store.renew(this.#id, wallTime(), keepMs, signal)
      this.#record.forget()
      if (signal.aborted || state === undefined || state.keepMs !== keepMs || !this.#isSettled(state)) return
      this.#extendSession(from)
    }
  }

  #isSettled(state: GroupState): boolean {
    const counts = [ownedBy(state, this.#id).length, shareOf(state, this.#id)]
    return (
      this.#silent(state).length === 0 && this.#id in state.members && counts.every((count) => count === this.#own.size)
    )
  }

  #extendSession(from: Millis): void {
    clearTimeout(this.#session)
    this.#session = setTimeout(() => this.#lose([...this.#own]), from + SESSION_MS - performance.now()).unref()
  }

  /** Moves a partition forward. Rejects with `FENCED` if this member does not own it. */
  async commit(partition: number, offset: number): Promise<void> {
    const refusal = batchLost({ topic: this.#options.topic, partition })
    if (!this.#own.has(partition)) throw refusal
    this.#commits ??= this.#beginCommits()
    const { offsets, lost, written } = this.#commits
    offsets.set(partition, Math.max(offset, offsets.get(partition) ?? 0))
    const state = await written
    if (lost.has(partition) || state?.id !== this.#group || state?.partitions[partition]?.owner !== this.#id)
      throw refusal
  }

  /** Leaves the group. Resolves when others can have its partitions. Rejects if the signal aborts before. */
  async leave(signal: AbortSignal): Promise<void> {
    this.#ending.abort(closed())
    clearTimeout(this.#session)
    this.#lose([...this.#own])
    signal.addEventListener('abort', () => this.#giveUp.abort(closed()), { once: true })
    // Offsets that are being committed still count.
    await this.#changes
    await this.#record.change(signal, (state) =>
      state?.members[this.#id] === undefined
        ? state
        : without({ ...state, usedAt: this.#options.wallTime() }, [this.#id]),
    )
  }

  #change(change: Change): Promise<GroupState | undefined> {
    const { signal } = this.#giveUp
    const changed = this.#changes.then(() => this.#denials.run(() => this.#record.change(signal, change), signal))
    this.#changes = changed.catch(() => undefined)
    return changed
  }

  /** Writes all offsets that are committed until the change before this one has ended. */
  #beginCommits(): Commits {
    const offsets = new Map<number, number>()
    const lost = new Set<number>()
    const written = this.#change((state) => {
      this.#commits = undefined
      for (const partition of lost) offsets.delete(partition)
      return state?.id === this.#group && state !== undefined ? committed(state, this.#id, offsets) : state
    })
    return { offsets, lost, written }
  }

  /** Renews this member, removes silent ones, and moves partitions. */
  #renewed(present: GroupState | undefined): GroupState {
    const { topic, group, keepMs, wallTime } = this.#options
    const now = wallTime()
    const isNew = this.#group === undefined && isExpired(present, now)
    if (isNew ? this.#starts === undefined : present?.id !== (this.#group ?? present?.id)) {
      throw groupDeleted(topic, group)
    }
    const state = isNew || present === undefined ? newGroup(group, this.#starts ?? [], now) : present
    const next = balanced(renewed(without(state, this.#silent(state)), this.#id, now, keepMs), this.#id)
    // Stop reading partitions before others can learn that they are free.
    this.#lose([...this.#own].filter((partition) => next.partitions[partition]?.owner !== this.#id))
    return next
  }

  #silent({ members }: GroupState): readonly string[] {
    const now = performance.now()
    const signs = Object.entries(members).map(([member, beat]) => {
      const known = this.#signs.get(member)
      return [member, known?.beat === beat ? known : { beat, seenAt: now }] as const
    })
    this.#signs = new Map(signs)
    return signs.flatMap(([member, { seenAt }]) => (member !== this.#id && now - seenAt > SESSION_MS ? [member] : []))
  }

  #apply(state: GroupState): void {
    const own = ownedBy(state, this.#id)
    this.#lose([...this.#own].filter((partition) => !own.includes(partition)))
    for (const partition of own) {
      if (this.#own.has(partition)) continue
      this.#own.add(partition)
      this.#options.gained(partition, state.partitions[partition]?.next ?? 0)
    }
  }

  #lose(partitions: readonly number[]): void {
    for (const partition of partitions) {
      if (!this.#own.delete(partition)) continue
      if (!this.#ending.signal.aborted) this.#commits?.lost.add(partition)
      this.#options.lost(partition)
    }
  }
}
