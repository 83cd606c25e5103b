/** Reads keys of several shards as they were at one moment. */

import type {
  Absent,
  CallOptions,
  Expectation,
  Place,
  RangeExpectation,
  StoredValue,
  Written,
} from '../../../contract/contract.ts'
import { haveOneMoment, isUnchanged, type SeenPlace } from '../../../contract/convention/moment.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { readMarked } from '../../format/wire/moment.ts'
import { GET, MARKED_GET } from '../map/record.ts'
import { refusal } from '../route/failure.ts'
import { NO_RECEIPT, Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { inAttempts } from './attempt.ts'
import { holdPart, keyHold } from './holds.ts'
import { keyPart, partsByShard } from './keys.ts'
import { rangeHolds, withRangeParts } from './ranges.ts'
import { Deadline } from './requests.ts'
import type { Hold, Ranks } from './turn.ts'

interface Found {
  readonly entry: StoredValue | Absent
  /** The revision of the key. For an absent key it is that of the shard, because the key may have come and gone. */
  readonly version: number
}

const FIND: Verb<Found> = {
  operation: MARKED_GET.operation,
  isWrite: false,
  encode: (writer, operation) => GET.encode(writer, operation as Operation<never>),
  decode: (bytes, operation) => ({
    entry: MARKED_GET.decode(bytes, operation as Operation<never>),
    version: decodeCommandReply(readMarked(bytes).answer).revision,
  }),
}

/** All methods take the keys as they are stored, and need their shards to be known. */
export class Snapshots {
  readonly #router: Router
  readonly #ranks: Ranks

  constructor(router: Router, ranks: Ranks) {
    this.#ranks = ranks
    this.#router = router
  }

  async read(keys: readonly SeenPlace[], options: CallOptions): Promise<readonly (StoredValue | Absent)[]> {
    return (await this.#atOneMoment(keys, options)).map(({ entry }) => entry)
  }

  /**
   * Commits a transaction that only has conditions. The caller knew the revisions of present keys before this call, so
   * one round of reads proves that they all held when it began. Resolves with the highest revision that it has seen.
   */
  async validate(expected: readonly Expectation[], options: CallOptions): Promise<Written> {
    const arePresent = expected.every(({ ifRevision }) => ifRevision !== 0n)
    const found = await (arePresent ? this.#find(expected, options) : this.#atOneMoment(expected, options))
    for (const [at, { entry }] of found.entries()) {
      const revision = entry.value === undefined ? 0n : entry.revision
      if (revision !== expected[at]?.ifRevision) throw refusal('conflict', Number(revision))
    }
    const newest = found.reduce((one, other) => (other.version > one.version ? other : one))
    return { revision: BigInt(newest.version), receipt: newest.entry.receipt }
  }

  /**
   * Commits a transaction that only has conditions, and ranges among them. Reads could miss a key that comes and goes, so
   * it holds everything in all shards at once. It changes no key, so it has no revision of its own.
   */
  validateRanges(
    ranges: readonly RangeExpectation[],
    expected: readonly Expectation[],
    options: CallOptions,
  ): Promise<Written> {
    const router = this.#router
    const holds = (): readonly Hold[] => [
      ...expected.map((key) => keyHold(router, key, false)),
      ...ranges.flatMap((range) => rangeHolds(router, range, false)),
    ]
    const home = (holds()[0]?.shard ?? 0) % router.shards.length
    const deadline = new Deadline(router, options)
    return inAttempts(router, { home, settles: false, deadline, waits: false }, async (attempt) => {
      await attempt.takeTurn(this.#ranks, holds)
      const parts = withRangeParts(router, ranges, partsByShard(router, expected, keyPart))
      const tickets = await attempt.prepare(parts)
      attempt.turn?.spend(new Set(parts.keys()))
      await attempt.release(tickets)
      return { revision: 0n, receipt: NO_RECEIPT }
    })
  }

  /**
   * Two rounds of reads with equal results prove the moment between them, and write nothing to any log. The caller may
   * have made the first round, and a leader may name the moment itself.
   */
  async #atOneMoment(keys: readonly SeenPlace[], options: CallOptions): Promise<readonly Found[]> {
    const deadline = new Deadline(this.#router, options)
    const first = await this.#find(keys, deadline.options())
    const isAsSeen = ({ entry }: Found, at: number): boolean => isUnchanged(keys[at]?.seen, entry)
    if (keys.length <= 1 || first.every(isAsSeen) || haveOneMoment(first.map(({ entry }) => entry))) return first
    const second = await this.#find(keys, deadline.options())
    return first.every((found, at) => isSame(found, second[at])) ? second : this.#whileHeld(keys, deadline)
  }

  /** Holds the keys during the reads, and waits in line for them, so that no number of writers can starve it. */
  #whileHeld(keys: readonly Place[], deadline: Deadline): Promise<readonly Found[]> {
    const router = this.#router
    // The home only ends the intents of a client that has died. The lowest shard is a hash shard, if any of them is.
    const lowest = Math.min(...keys.map(({ map, key }) => router.shardOf(map, key)))
    const home = lowest % router.shards.length
    return inAttempts(router, { home, settles: false, deadline, waits: true }, async (attempt) => {
      await attempt.takeTurn(this.#ranks, () => keys.map((key) => keyHold(router, key, false)))
      const tickets = attempt.waits ? await attempt.prepare(partsByShard(router, keys, holdPart)) : []
      const found = await this.#findHeld(keys, deadline)
      await attempt.release(tickets)
      return found
    })
  }

  /** Held keys can still expire. Reads them again if one may have done so while the others were read. */
  async #findHeld(keys: readonly Place[], deadline: Deadline): Promise<readonly Found[]> {
    const { clock } = this.#router
    for (let before: readonly Found[] = []; ;) {
      const began = clock.now()
      const found = await this.#find(keys, deadline.options())
      const mayHaveEnded = ({ entry }: Found): boolean =>
        entry.value !== undefined && entry.ttl !== undefined && entry.ttl <= clock.now() - began + 1
      const isPresentAsBefore = ({ entry }: Found, at: number): boolean =>
        at < before.length && (entry.value === undefined) === (before[at]?.entry.value === undefined)
      if (!found.some(mayHaveEnded) || found.every(isPresentAsBefore)) return found
      before = found
    }
  }

  #find(keys: readonly Place[], options: CallOptions): Promise<readonly Found[]> {
    return Promise.all(keys.map(({ map, key }) => this.#router.submit(new Operation(FIND, { map, key }), options)))
  }
}

function isSame(one: Found, other: Found | undefined): boolean {
  return one.version === other?.version && (one.entry.value === undefined) === (other.entry.value === undefined)
}
