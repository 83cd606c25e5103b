/** The last backup of a cluster that stops, and the release of its target. */

import { isTroupeError } from '../../../base/error.ts'
import { BackupAttempt } from './attempt.ts'
import type { Ownership } from './ownership.ts'
import { type BackupPorts, type Failure, failureOf } from './ports.ts'
import { SharedRecord } from './record.ts'

/** Makes a backup at once, and releases the target. It takes no lock, whose holder may be dead. Resolves with its failure. */
export async function makeLastBackup(
  ports: BackupPorts,
  keep: number,
  ownership: Ownership,
): Promise<Failure | undefined> {
  const { driver, signal } = ports
  const record = new SharedRecord(driver)
  const attempt = async (): Promise<Failure | undefined> => {
    for (;;) {
      await record.read({ signal })
      try {
        return await new BackupAttempt(ports, record, ownership).runLast(keep)
      } catch (error) {
        // Another node has changed the record, such as one that gives up its own attempt.
        if (!isTroupeError(error, 'CONFLICT')) throw error
      }
    }
  }
  try {
    const cluster = await driver.backups.identity({ signal })
    const endRenewals = ownership.keep(cluster)
    const failure = await attempt().catch(failureOf)
    endRenewals()
    // Without the release, a successor only waits longer.
    await ownership.release(cluster).catch(() => {})
    return failure
  } catch (error) {
    return failureOf(error)
  }
}

/** Releases the target if the whole cluster stops with this node. */
export async function releaseIfAlone({ driver }: BackupPorts, ownership: Ownership): Promise<void> {
  const { members } = await driver.status({})
  if (members.length === 1) await ownership.release(await driver.backups.identity({}))
}
