/** Loads `pg`, and adapts its client to the driver's address and options. */

import { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { Client, ClientConfig } from 'pg'
import { TroupeError } from '../../../base/error.ts'
import { missingClient } from '../../../contract/errors.ts'
import { tooOld } from '../../../platform/system/library-versions.ts'
import { missedSecret, type Secret } from '../../shared/secret.ts'
import { type Address, addTlsFiles, type Host } from './address.ts'
import { isCancelledWait } from './confirmation.ts'
import { TYPES } from './encoding.ts'
import { loginFailureOf } from './failure.ts'

export interface Login {
  readonly address: Address
  /** Takes the place of the password in the address. */
  readonly password: Secret | undefined
}

export interface Route {
  /** Undefined for the only host of the address. */
  readonly host: Host | undefined
  /** The name under which the server lists the connection. */
  readonly name?: string | undefined
  /** The IP address to dial. By default, the host's name is looked up. */
  readonly ip?: string | undefined
  /** Runs after the login. If it rejects, the attempt to connect fails. */
  readonly admit?: (client: OwnClient) => Promise<void>
  /** Runs before a failed attempt to connect rejects. It may reject with a better error. */
  readonly failed?: () => Promise<void>
}

/** A connection of the driver. */
export interface OwnClient extends Client {
  /** The id of the server's process, as told at the login. */
  readonly processID: number
  /** Names the server's process. It is undefined behind a pooler, where each statement may have another. */
  backend: string | undefined
  /** Behind a pooler, the comment with which each statement begins, so that another connection can cancel it. */
  tag: string
  readonly isBroken: boolean
  /** Whether a statement has committed without the confirmation of the standby. */
  readonly isUnconfirmed: boolean
  logIn(): Promise<OwnClient>
  /** Runs short statements, and returns the rows of the last one. */
  ask<Row>(text: string, values?: readonly unknown[]): Promise<Row[]>
  /** Asks the server to cancel the present statement. Resolves when the request has arrived or failed. */
  cancelStatement(): Promise<void>
  keepProcessAlive(isKept: boolean): void
}

export type NewClient = (route: Route) => OwnClient

/** The members of a connection of `pg` that its types lack. */
interface Wire {
  startup(): void
  cancel(processID: number, secretKey: number): void
}

const ANY_NAME: ConnectionOptions = { checkServerIdentity: () => undefined }

/** `pg` names the host of a connection to TLS, whatever `servername` says. So it gets that name, and this the host. */
class AimedSocket extends Socket {
  realHost: string | undefined

  override connect(...[port, host]: readonly unknown[]): this {
    return typeof port === 'string' ? super.connect(port) : super.connect(Number(port), this.realHost ?? String(host))
  }
}

export async function loadClient(login: Login): Promise<NewClient> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw missingClient('PostgreSQL', 'pg@8', cause)
  })
  return (route) => adapt((other) => prepare(pg.Client, login, other), route, login.address)
}

/** A client that has not connected yet. */
interface Prepared {
  readonly client: Client & { readonly processID: number; readonly secretKey: number }
  readonly socket: Socket
  readonly connect: () => Promise<void>
}

function prepare(PgClient: typeof Client, { address, password }: Login, route: Route): Prepared {
  const tls = address.tls && { ...(address.tls.acceptsAnyName === true && ANY_NAME), ...address.tls }
  const socket = new AimedSocket()
  const client = new PgClient({ ...configOf(address, route, tls), stream: () => socket }) as Prepared['client']
  // Before version 8.9, `pg` takes the function for a socket.
  if (typeof client.connection?.stream === 'function') throw tooOld('pg')
  const asked = typeof password === 'function' ? () => Promise.resolve().then(password).catch(missedSecret) : password
  // `pg` gives the address and its global defaults priority over its options, so set these afterwards.
  Object.assign(client, route.host, { binary: false }, password === undefined ? {} : { password: asked })
  Object.assign(Reflect.get(client, 'connectionParameters'), { query_timeout: false })
  socket.realHost = route.ip ?? client.host
  if (typeof tls === 'object' && tls.servername && !client.host.startsWith('/')) client.host = tls.servername
  // Without a listener, a broken connection would end the process. Its statement rejects in any case.
  client.on('error', () => {})
  const connect = async (): Promise<void> => {
    if (tls) await addTlsFiles(tls, address)
    await client.connect()
  }
  return { client, socket, connect }
}

