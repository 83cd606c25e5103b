/**
 * `troupe.cluster.convert`: moves the keys of a map to another definition. An entry of the catalogue has the phase, so any
 * program can go on after a crash. The entry's revision is the step of the marks, so it fences all earlier runs.
 */

import { badArgument, checkFlag, checkFunction, defined, invalidArgument } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { ignoring, isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions, MapMark, Revision, TransactionEffect } from '../../../contract/contract.ts'
import { CATALOGUE } from '../../../contract/convention/catalogue.ts'
import { CALL_OPTIONS, callOf, checkedCall } from '../../data/call.ts'
import type { CachedParts } from '../../data/map/cached-handle.ts'
import {
  type Converting,
  catalogueOf,
  convertCommand,
  entryKey,
  isSameMap,
  type KnownMap,
  type MapOpener,
  mapWords,
  shortName,
  type Topic,
} from '../../data/map/catalogue.ts'
import { knownMap } from '../../data/map/definitions.ts'
import type { TroupeMap } from '../../data/map/map.ts'
import { type AnyMapDefinition, openMap } from '../../data/map/open-map.ts'
import { type ConversionProgress, Copy, replacedMapOf } from './copy.ts'
import type { Epoch, SidePorts } from './side.ts'

const OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'onProgress', 'stopped', 'cancel'])
/** How often a transaction is tried that conflicts with a program. */
const MOST_COMMITS = 100

/** The result of `defineMap` or `defineEntity`. */
export type Convertible =
  { readonly kind: 'map'; readonly name: string } | { readonly kind: 'entity'; readonly map: string }

/** Options of `troupe.cluster.convert`. The `timeout` covers a single read or write. */
export interface ConvertOptions extends CallOptions<Duration> {
  /** Called after each batch of keys. */
  readonly onProgress?: (progress: ConversionProgress) => void
  /** Confirms that no program uses the eventually consistent or Paxos map of the conversion. Such a map cannot be barred. */
  readonly stopped?: boolean
  /**
   * Abandons the conversion that has not ended: deletes its copies, and lets the old definition take writes again. Rejects
   * with `NOT_FOUND` without such a conversion, and with `CONFLICT` if it can only be finished.
   */
  readonly cancel?: boolean
}

/** The result of a conversion. */
export interface Converted {
  /** How many keys the old definition had. Each of them was read back under the new one. 0 if they had moved before. */
  readonly keys: number
  /** The map that keeps the older values of the keys that both definitions had, with their number. */
  readonly replaced?: { readonly map: string; readonly keys: number }
}

interface Run {
  readonly entry: Converting
  readonly revision: Revision
}

export async function convertMap(
  parts: CachedParts,
  given: readonly [from: Convertible, to: Convertible],
  options: ConvertOptions,
): Promise<Converted> {
  const checked = checkedCall('troupe.cluster.convert', options, OPTIONS)
  const { onProgress = (): void => {}, stopped = false, cancel = false } = checked
  checkFunction('onProgress', onProgress)
  checkFlag('stopped', stopped)
  checkFlag('cancel', cancel)
  const [from, to] = [mapIn('from', given[0]), mapIn('to', given[1])]
  if (shortName(from.name) !== shortName(to.name))
    throw badArgument('to', `a definition of '${shortName(from.name)}'`, to.name)
  if (isSameMap(from, to))
    throw invalidArgument(`both definitions name the keys of ${mapWords(to)}, so nothing has to move`)
  const unbarred = [from, to].find(({ kind }) => kind !== 'strong')
  if (unbarred !== undefined && !stopped) {
    const remedy = 'stop the programs that use it, and confirm that with `stopped: true`, or with --stopped'
    throw invalidArgument(`nothing can hold back the writes to the ${unbarred.kind} map '${unbarred.name}': ${remedy}`)
  }
  const opener: MapOpener = { map: (definition) => openMap(definition, parts) }
  const call = callOf(checked)
  const ports = { parts, opener, call }
  const conversion = new Conversion(new Copy({ ...ports, onProgress }, from, to), { ...ports, from, to })
  return cancel ? conversion.cancel() : conversion.run()
}

