/** Opens a connection to one server of Redis, with the package `ioredis`. The connection does not renew itself. */

import { isIP } from 'node:net'
import { type ConnectionOptions, checkServerIdentity } from 'node:tls'
import type { Redis } from 'ioredis'
import type { Millis } from '../../base/time.ts'
import { missingClient } from '../../contract/errors.ts'
import { tooOld } from '../../platform/system/library-versions.ts'
import type { Calls } from '../shared/calls.ts'
import { serverName } from '../shared/dial.ts'
import { missedSecret, secretOf } from '../shared/secret.ts'
import { hostnameOf, loginOf } from '../shared/server-url.ts'
import type { Place } from './slots.ts'

/** How the driver for Redis logs in. */
export interface RedisLogin {
  /** The name of the user. Default: the user in the address, or Redis's user `default`. */
  readonly username?: string
  /**
   * The password. A function is called for each new connection, so that it can return a new password when the old one
   * expires.
   */
  readonly password?: string | (() => string | Promise<string>)
  /**
   * Encrypts all connections, as an address with `rediss:` does. `servername` is the name that the certificate of each
   * server must have; by default the name in its address.
   */
  readonly tls?: {
    readonly ca?: string | Buffer
    readonly cert?: string | Buffer
    readonly key?: string | Buffer
    readonly servername?: string
  }
}

export type Client = Redis

/** The settings that the connections to several servers share. */
export interface Access extends RedisLogin {
  /** Tells the database and the default login. */
  readonly url: URL
  /** After how long without an answer the connection is closed. */
  readonly silenceMs: Millis
}

export async function openConnection({ host, port }: Place, access: Access, calls: Calls): Promise<Client> {
  calls.throwIfClosed()
  const { Redis: Single } = await import('ioredis').catch((cause: unknown) => {
    throw missingClient('Redis', 'ioredis@6', cause)
  })
  if (typeof Single !== 'function') throw tooOld('ioredis')
  const { url, silenceMs } = access
  const usual = loginOf(url)
  const { username = usual.username, password = usual.password } = access
  const client = new Single({
    host,
    port,
    username,
    password: await secretOf(password, calls).catch(missedSecret),
    ...(access.tls && { tls: tlsOf(host, access) }),
    db: Number(url.pathname.slice(1) || 0),
    connectTimeout: silenceMs,
    socketTimeout: silenceMs,
    lazyConnect: true,
    enableAutoPipelining: true,
    // Do not let the client gather scripts, because the driver does so itself.
    autoPipeliningIgnoredCommands: ['evalsha', 'eval'],
    enableOfflineQueue: false,
    // The check needs `INFO`, which providers may forbid. The driver repeats calls while Redis loads its data.
    enableReadyCheck: false,
    // Let the driver open the next connection itself, so that it looks up address and password anew.
    retryStrategy: () => null,
    maxRetriesPerRequest: 0,
  })
  // Keep the cause of a failure, such as a refused password: the client tells it only here.
  let cause: unknown
  client.on('error', (error: unknown) => {
    cause ??= error
  })
  try {
    await client.connect()
    calls.throwIfClosed()
  } catch (error) {
    client.disconnect()
    throw cause ?? error
  }
  return client
}

/** Clusters and Sentinels may name servers by IP address. The certificate then has that, or the name in the given URL. */
function tlsOf(host: string, { url, tls }: Access): ConnectionOptions {
  if (isIP(host) === 0 || tls?.servername !== undefined) return { ...serverName(host), ...tls }
  const given = hostnameOf(url)
  return {
    ...serverName(given),
    checkServerIdentity: (_, certificate) =>
      checkServerIdentity(host, certificate) && checkServerIdentity(given, certificate),
    ...tls,
  }
}
