/** Finds the address of a node that shares its settings with nodes on other machines. */

import { networkInterfaces } from 'node:os'
import { type Address, formatAddress, isWildcard } from '../../api/runtime/address.ts'
import type { Settings } from '../../api/runtime/options.ts'
import { TroupeError } from '../../base/error.ts'

/** Returns the address at which others reach this node; undefined for that of `listen`. Throws `ADDRESS_INVALID`. */
export function advertisedAddress(
  { advertise, listen, roles }: Pick<Settings, 'advertise' | 'listen' | 'roles'>,
  interfaces: typeof networkInterfaces = networkInterfaces,
): Address | undefined {
  if (advertise !== undefined || roles !== 'automatic' || listen === undefined || !isWildcard(listen)) return advertise
  const family = listen.host.includes(':') ? 'IPv6' : 'IPv4'
  const hosts = Object.values(interfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter((one) => one.family === family && !one.internal && !/^(fe80:|169\.254\.)/.test(one.address))
    .map(({ address }) => address)
  const [host, another] = hosts
  if (host !== undefined && another === undefined && listen.port > 0) return { host, port: listen.port }
  throw new TroupeError(
    'ADDRESS_INVALID',
    `a node that listens on ${formatAddress(listen)} needs a fixed port and exactly one ${family} address, and this ` +
      `machine has ${hosts.join(', ') || 'none'}: set \`advertise\` to the address at which the others reach it`,
  )
}
