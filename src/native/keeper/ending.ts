/** The last backup of a cluster that stops, and the release of its target. */

import { isTroupeError } from '../../base/error.ts'
import { BackupAttempt } from './attempt.ts'
import type { KeeperPorts } from './marks.ts'
import type { Ownership } from './ownership.ts'
import { type BackupPlan, type Failure, failureOf } from './ports.ts'
import { type BackupRecord, SharedRecord } from './record.ts'

/** Makes a backup at once. It takes no lock, whose holder may be dead. Resolves with its failure. */
export async function backUpAtOnce(
  ports: KeeperPorts,
  plan: BackupPlan,
  ownership: Ownership,
  kind: BackupRecord['kind'],
): Promise<Failure | undefined> {
  const record = new SharedRecord(ports.driver)
  for (;;) {
    try {
      await record.read({ signal: ports.signal })
      return await new BackupAttempt(ports, record, ownership).runAtOnce(plan, kind)
    } catch (error) {
      // Another node has changed the record, such as one that gives up its own attempt.
      if (!isTroupeError(error, 'CONFLICT')) return failureOf(error)
    }
  }
}

/** Makes the backup of a cluster that takes no more writes, and releases the target. Resolves with its failure. */
export async function makeLastBackup(
  ports: KeeperPorts,
  plan: BackupPlan,
  ownership: Ownership,
): Promise<Failure | undefined> {
  const { driver, marks, signal } = ports
  try {
    await marks.check(signal)
    const cluster = await driver.backups.identity({ signal })
    const endRenewals = ownership.keep(cluster)
    const failure = await backUpAtOnce(ports, plan, ownership, 'last')
    endRenewals()
    // Without the release, a successor only waits longer.
    if (marks.state === 'original') await ownership.release(cluster).catch(() => {})
    return failure
  } catch (error) {
    return failureOf(error)
  }
}

/** Releases the target if the whole cluster stops with this node. A last mark outdates the copies made while it ran. */
export async function releaseIfAlone({ driver, marks, signal }: KeeperPorts, ownership: Ownership): Promise<void> {
  const { members } = await driver.status({})
  if (members.length > 1) return
  if (marks.hasWritten) await marks.write(signal, true).catch(() => {})
  if (marks.state === 'original') await ownership.release(await driver.backups.identity({}))
}
