/** Reads the addresses of a RabbitMQ cluster, and makes the options with which the driver connects. */

import type { ConnectionOptions as TlsOptions } from 'node:tls'
import type { ConnectionOptions } from 'rabbitmq-client'
import type { Millis } from '../../base/time.ts'
import { listAddresses, urlOf } from '../shared/addresses.ts'
import { serverName } from '../shared/dial.ts'
import { badAddress, hasBrokenLogin, hostnameOf, loginOf } from '../shared/server-url.ts'

/** How many bytes a socket buffers before the client waits for it. This is more than `Session.gather` holds back. */
const SOCKET_BYTES = 128 * 1024

/** How the driver for RabbitMQ logs in. */
export interface RabbitmqLogin {
  /** The name of the user. Default: the user in the address, otherwise `guest`. */
  readonly username?: string
  /** The password. A function is called for each new connection, so that it can return a new token. */
  readonly password?: string | (() => string | Promise<string>)
  /** Options of `tls.connect`, such as `ca`, `cert` and `key`. Addresses that begin with `amqps:` need no options. */
  readonly tls?: TlsOptions
}

const DIAL_MS: Millis = 5000
/**
 * How often both sides send a sign of life. RabbitMQ recommends 5 to 20 s. Both sides close a connection after about
 * twice that time without a byte.
 */
const HEARTBEAT_S = 5
/** The most bytes of a frame, which is RabbitMQ's default. All headers of a message must fit into one frame. */
const FRAME_BYTES = 131_072

export function addressesOf(given: string | readonly string[]): readonly URL[] {
  return listAddresses('addresses', "an array of at least one address, such as 'amqp://127.0.0.1:5672'", given).map(
    (address) => {
      const url = urlOf(address)
      if (url !== undefined && /^amqps?:$/.test(url.protocol) && url.hostname !== '' && !hasBrokenLogin(url)) return url
      throw badAddress('an address of RabbitMQ', 'amqp://127.0.0.1:5672/shop', address)
    },
  )
}

/**
 * Returns the options for a connection to one address.
 *
 * @param end destroys the socket when it aborts
 */
export function connectionOptions(
  url: URL,
  { username, password, tls }: Pick<RabbitmqLogin, 'username' | 'tls'> & { readonly password: string | undefined },
  end: AbortSignal,
): ConnectionOptions {
  const isSecure = tls !== undefined
  const [hostname, usual] = [hostnameOf(url), loginOf(url)]
  // The client passes these options to `net.connect`, which also takes a signal.
  const socket = { signal: end, highWaterMark: SOCKET_BYTES } as unknown as NonNullable<ConnectionOptions['socket']>
  return {
    hostname,
    port: url.port || (isSecure ? 5671 : 5672),
    vhost: decodeURIComponent(url.pathname.slice(1)) || '/',
    username: username ?? (usual.username || 'guest'),
    password: password ?? (usual.password || 'guest'),
    ...(isSecure && { tls: { ...serverName(hostname), ...tls } }),
    connectionName: 'troupe',
    connectionTimeout: DIAL_MS,
    heartbeat: Number(url.searchParams.get('heartbeat') ?? HEARTBEAT_S),
    frameMax: FRAME_BYTES,
    noDelay: true,
    socket,
  }
}

/** Returns the address as error messages show it, without a password. */
export function shownAddress(url: URL): string {
  return `${url.protocol}//${url.host}${url.pathname}`
}

/** Whether the address belongs to Amazon MQ, whose documentation says that streams lose data there. */
export function isAmazonMq({ hostname }: URL): boolean {
  return /\.mq\.[a-z\d-]+\.(amazonaws\.com(\.cn)?|on\.aws)$/i.test(hostname)
}
