/** Sends the writes of maps. Those of one process to one key take effect in the order of their calls. */

import { required } from '../../../base/assert.ts'
import type { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Fence, Place, WriteOptions } from '../../../contract/contract.ts'
import { fenced, queueFull, wrongRevision } from '../../../contract/errors.ts'
import { leaseEnded } from '../../shared/errors.ts'
import { WriteOrder } from '../../shared/write-order.ts'
import { PostgresBatches, type StatementRules } from '../connection/batches.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { causeOf, heldKeys } from '../connection/failure.ts'
import { topicOf } from '../connection/notifier.ts'
import { passesLine, type Ticket } from '../part/line.ts'
import type { Recorded } from '../part/outcomes.ts'
import type { PostgresParts } from '../part/parts.ts'
import { type Holdable, holdWrites } from './held-calls.ts'
import { wholeOf } from './sending.ts'

/** The statement for plain writes of distinct keys. It is faster than `APPLY`, and records no outcome. */
const WRITE: Statement = {
  text: 'SELECT * FROM @.write($1, $2, $3, $4, $5, $6, $7) WHERE (SELECT @.pass_line($8, ARRAY[$1], NULL, $2))',
  isWrite: true,
}
/** The statement for all operations. Like `WRITE`, it returns no rows if the fence is outdated. */
const APPLY: Statement = {
  text: `SELECT * FROM @.apply($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14) WHERE ${passesLine(15, 1)}`,
  isWrite: true,
}

/** An operation on a key. */
export interface Operation {
  readonly kind: 'write' | 'swap' | 'touch' | 'increment' | 'take' | 'guard' | 'fill' | 'expect'
  readonly key: string
  /** The new value of a write or swap; undefined to delete the key. */
  readonly value?: Uint8Array | undefined
  /** The lease that owns the key after a plain write. */
  readonly lease?: bigint | undefined
  /**
   * The number that is added to a counter, and the bounds of the sum. `fill` has its guard as the amount. `take` has the
   * cost, the units of the rate and the burst here, and the microseconds of the rate as its `ttl`.
   */
  readonly sum?: { readonly amount: number; readonly low?: number; readonly high?: number } | undefined
}

/** An operation with its options, and with its value as the tables have it. */
export interface KeyCall extends Operation {
  readonly condition: bigint | undefined
  readonly ttl: Millis | undefined
  readonly keepTtl: boolean | undefined
}

interface Write extends KeyCall, Recorded, Holdable {
  ticket: Ticket | undefined
  readonly fence: Fence | undefined
}

/** The answer to an operation. A plain write has only `revision` and `present`. */
export interface Applied {
  /** The revision of the change; null if the operation has changed nothing. */
  readonly revision: bigint | null
  /** The revision of the key before the operation; null if the key was absent. */
  readonly present: bigint | null
  /** The value before a swap. */
  readonly value?: Uint8Array | null
  /** The remaining time before the operation. For `take`: the `part` of the used units. */
  readonly ttl?: Millis | null
  /** The count before an increment, which is null for another value; the whole used units; or the guard. */
  readonly number?: bigint | null
}

export class PostgresWrites {
  readonly #parts: PostgresParts
  readonly #batches: PostgresBatches<Write, Applied>
  readonly #order = new WriteOrder()

