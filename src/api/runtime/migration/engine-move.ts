/**
 * Moves all data from one engine to another while programs use it. The moment at which the source is marked as moved
 * decides: before it, a migration can be cancelled; after it, it can only be finished. See decision 74.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { allEnded } from '../../../call/steps.ts'
import type { MovedItem } from '../../../contract/contract.ts'
import { batchesOf } from '../copy/copier.ts'
import { ChangedKeys } from './changed-keys.ts'
import { type Comparison, isEqual } from './digest.ts'
import { KeyCopy } from './key-copy.ts'
import { SharedMigrationMark } from './marks.ts'
import { amountsOf, feedsOf, refuseConversions } from './plan.ts'
import { copyQueues, pausesOf } from './queue-copy.ts'
import { differs, type Load, type MigrationPorts, migrationOf } from './side.ts'
import { TopicCopy } from './topic-copy.ts'

/** The source is frozen after a round of copying that took at most so long, because the last one will take no longer. */
const SHORT_ROUND_MS: Millis = 1000
/** How many rounds in a row may fail to be shorter than the best one. */
const MOST_FUTILE_ROUNDS = 5
/** The longest round after which the source is frozen although rounds get no shorter. */
const LONG_ROUND_MS: Millis = 5000
/** Matches the locks of the owners of entities and workflows. The source refuses their commits, so nobody waits for them. */
const OWNER_LOCK = /^(?:~[\w.-]+~)?entity\/.+#/s

export interface Moved {
  /** For how long neither engine took writes; undefined if this run has made no switch. */
  readonly pauseMs: Millis | undefined
  readonly comparisons: readonly Comparison[]
  /** How many messages a broker has acknowledged. It cannot show them without delivering them. */
  readonly messages?: number
  /** How many records consumer groups may read again in a broker. */
  readonly repeats?: number
}

export class EngineMove {
  readonly #ports: MigrationPorts
  readonly #source: SharedMigrationMark
  readonly #target: SharedMigrationMark
  #feeds: readonly MovedItem[] = []

  static async read(ports: MigrationPorts): Promise<EngineMove> {
    const marksOf = (side: 'source' | 'target'): Promise<SharedMigrationMark> =>
      SharedMigrationMark.read(ports[side], ['engine'], ports)
    // With a newer mark of the target, an old 'moved' of the source would open the copies of a later migration.
    const target = await marksOf('target')
    return new EngineMove(ports, await marksOf('source'), target)
  }

  constructor(ports: MigrationPorts, source: SharedMigrationMark, target: SharedMigrationMark) {
    this.#ports = ports
    this.#source = source
    this.#target = target
  }

  /** The marks of the source. */
  get marks(): SharedMigrationMark {
    return this.#source
  }

  /** Whether an earlier run has marked the source as moved to this target. */
  get hasMoved(): boolean {
    return this.#source.mark.state === 'moved' && this.#source.note.partner === this.#target.note.self
  }

