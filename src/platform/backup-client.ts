/** A client of a cluster that only backs it up and restores it. */

import type { NativeBackups } from '../native/client/native.ts'
import { type ClientSettings, openClientDriver } from './client-driver.ts'

export interface BackupClient {
  readonly backups: NativeBackups
  close(): Promise<void>
}

export async function openBackupClient(settings: ClientSettings): Promise<BackupClient> {
  const { driver, close } = await openClientDriver(settings, true)
  return { backups: driver.backups, close }
}
