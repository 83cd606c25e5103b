/** Listens at an address. The name `localhost` stands for both loopback addresses. */

import type { Server } from 'node:net'
import { parseAddress } from '../../api/runtime/address.ts'
import { TroupeError } from '../../base/error.ts'

/** How many connections the operating system may queue while the node is busy; most systems allow fewer. */
const BACKLOG = 4_096

/** The addresses of `localhost`. Programs try both, in an order that differs between systems. */
const LOOPBACK = ['127.0.0.1', '::1'] as const
/** The error codes for an address that the machine does not have, and for missing IPv6. */
const ABSENT: readonly unknown[] = ['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'EINVAL']

export interface Bound<Kind extends Server> {
  readonly port: number
  /** The servers of the listener: two for `localhost`, otherwise one. */
  readonly servers: readonly Kind[]
}

/**
 * Starts to listen. Rejects with `ADDRESS_IN_USE` or `ADDRESS_INVALID`.
 *
 * @param option the option of `open` that has the address
 */
export async function bindServers<Kind extends Server>(
  address: string,
  option: 'listen' | 'http',
  create: () => Kind,
): Promise<Bound<Kind>> {
  const { host, port } = parseAddress(address, true)
  const servers: Kind[] = []
  let bound = port
  for (const each of host === 'localhost' ? LOOPBACK : [host]) {
    try {
      const server = create()
      await listen(server, each, bound)
      servers.push(server)
      const at = server.address()
      bound = typeof at === 'object' && at !== null ? at.port : bound
    } catch (cause) {
      if (host === 'localhost' && ABSENT.includes((cause as NodeJS.ErrnoException).code)) continue
      for (const server of servers) server.close()
      throw unbindable(address, option, cause as NodeJS.ErrnoException)
    }
  }
  if (servers.length === 0) throw unbindable(address, option, new Error('this machine has neither 127.0.0.1 nor ::1'))
  return { port: bound, servers }
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port, exclusive: true, backlog: BACKLOG }, () => {
      server.off('error', reject)
      // Ignore a connection that cannot be accepted, for example for lack of file descriptors: the other side tries
      // again.
      server.on('error', () => {})
      resolve()
    })
  })
}

function unbindable(address: string, option: string, cause: NodeJS.ErrnoException): TroupeError {
  if (cause.code === 'EADDRINUSE') {
    return new TroupeError(
      'ADDRESS_IN_USE',
      `another process listens on ${address}: stop it, or choose another \`${option}\` address`,
      { cause },
    )
  }
  return new TroupeError(
    'ADDRESS_INVALID',
    `cannot listen on ${address}: ${cause.message}. Set \`${option}\` to an address and port that this process may use.`,
    { cause },
  )
}