  constructor(parts: PostgresParts) {
    this.#parts = parts
    const rules: StatementRules<Write, Applied> = {
      send: (map, writes, signal) => this.#send(map, writes, signal),
      isWrite: true,
      bytesOf: ({ key, value }) => key.length + (value?.length ?? 0),
      uniqueOf: (write) => (isAlone(write) ? undefined : ''),
    }
    this.#batches = new PostgresBatches(parts.database.calls, {
      ...rules,
      uniqueOf: (write) => (isPlain(write) && !isAlone(write) ? `=${write.key}` : rules.uniqueOf?.(write)),
      // The held writes of a key share a statement, because each statement may have to wait for the whole line.
      takeOver: holdWrites(parts, rules),
    })
  }

  /** Executes an operation. Rejects with `CONFLICT` if its `ifRevision` does not hold. */
  async run(map: string, { kind, key, value: given, lease, sum }: Operation, options: WriteOptions): Promise<Applied> {
    const { own, database, outcomes } = this.#parts
    own.refuse('a change of a map')
    const { ifRevision: condition, fence, ttl, keepTtl } = options
    const value = given && database.values.toStored(given)
    const write: Write = {
      kind,
      key,
      value,
      lease,
      sum,
      condition,
      fence,
      ttl,
      keepTtl,
      sent: undefined,
      isHeld: false,
      ticket: undefined,
    }
    let applied: Applied
    try {
      const answer = this.#batches.add(map, write, options)
      this.#order.note(nameOf(map, key), answer)
      applied = await answer
    } catch (error) {
      throw outcomes.errorOf(error, write)
    }
    const present = applied.present ?? 0n
    if (condition !== undefined && condition !== present) throw wrongRevision(condition, present)
    return applied
  }

  /** Resolves once the writes to these keys that are under way now have ended. */
  ended(places: readonly Place[]): Promise<unknown> {
    return this.#order.ended(places.map(({ map, key }) => nameOf(map, key)))
  }

  /** Like `ended`, for all keys of a map. */
  allEnded(map: string): Promise<unknown> {
    return this.#order.allEnded(nameOf(map, ''))
  }

  async #send(map: string, writes: readonly Write[], signal: AbortSignal): Promise<(Applied | TroupeError)[]> {
    const { database, notifier, starts } = this.#parts
    const { fence, ticket } = writes[0] ?? {}
    const [statement, values] = this.#statementOf(map, writes)
    await starts.wait(map)
    const all = [...values, ...fenceValues(fence), ticket?.id ?? null]
    const rows = await database
      .attempt<Applied & { readonly at: bigint }>(statement, all, signal)
      .catch((error: unknown) => {
        for (const at of heldKeys(error) ?? []) required(writes[at], 'a held write').isHeld = true
        const { code, message = '' } = causeOf(error)
        if (code !== 'TFULL') throw error
        return queueFull(message)
      })
    if (!Array.isArray(rows)) {
      // The target of the map's feed is full, which refuses only sets.
      const passing = writes.filter(
        ({ kind, value }) => value === undefined && ['write', 'swap', 'guard'].includes(kind),
      )
      const passed = passing.length === 0 ? [] : await this.#send(map, passing, signal)
      return writes.map((write) => passed[passing.indexOf(write)] ?? rows)
    }
    if (ticket !== undefined) ticket.isOver = true
    if (rows.some(({ revision }) => revision !== null)) notifier.notify(topicOf('map', map))
    if (rows.length === 0) return writes.map(() => (fence === undefined ? leaseEnded() : fenced(fence)))
    const answers: Applied[] = []
    for (const row of rows) answers[Number(row.at) - 1] = row
    return answers
  }

  #statementOf(map: string, writes: readonly Write[]): readonly [Statement, Values] {
    if (writes.every(isPlain) && new Set(writes.map(({ key }) => key)).size === writes.length) {
      // An earlier attempt may have been a part of another statement, whose outcome says nothing about this one.
      for (const write of writes) write.sent = undefined
      return [WRITE, [map, ...plainColumns(writes), writes[0]?.lease ?? null]]
    }
    const sums = (['amount', 'low', 'high'] as const).map((part) => numbersArray(writes.map(({ sum }) => sum?.[part])))
    return [APPLY, [writes.map(() => map), ...keyColumns(writes), ...sums, ...this.#parts.outcomes.begin(writes)]]
  }
}

function nameOf(map: string, key: string): string {
  return `${map}\0${key}`
}

/** A statement has one fence or lease for all of its keys. */
function isAlone({ fence, lease }: Write): boolean {
  return fence !== undefined || lease !== undefined
}

function isPlain({ kind, ttl, keepTtl }: KeyCall): boolean {
  return kind === 'write' && ttl === undefined && keepTtl !== true
}

function plainColumns(calls: readonly KeyCall[]): Values {
  return [
    bytesArray(calls.map(({ key }) => bytesOf(key))),
    bytesArray(calls.map(({ value }) => value)),
    numbersArray(calls.map(({ condition }) => condition)),
  ]
}

/** Returns an array for each property of the calls. */
export function keyColumns(calls: readonly KeyCall[]): Values {
  return [
    calls.map(({ kind }) => kind),
    ...plainColumns(calls),
    numbersArray(calls.map(({ ttl }) => wholeOf(ttl))),
    numbersArray(calls.map(({ keepTtl }) => (keepTtl === true ? 1 : undefined))),
  ]
}

export function fenceValues(fence: Fence | undefined): Values {
  return fence === undefined ? [null, null] : [bytesOf(fence.name), fence.token]
}
