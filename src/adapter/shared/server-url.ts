/** Reads the URLs of servers, which may contain a login. */

import { unescape as unescapeUrl } from 'node:querystring'
import { badArgument } from '../../base/argument.ts'
import type { TroupeError } from '../../base/error.ts'

/** Returns the name or IP address of a server, without the brackets of IPv6. */
export function hostnameOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '')
}

/** Returns the login in a URL. A `%` that begins no escape stays as it is. */
export function loginOf({ username, password }: URL): { readonly username: string; readonly password: string } {
  return { username: unescapeUrl(username), password: unescapeUrl(password) }
}

/** Whether a `#` or `?` in the password has ended the host, so that the URL would name another server. */
export function hasBrokenLogin({ search, hash }: URL): boolean {
  return `${search}${hash}`.includes('@')
}

/**
 * The error for a malformed address. It does not show the login.
 *
 * @param remedy for an address with a login
 */
export function badAddress(
  name: string,
  example: string,
  address: unknown,
  remedy = 'encode its password with `encodeURIComponent`, or pass it as `password`',
): TroupeError {
  const rule = `a URL such as '${example}'`
  if (typeof address !== 'string') return badArgument(name, rule, address instanceof URL ? {} : address)
  if (!address.includes('@')) return badArgument(name, rule, address)
  return badArgument(name, rule, address.replace(/^(\w+:\/\/)?.*@/s, '$1…@'), { remedy })
}

/** Whether a parameter of an address asks for encryption, such as `ssl=true` or `channel_binding=require`. */
export function asksForTls([name, value]: readonly [string, string]): boolean {
  return value === 'require' || (/ssl|tls|cert/i.test(name) && !/^(?:false|0|no|off|disable|postgres)?$/i.test(value))
}

/** Returns the options of TLS for all connections of a driver, if its option or any of its addresses asks for TLS. */
export function askedTls<Tls extends object>(urls: readonly URL[], tls: Tls | undefined): { tls?: Partial<Tls> } {
  const asks = (url: URL): boolean =>
    /^(?:rediss|amqps|https|tls):/.test(url.href) || [...url.searchParams].some(asksForTls)
  return tls || urls.some(asks) ? { tls: { ...tls } as Partial<Tls> } : {}
}