  get #isBegun(): boolean {
    return this.#target.mark.state === 'filling' && this.#target.note.partner === this.#source.note.self
  }

  /** Rejects unless the source can move to the target. Changes nothing. */
  async check(): Promise<void> {
    const { source, target } = this.#ports
    const [from, to] = [this.#source.mark, this.#target.mark]
    if (this.#source.note.self === this.#target.note.self) throw sameEngine(this.#ports)
    if (from.state === 'moved')
      throw new TroupeError('MIGRATED', `the data of ${source.label} has moved to ${from.other}`)
    if (from.state === 'filling') throw unfinished(source.label, `from ${from.other}`)
    if (to.state === 'frozen') throw unfinished(target.label, `to ${to.other}`)
    if (to.state === 'filling' && !this.#isBegun) throw unfinished(target.label, `from ${to.other}`)
    for (const [subject, { state, other }] of this.#source.all)
      if (subject !== 'engine' && state === 'frozen') throw unfinished(source.label, `of the ${subject} to ${other}`)
    if (to.state === 'open' && target.isBlank !== true) await this.#checkEmpty()
  }

  /** Copies the data, and switches unless `isPrepared` is true. */
  async run(isPrepared: boolean): Promise<Moved> {
    if (this.hasMoved) {
      await (this.#isBegun ? this.#openTarget() : this.#target.repeat())
      await this.#source.repeat()
      return { pauseMs: undefined, comparisons: await this.#compare() }
    }
    await this.#begin()
    // The target gets the feeds first, so that both engines show the keys whose end is still to be sent.
    this.#feeds = await feedsOf(this.#ports.source, this.#ports.call)
    await this.#load(this.#feeds)
    const changed = new ChangedKeys(migrationOf(this.#ports.source), this.#ports)
    const [keys, topics] = [new KeyCopy(this.#ports, this.#load), new TopicCopy(this.#ports, this.#load)]
    try {
      await this.#catchUp(async () => {
        await keys.copy(await changed.take())
        await topics.copy()
      }).catch(async (error: unknown) => {
        throw await this.#causeOf(error)
      })
      if (isPrepared) return { pauseMs: undefined, comparisons: [] }
      const pauseMs = await this.#switch(changed, keys, topics)
      changed.end()
      return { pauseMs, comparisons: await this.#compare() }
    } finally {
      changed.end()
    }
  }

  /**
   * Opens the source, also if it has moved. Unless the target was opened, deletes the copies, and leaves the target open
   * or moved, as it was before. Resolves with whether it has deleted copies.
   */
  async cancel(): Promise<boolean> {
    const { hasMoved } = this
    await this.#source.reopen()
    if (!this.#isBegun) {
      if (!hasMoved) await this.#fenceTarget()
      return false
    }
    await this.#target.set('filling')
    if (this.#target.note.isUnchecked !== true) await this.#dropAll()
    await this.#leaveTarget()
    return true
  }

  /** A run may have marked the source, and be about to mark the target. */
  #fenceTarget(): Promise<void> {
    const { state, step } = this.#target.mark
    const isMeant = step === 0 || this.#source.note.partner === this.#target.note.self
    return isMeant && (state === 'open' || state === 'moved') ? this.#target.set(state) : this.#target.repeat()
  }

  #leaveTarget(): Promise<void> {
    const { movedTo } = this.#target.note
    const note = { partner: undefined, isUnchecked: undefined }
    return movedTo === undefined
      ? this.#target.set('open', note)
      : this.#target.set('moved', { ...note, other: movedTo })
  }

  async #dropAll(): Promise<void> {
    const { target, call } = this.#ports
    await this.#dropFeedsQueuesAndLocks()
    const maps = (await target.driver.maps.list?.(call)) ?? []
    await this.#load([...drops('map', maps), ...drops('topic', await target.driver.topicAdmin.topics(call))])
  }

  /** The data differs, too, if another run has changed it. */
  async #causeOf(error: unknown): Promise<unknown> {
    if (!isTroupeError(error, 'DATA_DAMAGED')) return error
    return allEnded([this.#source.confirm(), this.#target.confirm()]).then(
      () => error,
      (cause: unknown) => cause,
    )
  }

  /** Ends the comparison of the switch. The keys of the source tell nothing once a later run has opened it, or is filling it. */
  async #compare(): Promise<readonly Comparison[]> {
    const { keys, comparisons = [] } = this.#source.note.sums ?? {}
    if (keys === undefined) return comparisons
    const ofKeys = await new KeyCopy(this.#ports, this.#load).compare(keys)
    try {
      await this.#source.confirm()
      return [ofKeys, ...comparisons]
    } catch (error) {
      if (isTroupeError(error, 'FENCED')) return comparisons
      throw error
    }
  }

  readonly #load: Load = async (items) => {
    const { target, call } = this.#ports
    for await (const batch of batchesOf(items))
      await migrationOf(target).load(batch, { ...call, step: this.#target.mark.step })
  }

  async #begin(): Promise<void> {
    const { source, target } = this.#ports
    const { state, other } = this.#target.mark
    const wasOpen = state === 'open'
    const movedTo = wasOpen ? undefined : state === 'moved' ? other : this.#target.note.movedTo
    const isUnchecked = wasOpen || this.#target.note.isUnchecked
    // An interrupted run may have left the source frozen.
    await this.#source.reopen({ partner: this.#target.note.self, isCopying: true })
    if ((await SharedMigrationMark.read(target, ['engine'], this.#ports)).note.self === this.#source.note.self)
      throw sameEngine(this.#ports)
    await this.#target.set('filling', {
      partner: this.#source.note.self,
      other: source.label,
      paused: undefined,
      movedTo,
      isUnchecked,
    })
    if (isUnchecked === true) {
      await this.#checkEmpty().catch(async (error: unknown) => {
        await this.#leaveTarget()
        throw error
      })
      await this.#target.set('filling', { isUnchecked: undefined })
    }
    await this.#dropFeedsQueuesAndLocks()
  }

  async #checkEmpty(): Promise<void> {
    const { target, call } = this.#ports
    const found = Object.entries(await amountsOf(target, call)).filter(([, count]) => count > 0)
    if (found.length === 0) return
    const data = found.map(([what, count]) => `${count} ${what}`).join(', ')
    throw new TroupeError(
      'CONFLICT',
      `${target.label} has data already (${data}): name a new cluster, or another \`schema\``,
    )
  }

  async #dropFeedsQueuesAndLocks(): Promise<void> {
    const { target, call } = this.#ports
    const feeds = ((await target.driver.maps.feeds?.(call)) ?? []).map(
      ({ name: map }) => ({ type: 'feed', map, feed: undefined }) as const,
    )
    await this.#load([...feeds, ...drops('queue', await target.driver.queueAdmin.queues(call)), { type: 'unlock' }])
  }

  /** Copies in rounds, each of which has the changes from the time of the previous one. */
  async #catchUp(round: () => Promise<void>): Promise<void> {
    const { clock } = this.#ports
    let [best, last, futile] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, 0]
    while (last > SHORT_ROUND_MS && futile < MOST_FUTILE_ROUNDS) {
      const began = clock.now()
      await round()
      last = clock.now() - began
      futile = last < 0.9 * best ? 0 : futile + 1
      best = Math.min(best, last)
    }
    if (last <= LONG_ROUND_MS) return
    const rule = `programs write faster than the data is copied: the last changes took ${Math.round(last / 1000)} s`
    throw new TroupeError('OVERLOADED', `${rule}. Run the command again when there is less load`)
  }

  /** Resolves with the length of the pause. */
  async #switch(changed: ChangedKeys, keys: KeyCopy, topics: TopicCopy): Promise<Millis> {
    const { clock, source, target, call, onProgress } = this.#ports
    const copyKeys = async (): Promise<Comparison[]> => {
      await keys.copy(await changed.take())
      await keys.recount()
      return []
    }
    try {
      await this.#source.drain()
      await keys.copy(await changed.take())
      await topics.copy()
      const pauses = await pausesOf(this.#ports, this.#source.note.paused)
      onProgress('switching: writes wait')
      const began = clock.now()
      await this.#source.set('frozen', { partner: this.#target.note.self, other: target.label })
      await this.#checkAgain()
      // No message of the target may get an id, and so an idempotency key, that the source has used.
      await this.#load([{ type: 'floor', number: await migrationOf(source).highest(call) }])
      const queues = copyQueues(this.#ports, this.#load, pauses)
      const comparisons = (await allEnded([copyKeys(), queues, topics.finish()])).flat()
      const unequal = comparisons.find((comparison) => !isEqual(comparison))
      if (unequal !== undefined) throw differs(`the digest of the ${unequal.what}`, this.#ports)
      await this.#copyLocks()
      await this.#source.set('moved', { sums: { comparisons, keys: keys.sum }, isCopying: undefined })
      await this.#openTarget()
      return clock.now() - began
    } catch (error) {
      const cause = await this.#causeOf(error)
      // The command's message says what to do if the source stays barred.
      await this.#source.retreat().catch(() => {})
      throw cause
    }
  }

  /** A conversion, or a migration to a broker, may have begun since the first check. None can in a frozen source. */
  async #checkAgain(): Promise<void> {
    const { source, call } = this.#ports
    for (const [subject, { state, other }] of await this.#source.confirm())
      if (subject !== 'engine' && state !== (this.#source.all.get(subject)?.state ?? 'open'))
        throw new TroupeError('CONFLICT', `a migration with ${other} has changed the ${subject} meanwhile`)
    await refuseConversions(source, call)
    if (JSON.stringify(await feedsOf(source, call)) !== JSON.stringify(this.#feeds))
      throw new TroupeError('CONFLICT', 'a program has changed a feed meanwhile: run the command again')
  }

  async #copyLocks(): Promise<void> {
    const { source, call } = this.#ports
    const holds = (await migrationOf(source).holds(call)).filter(({ name }) => !OWNER_LOCK.test(name))
    await this.#load(holds)
  }

  /** Queues and topics that have moved to a broker stay barred in the target. */
  async #openTarget(): Promise<void> {
    const { target, call } = this.#ports
    for (const subject of new Set([...this.#source.all.keys(), ...this.#target.all.keys()])) {
      const { state: found, other = '' } = this.#source.all.get(subject) ?? {}
      const state = found === 'moved' ? found : 'open'
      if (subject === 'engine' || (state === 'open' && !this.#target.all.has(subject))) continue
      await new SharedMigrationMark(target, [subject], { ...this.#ports, call }, this.#target.all).set(state, { other })
    }
    await this.#target.set('open')
  }
}

function drops(kind: 'map' | 'queue' | 'topic', all: readonly { readonly name: string }[]): MovedItem[] {
  return all.map(({ name }) => ({ type: 'drop', kind, name }))
}

function sameEngine({ source, target }: MigrationPorts): TroupeError {
  return invalidArgument(`${source.label} and ${target.label} are the same engine: name another target`)
}

function unfinished(label: string, migration: string): TroupeError {
  const remedy = 'run its command again, or add --cancel to it'
  return new TroupeError('CONFLICT', `${label} is in a migration ${migration} that has not ended: ${remedy}`)
}
