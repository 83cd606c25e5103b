/** Transactions without a delivered message. */

import { checkInteger, invalidArgument } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { TURN_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type {
  Absent,
  CallOptions,
  Expectation,
  Fence,
  KeyRange,
  Maps,
  Place,
  Reserved,
  ScannedEntry,
  ScanOptions,
  Shards,
  StoredValue,
  TracedOptions,
  TransactionEffect,
  Transactions,
  Turn,
  Written,
} from '../../../contract/contract.ts'
import { placedShards } from '../../../contract/convention/placed-shards.ts'
import { placeFrom } from '../../../contract/convention/spread.ts'
import { COMMAND, encodeSet } from '../../format/command/command.ts'
import { lifetimeOf } from '../../format/command/key.ts'
import { encodeFence, LEASE_COMMAND, placeOfLock } from '../../format/command/lease.ts'
import { encodeSplice } from '../../format/command/splice.ts'
import { beginPart, endPart, PARTS_LIMIT } from '../../format/command/transaction.ts'
import { shardsAfter } from '../../format/sharding/hash.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Decide } from '../commit/commits.ts'
import { writeFenced } from '../commit/guarded.ts'
import { delegatedWrite, isKeyEffect, stored, WRITE } from '../commit/keys.ts'
import { isOfOneTenant, RangedCommits } from '../commit/ranged.ts'
import { withRangeParts } from '../commit/ranges.ts'
import { Snapshots } from '../commit/reads.ts'
import { Deadline } from '../commit/requests.ts'
import { NativeTurn } from '../commit/turn.ts'
import { whenFilled } from '../map/filling.ts'
import { NativeMaps } from '../map/maps.ts'
import { Operation, type Verb } from '../route/operation.ts'
import {
  type ChangeEffect,
  changePart,
  expectPart,
  fenceOf,
  revisionNumber,
  splicePart,
  tokenNumber,
} from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import type { Draft, EffectParts, SentEffect } from './effects.ts'
import type { FencedOptions } from './key-order.ts'

type SetEffect = Extract<TransactionEffect, { type: 'set' }>

const RELIEF: Verb<Written> = { ...WRITE, operation: OPERATION.relief }

export class NativeTransactions implements Transactions {
  readonly #router: Router
  readonly #effects: EffectParts
  readonly #ranged: RangedCommits
  readonly #snapshots: Snapshots
  readonly #maps: Maps
  #count = 0

  constructor(router: Router, effects: EffectParts) {
    this.#maps = new NativeMaps(router, (...write) => writeFenced(router, ...write))
    this.#ranged = new RangedCommits(router)
    this.#snapshots = new Snapshots(router, effects.commits.ranks)
    this.#router = router
    this.#effects = effects
  }

  async shards(map: string, options: CallOptions): Promise<Shards> {
    const { length } = await this.#router.whenReady(options)
    const shards = placedShards(
      length,
      (key) => this.#router.shardOf(map, key),
      (shard) => this.#router.isNear(shard),
    )
    const after: Shards['after'] = (prefix) => shardsAfter(this.#router.shards.length, map, prefix)
    return {
      ...shards,
      ...(!isRanged(map) && { after }),
      isDown: (shard) => this.#router.isDown(shard),
      isSlow: () => this.#router.isSlow,
    }
  }

  commit(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    return whenFilled(this.#router, options, (call) => this.#commitInOrder(place, effects, call))
  }

  #commitInOrder(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    // With a turn, the program's own writes may wait for this transaction.
    const changed = turnOf(effects) === undefined ? effects.filter(isChange).map(stored) : []
    const earlier = this.#router.afterWrites(changed, options)
    if (earlier === undefined) return this.#commit(place, effects, options)
    const deadline = new Deadline(this.#router, options)
    return earlier.then(() => this.#commit(place, effects, { ...options, timeout: deadline.left }))
  }

  #commit(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    const isReady = this.#router.shards.length > 0 && effects.length > 0 && effects.length < PARTS_LIMIT
    if (!isReady || !effects.every(isSet)) return this.#commitAll(place, effects, options)
    const home = homeOf(place, effects, options.fence)
    const shard = this.#router.shardOf(home.map, home.key)
    for (const { map, key } of effects)
      if ((key !== home.key || map !== home.map) && this.#router.shardOf(map, key) !== shard)
        return effects.some((effect) => isRanged(effect.map))
          ? this.#commitAll(place, effects, options)
          : this.#commitInHome(home, effects, options)
    const value = this.#encodeSets(effects, options.fence)
    return this.#submit(new Operation(WRITE, { shard, value }), effects, options)
  }

  #submit(operation: Operation<Written>, changed: readonly Place[], options: CallOptions): Promise<Written> {
    operation.places = changed
    return this.#router.submit(operation, options)
  }

  async read(keys: readonly Place[], options: CallOptions): Promise<readonly (StoredValue | Absent)[]> {
    checkInteger('the number of keys', keys.length, 0, PARTS_LIMIT - 1)
    await this.#effects.commits.whenReady(keys, options)
    return this.#snapshots.read(keys.map(stored), options)
  }

  async reserve(keys: readonly Reserved[], holdMs: Millis, options: CallOptions): Promise<Turn | undefined> {
    checkInteger('the number of keys', keys.length, 1, PARTS_LIMIT - 1)
    checkInteger('holdMs', holdMs, 1, TURN_LIMIT_MS)
    return this.#effects.commits.reserve(keys, holdMs, options)
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    return this.#maps.scan(map, range, options)
  }

  async #commitAll(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    checkInteger('the number of effects', effects.length, 1, PARTS_LIMIT - 1)
    const keyed = effects.filter(isKeyEffect)
    const ranges = effects.filter((effect) => effect.type === 'expectRange')
    const named = [...keyed, ...ranges]
    // Only a home takes over the keys of a turn.
    const hasOnlyKeys = options.fence === undefined && named.length === effects.length && turnOf(effects) === undefined
    const isReadOnly = hasOnlyKeys && keyed.every(isExpectation)
    // The write of a tenant takes its place among the writes of its keys at once.
    if (hasOnlyKeys && !isReadOnly && ranges.length === 0 && isOfOneTenant(keyed))
      return this.#ranged.commitForTenant(keyed, options)
    await this.#effects.commits.whenReady(named, options)
    if (isReadOnly && ranges.length > 0) return this.#snapshots.validateRanges(ranges, keyed.map(stored), options)
    if (isReadOnly) return this.#snapshots.validate(keyed.map(stored), options)
    const mayShareRange = hasOnlyKeys && named.every(({ map }) => isRanged(map))
    const written = mayShareRange ? await this.#ranged.commitInOneShard(keyed.map(stored), options, ranges) : undefined
    if (written !== undefined) return written
    // A message with a key makes its shard the home. That shard then needs no intent.
    const isFree = !namesHome(place) && options.fence === undefined
    const ordered = isFree ? effects.find(isOrdered) : undefined
    const home = ordered ? await this.#effects.placeOf(ordered, options) : homeOf(place, effects, options.fence)
    const isAnywhere = isFree && ordered === undefined && named.length === 0
    return this.#commitInHome(isAnywhere ? await this.#working(home, options) : home, effects, options)
  }

  /** Returns this place, or one in another shard if its own is down. */
  async #working({ map, key }: Place, options: CallOptions): Promise<Place> {
    const shard = this.#router.shardOf(map, key)
    if (!this.#router.avoids(shard)) return { map, key }
    const { keys } = await this.shards(map, options)
    return { map, key: keys[placeFrom(shard, keys.length, this.#router.avoids)] ?? key }
  }

  async #commitInHome(place: Place, effects: readonly TransactionEffect[], options: FencedOptions): Promise<Written> {
    const router = this.#router
    const { fence } = options
    const shard = router.shardOf(place.map, place.key)
    const isRelief = effects.some((effect) => effect.isRelief === true)
    const verb = isRelief ? RELIEF : WRITE
    const draft: Draft = {
      home: shard,
      parts: fence === undefined ? [] : [fenceOf(router, fence, shard)],
      messages: [],
      holdsAll: fence !== undefined && options.isLoose !== true,
    }
    const commit = this.#effects.commitOf(effects, draft, { fence, settles: isRelief })
    const number = ++this.#count
    if (commit.ranges.length > 0) draft.parts.push(...(withRangeParts(router, commit.ranges).get(shard) ?? []))
    for (const effect of commit.own) if (effect.type === 'expect') draft.parts.push(expectPart(effect))
    for (const effect of effects)
      if (effect.type === 'send' || effect.type === 'publish')
        await this.#effects.addSent(draft, effect, number, options)
    // The transaction returns the number of its last part: the revision of the last change.
    for (const effect of commit.own)
      if (effect.type !== 'expect') draft.parts.push(effect.type === 'set' ? splicePart(effect) : changePart(effect))
    const changed = commit.own.filter(isChange)
    const submit: Decide<Written> = (parts, call, participants) => {
      const asked = { shard, value: router.bodies.transaction(parts) }
      return this.#submit(new Operation(participants ? delegatedWrite(participants) : verb, asked), changed, call)
    }
    const turn = turnOf(effects)
    // A turn needs a further part, the decision.
    if (draft.parts.length >= PARTS_LIMIT) turn?.release()
    const isAtHome = commit.foreign.length === 0 && this.#effects.isAtHome(commit.ranges, draft)
    if (turn?.isOver !== false && isAtHome) return submit(draft.parts, options)
    if (draft.parts.length >= PARTS_LIMIT) throw tooManyParts()
    // The request for the stages of a trace must follow its write at once.
    const mayDelegate = (options as TracedOptions).trace === undefined
    return await this.#effects.commits.commit({ ...commit, turn, mayDelegate }, options, submit)
  }

  /**
   * Encodes a transaction that only sets keys. Most transactions are like this, so they need no object for each part.
   */
  #encodeSets(changes: readonly SetEffect[], fence: Fence | undefined): Uint8Array {
    const writer = this.#router.bodies.begin()
    writer.u16(changes.length + (fence === undefined ? 0 : 1))
    if (fence !== undefined) {
      const start = beginPart(writer, LEASE_COMMAND.fence)
      encodeFence(writer, fence.name, tokenNumber(fence.token), true)
      endPart(writer, start)
    }
    for (const change of changes) this.#encodeSet(writer, change)
    return this.#router.bodies.end()
  }

  #encodeSet(writer: ByteWriter, change: SetEffect): void {
    const { map, key, value, hunks } = change
    const ifRevision = revisionNumber(change.ifRevision)
    const isSplice = hunks !== undefined && ifRevision !== undefined
    const start = beginPart(writer, isSplice ? COMMAND.splice : COMMAND.set)
    if (isSplice) encodeSplice(writer, { map, key, ifRevision, hunks })
    else encodeSet(writer, { map, key, value, ifRevision })
    endPart(writer, start)
  }
}

/** Returns a key of the hash shard that decides a transaction. Only the shard of a lock can check its fence. */
function homeOf(place: Place, effects: readonly TransactionEffect[], fence: Fence | undefined): Place {
  if (fence !== undefined) return placeOfLock(fence.name)
  if (namesHome(place)) return place
  const keyed = effects.filter(isKeyEffect)
  const hashed = keyed.filter(({ map }) => !isRanged(map))
  return hashed.findLast(({ type }) => type !== 'expect') ?? hashed[0] ?? { map: '', key: keyed[0]?.key ?? place.key }
}

/** The home can have all effects although other shards take part, if those only check the range of a scan. */
function tooManyParts(): TroupeError {
  return invalidArgument(
    `a transaction with a fence and a scan may have at most ${PARTS_LIMIT - 2} keys, scans, messages and records together, got ${PARTS_LIMIT - 1}: divide it`,
  )
}

function namesHome({ map }: Place): boolean {
  return map !== '' && !isRanged(map)
}

/** Whether an effect is a message or record with a key. */
function isOrdered(effect: TransactionEffect): effect is SentEffect {
  return effect.type === 'send' ? effect.message.key !== '' : effect.type === 'publish' && effect.key !== ''
}

function isChange(effect: TransactionEffect): effect is ChangeEffect {
  return effect.type === 'set' || effect.type === 'delete'
}

function isExpectation(effect: TransactionEffect): effect is Expectation {
  return effect.type === 'expect'
}

/** Returns the turn in which a transaction has read its keys, unless that is over. */
function turnOf(effects: readonly TransactionEffect[]): NativeTurn | undefined {
  const turn = effects.find((effect) => effect.turn !== undefined)?.turn
  return turn instanceof NativeTurn && !turn.isOver ? turn : undefined
}

/** Whether an effect sets a key that does not expire, without a turn, and is no relief. */
function isSet(effect: TransactionEffect): effect is SetEffect {
  return effect.type === 'set' && lifetimeOf(effect) === 0 && effect.turn === undefined && effect.isRelief !== true
}
