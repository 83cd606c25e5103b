/** Opens a connection with the package `@nats-io/transport-node`, which the application installs. */

import { checkServerIdentity } from 'node:tls'
import type { NatsConnection, NodeConnectionOptions } from '@nats-io/transport-node'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'
import { missingClient } from '../../contract/errors.ts'
import type { Calls } from '../shared/calls.ts'
import { firstThatAnswers, serverName } from '../shared/dial.ts'
import { failedSecret, type Secret, secretOf } from '../shared/secret.ts'
import { hostnameOf } from '../shared/server-url.ts'

/** How the driver for NATS logs in. */
export interface NatsLogin {
  /** The name of the user. */
  readonly username?: string
  /** The user's password. */
  readonly password?: Secret
  /** The token, if the server has `authorization { token }`. */
  readonly token?: Secret
  /** The content of a `.creds` file. */
  readonly credentials?: Secret
  /** Certificates, for servers that need them. An empty object requires an encrypted connection. */
  readonly tls?: NatsTls
}

/** Certificates and keys in PEM format. */
export interface NatsTls {
  /** The certificate of the authority that has signed the servers' certificates. */
  readonly ca?: string
  /** The certificate of this program. */
  readonly cert?: string
  /** The private key of this program's certificate. */
  readonly key?: string
  /** The name that the certificate of each server must have. Default: the name in its address. */
  readonly servername?: string
  /** Whether encryption begins at once: true if the server has `handshake_first`. */
  readonly handshakeFirst?: boolean
}

/** The client package. Only this driver loads it. */
export type NatsPackage = typeof import('@nats-io/transport-node')

const DIAL_MS: Millis = 3000
/** How often the connection is tested. One on which nothing arrives for three of these times is closed. */
const PING_MS: Millis = 2500

export async function loadPackage(): Promise<NatsPackage> {
  try {
    return await import('@nats-io/transport-node')
  } catch (cause) {
    throw missingClient('NATS', '@nats-io/transport-node@3.3.1', cause)
  }
}

/** A server to which the driver can connect. */
export interface NatsServer {
  /** Such as `nats://n1:4222`, or `10.0.0.2:4222` if a server has named it. */
  readonly address: string
  /** The given URL that stands for this server in TLS. Its certificate needs that name, or its own address. */
  readonly url: URL
}

/** Opens a connection: tries each server until one accepts it. The connection does not renew itself. */
export async function openConnection(
  nats: NatsPackage,
  servers: readonly NatsServer[],
  { tls, ...login }: NatsLogin,
  calls: Calls,
): Promise<NatsConnection> {
  const options: NodeConnectionOptions = {
    name: 'troupe',
    reconnect: false,
    noAsyncTraces: true,
    timeout: DIAL_MS,
    pingInterval: PING_MS,
    maxPingOut: 2,
    ...(await secretsOf(nats, login, calls).catch(failedSecret)),
  }
  const addresses = servers.map(({ address }) => address)
  return firstThatAnswers(servers, async (server) => {
    calls.throwIfClosed()
    try {
      return await nats.connect({ ...options, servers: server.address, ...tlsOf(server, tls) })
    } catch (error) {
      throw refusalOf(error, addresses)
    }
  })
}

/** By itself, the client compares the certificate of a server that has only an IP address with `localhost`. */
function tlsOf({ address, url }: NatsServer, tls: NatsTls | undefined): NodeConnectionOptions {
  if (tls === undefined && url.protocol !== 'tls:') return {}
  const given = hostnameOf(url)
  const own = hostnameOf(new URL(address.includes('//') ? address : `nats://${address}`))
  const check: typeof checkServerIdentity = (name, certificate) =>
    checkServerIdentity(name, certificate) &&
    checkServerIdentity(given, certificate) &&
    checkServerIdentity(own, certificate)
  // The client passes further options to `tls.connect`.
  const further = tls?.servername === undefined && { ...serverName(given), checkServerIdentity: check }
  return { tls: { ...further, ...tls } }
}

async function secretsOf(nats: NatsPackage, login: NatsLogin, calls: Calls): Promise<NodeConnectionOptions> {
  const { username, password = '', token, credentials } = login
  if (credentials !== undefined) {
    return { authenticator: nats.credsAuthenticator(new TextEncoder().encode(await secretOf(credentials, calls))) }
  }
  if (token !== undefined) return { token: await secretOf(token, calls) }
  return username === undefined ? {} : { user: username, pass: await secretOf(password, calls) }
}

function refusalOf(cause: unknown, addresses: readonly string[]): TroupeError {
  const { name, message } = cause instanceof Error ? cause : new Error(String(cause))
  if (/Authorization|Authentication/.test(name)) {
    return new TroupeError(
      'UNAUTHENTICATED',
      `NATS refuses the login (${message}): check \`username\` and \`password\`, \`token\` or \`credentials\``,
      { cause },
    )
  }
  const remedy = message.includes("does not support 'tls'")
    ? 'turn TLS on at the server, or connect without encryption: by an address with `nats:`, and without `tls`'
    : (tlsRemedy(message) ?? 'check the addresses, and that a server runs')
  return new TroupeError('UNREACHABLE', `no NATS server answers at ${addresses.join(', ')} (${message}): ${remedy}`, {
    details: { addresses },
    cause,
  })
}
