/** Commits transactions over several shards in two phases: see `INTENT_COMMAND`. */

import { TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { CallOptions, Fence, Place } from '../../../contract/contract.ts'
import { decidePart } from '../../format/command/intent.ts'
import type { Part } from '../../format/command/transaction.ts'
import { RangedMaps } from '../map/ranged.ts'
import { fenceOf } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { Deadline, inAttempts } from './attempt.ts'
import { guardOf } from './guarded.ts'
import { type KeyEffect, keyPart, partsByShard } from './keys.ts'

export interface Commit {
  /** The hash shard that decides. */
  readonly home: number
  /** The effects on keys of the home, and on those of other shards. Both name the keys as they are stored. */
  readonly own: readonly KeyEffect[]
  readonly foreign: readonly KeyEffect[]
  /** The other shards check this fence. The caller adds it to the transaction of the home. */
  readonly fence?: Fence | undefined
  /** Whether the transaction acknowledges a message. */
  readonly settles?: boolean
}

/** Sends the transaction of the home, whose first part must be `decision`. */
export type Decide<Result> = (decision: Part, options: CallOptions) => Promise<Result>

export class Commits {
  readonly #router: Router
  readonly #ranged: RangedMaps

  constructor(router: Router) {
    this.#router = router
    this.#ranged = new RangedMaps(router)
  }

  /** Resolves once the shards of these keys are known; undefined if they are already. */
  whenReady(keys: readonly Place[], options: CallOptions): Promise<unknown> | undefined {
    const { isKnown, ranges } = this.#router.routes
    if (ranges.length === 0 && keys.some(({ map }) => isRanged(map))) return this.#ranged.whenReady(options)
    return isKnown ? undefined : this.#router.whenReady(options)
  }

  /** Prepares the other shards, and lets `decide` commit in the home. It may call `decide` again after a refusal. */
  async commit<Result>(commit: Commit, options: CallOptions, decide: Decide<Result>): Promise<Result> {
    const router = this.#router
    const { home, own, foreign, fence, settles = false } = commit
    const deadline = new Deadline(router, options)
    await this.whenReady(foreign, options)
    return inAttempts(router, { home, settles, deadline, waits: false }, async (attempt) => {
      const { identity } = router
      const parts = partsByShard(router, attempt.waits ? [...own, ...foreign] : foreign, keyPart)
      this.#addFences(parts, commit)
      const tickets = (await attempt.prepare(parts)).filter(({ shard }) => shard !== home)
      if (fence !== undefined) await this.#checkLock(fence, commit, deadline)
      if (router.identity !== identity) throw replaced()
      return decide(decidePart(attempt.id, tickets), { ...options, timeout: deadline.left })
    })
  }

  /** Range shards know no tokens, so the shard of the lock is asked once their keys are held. A home checks by itself. */
  async #checkLock(fence: Fence, { home, foreign }: Commit, deadline: Deadline): Promise<void> {
    if (!foreign.some(({ map }) => isRanged(map))) return
    const guard = guardOf(this.#router, fence)
    if (guard.home() !== home) await guard.check(deadline.options())
  }

  /** Lets each hash shard check the fence. */
  #addFences(parts: Map<number, Part[]>, { home, fence }: Commit): void {
    if (fence === undefined) return
    const router = this.#router
    for (const shard of parts.keys()) {
      if (shard !== home && shard < router.shards.length)
        parts.set(shard, [fenceOf(router, fence, shard), ...(parts.get(shard) ?? [])])
    }
  }
}

function replaced(): TroupeError {
  return new TroupeError('ABORTED', 'another cluster has replaced the one in which the transaction began: run it again')
}