interface Subject extends SidePorts {
  readonly from: KnownMap
  readonly to: KnownMap
}

class Conversion {
  readonly #copy: Copy
  readonly #subject: Subject
  readonly #catalogue: TroupeMap<Converting>
  readonly #key: string

  constructor(copy: Copy, subject: Subject) {
    this.#copy = copy
    this.#subject = subject
    this.#catalogue = catalogueOf(subject.opener)
    this.#key = entryKey('converting', subject.from.name)
  }

  async run(): Promise<Converted> {
    let run = await this.#begin()
    if (run === undefined) return { keys: 0 }
    try {
      if (await this.#isLate(run)) throw takenOver()
      if (run.entry.phase === 'checking') run = await this.#check(run)
      if (run.entry.phase === 'copying') {
        await this.#bar(run)
        run = await this.#advance(run, {
          phase: 'moved',
          keys: await this.#fenced(run, (epoch) => this.#copy.run(epoch)),
        })
      }
      if (run.entry.phase === 'moved') return await this.#finish(run)
      await this.#undo(run, 'open')
    } catch (error) {
      // A read of the source fails so if another run has finished.
      if (isTroupeError(error, 'CONVERTED')) await this.#epochOf(run).confirm()
      throw interrupted(error, run.entry)
    }
    const { code = 'INTERNAL', message } = run.entry.reason ?? {}
    throw new TroupeError(code, `${message}. Nothing has moved`)
  }

  /** Stores nothing, so that it works in a full cluster. It can be repeated after an interruption. */
  async cancel(): Promise<Converted> {
    const { from, to, call } = this.#subject
    const found = await this.#catalogue.get(this.#key, call)
    if (found === undefined || !isSameMap(found.value.from, from) || !isSameMap(found.value.to, to)) {
      const message = `no conversion from ${mapWords(from)} to ${mapWords(to)} is under way: \`troupe doctor\` shows those that are`
      throw new TroupeError('NOT_FOUND', message)
    }
    const { value: entry } = found
    checkCancellable(entry)
    // The new revision fences the run that may still be under way.
    const { revision } = await this.#catalogue
      .touch(this.#key, Number.POSITIVE_INFINITY, { ...call, ifRevision: found.revision })
      .catch(overtaken)
    // The target stays barred, because a repeated cancellation would delete the writes that it has taken.
    const run = { entry, revision }
    if (!(await this.#isLate(run))) await this.#undo(run, entry.phase === 'copying' ? 'converted' : 'open')
    return { keys: 0 }
  }

  /** Begins a conversion whose keys all fit, or takes over the one that has not ended. Undefined if it has ended. */
  async #begin(): Promise<Run | undefined> {
    const { from, to, call } = this.#subject
    const found = await this.#catalogue.get(this.#key, call)
    try {
      if (found === undefined) await this.#copy.check()
    } catch (error) {
      if (isTroupeError(error, 'CONVERTED') && (await this.#hasEnded())) return undefined
      throw error
    }
    const { value: entry = { from, to, phase: 'checking' }, revision = 0n } = found ?? {}
    if (isSameMap(entry.from, from) && isSameMap(entry.to, to)) return this.#advance({ entry, revision }, {})
    throw new TroupeError(
      'CONFLICT',
      `another conversion of this map has not ended: run \`${convertCommand(entry)}\` first`,
    )
  }

  /** Whether the keys of a converted source are in this target, and not under a third definition. */
  async #hasEnded(): Promise<boolean> {
    const { opener, call, to } = this.#subject
    if ((await this.#catalogue.get(this.#key, call)) !== undefined) return false
    const known = await catalogueOf(opener).get(entryKey('defined', to.name), call)
    return known?.value.some((map) => isSameMap(map, to)) === true
  }

  /**
   * Whether the entry was stored after another run had ended the conversion. An absent entry has no revision that could
   * refuse this. The entry is then deleted, before it has barred or opened anything.
   */
  async #isLate(run: Run): Promise<boolean> {
    if (run.entry.phase !== 'checking' || !(await this.#copy.isSourceConverted())) return false
    await this.#end(run)
    return true
  }

  /** Checks the keys again once they no longer change. Up to here, the conversion can be undone. */
  async #check(run: Run): Promise<Run> {
    let wasEmpty: boolean
    try {
      // The check writes no key, but must see the last writes of all nodes.
      await this.#fenced(run, async () => {})
      await this.#bar(run)
      await this.#copy.check()
      await this.#copy.awaitFeed()
      wasEmpty = await this.#copy.isTargetEmpty()
    } catch (error) {
      if (!isTroupeError(error, 'INVALID_ARGUMENT', 'TOO_LARGE', 'UNSUPPORTED')) throw error
      return this.#advance(run, { phase: 'undoing', reason: { code: error.code, message: error.message } })
    }
    return this.#advance(run, { phase: 'copying', wasEmpty })
  }

  async #bar(run: Run): Promise<void> {
    await this.#mark('target', 'filling', run)
    await this.#mark('source', 'frozen', run)
  }

  async #finish(run: Run): Promise<Converted> {
    const { from, to } = this.#subject
    // The source stops answering reads before the target takes its first write.
    await this.#mark('source', 'converted', run)
    await this.#copy.moveFeed()
    await this.#mark('target', 'open', run)
    const replaced = await this.#copy.countReplaced()
    await this.#epochOf(run).commit(async () => [
      ...(await this.#rewritten('defined', (maps = []) => renamed(maps, from, to))),
      // The name must not go on meaning the source.
      ...(await this.#rewritten('accepted', (maps) => maps?.filter((map) => !isSameMap(map, from)))),
    ])
    await this.#end(run)
    const { keys = 0 } = run.entry
    return { keys, ...(replaced > 0 && { replaced: { map: replacedMapOf(from), keys: replaced } }) }
  }

  /** Reads an entry of the catalogue, and returns the effect that changes it. */
  async #rewritten(
    topic: Topic,
    change: (maps: readonly KnownMap[] | undefined) => readonly KnownMap[] | undefined,
  ): Promise<readonly TransactionEffect[]> {
    const { parts, opener, call, from } = this.#subject
    const key = entryKey(topic, from.name)
    const found = await catalogueOf(opener).get(key, call)
    const maps = change(found?.value)
    if (maps === undefined) return []
    return [{ type: 'set', map: CATALOGUE, key, value: parts.codec.encode(maps), ifRevision: found?.revision ?? 0n }]
  }

  /** @param state the new state of the target. It comes first, so that no copy outlasts a change of its key. */
  async #undo(run: Run, state: 'open' | 'converted'): Promise<void> {
    await this.#mark('target', state, run).catch(ignoreUnmarked)
    await this.#mark('source', 'open', run).catch(ignoreUnmarked)
    await this.#end(run)
  }

  #mark(side: 'source' | 'target', state: MapMark['state'], run: Run): Promise<void> {
    const mark = (epoch: Epoch): Promise<void> => this.#copy[side].mark(state, epoch, this.#copy.source)
    const deletesKeys = state === 'converted' && this.#subject[side === 'source' ? 'from' : 'to'].kind !== 'strong'
    return deletesKeys ? this.#fenced(run, mark) : mark(this.#epochOf(run))
  }

  /** Does work on a map without a leader: after the last write of each earlier run, and until a later one takes over. */
  async #fenced<Result>(run: Run, work: (epoch: Epoch) => Promise<Result>): Promise<Result> {
    const { parts, call, from, to } = this.#subject
    const epoch = this.#epochOf(run)
    if (from.kind === 'strong' && to.kind === 'strong') return work(epoch)
    const { eventualMaps } = parts.driver
    // Any member may have the only copy of an eventually consistent write.
    const scope = { ...call, allowsMinority: from.kind !== 'eventual' && to.kind !== 'eventual' }
    const token = await eventualMaps.warrant?.(shortName(from.name), epoch.step, scope)
    const release = async (): Promise<unknown> => token !== undefined && eventualMaps.release?.(token, scope)
    // A later run has ended this token only if it began after the token was taken.
    await epoch.confirm().catch(async (error: unknown) => {
      await release().catch(() => {})
      throw error
    })
    // After a failure, writes may be under way. The token then stays, so that the next run ends it on all members.
    const result = await work({ ...epoch, token })
    await release()
    return result
  }

  #epochOf({ revision }: Run): Epoch {
    const { parts, call } = this.#subject
    const place = { map: CATALOGUE, key: this.#key }
    const confirm = async (): Promise<void> => {
      if ((await this.#catalogue.get(this.#key, call))?.revision !== revision) throw takenOver()
    }
    const commit: Epoch['commit'] = async (plan) => {
      for (let attempt = 1; ; attempt++) {
        const effects = [{ type: 'expect', ...place, ifRevision: revision } as const, ...(await plan())]
        try {
          await parts.driver.transactions.commit(place, effects, call)
          return
        } catch (error) {
          if (!isTroupeError(error, 'CONFLICT')) throw error
          await confirm()
          if (attempt === MOST_COMMITS) throw error
        }
      }
    }
    return { step: Number(revision), confirm, commit }
  }

  async #end({ revision }: Run): Promise<void> {
    await this.#catalogue.delete(this.#key, { ...this.#subject.call, ifRevision: revision }).catch(overtaken)
  }

  async #advance({ entry: former, revision: ifRevision }: Run, change: Partial<Converting>): Promise<Run> {
    const entry = { ...former, ...change }
    const options = { ...this.#subject.call, ifRevision }
    const { revision } = await this.#catalogue.set(this.#key, entry, options).catch(overtaken)
    return { entry, revision }
  }
}