function adapt(make: (route: Route) => Prepared, route: Route, address: Address): OwnClient {
  const { client, socket, connect } = make(route)
  const end = client.end.bind(client)
  const own = Object.assign(client, {
    backend: undefined,
    tag: '',
    isBroken: false as boolean,
    isUnconfirmed: false as boolean,
    async logIn(): Promise<OwnClient> {
      try {
        await (address.parameters.get('channel_binding') === 'require' ? connectBound(client, connect) : connect())
        await route.admit?.(own)
        return own
      } catch (error) {
        // Close the connection, which would otherwise stay open after a refused login and keep the process alive.
        client.end().catch(() => {})
        await route.failed?.()
        throw loginFailureOf(error)
      }
    },
    async ask<Row>(text: string, values: readonly unknown[] = []): Promise<Row[]> {
      const query = { text, values: [...values], query_timeout: address.connectMs }
      return [await client.query(query)].flat().at(-1)?.rows ?? []
    },
    end(): Promise<void> {
      // A silent server never closes its side, and must not keep the process alive.
      socket.unref()
      return end()
    },
    cancelStatement: () => cancel(client, make({ host: route.host, ip: socket.remoteAddress })),
    keepProcessAlive: (isKept: boolean): void => {
      if (isKept) socket.ref()
      else socket.unref()
    },
  })
  for (const event of ['error', 'end'] as const)
    client.once(event, () => {
      own.isBroken = true
    })
  client.on('notice', (notice) => {
    own.isUnconfirmed ||= isCancelledWait(notice)
  })
  return own
}

/** Sends a cancel request in the place of a login. That of `pg` has no TLS, by which proxies find the server. */
async function cancel({ processID, secretKey }: Prepared['client'], messenger: Prepared): Promise<void> {
  const wire = messenger.client.connection as unknown as Wire
  wire.startup = () => wire.cancel(processID, secretKey)
  messenger.socket.unref()
  // The server answers by closing the connection.
  await messenger.connect().catch(() => {})
  messenger.socket.destroy()
}

function configOf(address: Address, { name }: Route, tls: ConnectionOptions | false | undefined): ClientConfig {
  const { rest, connectMs, parameters } = address
  const config = {
    connectionString: rest,
    keepAlive: true,
    types: TYPES,
    connectionTimeoutMillis: connectMs,
    application_name: name ?? parameters.get('application_name'),
    enableChannelBinding: ['require', 'prefer'].includes(parameters.get('channel_binding') ?? ''),
    ssl: tls,
    ...(tls && parameters.get('sslnegotiation') === 'direct' && { sslnegotiation: 'direct' as const }),
  }
  return config
}

/** Refuses a login without channel binding, before the password leaves. `pg` can only offer the binding. */
async function connectBound(client: Client, connect: () => Promise<void>): Promise<void> {
  const { connection } = client
  const unbound = new TroupeError(
    'UNAUTHENTICATED',
    'PostgreSQL offers no login with channel binding, which `channel_binding=require` asks for: use TLS, SCRAM and pg 8.14 or later, or remove this parameter',
  )
  const refuse = (): void => void connection.stream.destroy(unbound)
  let isBound = false
  connection.on('authenticationCleartextPassword', refuse).on('authenticationMD5Password', refuse)
  connection.on('authenticationSASL', ({ mechanisms }: { readonly mechanisms: readonly string[] }) => {
    if (!client.ssl || !('enableChannelBinding' in client) || !mechanisms.includes('SCRAM-SHA-256-PLUS')) refuse()
  })
  connection.once('authenticationSASLFinal', () => {
    isBound = true
  })
  await connect()
  if (!isBound) throw unbound
}
