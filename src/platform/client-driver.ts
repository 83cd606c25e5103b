/** Opens the driver of a client that is not made by `open`. */

import { SeededRandom } from '../base/random.ts'
import type { TimePorts } from '../base/time.ts'
import { type NativeDriver, nativeDriver } from '../native/client/native.ts'
import { CredentialFiles, type CredentialSettings } from './network/credentials.ts'
import { connectChannel } from './network/tcp-channel.ts'
import { RealClock, RealScheduler } from './system/clock.ts'
import { randomSeed } from './system/random.ts'

export interface ClientSettings extends CredentialSettings {
  readonly connect: readonly string[]
  readonly cluster: string | undefined
}

export interface ClientDriver extends TimePorts {
  readonly driver: NativeDriver
  readonly random: SeededRandom
  readonly close: () => Promise<void>
}

/** @param direct whether the driver also connects to the other nodes of the cluster */
export async function openClientDriver(settings: ClientSettings, direct: boolean): Promise<ClientDriver> {
  const credentials = await CredentialFiles.load(settings, { add: () => {} })
  const { connect: seeds, cluster = '' } = settings
  const clock = new RealClock()
  const ports = { clock, scheduler: new RealScheduler(clock), random: new SeededRandom(randomSeed()) }
  const connect = async (address: string) => (await connectChannel(address, { credentials, cluster })).channel
  const driver = nativeDriver({ ...ports, connect, seeds, direct })
  const close = async (): Promise<void> => {
    credentials.close()
    await driver.close()
  }
  return { ...ports, driver, close }
}
