/** Restores a backup into a cluster without data. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { COMMAND, type CommandReply, decodeCommandReply } from '../../format/command/command.ts'
import { encodeRestore, type RestoreStep } from '../../format/command/restore.ts'
import { listRangedMaps } from '../map/list.ts'
import { encodeValue, idempotentVerb } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { SendAgain } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { blocksOf, type CheckedBackup, checkBackup, type OpenBackup } from './check.ts'
import { loadEntries, type RestoredMaps } from './entries.ts'
import type { BackupHeader } from './format.ts'

/** A step of the restoration. Each may be sent again, so it needs no session. */
const RESTORE = idempotentVerb(COMMAND.restore, encodeValue, (bytes): CommandReply => {
  const reply = decodeCommandReply(bytes)
  if (reply.status === 'overloaded') throw new SendAgain(false)
  if (reply.status === 'unsupported' || reply.status === 'malformed') throw refusal(reply.status, 0)
  return reply
})

export interface RestoreOptions extends CallOptions {
  /** Whether queues begin paused. */
  readonly pausesQueues?: boolean
  /** Called after each part, with the number of bytes that were read. */
  readonly onProgress?: (bytes: number) => void
}

export interface RestoredBackup extends CheckedBackup {
  /** Whether an earlier call has restored this backup, so that this one has changed nothing. */
  readonly isRepeated: boolean
}

export interface Cancellation {
  /** False if no restoration was under way. */
  readonly isCancelled: boolean
  /** Whether a restoration has loaded registers or eventually consistent keys, which stay. */
  readonly hasKeysLeft: boolean
}

export class Restoration {
  readonly #router: Router
  readonly #maps: RestoredMaps

  constructor(router: Router, maps: RestoredMaps) {
    this.#router = router
    this.#maps = maps
  }

  /** Restores a backup into a cluster without data. Continues after an interruption. */
  async restore(open: OpenBackup, options: RestoreOptions = {}): Promise<RestoredBackup> {
    const restored = await this.#load(open, options)
    // The marks come last, because they would bar the keys of the backup, and a cancellation could not remove them.
    for (const [map, mark] of restored.header.marks ?? [])
      await this.#maps.maps.mark(map, mark, options).catch(ignoreLater)
    return restored
  }

