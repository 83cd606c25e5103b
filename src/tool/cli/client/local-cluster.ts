/** Finds the cluster on this machine for a command that has no addresses. */

import { connect } from 'node:net'
import type { Millis } from '../../../base/time.ts'

export const START_ADDRESS = '127.0.0.1:7400'
export const DEV_ADDRESSES: readonly string[] = ['127.0.0.1:7401', '127.0.0.1:7402', '127.0.0.1:7403']
const TIMEOUT_MS: Millis = 3000

/**
 * Returns the addresses of `troupe dev` if it runs, or else that of `troupe start`. A client with all of them could change
 * between two clusters, so it gets all only if neither runs.
 */
export async function localAddresses(): Promise<readonly string[]> {
  if ((await Promise.all(DEV_ADDRESSES.map(listens))).includes(true)) return DEV_ADDRESSES
  return (await listens(START_ADDRESS)) ? [START_ADDRESS] : [...DEV_ADDRESSES, START_ADDRESS]
}

function listens(address: string): Promise<boolean> {
  const [host, port] = address.split(':')
  const socket = connect({ host, port: Number(port), timeout: TIMEOUT_MS })
  return new Promise<boolean>((resolve) => {
    socket.on('error', () => resolve(false))
    // A closed port refuses, so a silent one belongs to a node that hangs.
    for (const event of ['connect', 'timeout']) socket.on(event, () => resolve(true))
  }).finally(() => socket.destroy())
}
