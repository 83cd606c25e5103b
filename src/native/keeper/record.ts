/**
 * The record through which the nodes share the state of their backups. It is in the catalogue, so a cluster with a record
 * still counts as empty. Each backup contains it, and thereby tells a restored cluster which history it continues.
 */

import type { Millis, WallMillis } from '../../base/time.ts'
import { ValueCodec } from '../../base/value/codec.ts'
import { isLost } from '../../base/value/lost-value.ts'
import type { CallOptions, Facets } from '../../contract/contract.ts'
import { CATALOGUE } from '../../contract/convention/catalogue.ts'
import type { NativeDriver } from '../client/native.ts'
import type { BackupName } from './history.ts'
import type { Failure, StoredFile } from './ports.ts'

export interface LastBackup extends StoredFile {
  readonly savedAt: WallMillis
  /** The age of the backup when the record got it. Absent if it was found in the target. */
  readonly tookMs?: Millis
}

export interface BackupRecord {
  readonly cluster: number
  /** The number of the last backup that was begun. */
  readonly number: number
  /** Why that backup was begun. `last`: the cluster stopped in order, and so lost nothing. Version 0.4.0 does not say. */
  readonly kind?: 'scheduled' | 'last' | undefined
  /** The clusters that this one continues, each with the number of its last backup before that. */
  readonly inherited: readonly Pick<BackupName, 'cluster' | 'number'>[]
  /** The cluster whose backup was restored, until it is in `inherited`. */
  readonly ancestor?: number | undefined
  /** The name of the backup that this cluster was restored from. */
  readonly restored?: string | undefined
  /** The names of the last backups from before each loss. */
  readonly spared?: readonly string[] | undefined
  /** The numbers of the backups that stops have made between two scheduled ones. The retention does not count them. */
  readonly extras?: readonly number[] | undefined
  /** The numbers of the backups that have ended a gap between two scheduled ones. The retention does not count them either. */
  readonly fills?: readonly number[] | undefined
  /** The backups up to this number may belong to a cluster that still runs. */
  readonly sparedUpTo?: number | undefined
  /** How many backups stay. A node that omits `retention` and `maxBackups` does not lower it. */
  readonly keep?: number | undefined
  /** The target of the last attempt. */
  readonly target?: string
  /** The node that has begun a backup, and has not ended it. */
  readonly worker?: string | undefined
  readonly last?: LastBackup | undefined
  /** The name of the last backup that lacks no damaged value; '' if all do. */
  readonly whole?: string | undefined
  readonly failure?: Failure | undefined
  /** How many attempts in a row have stored no backup. */
  readonly failures: number
}

type Driver = Pick<NativeDriver, 'backups'> & Pick<Facets, 'maps'>

const KEY = 'backups'

export class SharedRecord {
  readonly #driver: Driver
  readonly #codec = new ValueCodec()
  #revision = 0n
  /** The record as it was last read or written. */
  value: BackupRecord = { cluster: 0, number: 0, inherited: [], failures: 0 }

  constructor(driver: Driver) {
    this.#driver = driver
  }

  async read(options: CallOptions): Promise<BackupRecord> {
    const cluster = await this.#driver.backups.identity(options)
    const found = await this.#driver.maps.get(CATALOGUE, KEY, options)
    const stored = found.value && !isLost(found.value) ? (this.#codec.decode(found.value) as BackupRecord) : undefined
    const { number = 0, inherited = [], kind, spared, sparedUpTo, whole, keep, fills, cluster: ancestor } = stored ?? {}
    const heritage = { number, inherited, kind, spared, sparedUpTo, whole, keep, fills, ancestor }
    this.#revision = found.value === undefined ? 0n : found.revision
    this.value = stored?.cluster === cluster ? stored : { cluster, ...heritage, failures: 0 }
    return this.value
  }

  /** Rejects with `CONFLICT` if another node has written since this one has read. */
  async change(changes: Partial<BackupRecord>): Promise<void> {
    const value = { ...this.value, ...changes }
    const written = await this.#driver.maps.set(CATALOGUE, KEY, this.#codec.encode(value), {
      ifRevision: this.#revision,
    })
    this.#revision = written.revision
    this.value = value
  }
}