  async #load(open: OpenBackup, options: RestoreOptions): Promise<RestoredBackup> {
    const checked = await checkBackup(open)
    const { header, parts } = checked
    const { backup } = header
    await this.#checkCluster(header, options)
    const begun = await this.#begin(backup, options)
    if (begun === undefined) return { ...checked, isRepeated: true }
    // A shard is opened after all entries are loaded, and programs may have changed them since.
    const hasEntries = begun.includes(Infinity)
    let mayExist = true
    let claimed: Promise<void> | undefined
    const claim = (): Promise<void> => {
      claimed ??= this.#claim(backup, options)
      return claimed
    }
    for await (const { block, end } of blocksOf(open)) {
      if (block.type === 'entries' && !hasEntries && end >= checked.entriesFrom && end > checked.from) {
        mayExist = await loadEntries(this.#maps, block, { mayExist, claim }, options)
        options.onProgress?.(end)
      }
      const isNeeded = block.type === 'part' && end > checked.from && block.part >= (begun[block.shard] ?? 0)
      if (!isNeeded) continue
      await this.#step(block.shard, { ...block, type: 'load', backup }, options)
      options.onProgress?.(end)
    }
    await Promise.all(parts.map((count, shard) => this.#step(shard, { type: 'open', backup, parts: count }, options)))
    return { ...checked, isRepeated: false }
  }

  /** Deletes what an interrupted restoration has stored, except for registers and eventually consistent keys. */
  async cancel(options: CallOptions = {}): Promise<Cancellation> {
    const shards = await this.#router.whenReady(options)
    const checked = await Promise.all(shards.map((shard) => this.#step(shard, { type: 'check', backup: 1 }, options)))
    // Delete the range-sharded maps while the shards are closed, so that an interrupted call can be repeated.
    if (checked.every(isClosed)) await this.#clearRanges(options)
    const all = await Promise.all(shards.map((shard) => this.#step(shard, { type: 'cancel', backup: 0 }, options)))
    return { isCancelled: all.some(({ status }) => status === 'ok'), hasKeysLeft: checked.some(isClaimed) }
  }

  /** Makes the cluster refuse all other backups from now on. The first shard remembers that. */
  async #claim(backup: number, options: CallOptions): Promise<void> {
    const { status } = await this.#step(0, { type: 'claim', backup }, options)
    if (status !== 'conflict') return
    throw new TroupeError('CONFLICT', 'another command has cancelled or replaced this restoration: restore again')
  }

  async #checkCluster({ shards, level }: BackupHeader, options: CallOptions): Promise<void> {
    const present = (await this.#router.whenReady(options)).length
    if (present !== shards) {
      throw new TroupeError(
        'CONFLICT',
        `the backup has ${shards} shards, but this cluster has ${present}: create a cluster with \`shards: ${shards}\` ` +
          `(TROUPE_SHARDS=${shards}), and restore into that`,
        { details: { shards, present } },
      )
    }
    const known = this.#router.sessions.level
    if (known >= level) return
    throw new TroupeError(
      'VERSION_SKEW',
      `the backup contains commands of level ${level}, but this cluster knows only those up to level ${known}: upgrade all nodes of the cluster`,
      { details: { level, known } },
    )
  }

  /**
   * Closes all shards, unless one has data. Returns how many parts each of them has; undefined if an earlier call has
   * restored this backup.
   */
  async #begin(backup: number, options: RestoreOptions): Promise<readonly number[] | undefined> {
    const { pausesQueues = false } = options
    const shards = await this.#router.whenReady(options)
    const inAll = (step: RestoreStep): Promise<readonly CommandReply[]> =>
      Promise.all(shards.map((shard) => this.#step(shard, step, options)))
    const checked = await inAll({ type: 'check', backup })
    if (checked.some(isClaimed)) throw hasOtherBackup()
    if (checked.some(isFull)) throw hasData(checked.findIndex(isFull))
    const isComplete = checked.some(isLoaded) && checked.every(({ revision }) => revision === 0)
    if (isComplete) return undefined
    const [ranged] = checked.some(isClosed) ? [] : await listRangedMaps(this.#router, options)
    if (ranged !== undefined) throw hasData(this.#router.shardOf(ranged.name, ''))
    const begun = await inAll({ type: 'begin', backup, pausesQueues })
    if (begun.some(isClaimed)) throw hasOtherBackup()
    // Entries follow the parts of all shards. So while a shard has none, keys in range shards are from another backup.
    const isNew = begun.every(({ status }) => status === 'ok') && begun.some(({ revision }) => revision === 0)
    if (isNew && checked.some(isClosed)) await this.#clearRanges(options)
    // `Infinity` means that a shard has all parts of the backup already.
    if (!begun.some(isFull)) return begun.map((reply) => (isLoaded(reply) ? Infinity : reply.revision))
    // A program has written since the check, so undo the restoration.
    await inAll({ type: 'cancel', backup })
    throw hasData(begun.findIndex(isFull))
  }

  async #clearRanges(options: CallOptions): Promise<void> {
    for (const { name } of await listRangedMaps(this.#router, options)) await this.#maps.maps.clear(name, options)
  }

  #step(shard: number, step: RestoreStep, options: CallOptions): Promise<CommandReply> {
    return this.#router.ask(RESTORE, shard, options, (writer) => encodeRestore(writer, step))
  }
}

/** A conversion in this cluster has given the map a later mark, which counts. */
function ignoreLater(error: unknown): void {
  if (!isTroupeError(error, 'FENCED')) throw error
}

/** Whether the shard serves the data of this backup. */
function isLoaded({ status }: CommandReply): boolean {
  return status === 'duplicate'
}

/** Whether a check has found the shard closed for a restoration. */
function isClosed({ revision }: CommandReply): boolean {
  return revision === 1
}

/** Whether the cluster has got registers or eventually consistent keys of another backup. */
function isClaimed({ status }: CommandReply): boolean {
  return status === 'fenced'
}

function isFull({ status }: CommandReply): boolean {
  return status === 'conflict'
}

function hasOtherBackup(): TroupeError {
  return new TroupeError(
    'CONFLICT',
    'the cluster has loaded registers or eventually consistent keys of another backup, which would mix with those of ' +
      'this one: restore into a new cluster with empty data directories',
  )
}

function hasData(shard: number): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `the cluster has data already (in shard ${shard}), which the backup would replace. Nothing was changed: restore into ` +
      'a new cluster, or delete all maps, queues, topics and schedules first. That does not help if it has converted a map with `sharding`',
    { details: { shard } },
  )
}
