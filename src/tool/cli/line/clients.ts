/** Opens the clients of the command line: the usual one, and those for backups, migrations and a single node. */

import { createTroupe } from '../../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Random } from '../../../base/random.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { FacetDriver } from '../../../contract/contract.ts'
import { type CompleteDriver, completeDriver } from '../../../contract/middleware/complete.ts'
import { type NativeBackups, type NativeDriver, nativeDriver } from '../../../native/client/native.ts'
import type { Connect } from '../../../native/client/route/links.ts'
import { CredentialFiles, type CredentialSettings } from '../../../platform/network/credentials.ts'
import { connectChannel } from '../../../platform/network/tcp-channel.ts'
import { realPorts } from '../../../platform/system/ports.ts'

export { open } from '../../open.ts'

export interface ClientSettings extends CredentialSettings {
  readonly connect: readonly string[]
  readonly cluster: string | undefined
}

/** A client of a cluster that only backs it up and restores it. */
export interface BackupClient {
  readonly backups: NativeBackups
  readonly driver: CompleteDriver
  close(): Promise<void>
}

export async function openBackupClient(settings: ClientSettings): Promise<BackupClient> {
  const { driver, close } = await openClientDriver(settings, true)
  return { backups: driver.backups, driver, close }
}

export async function openClusterDriver(settings: ClientSettings): Promise<FacetDriver> {
  const { driver, close } = await openClientDriver(settings, true)
  return { ...completeDriver(driver), close }
}

/** A client that uses a single node, on whichever side of a cut network that is. */
export interface NodeClient {
  readonly troupe: Pick<Troupe, 'map' | 'cluster'>
  /**
   * Cuts the node off from others for `duration`, which may be 0 to end the cut. The node refuses this unless `cluster`
   * is the name of its cluster.
   */
  split(cluster: string, others: readonly string[], duration: Millis): Promise<void>
  close(): Promise<void>
}

const TIMEOUT_MS: Millis = 5_000

export async function openNodeClient(settings: ClientSettings): Promise<NodeClient> {
  const { close, ...parts } = await openClientDriver(settings, false)
  const troupe = createTroupe({ ...parts, close })
  return {
    troupe,
    split: async (cluster, others, duration) => {
      const question = { type: 'split', cluster, others, duration } as const
      await parts.driver.nodes.ask('', question, { timeout: TIMEOUT_MS })
    },
    close: () => troupe.close(),
  }
}

interface ClientDriver extends TimePorts {
  readonly driver: NativeDriver
  readonly random: Random
  readonly close: () => Promise<void>
}

/** @param direct whether the driver also connects to the other nodes of the cluster */
async function openClientDriver(settings: ClientSettings, direct: boolean): Promise<ClientDriver> {
  const credentials = await CredentialFiles.load(settings)
  const { connect: seeds, cluster = '' } = settings
  const ports = realPorts()
  const connect: Connect = async (address, level) =>
    (await connectChannel(address, { credentials, cluster, level })).channel
  const driver = nativeDriver({ ...ports, connect, seeds, direct })
  const close = async (): Promise<void> => {
    credentials.close()
    await driver.close()
  }
  return { ...ports, driver, close }
}