function overtaken(error: unknown): never {
  throw isTroupeError(error, 'CONFLICT') ? takenOver() : error
}

function takenOver(): TroupeError {
  return new TroupeError('FENCED', 'another run has taken this conversion over, or has ended it: let that one finish')
}

/** A cluster that cannot take a mark has not taken the earlier one either. */
const ignoreUnmarked = ignoring('TOO_LARGE', 'UNSUPPORTED')

function checkCancellable(entry: Converting): void {
  const { phase, to, wasEmpty } = entry
  if (phase !== 'moved' && (phase !== 'copying' || wasEmpty === true)) return
  const cause = phase === 'moved' ? 'all keys have moved' : `${mapWords(to)} has keys of its own among the copies`
  const message = `the conversion cannot be cancelled, because ${cause}: run \`${convertCommand(entry)}\` to finish it`
  throw new TroupeError('CONFLICT', message)
}

function mapIn(name: string, given: Convertible): KnownMap {
  if (given?.kind === 'entity') return { name: given.map, kind: 'strong' }
  if (given?.kind === 'map') return knownMap(given as AnyMapDefinition)
  throw badArgument(name, 'the result of defineMap() or defineEntity()', given)
}

/** The target keeps the `ttl` and `limit` of the source, until a program defines its own. */
function renamed(maps: readonly KnownMap[], from: KnownMap, to: KnownMap): readonly KnownMap[] {
  const { ttl, limit } = maps.find((map) => isSameMap(map, to)) ?? maps.find((map) => isSameMap(map, from)) ?? from
  const kept = defined({ ttl: to.kind === 'paxos' ? undefined : ttl, limit: to.kind === 'strong' ? limit : undefined })
  return [...maps.filter((map) => !isSameMap(map, from) && !isSameMap(map, to)), { ...kept, ...to }]
}

/** Maps may stay barred after an error, so the error tells how to go on. */
function interrupted(error: unknown, entry: Converting): unknown {
  if (!isTroupeError(error) || error.code === 'FENCED') return error
  const message = `${error.message}. The conversion has not ended: run \`${convertCommand(entry)}\` to go on, or add --cancel`
  return new TroupeError(error.code, message, { details: error.details, cause: error, outcome: 'unknown' })
}
