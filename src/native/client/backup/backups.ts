/** Backs up a whole cluster, and restores it. */

import type { CallOptions } from '../../../contract/contract.ts'
import type { Router } from '../route/router.ts'
import { Backup, type BackupOptions, type BackupPorts, type BackupPosition } from './backup.ts'
import type { OpenBackup } from './check.ts'
import type { RestoredMaps } from './entries.ts'
import type { BackupBlock } from './format.ts'
import { type Cancellation, Restoration, type RestoredBackup, type RestoreOptions } from './restore.ts'

export class NativeBackups {
  readonly #backup: Backup
  readonly #restoration: Restoration

  constructor(router: Router, ports: BackupPorts & RestoredMaps) {
    this.#backup = new Backup(router, ports)
    this.#restoration = new Restoration(router, ports)
  }

  /** Yields the blocks of a backup: see `Backup.blocks`. */
  blocks(options: BackupOptions = {}, from?: BackupPosition): AsyncGenerator<BackupBlock> {
    return this.#backup.blocks(options, from)
  }

  /** Restores a cluster: see `Restoration.restore`. */
  restore(open: OpenBackup, options?: RestoreOptions): Promise<RestoredBackup> {
    return this.#restoration.restore(open, options)
  }

  /** Cancels an interrupted restoration: see `Restoration.cancel`. */
  cancel(options: CallOptions = {}): Promise<Cancellation> {
    return this.#restoration.cancel(options)
  }
}
