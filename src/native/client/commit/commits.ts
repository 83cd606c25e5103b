/** Commits transactions over several shards in two phases: see `INTENT_COMMAND`. */

import { appendTo } from '../../../base/collection/lists.ts'
import { TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, Fence, Place, RangeExpectation, Reserved, Turn } from '../../../contract/contract.ts'
import { decidePart, type Order, putSincePart } from '../../format/command/intent.ts'
import type { Part } from '../../format/command/transaction.ts'
import type { Participant } from '../../format/wire/commit.ts'
import { RangedMaps } from '../map/ranged.ts'
import { tokenParts } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { type CommitAttempt, inAttempts } from './attempt.ts'
import { keyHold, nameOfOrder, orderHold } from './holds.ts'
import { HomeGroups } from './home-groups.ts'
import { hasLifetimes, type KeyEffect, keyPart, partsByShard, stored } from './keys.ts'
import { dated } from './lifetimes.ts'
import { rangeHolds, withRangeParts } from './ranges.ts'
import { Deadline } from './requests.ts'
import { type Hold, type NativeTurn, Ranks } from './turn.ts'

/** A message or record that keeps its order. Its shard holds its key from the `prepare` until it has stored it. */
export interface OrderedMessage {
  readonly shard: number
  readonly order: Order
  readonly part: Part
}

export interface Commit {
  /** The hash shard that decides. */
  readonly home: number
  /** The effects on keys of the home, and on those of other shards. Both name the keys as they are stored. */
  readonly own: readonly KeyEffect[]
  readonly foreign: readonly KeyEffect[]
  /** The caller adds the home's share of these ranges to the transaction of the home. */
  readonly ranges: readonly RangeExpectation[]
  /** The ordered messages of all shards. */
  readonly messages: readonly OrderedMessage[]
  /** The parts of the home's transaction, with its own keys and messages. */
  readonly parts: readonly Part[]
  readonly turn?: NativeTurn | undefined
  /** The home is the shard of its lock. The caller adds it to the transaction of the home. */
  readonly fence?: Fence | undefined
  /** Whether the transaction acknowledges a message, or is a relief. */
  readonly settles?: boolean
  /** Whether `Decide` can take the participants along. */
  readonly mayDelegate?: boolean
}

/** Sends the transaction of the home. */
export type Decide<Result> = (
  parts: readonly Part[],
  options: CallOptions,
  participants?: readonly Participant[],
) => Promise<Result>

export class Commits {
  readonly ranks: Ranks
  readonly #router: Router
  readonly #ranged: RangedMaps
  readonly #groups: HomeGroups

  constructor(router: Router) {
    this.ranks = new Ranks(router)
    this.#router = router
    this.#ranged = new RangedMaps(router)
    this.#groups = new HomeGroups(router)
  }

  /** Resolves once the shards of these keys are known; undefined if they are already. */
  whenReady(keys: readonly Pick<Place, 'map'>[], options: CallOptions): Promise<unknown> | undefined {
    const { isKnown, ranges } = this.#router.routes
    if (ranges.length === 0 && keys.some(({ map }) => isRanged(map))) return this.#ranged.whenReady(options)
    return isKnown ? undefined : this.#router.whenReady(options)
  }

  /** Waits for a turn. */
  async reserve(keys: readonly Reserved[], holdMs: Millis, options: CallOptions): Promise<Turn | undefined> {
    const router = this.#router
    const deadline = new Deadline(router, options)
    await this.whenReady(keys, options)
    const holds = (): readonly Hold[] =>
      keys.flatMap(({ map, key, until, isWritten }) =>
        until === undefined
          ? keyHold(router, stored({ map, key }), isWritten)
          : rangeHolds(router, { map, from: key, until }, isWritten),
      )
    return inAttempts(router, { home: 0, settles: false, deadline, waits: true }, async (attempt) => {
      await attempt.takeTurn(this.ranks, holds, holdMs)
      return attempt.turn
    })
  }

  /** Prepares the other shards, and lets `decide` commit in the home. It may call `decide` again after a refusal. */
  async commit<Result>(commit: Commit, options: CallOptions, decide: Decide<Result>): Promise<Result> {
    const router = this.#router
    const { home, foreign, fence, messages, settles = false, turn } = commit
    const deadline = new Deadline(router, options)
    const ready = this.whenReady(foreign, options)
    if (ready !== undefined) await ready
    const run = async (attempt: CommitAttempt): Promise<Result> => {
      const { identity } = router
      if (attempt.needsTurn) await attempt.takeTurn(this.ranks, () => this.#holdsOf(commit))
      const parts = this.#intentsOf(commit, attempt)
      const participants = commit.mayDelegate === true && fence === undefined ? attempt.delegate(parts) : undefined
      if (participants !== undefined) {
        const open = participants.map(({ shard }) => ({ shard, isRanged: shard >= router.shards.length, number: 0 }))
        return decide(
          [decidePart(attempt.id, open), ...commit.parts],
          { ...options, timeout: deadline.left },
          participants,
        )
      }
      const prepared = await attempt.prepare(parts)
      const tickets = dated(prepared, parts, router.clock.now())
      if (router.identity !== identity) throw replaced()
      const decision = decidePart(
        attempt.id,
        tickets.filter(({ shard }) => shard !== home),
      )
      const since = tickets.find(({ shard }) => shard === home)?.since
      const own = commit.parts.map((part) =>
        since !== undefined && hasLifetimes([part]) ? putSincePart(part, since) : part,
      )
      const result = await decide([decision, ...own], { ...options, timeout: deadline.left })
      attempt.turn?.spend(new Set([home, ...parts.keys()]))
      return result
    }
    const attempts = (): Promise<Result> => inAttempts(router, { home, settles, deadline, waits: false, turn }, run)
    // With a turn, the other groups may wait for this transaction.
    const sent = turn === undefined ? messages.find(({ shard }) => shard !== home) : undefined
    return await (sent === undefined ? attempts() : this.#groups.run(nameOfOrder(sent.order), home, deadline, attempts))
  }

  #holdsOf({ home, own, foreign, ranges, messages }: Commit): readonly Hold[] {
    return [
      ...[...own, ...foreign].map((effect) => keyHold(this.#router, effect, effect.type !== 'expect')),
      ...ranges.flatMap((range) => rangeHolds(this.#router, range, false)),
      ...messages.map(({ shard, order }) => orderHold(shard, order, home)),
    ]
  }

  /** Returns the parts of the intents. The home needs one only to wait in line, or to tell its time for a shared `ttl`. */
  #intentsOf(commit: Commit, attempt: CommitAttempt): Map<number, Part[]> {
    const { home, own, foreign, ranges, messages } = commit
    const parts = partsByShard(this.#router, foreign, keyPart)
    const sharesTime = hasLifetimes(commit.parts) && [...parts.values()].some((one) => hasLifetimes(one))
    if (own.length > 0 && (attempt.waits || sharesTime)) parts.set(home, own.map(keyPart))
    for (const [shard, own] of parts) if (shard !== home) own.unshift(...tokenParts(this.#router, commit.fence, shard))
    const isHomeAsked = parts.has(home)
    withRangeParts(this.#router, ranges, parts)
    if (!isHomeAsked) parts.delete(home)
    for (const { shard, part } of messages) {
      if (shard === home) continue
      appendTo(parts, shard, part)
    }
    return parts
  }
}

function replaced(): TroupeError {
  return new TroupeError('ABORTED', 'another cluster has replaced the one in which the transaction began: run it again')
}
