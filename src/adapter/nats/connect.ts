/** Opens a connection with the package `@nats-io/transport-node`, which the application installs. */

import type { NatsConnection, NodeConnectionOptions } from '@nats-io/transport-node'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { missingClient } from '../../contract/errors.ts'
import type { Calls } from '../shared/calls.ts'
import { failedSecret, type Secret, secretOf } from '../shared/secret.ts'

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

/** Opens a connection: tries each server until one accepts it. The connection does not renew itself. */
export async function openConnection(
  nats: NatsPackage,
  servers: readonly string[],
  { tls, ...login }: NatsLogin,
  calls: Calls,
): Promise<NatsConnection> {
  const options: NodeConnectionOptions = {
    servers: [...servers],
    name: 'troupe',
    reconnect: false,
    ignoreClusterUpdates: true,
    noAsyncTraces: true,
    timeout: DIAL_MS,
    pingInterval: PING_MS,
    maxPingOut: 2,
    ...(await secretsOf(nats, login, calls).catch(failedSecret)),
    ...(tls && { tls: { ...tls } }),
  }
  try {
    return await nats.connect(options)
  } catch (error) {
    throw refusalOf(error, servers)
  }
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
  return new TroupeError(
    'UNREACHABLE',
    `no NATS server answers at ${addresses.join(', ')} (${message}): check the addresses, and that a server runs`,
    { details: { addresses }, cause },
  )
}
