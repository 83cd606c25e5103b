/** Provides transactions in PostgreSQL, over any keys of any maps. Concurrent commits share a statement. */

import { checkInteger } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import { hashText } from '../../../base/binary/hash.ts'
import { TroupeError } from '../../../base/error.ts'
import { TRANSACTION_LIMIT, TURN_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type {
  Absent,
  CallOptions,
  Fence,
  KeyRange,
  Place,
  RangeExpectation,
  Reserved,
  ScannedEntry,
  ScanOptions,
  Shards,
  StoredValue,
  TransactionEffect,
  Transactions,
  Turn,
  Written,
} from '../../../contract/contract.ts'
import { placedShards } from '../../../contract/convention/placed-shards.ts'
import { fenced, wrongRevision } from '../../../contract/errors.ts'
import { countdown } from '../../shared/calls.ts'
import { PostgresBatches } from '../connection/batches.ts'
import type { Statement } from '../connection/database.ts'
import { busyRows, heldKeys, isHeldUp } from '../connection/failure.ts'
import { scan } from '../map/maps.ts'
import { readKeys } from '../map/reads.ts'
import { rowsOf } from '../part/busy-rows.ts'
import { Ticket } from '../part/line.ts'
import type { PostgresParts } from '../part/parts.ts'
import { refusalOf } from '../write/committing.ts'
import { effectsPassLine, effectValues, parametersAfter, prepareEffects, sizeOf } from '../write/effects.ts'
import { fenceValues, type PostgresWrites } from '../write/writes.ts'
import { CHECK_RANGES, onlyRanges, rangeValues, TRANSACT_WITH_RANGES } from './ranges.ts'
import {
  type Commit,
  independent,
  needsOwnStatement,
  sharedValues,
  TRANSACT_ALL,
  type Verdict,
} from './shared-commits.ts'

const TRANSACT: Statement = {
  text: `SELECT @.transact(${parametersAfter(4)}) AS revision WHERE ${effectsPassLine(4)}`,
  isPrepared: true,
  isWrite: true,
}
/** The answer to a commit that has not happened, because an earlier one of its statement changes one of its keys. */
const DEFERRED = 'deferred'

/**
 * A database commits any keys together, so its shards only divide entities and workflows among programs. The names of
 * their locks follow from this number and this hash, so neither may ever change.
 */
const SHARD_COUNT = 16
const SHARDS: Shards = { ...placedShards(SHARD_COUNT, (key) => (hashText(key) >>> 0) % SHARD_COUNT), isDivisible: true }

type Answer = bigint | typeof DEFERRED

export class PostgresTransactions implements Transactions {
  readonly #parts: PostgresParts
  readonly #writes: PostgresWrites
  readonly #commits: PostgresBatches<Commit, Answer>

  constructor(parts: PostgresParts, writes: PostgresWrites) {
    this.#parts = parts
    this.#writes = writes
    this.#commits = new PostgresBatches(parts.database.calls, {
      send: (_, commits, signal) => this.#send(commits, signal),
      concurrency: 2,
      gathersFrom: 8,
      // Commits that begin with the same key keep their order.
      groupOf: ({ effects }) => effects.calls.find(({ kind }) => kind !== 'expect')?.key,
      isWrite: true,
      bytesOf: ({ effects }) => sizeOf(effects),
      uniqueOf: ({ isAlone, ticket }) => (isAlone || ticket !== null ? undefined : ''),
      takeOver: (_, call) => {
        if (call.item.held !== undefined) call.reject(call.item.held)
        return call.isOver
      },
    })
  }

  shards(_map: string, options: CallOptions): Promise<Shards> {
    return this.#parts.database.calls.run(options, async () => SHARDS)
  }

  read(keys: readonly Place[], options: CallOptions): Promise<readonly (StoredValue | Absent)[]> {
    return this.#parts.database.persist(options, (signal) => readKeys(this.#parts, keys, signal))
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    return scan(this.#parts, map, range, options)
  }

  async reserve(keys: readonly Reserved[], holdMs: Millis, options: CallOptions): Promise<Turn | undefined> {
    const { database, own, line } = this.#parts
    checkInteger('the number of keys', keys.length, 1, TRANSACTION_LIMIT)
    checkInteger('holdMs', holdMs, 1, TURN_LIMIT_MS)
    if (own.current !== undefined) return undefined
    const earlier = keys.map((each) =>
      each.until === undefined ? this.#writes.ended([each]) : this.#writes.allEnded(each.map),
    )
    return database.calls.run(options, async (signal) => {
      await orAborted(Promise.all(earlier), signal)
      return line.reserve(keys, holdMs, signal)
    })
  }

  async commit(
    place: Place,
    effects: readonly TransactionEffect[],
    options: CallOptions & { readonly fence?: Fence },
  ): Promise<Written> {
    const { database, own, outcomes, line } = this.#parts
    checkInteger('the number of effects', effects.length, 1, TRANSACTION_LIMIT)
    own.refuse('`troupe.transaction`')
    const turn = effects.map((effect) => effect.turn).find((each) => each instanceof Ticket)
    const ranges = effects.filter((effect) => effect.type === 'expectRange')
    const conditions = ranges.length > 0 && options.fence === undefined ? onlyRanges(effects) : undefined
    if (conditions !== undefined) return this.#check(conditions, options).finally(() => turn?.release())
    const left = countdown(options)
    const changed = effects.filter((effect) => effect.type === 'set' || effect.type === 'delete')
    const earlier = this.#earlierWrites(effects, turn)
    const [prepared] = await database.calls.run(options, (signal) =>
      orAborted(Promise.all([prepareEffects(this.#parts, effects), earlier]), signal),
    )
    const map = place.map || (effects.find((effect) => 'map' in effect)?.map ?? '')
    const isAlone = needsOwnStatement(effects)
    const commit: Commit = { effects: prepared, ranges, fence: options.fence, isAlone, sent: undefined, ticket: null }
    const send = async (ticket: bigint | null): Promise<Written> => {
      commit.ticket = ticket
      commit.held = undefined
      for (; ; commit.isAlone = true) {
        const answer = await this.#commits.add(map, commit, left())
        if (answer !== DEFERRED) return { revision: answer, receipt: database.receipt }
      }
    }
    try {
      const rows = rowsOf(prepared.targets, prepared.messages)
      return await this.#parts.busy.pass(rows, left(), (call) => line.pass(changed, call, send, turn))
    } catch (error) {
      throw outcomes.errorOf(error, commit)
    }
  }

  /**
   * Waits for this program's writes to the keys and scanned maps of a commit, except those of its turn: the turn has begun
   * after their earlier writes, and the later ones wait for this commit.
   */
  #earlierWrites(effects: readonly TransactionEffect[], turn: Ticket | undefined): Promise<unknown> {
    const keys = effects.filter((each) => each.type === 'set' || each.type === 'delete' || each.type === 'expect')
    const scanned = new Set(effects.filter((each) => each.type === 'expectRange').map(({ map }) => map))
    for (const { map, until } of turn?.keys ?? []) if (until !== undefined) scanned.delete(map)
    return Promise.all([
      this.#writes.ended(keys.filter((each) => turn?.covers(each) !== true)),
      ...Array.from(scanned, (map) => this.#writes.allEnded(map)),
    ])
  }

  /** Commits a transaction that has only read. It changes no key, so it has no revision of its own. */
  async #check(ranges: readonly RangeExpectation[], options: CallOptions): Promise<Written> {
    const { database } = this.#parts
    await database.query(options, CHECK_RANGES, rangeValues(ranges, [])).catch((error: unknown) => {
      throw refusalOf(error, '')
    })
    return { revision: 0n, receipt: database.receipt }
  }

  async #send(commits: readonly Commit[], signal: AbortSignal): Promise<readonly (Answer | TroupeError)[]> {
    const { database, outcomes } = this.#parts
    const [first] = commits
    if (first !== undefined && commits.length === 1) return [await this.#sendAlone(first, signal)]
    const chosen = independent(commits)
    const shared = [...chosen]
    // Deferred commits get positions too, of which `outcome` says that they have not happened.
    const id = outcomes.begin([...shared, ...commits.filter((commit) => !chosen.has(commit))])
    // A full queue or a long key fails the statement. The batch then sends each commit alone.
    const verdicts = await database
      .attempt<Verdict>(TRANSACT_ALL, [...id, ...sharedValues(shared)], signal)
      .catch((error: unknown) => {
        const owners = shared.flatMap((commit) => commit.effects.calls.map(() => commit))
        for (const at of heldKeys(error) ?? []) required(owners[at], 'a held commit').held = error
        const senders = shared.flatMap((commit) => commit.effects.messages.map(() => commit))
        for (const at of busyRows(error) ?? []) required(senders[at], 'a held commit').held = error
        throw error
      })
    let at = 0
    return commits.map((commit) => (chosen.has(commit) ? this.#answerOf(commit, verdicts[at++]) : DEFERRED))
  }

  async #sendAlone(commit: Commit, signal: AbortSignal): Promise<bigint | TroupeError> {
    const { database, outcomes } = this.#parts
    const { effects, ranges, fence, ticket } = commit
    const values = [...outcomes.begin([commit]), ...fenceValues(fence), ...effectValues(effects), ticket]
    const [statement, all] =
      ranges.length === 0
        ? [TRANSACT, values]
        : [TRANSACT_WITH_RANGES, [...rangeValues(ranges, effects.maps, fence), ...values]]
    try {
      const [row] = await database.attempt<Pick<Verdict, 'revision'>>(statement, all, signal)
      return this.#answerOf(commit, row)
    } catch (error) {
      if (isHeldUp(error)) commit.held = error
      const refusal = refusalOf(error, '')
      // A refusal is an answer, so the statement is not repeated.
      if (refusal !== error && refusal instanceof TroupeError) return refusal
      throw error
    }
  }

  #answerOf({ fence, effects }: Commit, verdict: Partial<Verdict> = {}): bigint | TroupeError {
    const { revision = null, expected = null, present } = verdict
    if (expected !== null) return wrongRevision(expected, present ?? 0n)
    if (revision === null) return fenced(required(fence, 'the fence of a refused commit'))
    for (const topic of effects.topics) this.#parts.notifier.notify(topic)
    return revision
  }
}
