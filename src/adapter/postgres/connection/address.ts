/**
 * Reads the address of PostgreSQL. `pg` reads it too, but knows only one host, and lets the address replace the options
 * of a program. So the driver takes the hosts and the encryption out of the address, and leaves the rest to `pg`.
 */

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import process from 'node:process'
import type { ConnectionOptions } from 'node:tls'
import { badArgument, checkChoice } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import { decodePem } from '../../../base/value/encoding.ts'
import { asksForTls } from '../../shared/server-url.ts'

export interface Host {
  readonly host: string
  readonly port: number
}

export interface Tls extends ConnectionOptions {
  /** Whether a certificate may have any name. It stands for a function, which could not be sent to a thread. */
  readonly acceptsAnyName?: boolean
}

export interface Address {
  /** The part of the address that `pg` reads. */
  readonly rest: string
  /** The servers of which one is the primary. The list is empty if the address has one host, which is in `rest`. */
  readonly hosts: readonly Host[]
  readonly tls: Tls | false | undefined
  readonly parameters: ReadonlyMap<string, string>
  /** How long an attempt to connect may take. */
  readonly connectMs: Millis
}

const LEAST_CONNECT_MS: Millis = 5000
const MOST_CONNECT_MS: Millis = 600_000
const DEFAULT_PORT = '5432'
const PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]*)([^?#]*)(?:\?([^#]*))?/
const HOST = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d{0,5}))?$/
/** The parameters that name files, and the option of TLS that gets the content of each. */
const FILES = { sslrootcert: 'ca', sslcert: 'cert', sslkey: 'key' } as const
const OWN: readonly string[] = [
  'ssl',
  'sslmode',
  'sslnegotiation',
  'uselibpqcompat',
  'application_name',
  ...Object.keys(FILES),
]

export function addressOf(url: string, tls: boolean | ConnectionOptions | undefined): Address {
  const [, begin, authority = '', path = '', query = ''] = (typeof url === 'string' && PARTS.exec(url)) || []
  if (begin === undefined) throw badAddress(url)
  const parameters = withVariables(new URLSearchParams(query), tls)
  const hosts = hostsOf(url, authority, parameters)
  const taken = hosts.length === 0 ? OWN : [...OWN, 'host', 'port']
  const left = query.split('&').filter((pair) => pair !== '' && !taken.includes(pair.replace(/=.*/s, '')))
  const connectMs = 1000 * (Number(parameters.get('connect_timeout')) || 0)
  return {
    rest: `${begin}${hosts.length === 0 ? authority : 'several'}${path}?${left.join('&')}`,
    hosts,
    tls: tlsOf(parameters, tls),
    parameters,
    connectMs: Math.min(MOST_CONNECT_MS, Math.max(LEAST_CONNECT_MS, connectMs)),
  }
}

/** Adds libpq's variables for encryption, such as `PGSSLMODE`. That one cannot weaken what the program asks for. */
function withVariables(written: URLSearchParams, option: unknown): Address['parameters'] {
  if (option === false) return new Map(written)
  const hasMode = option !== undefined || written.has('ssl') || [...written].some(asksForTls)
  const names = [...(hasMode ? [] : ['sslmode']), 'requiressl', 'channel_binding', ...Object.keys(FILES)]
  const set = names.map((name) => [name, process.env[`PG${name.replace('_', '').toUpperCase()}`] ?? ''] as const)
  // People without a readable home folder name an absent certificate, which libpq then ignores.
  const meant = set.filter(([name, value]) => (name === 'sslcert' || name === 'sslkey' ? existsSync(value) : value))
  return new Map([...meant, ...written])
}

/** Adds the files that the address names to options that lack them. Call it for each connection: certificates change. */
export async function addTlsFiles(tls: ConnectionOptions, { parameters }: Address): Promise<void> {
  for (const [parameter, option] of Object.entries(FILES)) {
    const file = parameters.get(parameter)
    if (!file || tls[option] !== undefined || (option === 'ca' && file === 'system')) continue
    const value = await readFile(file).then(decodePem, (cause: unknown) => {
      throw badArgument(`\`${parameter}\` in the address of PostgreSQL`, 'a readable file', file, { cause })
    })
    // `pg` hides a key from logs in the same way.
    Object.defineProperty(tls, option, { value, enumerable: option !== 'key' })
  }
}

/** Reads both forms of libpq: `//a:5432,b:5433/shop`, and `?host=a,b&port=5432,5433`. */
function hostsOf(url: string, authority: string, parameters: Address['parameters']): readonly Host[] {
  const listed = authority.split(',').map((each) => {
    const [isHost, ipv6, name, port] = HOST.exec(each) ?? []
    if (isHost === undefined) throw badAddress(url)
    return { host: ipv6 ?? name?.replace(/%2f/gi, '/') ?? '', port: port || DEFAULT_PORT }
  })
  const names = parameters.get('host')?.split(',') ?? listed.map(({ host }) => host)
  if (names.length === 1) return []
  const ports = parameters.get('port')?.split(',') ?? listed.map(({ port }) => port)
  const role = parameters.get('target_session_attrs')
  checkChoice('target_session_attrs', role, ['read-write', 'primary', 'any', undefined])
  return names.map((host, at) => {
    const port = Number((ports.length === 1 ? ports[0] : ports[at]) || DEFAULT_PORT)
    const isPort = Number.isInteger(port) && port > 0 && port < 65_536
    if (host === '' || !isPort || (ports.length !== 1 && ports.length !== names.length)) throw badAddress(url)
    return { host, port }
  })
}

/** A connection is encrypted if the address or the option asks for it. Where both say how, the option counts. */
function tlsOf(parameters: Address['parameters'], option: boolean | ConnectionOptions | undefined): Address['tls'] {
  const mode = parameters.get('sslmode') || parameters.get('ssl')
  const isOff = mode === 'disable' || mode === '0' || mode === 'false'
  const isAsked = mode || [...parameters].some(asksForTls)
  if (!option && (isOff || !isAsked)) return isOff ? false : option
  const given = typeof option === 'object' ? option : {}
  return { ...checksOf(mode, parameters, given.ca !== undefined || parameters.has('sslrootcert')), ...given }
}

/** `pg` 8 checks the certificate and the host's name in each mode, unless the address asks for the modes of libpq. */
function checksOf(mode: string | undefined, parameters: Address['parameters'], hasAuthority: boolean): Tls {
  if (mode === 'no-verify') return { rejectUnauthorized: false }
  if (parameters.get('uselibpqcompat') !== 'true') return {}
  if (mode === 'prefer' || (mode === 'require' && !hasAuthority)) return { rejectUnauthorized: false }
  return hasAuthority && (mode === 'require' || mode === 'verify-ca') ? { acceptsAnyName: true } : {}
}

/** The error shows the address without its password. */
function badAddress(url: unknown): Error {
  const shown = typeof url === 'string' ? url.replace(/^.*@/s, '…@').replace(/password=.*/s, 'password=…') : url
  return badArgument('the address of PostgreSQL', "a URL such as 'postgres://user@host:5432/database'", shown, {
    remedy: 'check the hosts and ports, and encode special characters of the password with `encodeURIComponent`',
  })
}
