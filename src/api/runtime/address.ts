/** Reads and writes addresses: `host:port`, with an IPv6 host in brackets. */

import { shown } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'

export interface Address {
  /** An IPv4 address, an IPv6 address without its brackets, or a host name. */
  readonly host: string
  readonly port: number
}

const FORM = "the form 'host:port', such as '10.0.0.1:7400', 'example.org:7400' or '[::1]:7400'"
const SHAPE = /^(?:\[([0-9A-Fa-f:.]+)\]|([^[\]:/\s]+)):(\d{1,5})$/
const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/
const LABEL = /^[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$/

/**
 * Reads `host:port`; port 0 (the system picks a free one) only with `allowPortZero`.
 *
 * @throws TroupeError `ADDRESS_INVALID`, which names the expected form and the text
 */
export function parseAddress(text: string, allowPortZero = false): Address {
  const [, bracketed, plain, digits] = SHAPE.exec(text) ?? []
  const port = Number(digits)
  const host = bracketed === undefined ? plain : canonicalIpv6(bracketed)
  if (host === undefined || (bracketed === undefined && !isIpv4OrName(host))) throw malformed(text, FORM)
  if (port > 65_535 || (port === 0 && !allowPortZero)) {
    throw malformed(text, `a port from ${allowPortZero ? 0 : 1} to 65535`)
  }
  return { host, port }
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Whether only this machine can reach the address. Any host name but `localhost` counts as reachable. */
export function isLoopback({ host }: Address): boolean {
  return host === 'localhost' || host === '::1' || (IPV4.test(host) && host.startsWith('127.'))
}

/** Whether the address means all addresses of a machine. A process can listen on it, but others cannot connect to it. */
export function isWildcard({ host }: Address): boolean {
  return host === '0.0.0.0' || host === '::'
}

function isIpv4OrName(host: string): boolean {
  if (IPV4.test(host)) return true
  const labels = host.split('.')
  // Refuse a last part of digits alone, which is a misspelt IPv4 address.
  return host.length <= 253 && labels.every((label) => LABEL.test(label)) && !/^\d+$/.test(labels.at(-1) ?? '')
}

/** Returns the shortest form of an IPv6 address, as the URL standard writes it; undefined when the text is none. */
function canonicalIpv6(text: string): string | undefined {
  try {
    return new URL(`http://[${text}]`).hostname.slice(1, -1)
  } catch {
    return undefined
  }
}

function malformed(text: string, expected: string): TroupeError {
  return new TroupeError('ADDRESS_INVALID', `an address must have ${expected}, got ${shown(text)}`, {
    details: { address: text },
  })
}
